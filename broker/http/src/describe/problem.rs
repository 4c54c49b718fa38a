//! The errors of the API, and the conversions from the errors of the client library.

use std::fmt::Display;

use axum::http::StatusCode;
use ringlog_client::{
    AdminError, ConnectError, ConsumeError, DeliveryError, ErrorCode, MultiSendError, OpenError, QueueError,
    Refusal, SendError, SettleError,
};
use serde_json::{Value, json};

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The status of the reply.
    pub status: StatusCode,
    /// The code for programs. It does not change between versions.
    pub code: &'static str,
    /// The human-readable message.
    pub reason: String,
}

impl Problem {
    /// A problem with this status, code and reason.
    pub fn new(status: StatusCode, code: &'static str, reason: impl Display) -> Problem {
        Problem { status, code, reason: reason.to_string() }
    }

    /// The request is wrong.
    pub fn invalid(reason: impl Display) -> Problem {
        Problem::new(StatusCode::BAD_REQUEST, "invalid_request", reason)
    }

    /// The request is over a limit.
    pub fn too_large(reason: impl Display) -> Problem {
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", reason)
    }

    /// Nothing was done, and the same request may succeed later.
    pub fn unavailable(reason: impl Display) -> Problem {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", reason)
    }

    /// The change may have been made or not.
    pub fn outcome_unknown(reason: impl Display) -> Problem {
        Problem::new(StatusCode::GATEWAY_TIMEOUT, "outcome_unknown", reason)
    }

    /// The topic of a cursor or a record was deleted.
    pub fn topic_deleted(reason: impl Display) -> Problem {
        Problem::new(StatusCode::GONE, "topic_deleted", reason)
    }

    /// A problem that the broker's protocol has a code for.
    pub fn of(code: ErrorCode, reason: impl Display) -> Problem {
        let status = match code {
            ErrorCode::NOT_AUTHORIZED | ErrorCode::AUTHENTICATION_REQUIRED => StatusCode::FORBIDDEN,
            ErrorCode::UnknownTopic | ErrorCode::UnknownPartition | ErrorCode::UnknownGroup => {
                StatusCode::NOT_FOUND
            }
            ErrorCode::OffsetOutOfRange => StatusCode::GONE,
            ErrorCode::OtherLogEnd | ErrorCode::GroupInUse | ErrorCode::UnknownMember => StatusCode::CONFLICT,
            ErrorCode::BatchTooLarge => return Problem::too_large(reason),
            ErrorCode::InvalidTopicName
            | ErrorCode::InvalidConfig
            | ErrorCode::InvalidBatch
            | ErrorCode::InvalidTimestamp => {
                return Problem::invalid(reason);
            }
            ErrorCode::DiskFull => StatusCode::INSUFFICIENT_STORAGE,
            ErrorCode::LeadershipLost | ErrorCode::Undecided => return Problem::outcome_unknown(reason),
            ErrorCode::TooManyHandles | ErrorCode::TooManySubscriptions => {
                return Problem::unavailable(reason);
            }
            _ if code.is_retryable() => return Problem::unavailable(reason),
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Problem::new(status, code.name(), reason)
    }

    /// The body of the reply.
    pub fn to_json(&self) -> Value {
        json!({ "ok": false, "code": self.code, "reason": self.reason })
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Problem {
        Problem::of(refusal.code, refusal.message)
    }
}

impl From<ConnectError> for Problem {
    fn from(error: ConnectError) -> Problem {
        match error {
            ConnectError::Refused { refusal, .. } => refusal.into(),
            ConnectError::NoBroker { address, reason } => {
                Problem::unavailable(format!("cannot reach {address}: {reason}"))
            }
            ConnectError::OtherNode { wanted, .. } => {
                Problem::unavailable(format!("cannot reach node {wanted}, which leads the partition"))
            }
            other => Problem::unavailable(other),
        }
    }
}

impl From<AdminError> for Problem {
    fn from(error: AdminError) -> Problem {
        match error {
            AdminError::OutcomeUnknown => Problem::outcome_unknown(error),
            other => OpenError::from(other).into(),
        }
    }
}

impl From<OpenError> for Problem {
    fn from(error: OpenError) -> Problem {
        match error {
            OpenError::Connect(error) => error.into(),
            OpenError::Refused(refusal) => refusal.into(),
            OpenError::UnknownTopic { .. } => Problem::of(ErrorCode::UnknownTopic, error),
            OpenError::UnknownPartition { .. } => Problem::of(ErrorCode::UnknownPartition, error),
            OpenError::TopicRecreated { .. } => Problem::topic_deleted(error),
            OpenError::BadSetting { .. } => Problem::invalid(error),
            _ => Problem::unavailable(error),
        }
    }
}

impl From<MultiSendError> for Problem {
    fn from(error: MultiSendError) -> Problem {
        match error {
            MultiSendError::Open(error) => error.into(),
            MultiSendError::Send(SendError::TooLarge { .. }) => Problem::too_large(error),
            MultiSendError::Send(SendError::UnknownPartition { .. }) => {
                Problem::of(ErrorCode::UnknownPartition, error)
            }
            _ => Problem::unavailable(error),
        }
    }
}

impl From<DeliveryError> for Problem {
    fn from(error: DeliveryError) -> Problem {
        match error {
            _ if error.is_outcome_unknown() => Problem::outcome_unknown(error),
            DeliveryError::Refused(refusal) => refusal.into(),
            DeliveryError::TopicRecreated { .. } => Problem::topic_deleted(error),
            DeliveryError::TooLarge { .. } => Problem::too_large(error),
            _ => Problem::unavailable(error),
        }
    }
}

impl From<ConsumeError> for Problem {
    fn from(error: ConsumeError) -> Problem {
        match &error {
            ConsumeError::OffsetOutOfRange { .. } | ConsumeError::Truncated { .. } => {
                Problem::of(ErrorCode::OffsetOutOfRange, error)
            }
            ConsumeError::Refused { refusal, .. } => Problem::of(refusal.code, error),
            ConsumeError::Gone { .. } | ConsumeError::TopicRecreated { .. } => Problem::topic_deleted(error),
            ConsumeError::BadBatch { .. } => Problem::of(ErrorCode::CorruptBatch, error),
            _ => Problem::unavailable(error),
        }
    }
}

impl From<QueueError> for Problem {
    fn from(error: QueueError) -> Problem {
        match error {
            QueueError::Admin(error) => error.into(),
            QueueError::Consume(error) => error.into(),
            _ => Problem::unavailable(error),
        }
    }
}

impl From<SettleError> for Problem {
    fn from(error: SettleError) -> Problem {
        match error {
            SettleError::LockLost => Problem::new(StatusCode::CONFLICT, "lock_lost", error),
            SettleError::TooManyDelayed => Problem::new(StatusCode::CONFLICT, "too_many_delayed", error),
            SettleError::Refused(refusal) => refusal.into(),
            _ => Problem::outcome_unknown(error),
        }
    }
}
