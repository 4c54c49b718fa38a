//! Consumer groups: members, their partitions, and the offsets that they have committed.

use rkyv::{Archive, Deserialize, Serialize};

/// Asks the broker that leads the partition of a consumer group: see
/// [`partition_of`](crate::internal_topics::partition_of).
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct GroupRequest {
    /// The group. Empty for [`GroupAction::List`].
    pub group: String,
    /// What to do.
    pub action: GroupAction,
}

/// A [`GroupRequest`] from version 6 on, with what a member can add to it.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MemberRequest {
    /// The request.
    pub request: GroupRequest,
    /// For a heartbeat: the name that the member keeps over restarts (Kafka's `group.instance.id`).
    pub instance: Option<String>,
    /// For a heartbeat: how long the member may take to give partitions back. 0: unchanged.
    pub rebalance_ms: u32,
    /// For a heartbeat: the member replaces one with the same instance. For a `Commit`: only partitions
    /// without a committed offset get one.
    pub is_first: bool,
    /// For a commit: the id of the topic of each offset, or none. Offsets of an earlier topic with the same
    /// name are not stored.
    pub topic_ids: Vec<u64>,
}

impl From<GroupRequest> for MemberRequest {
    fn from(request: GroupRequest) -> MemberRequest {
        MemberRequest { request, instance: None, rebalance_ms: 0, is_first: false, topic_ids: Vec::new() }
    }
}

/// The action of a request about a group.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum GroupAction {
    /// A member joins, leaves, or shows that it is alive. The reply is `Heard`.
    Heartbeat {
        /// The member's id, which the client chooses.
        member: String,
        /// The member's epoch; 0 to join, -1 to leave.
        epoch: i32,
        /// The client id.
        client: String,
        /// The topics that the member subscribes to; `None`: unchanged.
        topics: Option<Vec<String>>,
        /// The partitions that the member reads; `None`: unchanged.
        owned: Option<Vec<GroupPartition>>,
    },
    /// Commits offsets for the group. The reply is `Done`.
    Commit {
        /// The member; empty if the client is not a member. Then the group must have no members.
        member: String,
        /// The member's epoch; -1 if the client is no member.
        epoch: i32,
        /// The offsets.
        offsets: Vec<GroupOffset>,
    },
    /// Asks for the group's state, members and offsets. The reply is `Described`.
    Describe,
    /// Deletes a group without members, and its offsets. The reply is `Done`.
    Delete,
    /// Lists the groups of the node that gets the request. The reply is `Listed`.
    List,
    /// Stores offsets that a transaction commits when it ends. The reply is `Done`.
    CommitInTransaction {
        /// The member; empty if the client is not a member.
        member: String,
        /// The member's epoch; -1 if the client is no member.
        epoch: i32,
        /// The offsets.
        offsets: Vec<GroupOffset>,
        /// The transactional id.
        transaction: String,
        /// The id of the producer.
        producer: i64,
        /// The producer's epoch.
        producer_epoch: i16,
    },
    /// Asks for the group's committed offsets. The reply is `Offsets`, or the error `UnstableOffsets`.
    Offsets {
        /// Names of topics, and numbers of partitions.
        partitions: Vec<(String, Vec<u32>)>,
    },
}

/// A partition of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub struct GroupPartition {
    /// The id of the topic.
    pub topic_id: u64,
    /// The number of the partition.
    pub partition: u32,
}

/// The next offset that a group has to read.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct GroupOffset {
    /// The name of the topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: u32,
    /// The offset; -1: none.
    pub offset: i64,
}

/// The reply to [`GroupRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum GroupReply {
    /// The reply to a heartbeat, with the partitions that the member may read.
    Heard {
        /// The epoch of the member.
        epoch: i32,
        /// When the next heartbeat is due, in milliseconds.
        heartbeat_ms: u32,
        /// The member's partitions; `None`: unchanged.
        partitions: Option<Vec<GroupPartition>>,
    },
    /// The change is done, on stable storage.
    Done,
    /// A group.
    Described {
        /// The group's state: `Empty`, `Stable` and so on, as in Kafka.
        state: String,
        /// The name of the group's assignor.
        assignor: String,
        /// The group's members.
        members: Vec<GroupMember>,
        /// The offsets that the group has committed.
        offsets: Vec<GroupOffset>,
    },
    /// The groups of a node.
    Listed {
        /// The name and the state of each group.
        groups: Vec<(String, String)>,
    },
    /// The committed offsets of the partitions that have one.
    Offsets {
        /// The offsets.
        offsets: Vec<GroupOffset>,
    },
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct GroupMember {
    /// The member's id.
    pub id: String,
    /// The client id of the member.
    pub client: String,
    /// The member's address.
    pub host: String,
    /// The member's partitions, by the name of the topic.
    pub partitions: Vec<(String, Vec<u32>)>,
}
