//! The settings and queues of groups, and the further logs that queues give to a topic. Members and offsets
//! of groups are elsewhere. All of this needs feature level 3.
//!
//! Invariants:
//! - The topic of each queue exists, and has state logs.
//! - A topic keeps its further logs until it is deleted.
//!
//! Tested by `a_queue_gives_its_topic_state_logs_and_ends_with_it`.

use std::collections::BTreeMap;
use std::sync::Arc;

use rkyv::with::AsVec;
use rkyv::{Archive, Deserialize, Serialize};

/// The logs that each partition of a topic has. All have the partition's leader and its in-sync set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub enum Logs {
    /// Only the log of records.
    #[default]
    Records,
    /// The log of records, and one with the state of the queues.
    WithState,
    /// The log of records, the state log, and one with the records that are not due yet.
    WithSchedule,
}

impl Logs {
    /// The number of logs.
    pub fn count(self) -> u32 {
        self as u32 + 1
    }
}

/// Groups by name. The map contains no empty group.
pub type Groups = BTreeMap<Arc<str>, Arc<Group>>;

/// A group. Its settings can exist before its first queue.
#[derive(
    Clone,
    Debug,
    Default,
    PartialEq,
    Eq,
    serde::Serialize,
    serde::Deserialize,
    Archive,
    Serialize,
    Deserialize,
)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// The settings, with Kafka's names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[rkyv(with = AsVec)]
    pub config: BTreeMap<String, String>,
    /// The group's queues, by the id of their topic.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[rkyv(with = AsVec)]
    pub queues: BTreeMap<u64, QueueEntry>,
}

/// The queue of a group on one topic. It exists as long as this entry.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, Archive, Serialize, Deserialize,
)]
#[serde(deny_unknown_fields)]
pub struct QueueEntry {
    /// A random number. The state logs name the queue by it, so a new queue never gets the state of a deleted
    /// one.
    pub id: u64,
    /// The number of partitions when the queue was created. Later partitions begin at their first record.
    pub partitions: u32,
    /// Where the queue begins in these partitions.
    pub from: QueueStart,
}

/// The first record of a new queue.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, Archive, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum QueueStart {
    /// The oldest record.
    Begin,
    /// The next record that is produced.
    End,
    /// The first record with this timestamp or a later one, in Unix milliseconds.
    Time(i64),
}

impl Group {
    /// An upper bound of the bytes that the group takes in a snapshot under this name.
    pub fn bytes(&self, name: &str) -> usize {
        let of_settings: usize = self.config.iter().map(|(key, value)| 16 + key.len() + value.len()).sum();
        32 + name.len() + of_settings + 48 * self.queues.len()
    }
}
