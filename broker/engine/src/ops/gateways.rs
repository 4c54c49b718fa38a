//! What a gateway needs to know about the cluster: which nodes run, and which topics and leaders it has.

use ringlog_broker_control::inside::Inside;
use ringlog_replication::cluster::state::PartitionId;
use ringlog_replication::levels;
use serde::{Deserialize, Serialize};

use crate::shard::state::Shard;

/// The time from one start of a node to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Run {
    pub node: u32,
    /// The node's generation, which grows at each start.
    pub start: u64,
}

impl Run {
    /// The run of this process.
    pub fn own(shard: &Shard) -> Run {
        Run { node: shard.node().number, start: shard.node().start }
    }

    /// Whether the node has started again, is offline, or was removed. This node's metadata may be too old to
    /// know a new node, so [catch up](super::entries::catch_up) before you act on that.
    pub fn has_ended(self, shard: &Shard) -> bool {
        match shard.replicas() {
            Some(replicas) if self.node != shard.node().number => {
                replicas.cluster().nodes.get(&self.node).is_none_or(|node| {
                    node.info.generation > self.start || node.info.generation == self.start && node.is_fenced
                })
            }
            _ => self != Run::own(shard),
        }
    }
}

/// Whether this node may serve the clients of gateways. A cluster needs a feature level for them.
pub fn are_possible(shard: &Shard) -> bool {
    shard.replicas().is_none_or(|replicas| replicas.cluster().level >= levels::GATEWAYS)
}

/// Whether this node does the maintenance of these protocols for the cluster: no node with a lower number
/// runs and listens for one of them. A node that is cut off does none.
pub fn does_maintenance(shard: &Shard, protocols: &[&str]) -> bool {
    let Some(replicas) = shard.replicas() else { return true };
    let is_meant = |key: &String| key.split('.').next().is_some_and(|protocol| protocols.contains(&protocol));
    let cluster = replicas.cluster();
    let mut earlier = cluster.nodes.range(..shard.node().number).map(|(_, node)| node);
    shard.has_contact() && !earlier.any(|node| !node.is_fenced && node.info.listeners.keys().any(is_meant))
}

/// Whether a topic exists, also if this node could not create its replicas.
pub fn has_topic(shard: &Shard, id: u64) -> bool {
    match shard.replicas() {
        Some(replicas) => replicas.cluster().topics.contains_key(&id),
        None => shard.topics().borrow().find(id).is_some(),
    }
}

/// The epoch of the leader of a partition, as this node knows it.
pub fn leader_epoch(shard: &Shard, topic: u64, partition: u32) -> Option<i32> {
    let Some(replicas) = shard.replicas() else { return Some(shard.leader_epoch_alone()) };
    Some(replicas.cluster().partitions.get(&PartitionId { topic, index: partition })?.leader_epoch)
}
