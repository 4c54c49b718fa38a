//! What operators ask of a cluster: to drain, empty and remove nodes, to move partitions, to elect a
//! leader that may lack records, and to decide about the feature level.

use ringlog_broker_base::limits::{DECIDED_WITHIN, PEER_RETRY_AFTER};
use ringlog_protocol::messages::{ChangeCluster, UpgradeAction, UpgradeReply};
use ringlog_reactor::{boxed, now, sleep};
use ringlog_replication::cluster::command::{Command, Refusal};
use ringlog_replication::cluster::settings;
use ringlog_replication::cluster::state::PartitionId;
use ringlog_replication::levels::Level;
use ringlog_replication::quorum::membership::VoterChangeError;
use ringlog_replication::quorum::voter::NodeId;

use crate::cluster_topics::find_topic;
use crate::level::Obstacle;
use crate::quorum::Quorum;
use crate::quorum_error::QuorumError;

/// Why the cluster was not changed, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum OperationError {
    /// The node belongs to no cluster.
    #[error("this broker is alone; start a cluster with `ringlog serve --cluster`")]
    Alone,
    /// There is no such topic, or it has no such partition.
    #[error("there is no partition {partition} of a topic `{topic}`")]
    UnknownPartition {
        /// The topic's name.
        topic: String,
        /// The partition.
        partition: u32,
    },
    /// There is no other node for a replica.
    #[error(
        "partition {partition} of topic `{topic}` already has a replica on each other node that runs, has space and is not drained, or the others are in the wrong rack; start one more node with `ringlog serve --join`, or name fewer nodes for it with `ringlog cluster reassign`"
    )]
    NoOtherNode {
        /// The topic's name.
        topic: String,
        /// The partition.
        partition: u32,
    },
    /// The other nodes that could take a replica have too little disk space.
    #[error(
        "partition {partition} of topic `{topic}` fits on no other node, because their disks would be more than {percent} % full; free some space, start one more node with `ringlog serve --join`, or raise the limit with `ringlog cluster set move.disk.percent=N`"
    )]
    DisksTooFull {
        /// The topic's name.
        topic: String,
        /// The partition.
        partition: u32,
        /// The value of `move.disk.percent`.
        percent: u64,
    },
    /// The records of a partition cannot be copied.
    #[error(
        "partition {partition} of topic `{topic}` has no leader, so it cannot be copied; start the nodes that have it, or delete the topic, or accept a loss: name other nodes with `ringlog cluster reassign`, and let one of them lead with `ringlog cluster elect`"
    )]
    NoLeader {
        /// The topic's name.
        topic: String,
        /// The partition.
        partition: u32,
    },
    /// The node still runs or has replicas.
    #[error(
        "node {0} runs or has replicas; move them away with `ringlog cluster empty {0}`, and stop the node"
    )]
    NodeInUse(NodeId),
    /// A partition cannot stay on its old nodes.
    #[error(
        "partition {partition} of topic `{topic}` still moves, because none of its old nodes runs, or they are fewer than min.insync.replicas; all moves that can end are cancelled"
    )]
    NotCancelled {
        /// The topic's name.
        topic: String,
        /// The first such partition.
        partition: u32,
    },
    /// A node cannot get the replicas of another one.
    #[error("node {by} cannot replace node {node}: {why}")]
    NoSuccessor {
        /// The node that is to be emptied.
        node: NodeId,
        /// The node that is to get its replicas.
        by: NodeId,
        /// The reason.
        why: String,
    },
    /// A setting of the cluster is unknown, or cannot have a value.
    #[error("{0}")]
    Setting(String),
    /// The feature level of the cluster is too low for its settings.
    #[error("this needs level {0} of the cluster; `ringlog cluster upgrade` shows what holds it back")]
    NoSettings(Level),
    /// The feature level of the cluster cannot rise.
    #[error("the level of the cluster does not rise: {0}")]
    Level(#[from] Obstacle),
    /// The metadata quorum has not made the change.
    #[error(transparent)]
    Quorum(#[from] QuorumError),
}

impl Quorum {
    /// Changes the cluster. Returns how many partitions still have to move.
    ///
    /// # Errors
    /// See [`OperationError`].
    #[boxed]
    pub async fn operate(&self, change: ChangeCluster) -> Result<u32, OperationError> {
        match change {
            ChangeCluster::Drain { node, on: true } => self.drain(node).await?,
            ChangeCluster::Drain { node, on: false } => {
                self.change(Command::Drain { node, on: false }).await?;
                self.set_goal(settings::leaving(node), None).await?;
            }
            ChangeCluster::Empty { node } => return self.empty(node, None).await,
            ChangeCluster::Balance => return self.balance().await,
            ChangeCluster::Remove { node } => self.remove(node).await?,
            ChangeCluster::Reassign { topic, partition, nodes: replicas } => {
                let partition = self.find(&topic, partition)?;
                if let Some(node) =
                    replicas.iter().find(|node| !self.cluster().settings.stores_topics(**node))
                {
                    return Err(OperationError::Setting(format!(
                        "node {node} stores no topics, because replicas.none names it"
                    )));
                }
                let command = Command::Reassign { partition, replicas };
                self.drop_abandoned(std::slice::from_ref(&command)).await;
                self.change(command).await?;
                // Ignores the error: the next change of the topic chooses `min.insync.replicas` again.
                let _ = self.has_moved(partition.topic).await;
            }
            ChangeCluster::ElectUnclean { topic, partition, node: leader } => {
                let partition = self.find(&topic, partition)?;
                self.change(Command::ElectUnclean { partition, leader }).await?;
            }
        }
        Ok(0)
    }

    /// Decides about the feature level, and describes the releases of its nodes. Only the leader of
    /// the quorum knows them.
    ///
    /// # Errors
    /// See [`OperationError`].
    #[boxed]
    pub async fn upgrade(&self, action: UpgradeAction) -> Result<UpgradeReply, OperationError> {
        if !self.leads() || !self.catch_up().await {
            return Err(QuorumError::NoQuorum.into());
        }
        match action {
            UpgradeAction::Describe => {}
            UpgradeAction::Now => self.raise_level_now().await?,
            UpgradeAction::Hold => self.hold_level(true).await?,
            UpgradeAction::Allow => self.hold_level(false).await?,
        }
        let obstacle = self.next_level_if_free().err().filter(|obstacle| *obstacle != Obstacle::Newest);
        Ok(UpgradeReply {
            level: self.cluster().level,
            is_held: self.next_level.hold().is_on,
            rises_in_s: self.rises_in().map(|left| u32::try_from(left.as_secs()).unwrap_or(u32::MAX)),
            obstacle: obstacle.map_or_else(String::new, |obstacle| obstacle.to_string()),
            nodes: self.releases(),
        })
    }

    /// Lets other nodes lead the partitions of a node.
    pub(crate) async fn drain(&self, node: NodeId) -> Result<(), QuorumError> {
        if self.cluster().nodes.get(&node).is_some_and(|known| !known.is_draining) {
            self.hand_over_at(node, Vec::new()).await;
        }
        self.change(Command::Drain { node, on: true }).await
    }

    /// Removes a node that does not run and has no replicas. Its vote is removed first.
    async fn remove(&self, node: NodeId) -> Result<(), OperationError> {
        let (is_known, is_voter) = {
            let cluster = self.cluster();
            let has_replicas = cluster.partitions.values().any(|known| known.replicas.contains(&node));
            if cluster.is_active(node) || has_replicas {
                return Err(OperationError::NodeInUse(node));
            }
            if cluster.settings.nodes(settings::VOTERS).any(|voter| voter == node) {
                let advice = "name another one with `ringlog cluster set voters=…`, or unset it";
                return Err(OperationError::Setting(format!(
                    "the setting voters names node {node}; {advice}"
                )));
            }
            (cluster.nodes.contains_key(&node), cluster.voters.contains_node(node))
        };
        self.remove_vote(node).await?;
        // A node that has never run has only a vote.
        if is_known || !is_voter {
            self.change(Command::Leave { node }).await?;
        }
        Ok(())
    }

    /// Removes a node from the voters. Waits while they cannot change: after an election, and until their
    /// last change is committed.
    async fn remove_vote(&self, node: NodeId) -> Result<(), QuorumError> {
        let until = now() + DECIDED_WITHIN;
        loop {
            let voters = self.cluster().voters.clone();
            let Some(voter) = voters.iter().find(|voter| voter.node == node) else { return Ok(()) };
            match self.change(Command::Voters(voters.without(voter))).await {
                Err(
                    QuorumError::Refused(Refusal::Voters(
                        VoterChangeError::Busy | VoterChangeError::NotLeader,
                    ))
                    | QuorumError::Undecided,
                ) if now() < until => sleep(PEER_RETRY_AFTER).await,
                changed => return changed,
            }
        }
    }

    fn find(&self, topic: &str, partition: u32) -> Result<PartitionId, OperationError> {
        let cluster = self.cluster();
        let id = find_topic(&cluster, topic).ok().map(|(topic, _)| PartitionId { topic, index: partition });
        id.filter(|id| cluster.partitions.contains_key(id))
            .ok_or_else(|| OperationError::UnknownPartition { topic: topic.to_owned(), partition })
    }
}
