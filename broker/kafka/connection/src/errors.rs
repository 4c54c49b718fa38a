//! Converts the errors of the broker to Kafka's error codes.

use ringlog_broker_engine::ops::error::ErrorKind::{self, *};
use ringlog_broker_engine::ops::error::HasKind;
use ringlog_kafka::messages::ApiKey;
use ringlog_kafka::{Code, StrBytes};
use ringlog_protocol::TopicName;

/// An error for a client.
#[derive(Clone, Debug)]
pub struct Refusal {
    /// Kafka's error.
    pub code: Code,
    /// A human-readable message.
    pub message: String,
}

impl Refusal {
    /// An error with its own message.
    pub fn new(code: Code, message: impl ToString) -> Refusal {
        Refusal { code, message: message.to_string() }
    }
}

impl From<Code> for Refusal {
    fn from(code: Code) -> Refusal {
        Refusal::new(code, code)
    }
}

impl From<ErrorKind> for Refusal {
    fn from(kind: ErrorKind) -> Refusal {
        code_of(kind).into()
    }
}

/// Kafka's error for a kind of error.
pub fn code_of(kind: ErrorKind) -> Code {
    match kind {
        UnknownTopic | UnknownPartition => Code::UnknownTopicOrPartition,
        TopicExists => Code::TopicAlreadyExists,
        InvalidTopicName => Code::InvalidTopicException,
        InvalidPartitionCount => Code::InvalidPartitions,
        InvalidConfig => Code::InvalidConfig,
        TopicDenied => Code::TopicAuthorizationFailed,
        GroupDenied => Code::GroupAuthorizationFailed,
        TransactionDenied => Code::TransactionalIdAuthorizationFailed,
        ClusterDenied => Code::ClusterAuthorizationFailed,
        LevelTooLow => Code::UnsupportedVersion,
        InvalidClusterChange | InvalidRequest | InvalidAccess | TooManyScheduled => Code::InvalidRequest,
        NoQuorum => Code::NotController,
        Undecided | LeadershipLost | Overloaded => Code::RequestTimedOut,
        NotLeader | ShuttingDown => Code::NotLeaderOrFollower,
        OffsetOutOfRange => Code::OffsetOutOfRange,
        CorruptBatch => Code::CorruptMessage,
        InvalidBatch => Code::InvalidRecord,
        BatchTooLarge => Code::MessageTooLarge,
        InvalidTimestamp => Code::InvalidTimestamp,
        OtherLogEnd | Internal => Code::UnknownServerError,
        OutOfOrderSequence => Code::OutOfOrderSequenceNumber,
        DuplicateSequence => Code::DuplicateSequenceNumber,
        UnknownProducer => Code::UnknownProducerId,
        FencedProducer => Code::InvalidProducerEpoch,
        NotEnoughReplicas | DiskFull => Code::NotEnoughReplicas,
        StorageFailed | Quarantined | RemoteUnavailable => Code::KafkaStorageError,
        NotCoordinator => Code::NotCoordinator,
        CoordinatorNotAvailable => Code::CoordinatorNotAvailable,
        Restoring => Code::CoordinatorLoadInProgress,
        InvalidGroupId => Code::InvalidGroupId,
        UnknownGroup | IsQueue => Code::GroupIdNotFound,
        GroupInUse => Code::NonEmptyGroup,
        OtherGroupProtocol => Code::InconsistentGroupProtocol,
        GroupTooLarge => Code::GroupMaxSizeReached,
        TopicInUse => Code::GroupSubscribedToTopic,
        UnknownMember => Code::UnknownMemberId,
        FencedMember => Code::FencedMemberEpoch,
        StaleMember => Code::StaleMemberEpoch,
        EarlierGeneration => Code::IllegalGeneration,
        RebalanceInProgress => Code::RebalanceInProgress,
        MemberIdRequired => Code::MemberIdRequired,
        FencedInstance => Code::FencedInstanceId,
        UnreleasedInstance => Code::UnreleasedInstanceId,
        InvalidSessionTimeout => Code::InvalidSessionTimeout,
        UnsupportedAssignor => Code::UnsupportedAssignor,
        InvalidPattern => Code::InvalidRegularExpression,
        LongMetadata => Code::OffsetMetadataTooLarge,
        UnstableOffsets => Code::UnstableOffsetCommit,
        InvalidTransaction => Code::InvalidTxnState,
        InvalidTransactionTimeout => Code::InvalidTransactionTimeout,
        ConcurrentTransactions => Code::ConcurrentTransactions,
        TooManyTransactions | OnlyCompacted | Mirrored => Code::PolicyViolation,
        ReplacedProducer => Code::ProducerFenced,
        OtherProducer => Code::InvalidProducerIdMapping,
        FencedCoordinator => Code::TransactionCoordinatorFenced,
    }
}

