//! The commands in the metadata log, and their results.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::groups::{Group, Logs};
use crate::cluster::settings::{self, SettingChanges};
use crate::cluster::state::{Cluster, Generation, NodeInfo, PartitionId, TopicId, TopicSettings};
use crate::levels::Level;
use crate::quorum::membership::VoterChangeError;
use crate::quorum::voter::{Epoch, NodeId, Voters};

/// One entry of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// The state after all earlier entries. A node can begin to read the log here, so the earlier entries can
    /// be removed.
    Snapshot(Box<Cluster>),
    /// A node has started. It is fenced until it has applied the log up to this entry.
    Register {
        /// The node.
        node: NodeId,
        /// The node's addresses, its data directory and so on.
        info: NodeInfo,
        /// Whether the node's last shutdown was clean, with everything in memory written to the disk.
        stopped_in_order: bool,
        /// The replicas in which the node's recovery found corruption.
        damaged: BTreeSet<PartitionId>,
    },
    /// The controller no longer hears from a node, or the node is about to stop.
    Fence {
        /// The node.
        node: NodeId,
        /// The generation of the node that is fenced. The node may have registered again since.
        generation: Generation,
    },
    /// A node has applied the log up to its own registration, and can lead.
    Unfence {
        /// The node.
        node: NodeId,
        /// The generation with which the node has registered.
        generation: Generation,
    },
    /// Removes a node from the cluster.
    Leave {
        /// The node.
        node: NodeId,
    },
    /// Moves leaders away from a node, or allows them there again.
    Drain {
        /// The node.
        node: NodeId,
        /// Whether the node is to be drained.
        on: bool,
    },
    /// A node reports that it has had no space for new records for a while, or that it has space again.
    DiskFull {
        /// The node.
        node: NodeId,
        /// The generation of the node that reports.
        generation: Generation,
        /// Whether there is no space.
        is_full: bool,
    },
    /// Creates a topic.
    CreateTopic {
        /// The name of the topic. The proposer has checked it.
        name: String,
        /// The settings of the topic.
        settings: TopicSettings,
        /// The replicas of each partition.
        replicas: Vec<Vec<NodeId>>,
    },
    /// Deletes a topic with all its records.
    DeleteTopic {
        /// The id of the topic.
        topic: TopicId,
    },
    /// Replaces the settings of a topic.
    AlterTopic {
        /// The id of the topic.
        topic: TopicId,
        /// The settings that the proposer saw. Two changes at the same time could otherwise undo each other.
        seen: TopicSettings,
        /// All settings of the topic, also the unchanged ones.
        settings: TopicSettings,
    },
    /// Adds partitions to a topic.
    GrowTopic {
        /// The id of the topic.
        topic: TopicId,
        /// How many partitions the proposer saw. Two requests at the same time could otherwise both add
        /// partitions.
        present: u32,
        /// The replicas of each new partition.
        replicas: Vec<Vec<NodeId>>,
    },
    /// A leader proposes a new in-sync set.
    AlterIsr {
        /// The partition.
        partition: PartitionId,
        /// The epoch in which the proposer leads.
        leader_epoch: Epoch,
        /// The partition epoch that the proposal is based on.
        partition_epoch: u32,
        /// The members, each with the generation in which it caught up. A replica that has started again
        /// since may lack some of those records (KIP-903).
        members: Vec<(NodeId, Generation)>,
    },
    /// Moves the leadership to the first replica that is in sync and not avoided.
    ElectPreferred {
        /// The partition.
        partition: PartitionId,
    },
    /// Elects a replica that may lack committed records. Only an operator asks for this, when no other
    /// replica can come back.
    ElectUnclean {
        /// The partition.
        partition: PartitionId,
        /// The new leader: the reachable replica with the longest log.
        leader: NodeId,
    },
    /// Moves a partition. The old replicas are removed when the new ones are in sync. To cancel a move, name
    /// the old replicas.
    Reassign {
        /// The partition.
        partition: PartitionId,
        /// The new replicas.
        replicas: Vec<NodeId>,
    },
    /// A node has found corruption in one of its replicas.
    ReplicaDamaged {
        /// The partition.
        partition: PartitionId,
        /// The node.
        node: NodeId,
        /// The generation of the node that reports.
        generation: Generation,
    },
    /// A node needs ids for its producers.
    AllocateProducerIds {
        /// The node.
        node: NodeId,
        /// The generation of the node that asks.
        generation: Generation,
    },
    /// The voters have changed. The quorum uses the new voters from the moment when this entry was appended.
    Voters(Voters),
    /// The first entry of a new leader of the metadata log. It changes nothing, but with it all earlier
    /// entries are committed.
    Leader {
        /// The node that leads.
        node: NodeId,
    },
    /// Raises the feature level of the cluster. Each node knows the new level, and has stored it in its data
    /// directory.
    SetLevel(Level),
    /// Changes users, ACLs and quotas.
    ChangeAccess(AccessChanges),
    /// Replaces the settings and the queues of a group. The topics of its queues get state logs.
    ChangeGroup {
        /// The name of the group.
        name: Arc<str>,
        /// The group that the proposer saw. Two changes at the same time could otherwise undo each other.
        seen: Arc<Group>,
        /// The whole group. An empty one is removed.
        group: Arc<Group>,
    },
    /// Gives each partition of a topic further logs, unless it has them.
    AddLogs {
        /// The id of the topic.
        topic: TopicId,
        /// All logs that the topic needs.
        logs: Logs,
    },
    /// Changes settings and goals of the cluster.
    ChangeSettings(SettingChanges),
    /// Changes entries of the settings, but only if they still have the values in `seen`.
    ReplaceSettings {
        /// The values that the proposer saw.
        seen: SettingChanges,
        /// The new values.
        changes: SettingChanges,
    },
}

