//! Turns keys and values with a schema id into JSON, with the schemas of a registry.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clap::Args;
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::schema::remote::{DEFAULT_URL, Refused, Remote, URL_VARIABLE, path_of};
use ringlog_client::ConsumedRecord;
use ringlog_protocol::schema_id;
use ringlog_reactor::say;
use ringlog_schemas::limits::{MAX_DEPTH, MAX_REFERENCES};
use ringlog_schemas::{Kind, Schema, Source};
use serde_json::Value;

use super::format::{Format, Piece};

/// At most this many ids are remembered. Any value that begins with a zero looks like one with an id.
const KEPT_IDS: usize = 10_000;

#[derive(Args)]
pub struct DecodeArgs {
    /// Print keys and values that begin with a schema id as JSON. Others are printed as they are
    #[arg(long, value_name = "schema", value_parser = ["schema"], ignore_case = true, hide_possible_values = true, conflicts_with = "run")]
    decode: Option<String>,
    /// The schema registry for --decode, with USER:PASSWORD@ if it needs a login
    #[arg(long, value_name = "URL", env = URL_VARIABLE, hide_env_values = true, default_value = DEFAULT_URL)]
    registry: String,
}

impl DecodeArgs {
    /// `None` if records are printed as they are.
    pub fn decoder(&self) -> Result<Option<Decoder>, Failure> {
        let url = Some(self.registry.trim()).filter(|url| !url.is_empty()).unwrap_or(DEFAULT_URL);
        let open = |_| {
            Ok(Decoder { registry: Remote::at(url)?, schemas: BTreeMap::new(), reported: BTreeSet::new() })
        };
        self.decode.as_ref().map(open).transpose()
    }
}

pub struct Decoder {
    registry: Remote,
    /// The schema of each id, or why there is none.
    schemas: BTreeMap<u32, Result<Schema, String>>,
    /// The ids about which there was a message, each with "key" or "value".
    reported: BTreeSet<(u32, &'static str)>,
}

impl Decoder {
    /// Decodes what the format prints. Fails if the registry does not answer, because the records would
    /// otherwise be printed undecoded, without a warning.
    pub fn decode(&mut self, record: &ConsumedRecord, format: &Format) -> Result<ConsumedRecord, Failure> {
        let mut decoded = record.clone();
        let parts = [("key", Piece::Key, &mut decoded.key), ("value", Piece::Value, &mut decoded.value)];
        for (part, piece, data) in parts {
            let Some(data) = data.as_mut().filter(|_| format.prints(&piece)) else { continue };
            let Some((id, payload)) = schema_id(data) else { continue };
            let schema = self.schema(id)?.as_ref().map_err(String::clone);
            match schema.and_then(|schema| schema.decode(payload).map_err(|why| why.to_string())) {
                Ok(json) => *data = Bytes::from(json),
                Err(why) if self.reported.len() < KEPT_IDS && self.reported.insert((id, part)) => {
                    let (partition, offset) = (record.partition, record.offset);
                    say!(
                        "ringlog: the {part} at partition {partition}, offset {offset} is not decoded with \
                         schema {id}: {why}"
                    );
                }
                Err(_) => {}
            }
        }
        Ok(decoded)
    }

    fn schema(&mut self, id: u32) -> Result<&Result<Schema, String>, Failure> {
        if !self.schemas.contains_key(&id) {
            let schema = match self.fetch(id) {
                // These errors are about one id. A failed authentication (401) is about all ids.
                Err(Refused { status: Some(403 | 404), why }) => Err(why),
                fetched => fetched?,
            };
            if self.schemas.len() == KEPT_IDS {
                self.schemas.clear();
            }
            self.schemas.insert(id, schema);
        }
        Ok(&self.schemas[&id])
    }

    fn fetch(&self, id: u32) -> Result<Result<Schema, String>, Refused> {
        let (found, mut references) =
            (self.registry.get::<Value>(&format!("/schemas/ids/{id}"))?, Vec::new());
        self.fetch_references(&found, 0, &mut references)?;
        let sources = Vec::from_iter(references.iter().map(|(name, text)| Source { name, text }));
        let kind =
            found["schemaType"].as_str().unwrap_or("AVRO").parse::<Kind>().map_err(|why| why.to_string());
        let text = found["schema"].as_str().unwrap_or_default();
        Ok(kind.and_then(|kind| Schema::parse(kind, text, &sources).map_err(|why| why.to_string())))
    }

    /// Adds the name and the text of each referenced schema, after the schemas that it uses. References
    /// beyond the limits are left out, so the parser reports a missing name.
    fn fetch_references(
        &self,
        of: &Value,
        depth: usize,
        found: &mut Vec<(String, String)>,
    ) -> Result<(), Refused> {
        for reference in of["references"].as_array().into_iter().flatten() {
            let [name, subject] =
                ["name", "subject"].map(|field| reference[field].as_str().unwrap_or_default());
            if depth < MAX_DEPTH
                && found.len() < MAX_REFERENCES
                && found.iter().all(|(known, _)| known != name)
            {
                let number = reference["version"].as_i64().unwrap_or(-1);
                let path = format!("{}/versions/{number}?deleted=true", path_of("subjects", subject));
                let version: Value = self.registry.get(&path)?;
                self.fetch_references(&version, depth + 1, found)?;
                found.push((name.to_owned(), version["schema"].as_str().unwrap_or_default().to_owned()));
            }
        }
        Ok(())
    }
}
