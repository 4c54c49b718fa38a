//! The errors of operations and coordinators, for clients of all protocols.
//!
//! Each protocol has its own code for each kind, and none of its codes comes here: see `errors.rs` in the
//! crate of each protocol.

use std::fmt::Display;

use ringlog_broker_base::cores::CoreError;
pub use ringlog_broker_control::controller::TopicError;
pub use ringlog_broker_control::operations::OperationError;
pub use ringlog_broker_control::quorum_error::QuorumError;
use ringlog_protocol::batch::BatchError;
use ringlog_storage::{AppendError, ReadError, SequenceError};

use crate::shard::acks::AckError;

macro_rules! kinds {
    ($($name:ident = $words:literal;)*) => {
        /// The kind of an error. It decides what a client does next.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
        pub enum ErrorKind {
            $(#[error($words)] $name,)*
        }
    };
}

kinds! {
    // Topics, partitions and the cluster.
    UnknownTopic = "there is no such topic, or it has no such partition";
    UnknownPartition = "the topic has no such partition";
    TopicExists = "a topic with this name exists";
    InvalidTopicName = "the topic cannot have this name, or belongs to the broker";
    InvalidPartitionCount = "the topic cannot have so many partitions";
    InvalidConfig = "a setting is unknown, or its value is invalid";
    RemoteUnavailable = "the records are in the object store, which cannot be read now";
    Mirrored = "a mirror writes to this topic; `ringlog mirror promote` ends that";
    Restoring = "a topic is being restored; try again later, and see `ringlog remote status`";
    OnlyCompacted = "the topic is only compacted, so its records cannot be deleted by their offset";
    InvalidClusterChange = "the cluster cannot be changed like this now";
    NoQuorum = "a majority of the nodes does not answer; try again later";
    Undecided = "the cluster has not decided in time; the change may still be carried out";
    NotLeader = "another node leads the partition; ask for the metadata again";
    LeadershipLost = "another node leads the partition now, and may have the batch or not";

    // Batches.
    OffsetOutOfRange = "the offset is not in the log";
    CorruptBatch = "the checksum of the batch is wrong";
    InvalidBatch = "the batch is invalid";
    BatchTooLarge = "the batch is too large";
    InvalidTimestamp = "the topic does not allow a timestamp of the batch";
    OtherLogEnd = "the log does not end at the offset that the producer wants";
    OutOfOrderSequence = "records of the producer are missing before the batch";
    DuplicateSequence = "the batch is in the log already";
    UnknownProducer = "the broker does not know the producer";
    FencedProducer = "the producer has a later epoch";
    NotEnoughReplicas = "too few replicas are in sync; try again later";

    // The node.
    Overloaded = "the broker has no time now; try again later";
    DiskFull = "the disk is full; try again later";
    StorageFailed = "the storage of the node has failed";
    Quarantined = "the partition is damaged";
    ShuttingDown = "the broker is shutting down";
    Internal = "this is not possible because of an error in the broker";

    // Access.
    TopicDenied = "the access rules do not allow this for the topic";
    GroupDenied = "the access rules do not allow this for the group";
    TransactionDenied = "the access rules do not allow this for the transactional id";
    ClusterDenied = "the access rules do not allow this for the cluster";
    TooManyScheduled = "the most records wait for their due time";
    InvalidAccess = "a user, a rule or a quota is invalid";
    LevelTooLow = "users, rules, quotas and audit records need level 2 of the cluster; `ringlog cluster upgrade` shows what holds it back";

    // Coordinators.
    NotCoordinator = "another node has this group or transactional id now; try again";
    CoordinatorNotAvailable = "the state of this group or transactional id cannot be read or stored now; try again later";
    InvalidRequest = "the request is invalid";

    // Groups.
    InvalidGroupId = "a group needs a name, of at most 32,767 bytes";
    UnknownGroup = "there is no such group; `ringlog group list` names them";
    GroupInUse = "the group has members; stop them first";
    OtherGroupProtocol = "the group has members that assign its partitions among themselves (Kafka's classic protocol); stop them first, or choose another group";
    IsQueue = "this is the name of a queue, and not of a consumer group; choose another name";
    GroupTooLarge = "there are too many groups, or the group has too many members; try again later";
    UnknownMember = "the group does not know this member, or gave its partitions to others; join again";
    FencedMember = "the group does not know this member, or gave its partitions to others; join again";
    StaleMember = "the group does not know this member, or gave its partitions to others; join again";
    EarlierGeneration = "the group does not know this member, or gave its partitions to others; join again";
    RebalanceInProgress = "the members of the group are changing; join again";
    MemberIdRequired = "join again with the id in the reply";
    FencedInstance = "another member has this name now";
    UnreleasedInstance = "another member still has this name; try again later";
    InvalidSessionTimeout = "the broker does not allow this session time-out";
    UnsupportedAssignor = "the broker does not know this way to assign partitions";
    InvalidPattern = "the pattern for topics is invalid";
    LongMetadata = "the metadata of an offset is too long";
    TopicInUse = "members of the group read the topic";
    UnstableOffsets = "a transaction with offsets of the group has not ended; wait for its end, or for its time-out";

    // Transactions.
    InvalidTransaction = "there is no open transaction that could be ended like this";
    InvalidTransactionTimeout = "a transaction may take at least a millisecond and at most 15 minutes: choose another time";
    ConcurrentTransactions = "the last transaction of this id has not ended completely; try again later";
    TooManyTransactions = "there are too many transactional ids; try again later";
    ReplacedProducer = "another producer has this transactional id now, or the transaction took too long and was aborted";
    OtherProducer = "another producer has this transactional id now, or the transaction took too long and was aborted";
    FencedCoordinator = "another coordinator has replaced the one that asks";
}

/// An error for a client. Its text is the message.
pub trait HasKind: Display {
    fn kind(&self) -> ErrorKind;
}

impl HasKind for ErrorKind {
    fn kind(&self) -> ErrorKind {
        *self
    }
}

impl HasKind for BatchError {
    fn kind(&self) -> ErrorKind {
        match self {
            BatchError::Crc { .. } => ErrorKind::CorruptBatch,
            BatchError::TooLarge { .. } => ErrorKind::BatchTooLarge,
            _ => ErrorKind::InvalidBatch,
        }
    }
}

impl HasKind for AppendError {
    fn kind(&self) -> ErrorKind {
        match self {
            AppendError::Full => ErrorKind::Overloaded,
            AppendError::DiskFull => ErrorKind::DiskFull,
            AppendError::ShuttingDown => ErrorKind::ShuttingDown,
            AppendError::Quarantined(_) => ErrorKind::Quarantined,
            AppendError::Batch(error) => error.kind(),
            AppendError::TooLarge { .. } => ErrorKind::BatchTooLarge,
            AppendError::Deleted => ErrorKind::UnknownTopic,
            AppendError::NotLeader => ErrorKind::NotLeader,
            _ => ErrorKind::StorageFailed,
        }
    }
}

impl HasKind for SequenceError {
    fn kind(&self) -> ErrorKind {
        match self {
            SequenceError::OutOfOrder { .. } => ErrorKind::OutOfOrderSequence,
            SequenceError::Duplicate(_) => ErrorKind::DuplicateSequence,
            SequenceError::Unknown(_) => ErrorKind::UnknownProducer,
            SequenceError::Fenced { .. } => ErrorKind::FencedProducer,
            SequenceError::Reused(_) => ErrorKind::InvalidBatch,
        }
    }
}

impl HasKind for AckError {
    fn kind(&self) -> ErrorKind {
        match self {
            AckError::DiskFull => ErrorKind::DiskFull,
            AckError::Deleted => ErrorKind::UnknownTopic,
            AckError::LeadershipLost => ErrorKind::LeadershipLost,
            AckError::Failed(_) => ErrorKind::StorageFailed,
        }
    }
}

impl HasKind for ReadError {
    fn kind(&self) -> ErrorKind {
        match self {
            ReadError::OutOfRange { .. } => ErrorKind::OffsetOutOfRange,
            ReadError::Corrupt { .. } => ErrorKind::Quarantined,
            ReadError::Deleted => ErrorKind::UnknownTopic,
            ReadError::Unavailable(_) => ErrorKind::RemoteUnavailable,
            _ => ErrorKind::StorageFailed,
        }
    }
}

impl HasKind for TopicError {
    fn kind(&self) -> ErrorKind {
        match self {
            TopicError::Name(_) => ErrorKind::InvalidTopicName,
            TopicError::PartitionCount(_)
            | TopicError::TooManyPartitions { .. }
            | TopicError::OnlyGrows { .. } => ErrorKind::InvalidPartitionCount,
            TopicError::Config(_) | TopicError::TooFewNodes { .. } | TopicError::AllDrained => {
                ErrorKind::InvalidConfig
            }
            TopicError::Quorum(error) => error.kind(),
            TopicError::Exists(_) => ErrorKind::TopicExists,
            TopicError::Unknown(_) => ErrorKind::UnknownTopic,
            TopicError::DiskFull(_) => ErrorKind::DiskFull,
            TopicError::LevelTooLow(..) => ErrorKind::LevelTooLow,
            TopicError::Stopping => ErrorKind::ShuttingDown,
            TopicError::Storage(_) => ErrorKind::StorageFailed,
        }
    }
}

impl HasKind for QuorumError {
    fn kind(&self) -> ErrorKind {
        match self {
            QuorumError::Refused(_) => ErrorKind::InvalidClusterChange,
            QuorumError::NoQuorum => ErrorKind::NoQuorum,
            QuorumError::Undecided => ErrorKind::Undecided,
        }
    }
}

impl HasKind for OperationError {
    fn kind(&self) -> ErrorKind {
        match self {
            OperationError::UnknownPartition { .. } => ErrorKind::UnknownPartition,
            OperationError::Setting(_) => ErrorKind::InvalidConfig,
            OperationError::NoSettings(_) => ErrorKind::LevelTooLow,
            OperationError::Quorum(error) => error.kind(),
            _ => ErrorKind::InvalidClusterChange,
        }
    }
}

impl HasKind for CoreError {
    fn kind(&self) -> ErrorKind {
        match self {
            CoreError::DiskFull(_) => ErrorKind::DiskFull,
            CoreError::Ended(_) => ErrorKind::ShuttingDown,
            CoreError::Failed(_) => ErrorKind::StorageFailed,
        }
    }
}
