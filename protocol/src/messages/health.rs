//! What is wrong with the nodes of a cluster, and how many of them it can lose.

use rkyv::{Archive, Deserialize, Serialize};

/// The reply to `DescribeHealth`.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct DescribeHealthReply {
    /// How many more nodes may fail, whichever they are, while all partitions take records. `None` if the
    /// broker does not know the newest state of its cluster.
    pub survives: Option<u32>,
    /// A human-readable message that explains what limits `survives`.
    pub limit: String,
    /// The symptoms by node, the worst first.
    pub symptoms: Vec<NodeSymptom>,
}

/// Something that is wrong with a node.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct NodeSymptom {
    /// The node.
    pub node: u32,
    /// Whether the node cannot do all of its work.
    pub is_fault: bool,
    /// A machine-readable name of the cause, such as `disk_hangs`.
    pub cause: String,
    /// A human-readable message: what is wrong, and what to do.
    pub words: String,
}
