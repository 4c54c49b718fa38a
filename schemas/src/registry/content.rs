//! The content of a schema in requests, replies and stored records, and the versions of a subject.

use std::sync::{Arc, OnceLock};

use serde_json::{Map, Value, json};

/// The kind of a schema without `schemaType`.
const USUAL_KIND: &str = "AVRO";

/// A version of another subject that a schema uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    /// The name that the schema uses: that of a type, the path of an import, or a `$ref`.
    pub name: String,
    /// The subject of the referenced version.
    pub subject: Arc<str>,
    /// The number of the referenced version. In a request, -1 means the latest.
    pub version: i32,
}

/// The schema that an id identifies, with its references, metadata and rules.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Content {
    /// `AVRO`, `PROTOBUF` or `JSON`. Another registry may have stored further kinds.
    pub kind: String,
    /// The text of the schema.
    pub text: String,
    /// The versions that the schema uses directly.
    pub references: Vec<Reference>,
    /// The metadata, which the registry only stores and returns.
    pub metadata: Option<Value>,
    /// The rules, which the registry only stores and returns. Clients run them.
    pub rule_set: Option<Value>,
}

/// A version of a subject.
#[derive(Clone, Debug)]
pub struct Version {
    /// The name of the subject.
    pub subject: Arc<str>,
    /// The number in the subject, from 1 on.
    pub number: i32,
    /// The schema id, which records have in their header.
    pub id: u32,
    /// The schema of this version.
    pub content: Content,
    /// Whether the version is soft-deleted: lists leave it out, and its id still resolves.
    pub is_deleted: bool,
    /// The fields of the stored record that this registry does not know.
    pub(super) other: Map<String, Value>,
    /// The length of the stored record.
    pub(super) bytes: usize,
    /// Hashes of the parsed and the normalized text, so that a search parses the schema only once.
    pub(super) forms: OnceLock<[u64; 2]>,
}

/// A subject and the number of a version.
pub(super) type Place = (Arc<str>, i32);

impl Reference {
    fn from_json(value: &Value) -> Option<Reference> {
        let name = value["name"].as_str()?.to_owned();
        let subject = value["subject"].as_str()?.into();
        Some(Reference { name, subject, version: value["version"].as_i64()?.try_into().ok()? })
    }

    pub(super) fn place(&self) -> Place {
        (Arc::clone(&self.subject), self.version)
    }
}

impl Content {
    /// Takes the fields of a schema out of a JSON object. A field with `null` counts as missing.
    pub(super) fn take_from(fields: &mut Map<String, Value>) -> Result<Content, &'static str> {
        let mut take = |name| fields.remove(name).filter(|value| !value.is_null());
        let Some(Value::String(text)) = take("schema") else {
            return Err("`schema` must be a string with the text of the schema");
        };
        let kind = match take("schemaType") {
            Some(Value::String(kind)) if !kind.is_empty() => kind,
            Some(Value::String(_)) | None => USUAL_KIND.to_owned(),
            Some(_) => return Err("`schemaType` must be AVRO, PROTOBUF or JSON"),
        };
        let references = match take("references") {
            Some(list) => list.as_array().and_then(|list| list.iter().map(Reference::from_json).collect()),
            None => Some(Vec::new()),
        };
        let references = references
            .ok_or("`references` must be a list of objects with `name`, `subject` and `version`")?;
        let [metadata, rule_set] =
            ["metadata", "ruleSet"].map(|name| take(name).filter(|value| *value != json!({})));
        Ok(Content { kind, text, references, metadata, rule_set })
    }

    /// The content as a JSON object. Fields with a default value are left out.
    pub fn to_json(&self) -> Value {
        let reference =
            |one: &Reference| json!({ "name": one.name, "subject": *one.subject, "version": one.version });
        let mut fields = json!({ "schema": self.text });
        if self.kind != USUAL_KIND {
            fields["schemaType"] = json!(self.kind);
        }
        if !self.references.is_empty() {
            fields["references"] = self.references.iter().map(reference).collect();
        }
        if let Some(metadata) = &self.metadata {
            fields["metadata"] = metadata.clone();
        }
        if let Some(rule_set) = &self.rule_set {
            fields["ruleSet"] = rule_set.clone();
        }
        fields
    }
}

impl Version {
    /// A version that is not stored yet.
    pub(super) fn new((subject, number): Place, id: u32, content: Content) -> Version {
        Version {
            subject,
            number,
            id,
            content,
            is_deleted: false,
            other: Map::new(),
            bytes: 0,
            forms: OnceLock::new(),
        }
    }

    pub(super) fn place(&self) -> Place {
        (Arc::clone(&self.subject), self.number)
    }

    /// The version as a JSON object for replies. The field `deleted` is present only if it is true.
    pub fn to_json(&self) -> Value {
        let mut fields = self.content.to_json();
        fields["subject"] = json!(*self.subject);
        fields["version"] = json!(self.number);
        fields["id"] = json!(self.id);
        if self.is_deleted {
            fields["deleted"] = json!(true);
        }
        fields
    }
}
