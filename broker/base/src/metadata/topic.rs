//! A topic: its name, its partitions, and the shard of each partition.

use std::collections::BTreeMap;

use ringlog_protocol::internal_topics::AUDIT_TOPIC;
pub use ringlog_protocol::internal_topics::METADATA_TOPIC;
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use serde::{Deserialize, Serialize};

use crate::metadata::error::MetadataError;
use crate::metadata::topic_config::{SettingChange, partition_config};

/// How many partitions the topics of coordinators have.
const INTERNAL_PARTITIONS: u32 = 16;
/// The id of [`METADATA_TOPIC`]. No other topic has it.
pub const METADATA_TOPIC_ID: u64 = 0;

/// A request for a new topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// The name, by Kafka's rules.
    pub name: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The settings, with Kafka's names.
    pub config: BTreeMap<String, String>,
    /// The nodes of each partition in a cluster. Empty: the cluster chooses them.
    pub nodes: Vec<Vec<u32>>,
}

impl NewTopic {
    /// A topic with the logs of coordinators. It is created when the first client needs it.
    pub fn internal(name: &str) -> NewTopic {
        let config = [("retention.ms", "-1".to_owned()), ("max.message.bytes", MAX_BATCH_BYTES.to_string())];
        let (partitions, config) = match name {
            AUDIT_TOPIC => (1, BTreeMap::new()),
            _ => (INTERNAL_PARTITIONS, config.map(|(key, value)| (key.to_owned(), value)).into()),
        };
        NewTopic { name: name.to_owned(), partitions, config, nodes: Vec::new() }
    }
}

/// A request for more partitions of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Growth {
    /// The topic's name.
    pub name: String,
    /// The number of partitions that it will have.
    pub partitions: u32,
    /// The nodes of each new partition in a cluster. Empty: the cluster chooses them.
    pub nodes: Vec<Vec<u32>>,
}

/// A request to change the settings of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alteration {
    /// The topic's name.
    pub name: String,
    /// The settings that change.
    pub changes: Vec<SettingChange>,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topic {
    /// The id, which is never used again: a new topic with the same name has another one.
    pub id: u64,
    /// The name, by Kafka's rules.
    pub name: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The settings, with Kafka's names.
    pub config: BTreeMap<String, String>,
}

impl Topic {
    /// Checks the settings.
    ///
    /// # Errors
    /// [`MetadataError::Settings`].
    pub fn check_settings(&self) -> Result<(), MetadataError> {
        check_settings(&self.name, &self.config)
    }
}

/// Checks the settings of a topic.
///
/// # Errors
/// [`MetadataError::Settings`].
pub fn check_settings(name: &str, config: &BTreeMap<String, String>) -> Result<(), MetadataError> {
    let unreadable = |why| MetadataError::Settings { topic: name.to_owned(), why };
    partition_config(config).map(drop).map_err(unreadable)
}

/// The shard that owns a partition.
pub fn owner(topic_id: u64, partition: u32, shards: u32) -> u32 {
    // All logs of a partition have one owner.
    let index = ringlog_storage::PartitionId { topic: topic_id, partition }.records().partition;
    ringlog_replication::cluster::state::PartitionId { topic: topic_id, index }.shard(shards)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_folders_depend_on_is_as_in_earlier_versions() {
        // Recovery and coordinators find stored records with these functions, so the results must not change.
        let owners = [(7, 0, 3), (7, 1, 3), (7, 2, 3), (1 << 40, 5, 4)]
            .map(|(id, partition, of)| owner(id, partition, of));
        assert_eq!((owners, INTERNAL_PARTITIONS), ([1, 2, 0, 1], 16));
    }
}
