//! Descriptions of topics, consumer groups and offsets, as the broker returns them.

use std::collections::BTreeMap;

use ringlog_protocol::messages::{ListOffsetsReply, TopicMetadata};

use super::cluster::GroupMember;

/// A topic and its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicInfo {
    /// The topic's name.
    pub name: String,
    /// The topic's id, which is never used for another topic.
    pub id: u64,
    /// The partitions, by number.
    pub partitions: Vec<PartitionInfo>,
    /// The topic's configuration.
    pub config: Vec<(String, String)>,
}

/// A partition and its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionInfo {
    /// The partition's number in the topic, from 0.
    pub partition: u32,
    /// The shard that owns the partition.
    pub shard: u32,
    /// The node that leads the partition.
    pub leader: u32,
    /// The epoch of its current leader.
    pub leader_epoch: i32,
}

/// A consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupInfo {
    /// The group's state, as in Kafka: `Empty` without members, `Stable` when all have their partitions.
    pub state: String,
    /// How the group's partitions are assigned.
    pub assignor: String,
    /// The group's members.
    pub members: Vec<GroupMember>,
    /// The next offset to read, by topic and partition.
    pub offsets: BTreeMap<(String, u32), i64>,
}

/// The offset of a position, and the range of offsets that can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetInfo {
    /// The topic's id. Offsets are not valid in another topic with the same name.
    pub topic_id: u64,
    /// Whether the partition is corrupt and refuses records. Its intact records can still be read.
    pub quarantined: bool,
    /// The offset.
    pub offset: i64,
    /// For a time: the timestamp of the record at `offset`, in Unix milliseconds.
    pub timestamp_ms: Option<i64>,
    /// The first offset in the log.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
}

/// For programs that speak the protocol themselves. The reply does not name the topic, so its id is 0.
impl From<ListOffsetsReply> for OffsetInfo {
    fn from(found: ListOffsetsReply) -> Self {
        OffsetInfo {
            topic_id: 0,
            quarantined: false,
            offset: found.offset,
            timestamp_ms: (found.timestamp >= 0).then_some(found.timestamp),
            start_offset: found.start_offset,
            high_watermark: found.high_watermark,
        }
    }
}

impl From<TopicMetadata> for TopicInfo {
    fn from(topic: TopicMetadata) -> Self {
        let partitions = topic.partitions.iter().map(|p| PartitionInfo {
            partition: p.partition,
            shard: p.shard,
            leader: p.leader,
            leader_epoch: p.leader_epoch,
        });
        Self { name: topic.name, id: topic.id, partitions: partitions.collect(), config: topic.config }
    }
}