/// Keys and their new values. `None` removes a key.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessChanges(pub Vec<(String, Option<String>)>);

impl AccessChanges {
    /// Makes the changes.
    pub fn apply(&self, entries: &mut std::collections::BTreeMap<String, String>) {
        settings::change(entries, &self.0);
    }
}

/// Leaves out the values: commands are logged, and the values have credentials.
impl std::fmt::Debug for AccessChanges {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(key, _)| key)).finish()
    }
}

/// What a command has changed. The new state is in the [`Cluster`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A node was added, removed, fenced or unfenced.
    Node(NodeId),
    /// A topic was created, its settings have changed, or it has more partitions or logs.
    Topic(TopicId),
    /// A topic was deleted, with all its partitions.
    TopicDeleted(TopicId),
    /// The replicas, the leader or the in-sync set of a partition have changed.
    Partition(PartitionId),
    /// A replica has lost records. Its leader ends the attachment and forgets the replica's progress: only
    /// reports from a new attachment count.
    ReplicaDamaged {
        /// The partition.
        partition: PartitionId,
        /// The node.
        node: NodeId,
    },
    /// The new leader may lack committed records. Consumers must be notified.
    UncleanLeader(PartitionId),
    /// A node may assign these ids to its producers.
    ProducerIds {
        /// The node.
        node: NodeId,
        /// The first id of a block of [`PRODUCER_ID_BLOCK`](super::apply::PRODUCER_ID_BLOCK).
        first: u64,
    },
    /// The voters have changed.
    Voters,
    /// The feature level has risen.
    Level,
}

/// Why a command was refused, and what to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum Refusal {
    /// The node is not known: register it first.
    UnknownNode,
    /// The topic, the partition or the replica does not exist. It may have been deleted or moved.
    UnknownPartition,
    /// A topic with this name exists: choose another name.
    TopicExists,
    /// This data directory has already registered with a later start, so it is an old copy. Give it a new
    /// data id. The node then gets its replicas from the other nodes.
    OldGeneration,
    /// Another running node has this number: choose another number, or stop that node.
    NodeIdTaken,
    /// Another node has this data directory, or a copy of it: give one of them a new data id.
    DataIdTaken,
    /// The node has started again since: read the new state.
    StaleGeneration,
    /// The partition has changed since: read the new state, and propose again.
    StalePartition,
    /// The settings of the topic, or the number of its partitions, have changed since: read them, and propose
    /// again.
    StaleSettings,
    /// The node has replicas, is a voter, or is running: move the replicas away and stop the node first.
    NodeInUse,
    /// The replicas must be different, known nodes, at least `min.insync.replicas` of them. At least one must
    /// be active.
    BadReplicas,
    /// The in-sync set must contain the leader, and only active replicas.
    BadMembers,
    /// The replica cannot lead, because it is not active or not in sync.
    NotEligible,
    /// The partition has a leader, so an unclean election could only lose records.
    HasLeader,
    /// The voters of the metadata quorum cannot be changed in this way now.
    Voters(VoterChangeError),
    /// The leader of the quorum cannot read the command, or it would break an invariant. Nodes that know only
    /// level 1 cannot read this refusal.
    CannotApply,
}

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Refusal::UnknownNode => "no node with this number is registered",
            Refusal::UnknownPartition => "there is no such topic, partition or replica",
            Refusal::TopicExists => "a topic with this name exists",
            Refusal::OldGeneration => {
                "a later start of this data folder is known: the folder is an old copy; start with an empty one"
            }
            Refusal::NodeIdTaken => "another running node has this number; give each node its own",
            Refusal::DataIdTaken => "another node has this data folder, or a copy of it; start with an empty one",
            Refusal::StaleGeneration => "the node has started again since",
            Refusal::StalePartition => "the partition has changed since",
            Refusal::StaleSettings => "the settings of the topic have changed since",
            Refusal::NodeInUse => "the node runs, votes or has replicas; stop it and move the replicas first",
            Refusal::BadReplicas => {
                "a partition needs different, known nodes, and at least min.insync.replicas of them, in min.insync.racks racks"
            }
            Refusal::BadMembers => "the in-sync set must have the leader, and only running replicas",
            Refusal::NotEligible => "the replica does not run, or is not in sync",
            Refusal::HasLeader => "the partition has a leader",
            Refusal::CannotApply => "the leader of the metadata quorum cannot apply it, and has logged why",
            Refusal::Voters(error) => return error.fmt(formatter),
        })
    }
}

impl std::error::Error for Refusal {}
