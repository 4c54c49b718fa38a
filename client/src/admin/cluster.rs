//! Descriptions of a cluster and its groups, and the changes that an operator can make. The messages of the
//! protocol have the same fields today, and may get more. These types are frozen: programs build them, and
//! name all their fields and variants.

use ringlog_protocol::messages;

/// Converts between a type and the one of the protocol with the same name, in both directions.
macro_rules! conversions {
    ($name:ident $parts:tt) => {
        conversions! { messages::$name => $name $parts }
        conversions! { $name => messages::$name $parts }
    };
    ($from:ty => $to:ty { $($field:ident)* }) => {
        impl From<$from> for $to {
            fn from(value: $from) -> Self {
                Self { $($field: value.$field,)* }
            }
        }
    };
    ($from:ty => $to:ty [ $($variant:ident $fields:tt)* ]) => {
        impl From<$from> for $to {
            fn from(value: $from) -> Self {
                type Source = $from;
                match value {
                    $(Source::$variant $fields => Self::$variant $fields,)*
                }
            }
        }
    };
}
pub(crate) use conversions;

/// The nodes of a cluster, and the replicas of a topic. A broker without a cluster is its only node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The node that leads the metadata quorum; 0 if there is none.
    pub controller: u32,
    /// The nodes that vote in the metadata quorum.
    pub voters: Vec<u32>,
    /// All nodes.
    pub nodes: Vec<ClusterNode>,
    /// The partitions of the topic, in the order of their numbers.
    pub partitions: Vec<PartitionReplicas>,
}

impl From<messages::DescribeClusterReply> for ClusterInfo {
    fn from(message: messages::DescribeClusterReply) -> Self {
        Self {
            controller: message.controller,
            voters: message.voters,
            nodes: message.nodes.into_iter().map(ClusterNode::from).collect(),
            partitions: message.partitions.into_iter().map(PartitionReplicas::from).collect(),
        }
    }
}

impl From<ClusterInfo> for messages::DescribeClusterReply {
    fn from(info: ClusterInfo) -> Self {
        Self {
            controller: info.controller,
            voters: info.voters,
            nodes: info.nodes.into_iter().map(Into::into).collect(),
            partitions: info.partitions.into_iter().map(Into::into).collect(),
        }
    }
}

/// A node of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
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
    /// The number of the node's last start.
    pub generation: u64,
    /// How many partitions the node leads.
    pub leads: u32,
    /// How many replicas the node has.
    pub replicas: u32,
    /// How many of the node's replicas are not in sync.
    pub out_of_sync: u32,
}

conversions! { ClusterNode { node is_running is_draining is_disk_full address shards generation leads replicas out_of_sync } }

/// The replicas of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionReplicas {
    /// The partition's number in the topic.
    pub partition: u32,
    /// The node that leads the partition; 0 if there is none.
    pub leader: u32,
    /// The epoch of the partition's leader.
    pub leader_epoch: i32,
    /// The nodes that have a replica. The first one is the preferred leader.
    pub replicas: Vec<u32>,
    /// The in-sync replicas (ISR), which have all committed records.
    pub in_sync: Vec<u32>,
    /// The replicas that have all committed records too, but left the in-sync set when it became too small.
    pub eligible: Vec<u32>,
    /// The replicas that are removed when the others are in sync.
    pub removing: Vec<u32>,
}

conversions! { PartitionReplicas { partition leader leader_epoch replicas in_sync eligible removing } }

/// The log of one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaState {
    /// The number of the partition.
    pub partition: u32,
    /// The epoch of the last record; -1 if the log is empty.
    pub last_epoch: i32,
    /// The first offset in the log.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
    /// The offset after the last record.
    pub end_offset: i64,
    /// The size of the log's records, in bytes.
    pub bytes: u64,
    /// Whether the log is corrupt.
    pub is_quarantined: bool,
}

conversions! { ReplicaState { partition last_epoch start_offset high_watermark end_offset bytes is_quarantined } }

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMember {
    /// The member's id.
    pub id: String,
    /// The client's name for itself.
    pub client: String,
    /// The client's address.
    pub host: String,
    /// The member's partitions, by the name of the topic.
    pub partitions: Vec<(String, Vec<u32>)>,
}

conversions! { GroupMember { id client host partitions } }

/// Changes the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeCluster {
    /// Moves leaders away from a node, or allows them there again. A drained node gets no new replicas.
    Drain {
        /// The node.
        node: u32,
        /// Whether the node is to be drained.
        on: bool,
    },
    /// Drains a node, and begins to move its replicas to other nodes.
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
    /// Begins to move replicas, so that all nodes have about as many.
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

conversions! {
    ChangeCluster [
        Drain { node, on }
        Empty { node }
        Remove { node }
        Reassign { topic, partition, nodes }
        Balance {}
        ElectUnclean { topic, partition, node }
    ]
}
