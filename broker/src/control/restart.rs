//! Which nodes may stop now, and in which order to restart them.

use ringlog_protocol::messages::{NodeUpgrade, UpgradeAction, UpgradeReply};
use ringlog_replication::cluster::state::{Cluster, Partition, PartitionId};
use ringlog_replication::quorum::message::Role;
use ringlog_replication::quorum::voter::NodeId;

use super::level::{NodeRelease, Obstacle};
use super::operations::OperationError;
use super::quorum::Quorum;
use super::quorum_error::QuorumError;

/// So many partitions are named for each node.
const EXAMPLES: usize = 10;

impl Quorum {
    /// Decides about the level of the cluster, and describes the releases of its nodes. Only the leader of
    /// the quorum knows them.
    ///
    /// # Errors
    /// See [`OperationError`].
    pub async fn upgrade(&self, action: UpgradeAction) -> Result<UpgradeReply, OperationError> {
        if !matches!(self.role.get(), Role::Lead { .. }) || !self.catch_up().await {
            return Err(QuorumError::NoQuorum.into());
        }
        match action {
            UpgradeAction::Describe => {}
            UpgradeAction::Now => self.raise_level_now().await?,
            UpgradeAction::Hold => self.hold_level(true),
            UpgradeAction::Allow => self.hold_level(false),
        }
        let obstacle = self.next_level_if_free().err().filter(|obstacle| *obstacle != Obstacle::Newest);
        let rises_in = self.rises_in();
        Ok(UpgradeReply {
            level: self.cluster().level,
            is_held: self.is_level_held(),
            rises_in_s: rises_in.map(|left| u32::try_from(left.as_secs()).unwrap_or(u32::MAX)),
            obstacle: obstacle.map_or_else(String::new, |obstacle| obstacle.to_string()),
            nodes: self.restarts(),
        })
    }

    /// The nodes in the order in which to restart them: the leader of the quorum last, because its successor
    /// would otherwise be restarted too.
    fn restarts(&self) -> Vec<NodeUpgrade> {
        let (cluster, leader) = (self.cluster(), self.me().node);
        let describe = |NodeRelease { node, software, newest }| {
            let (needed, alone) = needed_by(&cluster, node);
            let named = needed.iter().take(EXAMPLES);
            let voters = &cluster.voters;
            let others = |voter: &NodeId| *voter != node && self.hears(*voter);
            let left = voters.iter().filter(|voter| others(&voter.node)).count();
            NodeUpgrade {
                node,
                software,
                newest,
                is_running: cluster.is_active(node),
                leads_quorum: node == leader,
                quorum_needs: voters.len() > 1 && voters.contains_node(node) && left < voters.majority(),
                needed: u32::try_from(needed.len()).unwrap_or(u32::MAX),
                alone,
                examples: named.map(|id| (cluster.topics[&id.topic].name.clone(), id.index)).collect(),
            }
        };
        let mut nodes: Vec<NodeUpgrade> = self.releases().into_iter().map(describe).collect();
        nodes.sort_by_key(|known| known.leads_quorum);
        nodes
    }
}

/// The partitions that would take no records without a node until other replicas are in sync, and the number
/// of those that never have enough replicas without it.
fn needed_by(cluster: &Cluster, node: NodeId) -> (Vec<PartitionId>, u32) {
    let (mut needed, mut alone) = (Vec::new(), 0);
    for (id, partition) in cluster.partitions.iter().filter(|(_, known)| known.isr.contains(&node)) {
        let Partition { replicas, isr, .. } = partition;
        let least = cluster.settings(*id).min_insync.max(1) as usize;
        if replicas.len() <= least {
            alone += 1;
        } else if isr.len() <= least {
            needed.push(*id);
        }
    }
    (needed, alone)
}
