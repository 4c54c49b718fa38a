//! The errors that clients get. They decide what clients do next, so they stay as they are.

use ringlog_broker_engine::coordinators::transactions::error_numbers::NUMBERS;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_kafka::code_of as kafka_code_of;
use ringlog_broker_native::errors::code_of as native_code_of;
use ringlog_kafka::Code;
use ringlog_protocol::ErrorCode;

/// Each kind of error, for our own clients and for those of Kafka.
const CODES: &[(ErrorKind, ErrorCode, Code)] = &[
    (ErrorKind::UnknownTopic, ErrorCode::UnknownTopic, Code::UnknownTopicOrPartition),
    (ErrorKind::UnknownPartition, ErrorCode::UnknownPartition, Code::UnknownTopicOrPartition),
    (ErrorKind::TopicExists, ErrorCode::TopicExists, Code::TopicAlreadyExists),
    (ErrorKind::InvalidTopicName, ErrorCode::InvalidTopicName, Code::InvalidTopicException),
    (ErrorKind::InvalidPartitionCount, ErrorCode::InvalidPartitionCount, Code::InvalidPartitions),
    (ErrorKind::InvalidConfig, ErrorCode::InvalidConfig, Code::InvalidConfig),
    (ErrorKind::InvalidClusterChange, ErrorCode::InvalidClusterChange, Code::InvalidRequest),
    (ErrorKind::NoQuorum, ErrorCode::NoQuorum, Code::NotController),
    (ErrorKind::Undecided, ErrorCode::Undecided, Code::RequestTimedOut),
    (ErrorKind::NotLeader, ErrorCode::NotLeader, Code::NotLeaderOrFollower),
    (ErrorKind::LeadershipLost, ErrorCode::LeadershipLost, Code::RequestTimedOut),
    (ErrorKind::OffsetOutOfRange, ErrorCode::OffsetOutOfRange, Code::OffsetOutOfRange),
    (ErrorKind::CorruptBatch, ErrorCode::CorruptBatch, Code::CorruptMessage),
    (ErrorKind::InvalidBatch, ErrorCode::InvalidBatch, Code::InvalidRecord),
    (ErrorKind::BatchTooLarge, ErrorCode::BatchTooLarge, Code::MessageTooLarge),
    (ErrorKind::InvalidTimestamp, ErrorCode::InvalidTimestamp, Code::InvalidTimestamp),
    (ErrorKind::OtherLogEnd, ErrorCode::OtherLogEnd, Code::UnknownServerError),
    (ErrorKind::OutOfOrderSequence, ErrorCode::OutOfOrderSequence, Code::OutOfOrderSequenceNumber),
    (ErrorKind::DuplicateSequence, ErrorCode::DuplicateSequence, Code::DuplicateSequenceNumber),
    (ErrorKind::UnknownProducer, ErrorCode::UnknownProducer, Code::UnknownProducerId),
    (ErrorKind::FencedProducer, ErrorCode::FencedProducer, Code::InvalidProducerEpoch),
    (ErrorKind::NotEnoughReplicas, ErrorCode::NotEnoughReplicas, Code::NotEnoughReplicas),
    (ErrorKind::Overloaded, ErrorCode::Overloaded, Code::RequestTimedOut),
    (ErrorKind::DiskFull, ErrorCode::DiskFull, Code::NotEnoughReplicas),
    (ErrorKind::StorageFailed, ErrorCode::StorageFailed, Code::KafkaStorageError),
    (ErrorKind::Quarantined, ErrorCode::Quarantined, Code::KafkaStorageError),
    (ErrorKind::ShuttingDown, ErrorCode::ShuttingDown, Code::NotLeaderOrFollower),
    (ErrorKind::Internal, ErrorCode::Internal, Code::UnknownServerError),
    (ErrorKind::NotCoordinator, ErrorCode::NotLeader, Code::NotCoordinator),
    (ErrorKind::CoordinatorNotAvailable, ErrorCode::NotLeader, Code::CoordinatorNotAvailable),
    (ErrorKind::InvalidRequest, ErrorCode::Internal, Code::InvalidRequest),
    (ErrorKind::InvalidGroupId, ErrorCode::Internal, Code::InvalidGroupId),
    (ErrorKind::UnknownGroup, ErrorCode::UnknownGroup, Code::GroupIdNotFound),
    (ErrorKind::GroupInUse, ErrorCode::GroupInUse, Code::NonEmptyGroup),
    (ErrorKind::OtherGroupProtocol, ErrorCode::GroupInUse, Code::InconsistentGroupProtocol),
    (ErrorKind::GroupTooLarge, ErrorCode::Overloaded, Code::GroupMaxSizeReached),
    (ErrorKind::UnknownMember, ErrorCode::UnknownMember, Code::UnknownMemberId),
    (ErrorKind::FencedMember, ErrorCode::UnknownMember, Code::FencedMemberEpoch),
    (ErrorKind::StaleMember, ErrorCode::UnknownMember, Code::StaleMemberEpoch),
    (ErrorKind::EarlierGeneration, ErrorCode::UnknownMember, Code::IllegalGeneration),
    (ErrorKind::RebalanceInProgress, ErrorCode::Internal, Code::RebalanceInProgress),
    (ErrorKind::MemberIdRequired, ErrorCode::Internal, Code::MemberIdRequired),
    (ErrorKind::FencedInstance, ErrorCode::GroupInUse, Code::FencedInstanceId),
    (ErrorKind::UnreleasedInstance, ErrorCode::GroupInUse, Code::UnreleasedInstanceId),
    (ErrorKind::InvalidSessionTimeout, ErrorCode::Internal, Code::InvalidSessionTimeout),
    (ErrorKind::UnsupportedAssignor, ErrorCode::Internal, Code::UnsupportedAssignor),
    (ErrorKind::InvalidPattern, ErrorCode::Internal, Code::InvalidRegularExpression),
    (ErrorKind::LongMetadata, ErrorCode::Internal, Code::OffsetMetadataTooLarge),
    (ErrorKind::UnstableOffsets, ErrorCode::UnstableOffsets, Code::UnstableOffsetCommit),
    (ErrorKind::InvalidTransaction, ErrorCode::InvalidTransaction, Code::InvalidTxnState),
    (ErrorKind::InvalidTransactionTimeout, ErrorCode::InvalidTransaction, Code::InvalidTransactionTimeout),
    (ErrorKind::ConcurrentTransactions, ErrorCode::Overloaded, Code::ConcurrentTransactions),
    (ErrorKind::TooManyTransactions, ErrorCode::Overloaded, Code::PolicyViolation),
    (ErrorKind::RemoteUnavailable, ErrorCode::Overloaded, Code::KafkaStorageError),
    (ErrorKind::Mirrored, ErrorCode::InvalidConfig, Code::PolicyViolation),
    (ErrorKind::Restoring, ErrorCode::NotLeader, Code::CoordinatorLoadInProgress),
    (ErrorKind::ReplacedProducer, ErrorCode::FencedProducer, Code::ProducerFenced),
    (ErrorKind::OtherProducer, ErrorCode::FencedProducer, Code::InvalidProducerIdMapping),
    (ErrorKind::FencedCoordinator, ErrorCode::Internal, Code::TransactionCoordinatorFenced),
];

#[test]
fn each_kind_of_error_has_the_same_codes_as_ever() {
    for (kind, native, kafka) in CODES {
        assert_eq!((native_code_of(*kind), kafka_code_of(*kind)), (*native, *kafka), "{kind:?}");
    }
}

#[test]
fn nodes_answer_each_other_with_the_numbers_of_kafka() {
    for (number, kind) in NUMBERS {
        assert_eq!(kafka_code_of(*kind).code(), *number, "{kind:?}");
    }
}