/// An error of Kafka or of an operation.
pub trait IntoCode {
    /// Kafka's error for this one.
    fn into_code(self) -> Code;
}

impl IntoCode for Code {
    fn into_code(self) -> Code {
        self
    }
}

impl IntoCode for ErrorKind {
    fn into_code(self) -> Code {
        code_of(self)
    }
}

/// Puts an error and its message into a reply or one of its items. Their types share no trait.
#[macro_export]
macro_rules! refused {
    ($reply:expr, $error:expr) => {{
        let $crate::errors::Refusal { code, message } = $error.into();
        $reply.with_error_code(code.code()).with_error_message(Some(message.into()))
    }};
}
pub use refused;

/// The number of an error; 0 if there is none.
pub fn number(error: Option<impl IntoCode>) -> i16 {
    error.map_or(0, |error| error.into_code().code())
}

/// The number and the message of an error; 0 and null if there is none.
pub fn number_and_message(done: Result<(), Refusal>) -> (i16, Option<StrBytes>) {
    done.err().map_or((0, None), |Refusal { code, message }| (code.code(), Some(message.into())))
}

/// The error for a topic that does not exist. An invalid name has its own error, after which clients give up.
pub fn for_missing_topic(name: &str) -> Code {
    if TopicName::check(name).is_ok() { Code::UnknownTopicOrPartition } else { Code::InvalidTopicException }
}

/// The error for a reader. After a storage error it would ask for the same corrupt batch forever, and the
/// application would not learn that.
pub fn for_readers(error: &impl HasKind) -> Code {
    match error.kind() {
        ErrorKind::Quarantined => Code::CorruptMessage,
        kind => code_of(kind),
    }
}

/// The error that makes clients of this request do what the broker means. After a code that they do not
/// expect in its reply, they give up or close their producer.
pub fn for_clients(request: ApiKey, version: i16, error: impl IntoCode) -> Code {
    let code = error.into_code();
    match (request, code) {
        // A producer whose transaction took too long aborts it and continues. If another producer has its id,
        // the coordinator answers with the stronger error.
        (ApiKey::Produce | ApiKey::TxnOffsetCommit, Code::ProducerFenced) => Code::InvalidProducerEpoch,
        (ApiKey::InitProducerId, Code::ProducerFenced) if version < 4 => Code::InvalidProducerEpoch,
        (ApiKey::AddPartitionsToTxn | ApiKey::AddOffsetsToTxn | ApiKey::EndTxn, Code::ProducerFenced)
            if version < 2 =>
        {
            Code::InvalidProducerEpoch
        }
        // The record or the offset is not a part of the transaction. Newer clients abort the transaction and
        // continue, and older ones give up (KIP-890).
        (ApiKey::Produce, Code::InvalidTxnState) if version >= 11 => Code::TransactionAbortable,
        (ApiKey::TxnOffsetCommit, Code::InvalidTxnState) if version >= 4 => Code::TransactionAbortable,
        (ApiKey::ListOffsets, Code::OffsetNotAvailable) if version < 5 => Code::LeaderNotAvailable,
        // Java's tools retry only after these errors.
        (ApiKey::ListGroups, Code::NotCoordinator) => Code::CoordinatorNotAvailable,
        (ApiKey::ListTransactions, Code::NotCoordinator | Code::CoordinatorNotAvailable) => {
            Code::CoordinatorLoadInProgress
        }
        // After this error, producers send the batch again without looking up the leader first.
        (ApiKey::Produce, Code::NotCoordinator | Code::CoordinatorNotAvailable) => Code::NotEnoughReplicas,
        (ApiKey::Produce, Code::ConcurrentTransactions) if version < 12 => Code::NotEnoughReplicas,
        // Only clients of the newer protocol for groups know epochs.
        (ApiKey::TxnOffsetCommit, Code::StaleMemberEpoch) => Code::IllegalGeneration,
        (ApiKey::OffsetCommit, Code::StaleMemberEpoch) if version < 9 => Code::IllegalGeneration,
        _ => code,
    }
}

