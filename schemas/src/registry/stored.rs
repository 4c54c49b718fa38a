//! The records of the topic `_schemas`, in the format of Confluent's registry. docs/on_disk.md describes it.
//!
//! Invariant: a key has exactly the bytes that Confluent's registry writes, because compaction compares
//! bytes. Tested by `records_have_confluents_format`.

use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::content::{Content, Place, Version};

/// The fields of a JSON object.
pub type Fields = Map<String, Value>;

/// The subject of the placeholder that keeps the highest id in the topic. No request shows it.
pub(super) const PLACEHOLDER: &str = "_ringlog_highest_id";
/// The prefix of a subject in one of Confluent's contexts.
pub(super) const CONTEXT: &str = ":.";
/// The highest schema id, because clients store ids as signed 32-bit integers.
pub(super) const LAST_ID: u32 = i32::MAX as u32;

/// A record to append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The key, a JSON object.
    pub key: Vec<u8>,
    /// The value, a JSON object. `None` is a tombstone.
    pub value: Option<Vec<u8>>,
}

/// The records that a request appends, and its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan<T> {
    /// The records to append. They must directly follow the records that the decision has seen. If another
    /// record comes between, the request is decided again.
    pub records: Vec<Record>,
    /// Tombstones for the settings of a deleted subject. They are appended last, without a condition.
    pub cleanup: Vec<Record>,
    /// The answer for the client, once all records are stored.
    pub answer: T,
}

impl<T> Plan<T> {
    pub(super) fn new(records: impl IntoIterator<Item = Record>, answer: T) -> Plan<T> {
        Plan { records: Vec::from_iter(records), cleanup: Vec::new(), answer }
    }
}

/// The key of a record. Settings without a subject are global.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Schema(Place),
    Config(Option<Arc<str>>),
    Mode(Option<Arc<str>>),
    DeleteSubject(Arc<str>),
    /// Confluent's registry writes this key to find the end of the topic.
    Noop,
}

impl Key {
    /// Parses a key. The order of its fields does not matter, and unknown fields are ignored. `None` if the
    /// key is unknown.
    pub fn parse(bytes: &[u8]) -> Option<Key> {
        let fields: Value = serde_json::from_slice(bytes).ok()?;
        let subject = match &fields["subject"] {
            Value::Null => None,
            // A subject in a context is refused: each context has its own ids, which would collide with other
            // ids.
            subject => Some(Arc::from(subject.as_str().filter(|name| !name.starts_with(CONTEXT))?)),
        };
        Some(match fields["keytype"].as_str()? {
            "SCHEMA" => Key::Schema((subject?, version_in(&fields["version"])?)),
            "CONFIG" => Key::Config(subject),
            "MODE" => Key::Mode(subject),
            "DELETE_SUBJECT" => Key::DeleteSubject(subject?),
            "NOOP" => Key::Noop,
            _ => return None,
        })
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let of = |kind, subject: Option<&str>| {
            format!(r#"{{"keytype":"{kind}","subject":{},"magic":0}}"#, json!(subject))
        };
        let text = match self {
            Key::Schema((subject, version)) => {
                format!(
                    r#"{{"keytype":"SCHEMA","subject":{},"version":{version},"magic":1}}"#,
                    json!(**subject)
                )
            }
            Key::Config(subject) => of("CONFIG", subject.as_deref()),
            Key::Mode(subject) => of("MODE", subject.as_deref()),
            Key::DeleteSubject(subject) => of("DELETE_SUBJECT", Some(subject)),
            Key::Noop => r#"{"keytype":"NOOP","magic":0}"#.to_owned(),
        };
        text.into_bytes()
    }

    /// The record that gives this key a value.
    pub fn with(&self, value: &Value) -> Record {
        Record { key: self.to_bytes(), value: Some(value.to_string().into_bytes()) }
    }
}

pub(super) fn version_in(value: &Value) -> Option<i32> {
    value.as_i64()?.try_into().ok().filter(|number| *number > 0)
}

pub(super) fn id_in(value: &Value) -> Option<u32> {
    value.as_u64()?.try_into().ok().filter(|id| *id <= LAST_ID)
}

impl Version {
    /// Reads the value of a record, whose size is `bytes`. Returns `None` if a field is missing.
    pub(super) fn from_stored(place: Place, mut fields: Fields, bytes: usize) -> Option<Version> {
        let content = Content::take_from(&mut fields).ok()?;
        let [id, deleted, ..] = ["id", "deleted", "subject", "version"].map(|name| fields.remove(name));
        // An emptied map keeps its memory, so it is replaced by a new one.
        let other = if fields.is_empty() { Fields::new() } else { fields };
        let is_deleted = deleted == Some(json!(true));
        Some(Version { is_deleted, other, bytes, ..Version::new(place, id_in(&id?)?, content) })
    }

    pub(super) fn to_record(&self, is_deleted: bool) -> Record {
        let mut value = self.to_json();
        for (name, field) in &self.other {
            value[name] = field.clone();
        }
        value["deleted"] = json!(is_deleted);
        Key::Schema(self.place()).with(&value)
    }
}
