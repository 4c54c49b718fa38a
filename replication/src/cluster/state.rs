//! The state that all nodes share.
//!
//! # Invariants
//! - A leader is in the in-sync set. A fenced node is in no in-sync set.
//! - In-sync and eligible replicas are replicas of the partition, and no replica is both.
//! - If the in-sync replicas of a partition meet its minimum, it has no eligible ones: the high watermark
//!   advances without them.
//! - A partition has no leader only while none of its in-sync and eligible replicas is active.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_reactor::cold::ColdSort;
use rkyv::with::AsVec;
use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::groups::{Groups, Logs};
use crate::cluster::settings::Settings;
use crate::levels::{self, Level};
use crate::quorum::voter::{DataId, Epoch, NodeId, Voters};

/// The id of a topic. It is never used again.
pub type TopicId = u64;
/// The number of a start of a node's data directory. It grows at every start.
pub type Generation = u64;

/// Identifies a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub struct PartitionId {
    /// The topic.
    pub topic: TopicId,
    /// The number of the partition in its topic, from 0.
    pub index: u32,
}

impl PartitionId {
    /// The shard that owns the partition on a node with `shards` shards. Neighbouring partitions are on
    /// different shards, and so are the first partitions of different topics.
    pub fn shard(self, shards: u32) -> u32 {
        ((self.topic + u64::from(self.index)) % u64::from(shards)) as u32
    }
}

/// The name of the listener for clients of Ringlog's own protocol.
pub const NATIVE: &str = "native";
/// The name of the listener for clients of Kafka's protocol.
pub const KAFKA: &str = "kafka";
/// The name of the listener for the other nodes.
pub const NODES: &str = "nodes";

/// What a node reports about itself when it registers.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct NodeInfo {
    /// The id of the node's data directory.
    pub data: DataId,
    /// The node's generation: the number of this start.
    pub generation: Generation,
    /// A random id of this start. If the directory is an old copy, a later start of the original can have had
    /// the same `generation`.
    pub start_id: u64,
    /// The node's address for each kind of client, such as [`NATIVE`]. An address is missing if the node has
    /// no such listener, or listens on all addresses of its machine.
    #[rkyv(with = AsVec)]
    pub listeners: BTreeMap<String, String>,
    /// How many shards the node has.
    pub shards: u32,
    /// The node's rack and machine: see [`NodeInfo::place`].
    pub rack: String,
}

impl NodeInfo {
    /// The address of a listener. Empty if there is none.
    pub fn address(&self, listener: &str) -> &str {
        self.listeners.get(listener).map_or("", String::as_str)
    }
}

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Node {
    /// The data of the node's last registration.
    pub info: NodeInfo,
    /// The node is not reachable or not ready. It leads no partition and is in no in-sync set.
    pub is_fenced: bool,
    /// The node is to be stopped or removed. It leads only partitions that no other node can lead.
    pub is_draining: bool,
    /// The node has had no space for new records for a while.
    pub is_disk_full: bool,
}

impl Node {
    /// Whether the node leads only partitions that no other node can lead.
    pub fn is_avoided(&self) -> bool {
        self.is_draining || self.is_disk_full
    }
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Topic {
    /// The name, which is unique while the topic exists.
    pub name: String,
    /// The settings of the topic.
    pub settings: TopicSettings,
}

/// The settings that the cluster itself uses, and all others as text.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct TopicSettings {
    /// A record is committed only when this many in-sync replicas have it. At least 1.
    pub min_insync: u32,
    /// Whether a record in memory counts as committed. A replica that crashed may then lack some.
    pub is_volatile: bool,
    /// The other settings, by Kafka's names.
    #[rkyv(with = AsVec)]
    pub others: BTreeMap<String, String>,
}

/// The replicas, the leader and the epochs of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// All nodes that have a replica or are getting one. The first one is the preferred leader.
    pub replicas: Vec<NodeId>,
    /// The new replicas of a move. They must catch up before the old ones are removed.
    pub adding: BTreeSet<NodeId>,
    /// The old replicas of a move, which are removed at its end.
    pub removing: BTreeSet<NodeId>,
    /// The node that assigns offsets.
    pub leader: Option<NodeId>,
    /// Grows with every change of the leader, so that an old leader can be recognised.
    pub leader_epoch: Epoch,
    /// The epoch of the last unclean election; 0 if there was none. Records of earlier epochs may be lost, so
    /// a log that ends in one of them may be cut below its high watermark.
    pub unclean_epoch: Epoch,
    /// Grows with every change, so that a proposal based on an older state can be recognised.
    pub partition_epoch: u32,
    /// The in-sync replicas. They have all committed records, and nothing is committed without them.
    pub isr: BTreeSet<NodeId>,
    /// The eligible replicas (KIP-966). They left the in-sync set when it became too small to commit
    /// anything, so they have all committed records.
    pub elr: BTreeSet<NodeId>,
}

impl Partition {
    /// The replicas that remain when a move has ended.
    pub fn target(&self) -> impl Iterator<Item = NodeId> {
        self.replicas.iter().copied().filter(|node| !self.removing.contains(node))
    }