/// The error for a queue that cannot be created. Members give up after an error that they do not expect.
pub fn for_share_groups(error: impl HasKind) -> Refusal {
    match error.kind() {
        ErrorKind::GroupInUse => Refusal::new(Code::GroupIdNotFound, error),
        ErrorKind::InvalidConfig | ErrorKind::InvalidPartitionCount => {
            Refusal::new(Code::InvalidRequest, error)
        }
        ErrorKind::InvalidGroupId | ErrorKind::NotCoordinator => refusal(&error),
        _ => Refusal::new(Code::CoordinatorNotAvailable, error),
    }
}

/// The error for an invalid request.
pub fn invalid(message: &str) -> Refusal {
    Refusal::new(Code::InvalidRequest, message)
}

/// An error of an operation, for a client.
pub fn refusal(error: &impl HasKind) -> Refusal {
    Refusal::new(code_of(error.kind()), error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_has_the_errors_that_its_clients_expect() {
        let cases = [
            (ApiKey::Produce, 12, Code::ProducerFenced, Code::InvalidProducerEpoch),
            (ApiKey::EndTxn, 5, Code::ProducerFenced, Code::ProducerFenced),
            (ApiKey::EndTxn, 1, Code::ProducerFenced, Code::InvalidProducerEpoch),
            (ApiKey::InitProducerId, 3, Code::ProducerFenced, Code::InvalidProducerEpoch),
            (ApiKey::Produce, 10, Code::InvalidTxnState, Code::InvalidTxnState),
            (ApiKey::Produce, 11, Code::InvalidTxnState, Code::TransactionAbortable),
            (ApiKey::Produce, 12, Code::NotCoordinator, Code::NotEnoughReplicas),
            (ApiKey::AddPartitionsToTxn, 3, Code::NotCoordinator, Code::NotCoordinator),
            (ApiKey::TxnOffsetCommit, 5, Code::StaleMemberEpoch, Code::IllegalGeneration),
            (ApiKey::OffsetCommit, 9, Code::StaleMemberEpoch, Code::StaleMemberEpoch),
            (ApiKey::ListGroups, 4, Code::NotCoordinator, Code::CoordinatorNotAvailable),
            (ApiKey::ListTransactions, 1, Code::NotCoordinator, Code::CoordinatorLoadInProgress),
            (ApiKey::ListOffsets, 4, Code::OffsetNotAvailable, Code::LeaderNotAvailable),
            (ApiKey::ListOffsets, 5, Code::OffsetNotAvailable, Code::OffsetNotAvailable),
        ];
        for (request, version, known, sent) in cases {
            assert_eq!(for_clients(request, version, known), sent, "{request:?} {version} {known:?}");
        }
        assert_eq!(for_readers(&ErrorKind::Quarantined), Code::CorruptMessage);
        assert_eq!(for_readers(&ErrorKind::StorageFailed), Code::KafkaStorageError);
    }
}
