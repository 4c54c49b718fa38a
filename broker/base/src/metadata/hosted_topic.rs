//! A topic as the node's file has it: the partitions on this disk, and their settings.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlog_protocol::internal_topics::{AUDIT_TOPIC, is_internal};
use ringlog_protocol::limits::{MAX_BATCH_BYTES, MAX_PARTITIONS_PER_TOPIC};
use ringlog_storage::{PartitionConfig, PartitionId, PartitionSpec};
use serde::{Deserialize, Serialize};

use crate::limits::SCHEDULE_MARK_BYTES;
use crate::metadata::group::Logs;
use crate::metadata::remote_config::is_copied;
use crate::metadata::topic::{NewTopic, Topic, owner};
use crate::metadata::topic_config::partition_config;

/// State and schedule logs have small segments: these logs are short, and space is freed in whole segments.
const STATE_SEGMENT_BYTES: u64 = 4 << 20;
const SCHEDULE_SEGMENT_BYTES: u64 = 16 << 20;

/// The partitions of one topic that this node stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostedTopic {
    /// The topic's id.
    pub id: u64,
    /// The topic's name, which is also a part of its directory's name.
    pub name: String,
    /// The partitions, as ranges of first number and count. The ranges are sorted and do not touch.
    pub partitions: Vec<(u32, u32)>,
    /// The topic's settings, by Kafka's names.
    pub config: BTreeMap<String, String>,
    /// The topic belongs to a cluster, which decides who leads its partitions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_replicated: bool,
    /// Each partition has a second log, with the state of its queues.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_state_logs: bool,
    /// Each partition also has a third log, with the records that are not due yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_schedule_logs: bool,
}

impl HostedTopic {
    /// All partitions of a topic.
    pub fn of(topic: &Topic) -> HostedTopic {
        let Topic { id, name, partitions, config } = topic.clone();
        HostedTopic {
            id,
            name,
            partitions: vec![(0, partitions)],
            config,
            is_replicated: false,
            has_state_logs: false,
            has_schedule_logs: false,
        }
    }

    /// The logs of each partition.
    pub fn logs(&self) -> Logs {
        match (self.has_state_logs, self.has_schedule_logs) {
            (_, true) => Logs::WithSchedule,
            (true, false) => Logs::WithState,
            (false, false) => Logs::Records,
        }
    }

    /// The same partitions with these logs.
    pub fn with_logs(self, logs: Logs) -> HostedTopic {
        HostedTopic {
            has_state_logs: logs >= Logs::WithState,
            has_schedule_logs: logs >= Logs::WithSchedule,
            ..self
        }
    }

