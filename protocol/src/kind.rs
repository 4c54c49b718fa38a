//! The kinds of frames.
//!
//! Requests have the top bit clear; replies and pushes have it set. The number of a reply is the number of
//! its request plus 0x80.

macro_rules! kinds {
    ($($(#[doc = $doc:literal])* $name:ident = $number:literal,)*) => {
        /// The kind of a frame: the fifth byte of its header.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Kind { $($(#[doc = $doc])* $name = $number,)* }

        impl Kind {
            /// All kinds, in the order of their numbers.
            pub const ALL: &[Kind] = &[$(Kind::$name,)*];

            /// The kind with this number, if there is one.
            #[inline]
            pub const fn from_u8(number: u8) -> Option<Kind> {
                match number { $($number => Some(Kind::$name),)* _ => None }
            }
        }
    };
}

kinds! {
    /// The first frame of a connection: protocol versions, and the wanted shard.
    Hello = 0x01,
    /// Asks for topics and the shards of their partitions.
    Metadata = 0x02,
    /// Creates a topic.
    CreateTopic = 0x03,
    /// Deletes a topic.
    DeleteTopic = 0x04,
    /// Checks that the broker still responds.
    Ping = 0x05,
    /// Asks for the nodes of the cluster, and for the replicas of a topic.
    DescribeCluster = 0x06,
    /// Changes the cluster: drains, decommissions and removes nodes, moves partitions, elects leaders.
    ChangeCluster = 0x07,
    /// Asks a node for its replicas of a topic.
    DescribeReplicas = 0x08,
    /// Changes settings of a topic.
    AlterTopic = 0x09,
    /// Asks about a consumer group, or acts for one of its members.
    Group = 0x0A,
    /// Takes a transactional id over, or ends its transaction.
    Transaction = 0x0B,
    /// Asks about the releases of the nodes, and decides when the feature level of the cluster rises.
    Upgrade = 0x0C,
    /// One step of SASL authentication.
    Authenticate = 0x0D,
    /// Asks about users, ACLs and quotas, or changes them.
    Access = 0x0E,
    /// Asks what is wrong with the nodes, and how many the cluster can lose; no body.
    DescribeHealth = 0x0F,
    /// Opens a partition and returns a handle for it.
    Open = 0x10,
    /// Closes a handle.
    Close = 0x11,
    /// Appends one record batch.
    Produce = 0x12,
    /// Reads once, and can wait for records.
    Fetch = 0x13,
    /// Begins to push batches continuously, up to the client's credit.
    Subscribe = 0x14,
    /// Adds credit to a subscription. Has no reply.
    Credit = 0x15,
    /// Ends a subscription.
    Unsubscribe = 0x16,
    /// Asks for the offset of a position.
    ListOffsets = 0x17,
    /// Adds a partition to a transaction.
    Join = 0x18,
    /// A named producer resumes its sequence numbers.
    Resume = 0x19,
    /// Makes the client a worker of a queue in one partition.
    Work = 0x1A,
    /// Reports the outcome of records of a queue.
    Settle = 0x1B,
    /// A worker asks for records.
    Want = 0x1C,
    /// Asks about the queues and settings of a group, or changes them.
    Queue = 0x1D,
    /// Asks about the settings, racks and moves of the cluster, or changes them.
    Operate = 0x1E,
    /// Opens a partition for a consumer in a rack, also at a follower.
    OpenNear = 0x1F,
    /// Asks about mirrors, or changes one.
    Mirror = 0x20,
    /// Asks about the object store, changes it, or begins a restore.
    Remote = 0x21,
    /// The reply to `Hello`.
    Welcome = 0x81,
    /// The reply to `Metadata`.
    MetadataReply = 0x82,
    /// The reply to `CreateTopic`.
    CreateTopicReply = 0x83,
    /// The reply to `DeleteTopic`; no body.
    DeleteTopicReply = 0x84,
    /// The reply to `Ping`; no body.
    PingReply = 0x85,
    /// The reply to `DescribeCluster`.
    DescribeClusterReply = 0x86,
    /// The reply to `ChangeCluster`.
    ChangeClusterReply = 0x87,
    /// The reply to `DescribeReplicas`.
    DescribeReplicasReply = 0x88,
    /// The reply to `AlterTopic`. Only that to a validation has a body.
    AlterTopicReply = 0x89,
    /// The reply to `Group`.
    GroupReply = 0x8A,
    /// The reply to `Transaction`.
    TransactionReply = 0x8B,
    /// The reply to `Upgrade`.
    UpgradeReply = 0x8C,
    /// The reply to `Authenticate`.
    Authenticated = 0x8D,
    /// The reply to `Access`.
    AccessReply = 0x8E,
    /// The reply to `DescribeHealth`.
    DescribeHealthReply = 0x8F,
    /// The reply to `Open`; the header has the new handle.
    Opened = 0x90,
    /// The reply to `Close`; no body.
    CloseReply = 0x91,
    /// The reply to `Produce`: the acknowledgement.
    Produced = 0x92,
    /// The reply to `Fetch`, with batches.
    Fetched = 0x93,
    /// The reply to `Subscribe`.
    Subscribed = 0x94,
    /// Pushes batches to a subscription.
    Delivery = 0x95,
    /// The reply to `Unsubscribe`; no body.
    UnsubscribeReply = 0x96,
    /// The reply to `ListOffsets`.
    ListOffsetsReply = 0x97,
    /// The reply to `Join`; no body.
    JoinReply = 0x98,
    /// The reply to `Resume`.
    Resumed = 0x99,
    /// The reply to `Work`.
    Working = 0x9A,
    /// The reply to `Settle`.
    Settled = 0x9B,
    /// Pushes records to a worker, once for each `Want`.
    Jobs = 0x9C,
    /// The reply to `Queue`.
    QueueReply = 0x9D,
    /// The reply to `Operate`.
    OperateReply = 0x9E,
    /// The reply to `OpenNear`; the header has the new handle.
    OpenedNear = 0x9F,
    /// The reply to `Mirror`.
    MirrorReply = 0xA0,
    /// The reply to `Remote`.
    RemoteReply = 0xA1,
    /// The reply to a failed request, or the end of a subscription or a connection.
    Error = 0xFF,
}

impl Kind {
    /// Whether clients send this kind; brokers send the others.
    pub const fn is_request(self) -> bool {
        (self as u8) < 0x80
    }
}
