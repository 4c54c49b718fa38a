//! Who this node is in its cluster, and who the others are.

use ringlog_replication::cluster::state::Generation;
use ringlog_replication::introduction::{History, Start};
use ringlog_replication::levels::Level;
use ringlog_replication::quorum::voter::Voter;

/// This node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The id of the cluster.
    pub cluster: u128,
    /// The node and its data directory.
    pub me: Voter,
    /// The number of this start.
    pub generation: Generation,
    /// The random number of this start.
    pub start_id: u64,
}

impl Identity {
    /// This start.
    pub fn start(&self) -> Start {
        Start { generation: self.generation, id: self.start_id }
    }
}

/// Another node that is connected to this one.
#[derive(Clone, Debug)]
pub struct OtherNode {
    /// The node and its data directory.
    pub voter: Voter,
    /// The node's starts.
    pub history: History,
    /// The newest feature level that the node's software knows.
    pub newest: Level,
    /// The node's address. `None`: the node is of the first release with clusters, and has sent none.
    pub address: Option<String>,
}
