//! Builds the state of a new cluster from the one node that survives when all other disks are lost.
//!
//! Invariants:
//! - The surviving node leads each partition. Its replica is the log from now on.
//! - No leader epoch of the old cluster is used again, not even one that this node has never learned.
//!   Otherwise two records could have the same offset and the same epoch.
//! - The other nodes stay assigned to their partitions, although their disks are lost. So a node that starts
//!   with its number and an empty disk gets its replicas again.

use std::collections::BTreeMap;

use crate::cluster::state::{Cluster, Partition, PartitionId};
use crate::quorum::voter::{Epoch, NodeId, Voter};

/// Leader epochs are raised by this much, because the lost nodes may have elected more leaders.
const SKIPPED_EPOCHS: Epoch = 1_000_000;

/// The log of a partition on the disk that is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remnant {
    /// The leader epoch of its last batch.
    pub last_epoch: Epoch,
    /// A part of the log cannot be read.
    pub is_damaged: bool,
}

/// Whether a node has all acknowledged records of a partition, as far as this state knows.
pub fn is_complete(partition: &Partition, node: NodeId) -> bool {
    partition.isr.contains(&node) || partition.elr.contains(&node)
}

/// The state of the new cluster. `known` is the last state that the node knows of the old cluster, and `logs`
/// has all partitions on its disk. The other partitions begin empty.
pub fn survivor(known: &Cluster, me: Voter, logs: &BTreeMap<PartitionId, Remnant>) -> Cluster {
    let mut cluster = Cluster { voters: [me].into_iter().collect(), ..known.clone() };
    // This node registers at its next start.
    cluster.nodes.remove(&me.node);
    cluster.nodes.values_mut().for_each(|node| node.is_fenced = true);
    for (id, partition) in &mut cluster.partitions {
        let log = logs.get(id);
        let last_epoch = partition.leader_epoch.max(log.map_or(0, |log| log.last_epoch));
        *partition = Partition {
            replicas: replicas(partition, me.node, log),
            leader_epoch: last_epoch.saturating_add(SKIPPED_EPOCHS),
            unclean_epoch: partition.unclean_epoch,
            partition_epoch: partition.partition_epoch + 1,
            elr: [me.node].into(),
            ..Partition::default()
        };
        assert!(partition.replicas.contains(&me.node), "{id:?}: the node that is left can lead");
    }
    cluster
}

fn replicas(partition: &Partition, me: NodeId, log: Option<&Remnant>) -> Vec<NodeId> {
    if log.is_some_and(|log| log.is_damaged) {
        // The only copy of a partition is served although it is corrupt.
        return vec![me];
    }
    let mut replicas: Vec<NodeId> = partition.target().collect();
    if !replicas.contains(&me) {
        // The partition is assigned to other nodes. A log on this disk was about to be moved away.
        match (log, replicas.first_mut()) {
            (None, Some(first)) => *first = me,
            _ => replicas.push(me),
        }
    }
    replicas
}
