//! Which nodes may stop now, and in which order to restart them. The client works that out itself, from
//! answers that brokers of all versions give: it is needed most while some of them are not upgraded yet.

use crate::cluster::{ClusterInfo, PartitionReplicas};

/// A node of a cluster, and what needs it now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeRestart {
    /// Its number.
    pub node: u32,
    /// Whether it leads the metadata quorum.
    pub leads_quorum: bool,
    /// Whether the metadata quorum has no leader, or needs this node until other voters run.
    pub quorum_needs: bool,
    /// The partitions that would take no records without it, until other replicas are in sync.
    pub needed_by: Vec<(String, u32)>,
    /// How many partitions take no records without it, because they have too few replicas.
    pub alone: u32,
}

impl NodeRestart {
    /// Whether the node can stop, and everything goes on that ever goes on without it.
    pub fn may_stop(&self) -> bool {
        !self.quorum_needs && self.needed_by.is_empty()
    }

    /// A node that no partition needs yet. Only the `running` nodes can replace it.
    pub(crate) fn new(node: u32, cluster: &ClusterInfo, running: &[u32]) -> NodeRestart {
        let ClusterInfo { controller, voters, .. } = cluster;
        // One or two voters never have a majority without one of them, so there is nothing to wait for.
        let least = (voters.len() / 2 + 1).min(voters.len().saturating_sub(1));
        let quorum_needs =
            *controller == 0 || voters.contains(&node) && others(voters, node, running) < least;
        NodeRestart { node, leads_quorum: node == *controller, quorum_needs, needed_by: Vec::new(), alone: 0 }
    }

    /// Adds the partitions of a topic whose records need `least` in-sync replicas.
    pub(crate) fn add(
        &mut self,
        topic: &str,
        least: usize,
        partitions: &[PartitionReplicas],
        running: &[u32],
    ) {
        for known in partitions.iter().filter(|known| known.in_sync.contains(&self.node)) {
            if known.replicas.len() <= least {
                self.alone += 1;
            } else if others(&known.in_sync, self.node, running) < least {
                self.needed_by.push((topic.to_owned(), known.partition));
            }
        }
    }
}

/// How many of `nodes` run, without `node`.
fn others(nodes: &[u32], node: u32, running: &[u32]) -> usize {
    nodes.iter().filter(|other| **other != node && running.contains(other)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_waits_only_for_voters_that_can_come() {
        let may_stop = |controller, voters: &[u32], running: &[u32]| {
            let cluster =
                ClusterInfo { controller, voters: voters.to_vec(), nodes: vec![], partitions: vec![] };
            NodeRestart::new(1, &cluster, running).may_stop()
        };
        assert!(may_stop(1, &[1], &[1]) && may_stop(1, &[1, 2], &[1, 2]) && may_stop(2, &[1, 2, 3], &[2, 3]));
        assert!(!may_stop(2, &[1, 2, 3], &[2]), "a node that starts votes before it counts as running");
        assert!(!may_stop(0, &[1, 2, 3], &[1, 2, 3]), "without a leader, the state may be old");
    }
}
