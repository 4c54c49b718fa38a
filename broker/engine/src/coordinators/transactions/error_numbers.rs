//! The errors in the answers of other nodes. They keep Kafka's numbers, which the earliest nodes sent.

use ringlog_broker_cluster::replica::transaction_requests::{FENCED_COORDINATOR, NOT_LEADER};

use crate::ops::error::ErrorKind;

/// The errors that decide what the other node does.
pub const NUMBERS: &[(i16, ErrorKind)] = &[
    (3, ErrorKind::UnknownTopic),
    (NOT_LEADER, ErrorKind::NotLeader),
    (15, ErrorKind::CoordinatorNotAvailable),
    (16, ErrorKind::NotCoordinator),
    (42, ErrorKind::InvalidRequest),
    (48, ErrorKind::InvalidTransaction),
    (49, ErrorKind::OtherProducer),
    (51, ErrorKind::ConcurrentTransactions),
    (FENCED_COORDINATOR, ErrorKind::FencedCoordinator),
    (90, ErrorKind::ReplacedProducer),
];
/// Any other error.
const INTERNAL: i16 = -1;

/// The number of an error.
pub fn number_of(kind: ErrorKind) -> i16 {
    NUMBERS.iter().find(|(_, known)| *known == kind).map_or(INTERNAL, |(number, _)| *number)
}

/// The error with this number.
pub fn error_of(number: i16) -> ErrorKind {
    NUMBERS.iter().find(|(known, _)| *known == number).map_or(ErrorKind::Internal, |(_, kind)| *kind)
}