    /// The logs that `shard` of `shards` owns, as the storage needs them.
    pub fn owned_by(&self, shard: u32, shards: u32) -> impl Iterator<Item = PartitionSpec> + '_ {
        // The logs of coordinators ignore their stored settings: with an age limit, offsets would be lost.
        let has_state = is_internal(&self.name) && self.name != AUDIT_TOPIC;
        let own = has_state.then(|| NewTopic::internal(&self.name).config);
        let config = partition_config(own.as_ref().unwrap_or(&self.config));
        let config = config.expect("checked when the topic was made, or read");
        let is_copied = is_copied(&self.name, &self.config);
        let config = PartitionConfig { is_replicated: self.is_replicated, is_copied, ..config };
        let (topic_name, config): (Rc<str>, _) = (self.name.as_str().into(), Rc::new(config));
        let further = PartitionConfig { is_replicated: self.is_replicated, ..PartitionConfig::default() };
        let of_state = Rc::new(PartitionConfig {
            segment_bytes: STATE_SEGMENT_BYTES,
            max_batch_bytes: MAX_BATCH_BYTES as u32,
            ..further.clone()
        });
        let of_schedule = Rc::new(PartitionConfig {
            segment_bytes: SCHEDULE_SEGMENT_BYTES,
            max_batch_bytes: config.max_batch_bytes.min((MAX_BATCH_BYTES - SCHEDULE_MARK_BYTES) as u32),
            schema_demand: config.schema_demand,
            is_imported: config.is_imported,
            is_copied,
            is_copy_paused: config.is_copy_paused,
            is_restoring: config.is_restoring,
            ..further
        });
        self.ids_of(shard, shards).map(move |id| {
            let config = match id {
                _ if id.is_records() => &config,
                _ if id.is_state_log() => &of_state,
                _ => &of_schedule,
            };
            PartitionSpec { id, topic_name: Rc::clone(&topic_name), config: Rc::clone(config) }
        })
    }

    /// The ids of the logs that `shard` of `shards` owns.
    pub fn ids_of(&self, shard: u32, shards: u32) -> impl Iterator<Item = PartitionId> + '_ {
        self.partitions
            .iter()
            .flat_map(|(first, count)| *first..first + count)
            .filter(move |&partition| owner(self.id, partition, shards) == shard)
            .map(|partition| PartitionId { topic: self.id, partition })
            .flat_map(|id| id.logs(self.logs().count()))
    }

    /// The numbers of the topic's partitions.
    pub fn numbers(&self) -> BTreeSet<u32> {
        self.partitions.iter().flat_map(|(first, count)| *first..first + count).collect()
    }

    /// Whether the ranges are valid.
    pub fn is_sound(&self) -> bool {
        let mut next = 0;
        self.partitions.iter().all(|(first, count)| {
            let end = first.checked_add(*count).filter(|end| *end <= MAX_PARTITIONS_PER_TOPIC);
            let is_next = *count > 0 && *first >= next;
            next = end.map_or(0, |end| end + 1);
            end.is_some() && is_next
        })
    }
}

/// Ascending numbers, as ranges of first number and count.
pub fn ranges(numbers: impl IntoIterator<Item = u32>) -> Vec<(u32, u32)> {
    let mut ranges: Vec<(u32, u32)> = Vec::new();
    for number in numbers {
        match ranges.last_mut() {
            Some((first, count)) if *first + *count == number => *count += 1,
            _ => ranges.push((number, 1)),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosted(partitions: &[(u32, u32)]) -> HostedTopic {
        let (name, config) = ("t".into(), BTreeMap::new());
        HostedTopic {
            id: 5,
            name,
            partitions: partitions.to_vec(),
            config,
            is_replicated: false,
            has_schedule_logs: false,
            has_state_logs: false,
        }
    }

    #[test]
    fn every_partition_has_one_owner() {
        let topic = hosted(&[(0, 4), (7, 6)]);
        let mut owned: Vec<_> =
            (0..3).flat_map(|shard| topic.owned_by(shard, 3)).map(|spec| spec.id).collect();
        owned.sort_unstable();
        let wanted = (0..4).chain(7..13).map(|partition| PartitionId { topic: 5, partition });
        assert!(owned.into_iter().eq(wanted));
    }

    #[test]
    fn the_logs_of_coordinators_have_no_age_limit() {
        for (name, retention_ms) in [("orders", Some(5)), ("__consumer_offsets", None)] {
            let config = [("retention.ms".to_owned(), "5".to_owned())].into();
            let topic = HostedTopic { name: name.to_owned(), config, ..hosted(&[(0, 1)]) };
            let spec = topic.owned_by(0, 1).next().expect("a partition");
            assert_eq!(spec.config.retention_ms, retention_ms, "{name}");
        }
    }

    #[test]
    fn ranges_that_overlap_are_empty_or_end_too_far_are_none() {
        assert!(hosted(&[(0, 4), (7, 6)]).is_sound());
        for wrong in [&[(0, 0)][..], &[(0, 4), (4, 1)], &[(5, 1), (0, 1)], &[(0, 10_001)], &[(u32::MAX, 2)]] {
            assert!(!hosted(wrong).is_sound(), "{wrong:?}");
        }
    }

    #[test]
    fn neighbours_are_one_range() {
        assert_eq!(ranges([0, 1, 4, 6, 7, 8]), [(0, 2), (4, 1), (6, 3)]);
        assert!(ranges([]).is_empty());
    }
}
