//! The progress of a mirror on one shard.

use serde::{Deserialize, Serialize};

use super::definition::Cut;

/// What one shard does for one revision of a mirror. Nodes of other releases read it, as JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    pub mirror: String,
    pub revision: u64,
    pub node: u32,
    pub partitions: Vec<PartitionProgress>,
    /// The progress of the groups. Only shard 0 has it.
    pub groups: GroupProgress,
    /// The replicas that a failback has cut: the id of the topic, and the number of the partition. `None`:
    /// the node has a release without failback.
    pub cut: Option<Vec<(u64, u32)>>,
    pub problems: Vec<String>,
    /// Only at the node that ends the mirror: what the promotion or the failback waits for.
    pub waits_for: String,
}

/// A partition that the shard leads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionProgress {
    pub topic: u64,
    pub partition: u32,
    /// The high watermark of the copy.
    pub end: i64,
    /// The end of the copy before this leader has aborted its open transactions, for a promotion.
    pub copied_end: Option<i64>,
    /// Where a failback is to cut the log. The later records are in a side file.
    pub cut: Option<Cut>,
    pub source_end: Option<i64>,
    pub lag_ms: u64,
    pub is_stopped: bool,
    #[serde(rename = "trouble")]
    pub error: String,
    /// The copy is complete, and the source has had no new record for a while.
    pub is_quiet: bool,
    pub is_committed: bool,
    /// The source has answered a fetch, and the offsets before its start are committed here.
    pub has_begun: bool,
    pub has_open_transaction: bool,
    /// The partition's scheduled records are not known to be like those of the source, or have just changed
    /// there.
    pub lacks_scheduled: bool,
}

/// The last round of a node for the offsets of groups.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupProgress {
    /// The groups with offsets or queues in the mirror's topics.
    pub count: u32,
    /// The number of the round, from 1.
    pub round: u64,
    /// How many logs of groups the node has led.
    pub logs: u32,
    /// A message that explains why the offsets may not be final. Empty if they are as in the round before.
    pub unsettled: String,
}
