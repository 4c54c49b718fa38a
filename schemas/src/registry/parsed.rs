//! Parses a schema together with the versions that it refers to, and caches the stored schemas.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};

use super::content::{Content, Version};
use super::refusal::{Code, Refusal};
use super::state::{Parsed, State};
use crate::limits::{MAX_DEPTH, MAX_PARSED_BYTES, MAX_REFERENCES};
use crate::{Kind, Schema, Source};

/// The fixed memory of a parsed schema, counted as bytes of text.
const PARSED_OVERHEAD_BYTES: usize = 2 << 10;

/// The references that were found so far.
#[derive(Default)]
struct Found<'a> {
    names: BTreeSet<&'a str>,
    /// Each reference comes after the references that it uses.
    sources: Vec<Source<'a>>,
}

impl State {
    /// The schema of a stored version.
    ///
    /// # Errors
    /// If another registry has stored what this one cannot parse.
    pub fn parsed(&self, version: &Version) -> Result<Arc<Schema>, Refusal> {
        let known = || self.parsed.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(schema) = known().schemas.get(&version.place()) {
            return Ok(Arc::clone(schema));
        }
        let (schema, bytes) = self.parse(&version.content)?;
        let schema = Arc::new(schema);
        let bytes = bytes + PARSED_OVERHEAD_BYTES;
        let mut known = known();
        if known.bytes + bytes > MAX_PARSED_BYTES {
            *known = Parsed::default();
        }
        known.bytes += bytes;
        known.schemas.insert(version.place(), Arc::clone(&schema));
        Ok(schema)
    }

    /// The schema, and the bytes of all texts that it consists of.
    pub(super) fn parse(&self, content: &Content) -> Result<(Schema, usize), Refusal> {
        let invalid = |why: String| Code::INVALID_SCHEMA.because(format!("Invalid schema: {why}"));
        let kind = content.kind.parse::<Kind>();
        let kind = kind.map_err(|_| invalid("`schemaType` must be AVRO, PROTOBUF or JSON".to_owned()))?;
        let mut found = Found::default();
        self.find_references(content, 0, &mut found).map_err(invalid)?;
        let schema = Schema::parse(kind, &content.text, &found.sources);
        let bytes = content.text.len() + found.sources.iter().map(|source| source.text.len()).sum::<usize>();
        Ok((schema.map_err(|why| invalid(why.to_string()))?, bytes))
    }

    fn find_references<'a>(
        &'a self,
        content: &'a Content,
        depth: usize,
        found: &mut Found<'a>,
    ) -> Result<(), String> {
        for reference in &content.references {
            // Skips a name that was already found. This also ends a cycle, which only another registry can
            // have stored.
            if !found.names.insert(&reference.name) {
                continue;
            }
            if depth == MAX_DEPTH || found.names.len() > MAX_REFERENCES {
                return Err(format!(
                    "a schema has at most {MAX_REFERENCES} references, in at most {MAX_DEPTH} levels"
                ));
            }
            let Some(version) = self.at(&reference.place()) else {
                return Err(format!("subject '{}' has no version {}", reference.subject, reference.version));
            };
            self.find_references(&version.content, depth + 1, found)?;
            found.sources.push(Source { name: &reference.name, text: &version.content.text });
        }
        Ok(())
    }
}
