//! Checks that keys or values begin with a schema id of their topic's subject, where the topic demands that.
//!
//! A batch passes on its core if the registry has confirmed its ids before. Otherwise a worker thread lists
//! them, and the registry is asked.
//!
//! Invariants:
//! - A batch is refused unless the registry has confirmed each of its ids. So a broker without a registry
//!   takes no records for such a topic.
//! - An id that any node has registered is never refused as unknown.
//!
//! Tested by `a_topic_takes_only_the_schema_ids_of_its_subjects` and
//! `a_schema_id_is_taken_also_while_the_registry_is_loading`.

use std::collections::BTreeMap;

use ringlog_broker_base::limits::MAX_SCHEMA_IDS_IN_A_BATCH;
use ringlog_protocol::batch::RecordIter;
use ringlog_protocol::batch::compact::open;
use ringlog_protocol::schema_id;
use ringlog_reactor::boxed;
use ringlog_storage::SchemaDemand;

use super::error::{ErrorKind, HasKind};
use crate::shard::known_schemas::Part;
use crate::shard::state::Shard;

pub(super) const NO_REGISTRY: &str = "has no schema registry; start all brokers with `--registry on`";

/// Why a batch is refused by a topic that demands schema ids. Records are counted from 0 in their batch.
#[derive(Debug, thiserror::Error)]
pub enum SchemaError {
    /// A record was not written by the serializer of a registry.
    #[error(
        "the topic demands schema ids, and the {} of the batch's record {record} does not begin with one; nothing of it was appended",
        part.name()
    )]
    NoId { record: i32, part: Part },
    /// The id is not registered, or only in other subjects.
    #[error(
        "the batch's record {record} has the schema id {id}, which is no version of the subject `{subject}`; nothing of it was appended"
    )]
    OtherSubject { record: i32, id: u32, subject: String },
    #[error(
        "a batch may have at most {MAX_SCHEMA_IDS_IN_A_BATCH} different schema ids; nothing of it was appended"
    )]
    TooMany,
    /// The node was started without a registry. Producers must not drop their records because of that.
    #[error("the topic demands schema ids, and node {0} {NO_REGISTRY}")]
    NoRegistry(u32),
    /// The check did not finish.
    #[error("the schema ids of the batch could not be checked ({0}); try again")]
    Unchecked(String),
}

impl SchemaError {
    /// The index of the record that caused the error.
    pub fn record(&self) -> Option<i32> {
        match self {
            SchemaError::NoId { record, .. } | SchemaError::OtherSubject { record, .. } => Some(*record),
            _ => None,
        }
    }
}

impl HasKind for SchemaError {
    fn kind(&self) -> ErrorKind {
        if matches!(self, SchemaError::Unchecked(_) | SchemaError::NoRegistry(_)) {
            ErrorKind::Overloaded
        } else {
            ErrorKind::InvalidBatch
        }
    }
}

/// The ids of a batch, each with the first record that has it.
pub(super) type Listed = BTreeMap<(Part, u32), i32>;

/// Calls `see` for each key and value that must have an id, unless it has the id of the one before it.
fn walk(
    batch: &[u8],
    demand: SchemaDemand,
    mut see: impl FnMut(Part, u32, i32) -> Result<(), SchemaError>,
) -> Result<(), SchemaError> {
    let (header, section) = open(batch).map_err(SchemaError::Unchecked)?;
    let mut last = [None; 2];
    for (index, record) in (0..).zip(RecordIter::new(&header, &section)) {
        let record = record.map_err(|error| SchemaError::Unchecked(error.to_string()))?;
        let parts = [
            (Part::Key, record.key.filter(|_| demand.keys)),
            (Part::Value, record.value.filter(|_| demand.values)),
        ];
        for (part, bytes) in parts {
            // Null has no schema. A tombstone must pass, or no key of a compacted topic could be deleted.
            let Some(bytes) = bytes else { continue };
            let (id, _) = schema_id(bytes).ok_or(SchemaError::NoId { record: index, part })?;
            if last[part as usize].replace(id) != Some(id) {
                see(part, id, index)?;
            }
        }
    }
    Ok(())
}

/// Whether this core knows all ids of a batch whose records were checked on its thread.
#[cold]
pub(super) fn are_known(shard: &Shard, topic: u64, demand: SchemaDemand, batch: &[u8]) -> bool {
    let Some(registry) = shard.security().node().registry.get() else { return false };
    let changes = registry.changes();
    let see = |part, id, _| match shard.known_schemas().has(changes, (topic, part, id)) {
        true => Ok(()),
        false => Err(SchemaError::Unchecked(String::new())),
    };
    walk(batch, demand, see).is_ok()
}

/// Lists the ids of a batch whose records are checked. It may take long, so it is for a worker thread.
pub(super) fn list(batch: &[u8], demand: SchemaDemand) -> Result<Listed, SchemaError> {
    let mut listed = Listed::new();
    walk(batch, demand, |part, id, record| {
        listed.entry((part, id)).or_insert(record);
        if listed.len() > MAX_SCHEMA_IDS_IN_A_BATCH { Err(SchemaError::TooMany) } else { Ok(()) }
    })?;
    Ok(listed)
}

/// Asks the registry for those of the ids that this core does not know.
#[boxed]
pub(super) async fn confirm(shard: &Shard, topic: u64, listed: &Listed) -> Result<(), SchemaError> {
    let registry =
        shard.security().node().registry.get().ok_or(SchemaError::NoRegistry(shard.node().number))?;
    let name = shard.topics().borrow().find(topic).map(|topic| topic.name.clone());
    let name = name.ok_or_else(|| SchemaError::Unchecked("the topic is being deleted".to_owned()))?;
    let known = shard.known_schemas();
    for part in [Part::Key, Part::Value] {
        let changes = registry.changes();
        let ids = listed.keys().filter(|(of, id)| *of == part && !known.has(changes, (topic, part, *id)));
        let ids = Vec::from_iter(ids.map(|(_, id)| *id));
        if ids.is_empty() {
            continue;
        }
        let subject = format!("{name}-{}", part.name());
        let unknown =
            registry.unknown_ids(subject.clone(), ids.clone()).await.map_err(SchemaError::Unchecked)?;
        if let Some((record, id)) = unknown.into_iter().map(|id| (listed[&(part, id)], id)).min() {
            return Err(SchemaError::OtherSubject { record, id, subject });
        }
        ids.into_iter().for_each(|id| known.add(changes, (topic, part, id)));
    }
    Ok(())
}

/// Logs a refusal, unless this core has just done so. Some of Kafka's clients do not show the message.
pub(super) fn log_refusal(shard: &Shard, topic: u64, error: &SchemaError) {
    if let Some(topic) = shard.topics().borrow().find(topic)
        && shard.known_schemas().may_log()
    {
        tracing::warn!(topic = topic.name, "a batch is refused: {error}");
    }
}
