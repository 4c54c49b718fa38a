//! Which nodes may stop now, and in which order to restart them. The client computes this plan itself, from
//! replies that brokers of all versions give, because the plan is needed most while some brokers are not
//! upgraded yet.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::{ClusterInfo, ClusterNode, PartitionReplicas};
use crate::platform::cold::ColdCollect;

/// A node of a cluster, and what depends on it now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeRestart {
    /// The node's number.
    pub node: u32,
    /// Whether the node leads the metadata quorum.
    pub leads_quorum: bool,
    /// Whether the metadata quorum has no leader, or needs this node until other voters run.
    pub quorum_needs: bool,
    /// The partitions that would accept no records without this node, until other replicas are in sync.
    pub needed_by: Vec<(String, u32)>,
    /// How many partitions accept no records without the node, because they have too few replicas.
    pub alone: u32,
    /// How many of the node's replicas belong to topics that the user may not describe. It is not known
    /// whether those topics need the node.
    pub hidden: u32,
}

impl NodeRestart {
    /// Whether the node can stop now without making the quorum or a partition unavailable. Partitions that
    /// always need the node (`alone`) do not count.
    pub fn may_stop(&self) -> bool {
        !self.quorum_needs && self.needed_by.is_empty() && self.hidden == 0
    }
}

/// Moves the leader of the metadata quorum to the end of a plan. The other nodes keep their order.
pub(super) fn with_leader_last(mut plan: Vec<NodeRestart>) -> Vec<NodeRestart> {
    if let Some(leader) = plan.iter().position(|node| node.leads_quorum) {
        plan[leader..].rotate_left(1);
    }
    plan
}

/// The in-sync replicas that the records of a topic need.
pub(crate) struct Minimum<'a> {
    pub replicas: usize,
    pub racks: usize,
    pub rack_of: &'a BTreeMap<u32, String>,
}

impl Minimum<'_> {
    fn is_met(&self, nodes: impl Iterator<Item = u32> + Clone) -> bool {
        let racks =
            || nodes.clone().filter_map(|node| self.rack_of.get(&node)).collect_cold::<BTreeSet<_>>().len();
        nodes.clone().count() >= self.replicas && (self.racks <= 1 || racks() >= self.racks)
    }
}

/// Nodes that are to stop together, and what depends on them.
pub(crate) struct Stop {
    pub nodes: Vec<u32>,
    pub needs: NodeRestart,
}

impl Stop {
    /// Nodes that no partition needs yet. Only the `running` nodes can replace them.
    pub fn new(nodes: Vec<u32>, cluster: &ClusterInfo, running: &[u32]) -> Stop {
        let ClusterInfo { controller, voters, .. } = cluster;
        let others = voters.iter().filter(|voter| !nodes.contains(voter));
        // If the other voters are too few for a majority, it is enough that all of them run.
        let least = (voters.len() / 2 + 1).min(others.clone().count());
        let is_voter = voters.iter().any(|voter| nodes.contains(voter));
        let needs = NodeRestart {
            node: nodes.first().copied().unwrap_or(0),
            leads_quorum: nodes.contains(controller),
            quorum_needs: *controller == 0
                || is_voter && others.filter(|voter| running.contains(voter)).count() < least,
            needed_by: Vec::new(),
            alone: 0,
            hidden: 0,
        };
        Stop { nodes, needs }
    }

    /// Adds the partitions of a topic.
    pub fn add(
        &mut self,
        topic: &str,
        minimum: &Minimum<'_>,
        partitions: &[PartitionReplicas],
        running: &[u32],
    ) {
        let stays = |node: &u32| !self.nodes.contains(node);
        for known in partitions.iter().filter(|known| !known.in_sync.iter().all(stays)) {
            if !minimum.is_met(known.replicas.iter().copied().filter(stays)) {
                self.needs.alone += 1;
            } else if !minimum
                .is_met(known.in_sync.iter().copied().filter(|node| stays(node) && running.contains(node)))
            {
                self.needs.needed_by.push((topic.to_owned(), known.partition));
            }
        }
    }
}

/// How many replicas of each node were not among those that the client has seen.
#[derive(Debug)]
pub(crate) struct Unseen(Vec<ClusterNode>);

impl Unseen {
    /// Starts with all replicas as unseen. Topics are created and deleted while the client lists them, so
    /// each node gets the lower one of its counts in `before` and `after`.
    pub fn all(before: &ClusterInfo, after: &ClusterInfo) -> Unseen {
        let fewer = |node: &ClusterNode| {
            let earlier = before.nodes.iter().find(|earlier| earlier.node == node.node);
            ClusterNode { replicas: node.replicas.min(earlier.map_or(0, |it| it.replicas)), ..node.clone() }
        };
        Unseen(after.nodes.iter().map(fewer).collect())
    }

    /// Subtracts the replicas of a partition that the client has seen.
    pub fn see(&mut self, partition: &PartitionReplicas) {
        for node in self.0.iter_mut().filter(|node| partition.replicas.contains(&node.node)) {
            node.replicas = node.replicas.saturating_sub(1);
            node.leads = node.leads.saturating_sub((partition.leader == node.node).into());
            node.out_of_sync =
                node.out_of_sync.saturating_sub((!partition.in_sync.contains(&node.node)).into());
        }
    }

    /// Whether the unseen replicas are one partition, all in sync on `running` nodes. Such a partition needs
    /// no single node.
    pub fn is_one_sound_partition(&self, running: &[u32]) -> bool {
        let nodes = || self.0.iter().filter(|node| node.replicas > 0);
        nodes().all(|node| node.replicas == 1 && node.out_of_sync == 0 && running.contains(&node.node))
            && nodes().map(|node| node.leads).sum::<u32>() == 1
    }

    /// The number of unseen replicas on one node.
    pub fn of(&self, node: u32) -> u32 {
        self.0.iter().find(|known| known.node == node).map_or(0, |known| known.replicas)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_waits_only_for_voters_that_can_come() {
        let may_stop = |controller, voters: &[u32], running: &[u32]| {
            let cluster =
                ClusterInfo { controller, voters: voters.to_vec(), nodes: vec![], partitions: vec![] };
            Stop::new(vec![1], &cluster, running).needs.may_stop()
        };
        assert!(may_stop(1, &[1], &[1]) && may_stop(1, &[1, 2], &[1, 2]) && may_stop(2, &[1, 2, 3], &[2, 3]));
        assert!(!may_stop(2, &[1, 2, 3], &[2]), "a node that starts votes before it counts as running");
        assert!(!may_stop(0, &[1, 2, 3], &[1, 2, 3]), "without a leader, the state may be old");
    }
}
