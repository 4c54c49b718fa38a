//! The error codes of this protocol.

use ringlog_broker_engine::ops::error::ErrorKind::{self, *};
use ringlog_protocol::ErrorCode;

/// The code for a kind of error.
pub fn code_of(kind: ErrorKind) -> ErrorCode {
    match kind {
        UnknownTopic => ErrorCode::UnknownTopic,
        UnknownPartition => ErrorCode::UnknownPartition,
        TopicExists => ErrorCode::TopicExists,
        InvalidTopicName => ErrorCode::InvalidTopicName,
        InvalidPartitionCount => ErrorCode::InvalidPartitionCount,
        TopicDenied | GroupDenied | TransactionDenied | ClusterDenied => ErrorCode::NotAuthorized,
        InvalidConfig | InvalidAccess | OnlyCompacted | Mirrored => ErrorCode::InvalidConfig,
        InvalidClusterChange | LevelTooLow => ErrorCode::InvalidClusterChange,
        TooManyScheduled => ErrorCode::TooManyDelayed,
        NoQuorum => ErrorCode::NoQuorum,
        Undecided => ErrorCode::Undecided,
        NotLeader | NotCoordinator | CoordinatorNotAvailable | Restoring => ErrorCode::NotLeader,
        LeadershipLost => ErrorCode::LeadershipLost,
        OffsetOutOfRange => ErrorCode::OffsetOutOfRange,
        CorruptBatch => ErrorCode::CorruptBatch,
        InvalidBatch => ErrorCode::InvalidBatch,
        BatchTooLarge => ErrorCode::BatchTooLarge,
        InvalidTimestamp => ErrorCode::InvalidTimestamp,
        OtherLogEnd => ErrorCode::OtherLogEnd,
        OutOfOrderSequence => ErrorCode::OutOfOrderSequence,
        DuplicateSequence => ErrorCode::DuplicateSequence,
        UnknownProducer => ErrorCode::UnknownProducer,
        FencedProducer | ReplacedProducer | OtherProducer => ErrorCode::FencedProducer,
        NotEnoughReplicas => ErrorCode::NotEnoughReplicas,
        Overloaded | RemoteUnavailable | GroupTooLarge | ConcurrentTransactions | TooManyTransactions => {
            ErrorCode::Overloaded
        }
        DiskFull => ErrorCode::DiskFull,
        StorageFailed => ErrorCode::StorageFailed,
        Quarantined => ErrorCode::Quarantined,
        ShuttingDown => ErrorCode::ShuttingDown,
        Internal
        | InvalidRequest
        | InvalidGroupId
        | RebalanceInProgress
        | MemberIdRequired
        | InvalidSessionTimeout
        | UnsupportedAssignor
        | InvalidPattern
        | LongMetadata
        | FencedCoordinator => ErrorCode::Internal,
        UnknownGroup => ErrorCode::UnknownGroup,
        GroupInUse | IsQueue | TopicInUse | OtherGroupProtocol | FencedInstance | UnreleasedInstance => {
            ErrorCode::GroupInUse
        }
        UnknownMember | FencedMember | StaleMember | EarlierGeneration => ErrorCode::UnknownMember,
        UnstableOffsets => ErrorCode::UnstableOffsets,
        InvalidTransaction | InvalidTransactionTimeout => ErrorCode::InvalidTransaction,
    }
}