    /// The replicas that the partition had before its move. Their order is not stored, so the leader is put
    /// first and keeps leading.
    pub fn origin(&self) -> Vec<NodeId> {
        let mut nodes =
            Vec::from_iter(self.replicas.iter().copied().filter(|node| !self.adding.contains(node)));
        nodes.sort_cold_by_key(|&node| Some(node) != self.leader);
        nodes
    }

    /// Whether a move to other nodes has not ended.
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }
}

/// The state that all nodes of a cluster share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The feature level, which determines what the nodes may write.
    pub level: Level,
    /// All registered nodes.
    pub nodes: BTreeMap<NodeId, Node>,
    /// All topics.
    pub topics: BTreeMap<TopicId, Topic>,
    /// All partitions of all topics.
    pub partitions: BTreeMap<PartitionId, Partition>,
    /// The voters of the metadata quorum.
    pub voters: Voters,
    /// The id of the last topic that was created.
    pub last_topic_id: TopicId,
    /// The first producer id that is not in use.
    pub next_producer_id: u64,
    /// Users, ACLs and quotas. The cluster does not interpret these strings.
    pub access: BTreeMap<String, String>,
    /// The settings and queues of groups.
    pub groups: Groups,
    /// The topics with further logs.
    pub logs: BTreeMap<TopicId, Logs>,
    /// The settings and the goals of the cluster.
    pub settings: Settings,
}

impl Default for Cluster {
    fn default() -> Cluster {
        Cluster {
            level: levels::FIRST,
            nodes: BTreeMap::new(),
            topics: BTreeMap::new(),
            partitions: BTreeMap::new(),
            voters: Voters::default(),
            last_topic_id: 0,
            next_producer_id: 0,
            access: BTreeMap::new(),
            groups: Groups::new(),
            logs: BTreeMap::new(),
            settings: Settings::default(),
        }
    }
}

impl Cluster {
    /// Whether the node may lead and be in sync.
    pub fn is_active(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|node| !node.is_fenced)
    }

    /// Whether two states are equal apart from their partitions. Of the partitions, only the number is
    /// compared.
    pub fn is_same_but_for_partitions(&self, other: &Cluster) -> bool {
        let Cluster {
            level,
            nodes,
            topics,
            partitions,
            voters,
            last_topic_id,
            next_producer_id,
            access,
            groups,
            logs,
            settings,
        } = other;
        (&self.level, &self.nodes, &self.topics, self.partitions.len())
            == (level, nodes, topics, partitions.len())
            && (&self.voters, &self.last_topic_id, &self.next_producer_id, &self.access)
                == (voters, last_topic_id, next_producer_id, access)
            && (&self.groups, &self.logs, &self.settings) == (groups, logs, settings)
    }

    /// The logs of each partition of a topic.
    pub fn logs_of(&self, topic: TopicId) -> Logs {
        self.logs.get(&topic).copied().unwrap_or_default()
    }

    /// The number of all logs of all partitions.
    pub fn count_logs(&self) -> usize {
        let further = |(topic, logs): (&TopicId, &Logs)| {
            self.partitions_of(*topic).count() * (logs.count() as usize - 1)
        };
        self.partitions.len() + self.logs.iter().map(further).sum::<usize>()
    }

    /// The settings of a partition's topic.
    ///
    /// # Panics
    /// If there is no such topic.
    pub fn settings(&self, id: PartitionId) -> &TopicSettings {
        &self.topics.get(&id.topic).expect("a partition has a topic").settings
    }

    /// The partitions of a topic.
    pub fn partitions_of(&self, topic: TopicId) -> impl Iterator<Item = (PartitionId, &Partition)> {
        let ids = PartitionId { topic, index: 0 }..=PartitionId { topic, index: u32::MAX };
        self.partitions.range(ids).map(|(id, partition)| (*id, partition))
    }

    /// Asserts the invariants at the head of this file for one partition.
    pub fn check(&self, id: PartitionId, partition: &Partition) {
        assert_eq!(self.broken_invariant(id, partition), None, "{id:?}: {partition:?}");
    }

    /// The first invariant at the head of this file that a partition breaks.
    pub(super) fn broken_invariant(&self, id: PartitionId, partition: &Partition) -> Option<&'static str> {
        let Partition { replicas, leader, isr, elr, .. } = partition;
        let is_committing = self.is_committing(id, partition);
        let may_lead = isr.union(elr).any(|node| self.is_active(*node));
        let invariants = [
            (leader.is_none_or(|leader| isr.contains(&leader)), "the leader is in sync"),
            (isr.iter().all(|node| self.is_active(*node)), "no fenced node is in sync"),
            (isr.is_disjoint(elr), "no replica is in sync and eligible"),
            (isr.union(elr).all(|node| replicas.contains(node)), "only replicas are in sync or eligible"),
            (!is_committing || elr.is_empty(), "no replica is eligible while enough are in sync"),
            (leader.is_some() == may_lead, "there is a leader if a replica can lead"),
        ];
        invariants.into_iter().find_map(|(holds, invariant)| (!holds).then_some(invariant))
    }
}
