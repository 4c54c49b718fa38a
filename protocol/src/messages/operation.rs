//! The settings of a cluster, its racks, and the partitions that move. These messages need version 8.

use rkyv::{Archive, Deserialize, Serialize};

/// The body of `Operate`.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum Operate {
    /// Changes nothing.
    Describe,
    /// Changes settings of the cluster. `None` removes one.
    Set(Vec<(String, Option<String>)>),
    /// Ends all goals, and leaves each moving partition on the nodes that it had.
    CancelMoves,
    /// Drains a node, and begins to move each of its replicas to one other node.
    Replace {
        /// The node that is decommissioned.
        node: u32,
        /// The node that gets its replicas.
        by: u32,
    },
    /// Changes nothing. The reply has only `moves`: the moves that a balance would make.
    PlanBalance,
}

/// The reply to `Operate`. After a change it is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct OperateReply {
    /// The settings of the cluster that are set.
    pub settings: Vec<(String, String)>,
    /// Each node with its rack and its machine. A name that is not known is empty.
    pub places: Vec<(u32, String, String)>,
    /// The number of partitions whose replicas share a machine or a rack, although that is avoidable.
    pub crowded: u32,
    /// Whether the cluster balances itself.
    pub is_balancing: bool,
    /// The nodes that are being decommissioned, each with the reason why its decommission is blocked. The
    /// reason is usually empty.
    pub leaving: Vec<(u32, String)>,
    /// The moves of the topics that the client may describe.
    pub moves: Vec<PartitionMove>,
}

/// A partition that moves.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct PartitionMove {
    /// The name of its topic.
    pub topic: String,
    /// The id of its topic.
    pub topic_id: u64,
    /// The partition's number in the topic.
    pub partition: u32,
    /// The node that leads the partition; 0 if there is none.
    pub leader: u32,
    /// The nodes that get a replica.
    pub adding: Vec<u32>,
    /// The nodes that lose their replica in the end.
    pub removing: Vec<u32>,
    /// A human-readable reason why the move is blocked. Empty if it is not blocked.
    pub obstacle: String,
}
