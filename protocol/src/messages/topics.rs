//! Topics: metadata, creation and deletion.

use rkyv::{Archive, Deserialize, Serialize};

/// Asks for topics.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MetadataRequest {
    /// The names of the topics; `None` for all.
    pub topics: Option<Vec<String>>,
}

/// The reply to `Metadata`.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MetadataReply {
    /// The nodes of the cluster. This field is before those of version 1. Messages are read from the end, so
    /// old clients do not notice it.
    pub nodes: Vec<NodeMetadata>,
    /// The number of shards of the node that replies.
    pub shards: u32,
    /// The topics that exist, in the order of their names.
    pub topics: Vec<TopicMetadata>,
    /// The requested names that do not exist.
    pub unknown: Vec<String>,
}

/// One node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct NodeMetadata {
    /// The node's number.
    pub node: u32,
    /// How many shards the node has.
    pub shards: u32,
    /// The address for clients, `HOST:PORT`. Empty if the node listens on all addresses of its machine; then
    /// clients use the address by which they reached it.
    pub address: String,
}

/// One topic.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct TopicMetadata {
    /// The topic's name.
    pub name: String,
    /// The topic's id, which is never used for another topic.
    pub id: u64,
    /// The topic's partitions, in the order of their numbers.
    pub partitions: Vec<PartitionMetadata>,
    /// The topic's settings.
    pub config: Vec<(String, String)>,
}

/// One partition and its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct PartitionMetadata {
    /// The partition's number in the topic, from 0.
    pub partition: u32,
    /// The shard of its leader, for `Hello`.
    pub shard: u32,
    /// The node of its leader.
    pub leader: u32,
    /// The epoch of its current leader.
    pub leader_epoch: i32,
}

/// Creates a topic.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct CreateTopic {
    /// The topic's name; see [`TopicName::check`](crate::TopicName::check).
    pub name: String,
    /// The number of partitions, 1 to [`MAX_PARTITIONS_PER_TOPIC`](crate::limits::MAX_PARTITIONS_PER_TOPIC).
    pub partitions: u32,
    /// Settings, by key.
    pub config: Vec<(String, String)>,
}

/// The reply to `CreateTopic`. The topic is durable.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct CreateTopicReply {
    /// The topic.
    pub topic: TopicMetadata,
}

/// Changes settings of a topic, or adds partitions to it.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct AlterTopic {
    /// How many partitions the topic is to have; 0: as many as now.
    pub partitions: u32,
    /// The topic's name.
    pub name: String,
    /// The new values, by key. `None`: the default.
    pub config: Vec<(String, Option<String>)>,
}

/// The reply to an `AlterTopic` with [`VALIDATE_ONLY`](crate::frame::VALIDATE_ONLY).
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Validated {
    /// What the user should know before the change, such as the number of records that it drops.
    pub warnings: Vec<String>,
}

/// Deletes a topic and all its records.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct DeleteTopic {
    /// The topic's name.
    pub name: String,
}
