//! The state of a cluster, and what an operator can change in it.

use rkyv::{Archive, Deserialize, Serialize};

/// Asks for the nodes of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct DescribeCluster {
    /// The topic whose replicas the reply lists. With `None`, it lists no replicas.
    pub topic: Option<String>,
}

/// The reply to `DescribeCluster`. A broker without a cluster describes itself as the only node.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct DescribeClusterReply {
    /// The node that leads the metadata quorum; 0 if there is none.
    pub controller: u32,
    /// The nodes that vote in the metadata quorum.
    pub voters: Vec<u32>,
    /// All nodes.
    pub nodes: Vec<ClusterNode>,
    /// The partitions of the topic, in the order of their numbers.
    pub partitions: Vec<PartitionReplicas>,
}

/// A node of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ClusterNode {
    /// The node's number.
    pub node: u32,
    /// Whether the node runs and can lead.
    pub is_running: bool,
    /// Whether the node is drained: it leads only partitions that no other node can lead, and gets no new
    /// replicas.
    pub is_draining: bool,
    /// Whether the node has had no space for new records for a while. Then it leads only partitions that no
    /// other node can lead.
    pub is_disk_full: bool,
    /// The address for clients.
    pub address: String,
    /// How many shards the node has.
    pub shards: u32,
    /// The node's generation: the number of its last start.
    pub generation: u64,
    /// How many partitions the node leads.
    pub leads: u32,
    /// How many replicas the node has.
    pub replicas: u32,
    /// How many of the node's replicas are not in sync.
    pub out_of_sync: u32,
}

/// The replicas of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct PartitionReplicas {
    /// The partition's number in the topic.
    pub partition: u32,
    /// The node that leads the partition; 0 if there is none.
    pub leader: u32,
    /// The epoch of its leader.
    pub leader_epoch: i32,
    /// The nodes that have a replica. The first one is the preferred leader.
    pub replicas: Vec<u32>,
    /// The in-sync replicas, which have all committed records.
    pub in_sync: Vec<u32>,
    /// The replicas that have all committed records too, but left the in-sync set when it became too small.
    pub eligible: Vec<u32>,
    /// The replicas that are removed when the others are in sync.
    pub removing: Vec<u32>,
}

/// Changes the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum ChangeCluster {
    /// Moves leaders away from a node, or allows them there again. A drained node gets no new replicas.
    Drain {
        /// The node.
        node: u32,
        /// Whether the node is to be drained.
        on: bool,
    },
    /// Drains a node, and begins to move its replicas to other nodes, to decommission it.
    Empty {
        /// The node.
        node: u32,
    },
    /// Removes a node that does not run and has no replicas.
    Remove {
        /// The node.
        node: u32,
    },
    /// Moves a partition. Its old replicas are removed when the new ones are in sync.
    Reassign {
        /// The topic.
        topic: String,
        /// The partition.
        partition: u32,
        /// The nodes that are to have a replica. The first one is the preferred leader.
        nodes: Vec<u32>,
    },
    /// Begins to move replicas, so that all nodes have about the same number of them.
    Balance,
    /// Lets a replica lead that may lack committed records. The partition must have no leader.
    ElectUnclean {
        /// The topic.
        topic: String,
        /// The partition.
        partition: u32,
        /// The new leader.
        node: u32,
    },
}

/// The reply to `ChangeCluster`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ChangeClusterReply {
    /// After `Empty` and `Balance`: how many partitions still have to move. A limited number of them move at
    /// the same time, so ask again until there are none.
    pub moving: u32,
}

/// Asks a node for its replicas of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct DescribeReplicas {
    /// The id of the topic.
    pub topic_id: u64,
}

/// The reply to `DescribeReplicas`.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct DescribeReplicasReply {
    /// The replicas on this node.
    pub replicas: Vec<ReplicaState>,
}

/// The log of one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ReplicaState {
    /// The number of the partition.
    pub partition: u32,
    /// The epoch of its last record; -1 if it has none.
    pub last_epoch: i32,
    /// The first offset in the log.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
    /// The offset after the last record.
    pub end_offset: i64,
    /// The bytes of its records.
    pub bytes: u64,
    /// Whether the log is corrupt.
    pub is_quarantined: bool,
}
