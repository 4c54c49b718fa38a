//! Why a gateway does not do what its client asks for. Each protocol has its own codes for the causes.

use std::fmt;

use ringlog_broker_engine::ops::access::Denied;
use ringlog_broker_engine::ops::error::{ErrorKind, HasKind, TopicError};
use ringlog_broker_engine::queues::error::QueueError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The client lacks a permission.
    Denied,
    NotFound,
    /// The queue belongs to another connection.
    Locked,
    /// The request conflicts with what exists, or exceeds a limit.
    Conflict,
    /// The queue has reached its length limit, and refuses further messages.
    Full,
    /// The broker cannot execute the request now, or does not know whether it was executed.
    Unavailable,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub cause: Cause,
    /// The explanation for the client and the log.
    pub message: String,
}

impl Cause {
    pub fn because(self, message: impl fmt::Display) -> Refusal {
        Refusal { cause: self, message: message.to_string() }
    }

    fn of(kind: ErrorKind) -> Cause {
        match kind {
            ErrorKind::TopicDenied | ErrorKind::GroupDenied | ErrorKind::ClusterDenied => Cause::Denied,
            ErrorKind::UnknownTopic | ErrorKind::UnknownGroup => Cause::NotFound,
            ErrorKind::InvalidConfig
            | ErrorKind::InvalidTopicName
            | ErrorKind::InvalidPartitionCount
            | ErrorKind::GroupInUse => Cause::Conflict,
            _ => Cause::Unavailable,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

macro_rules! from {
    ($($error:ty),*) => {
        $(impl From<$error> for Refusal {
            fn from(error: $error) -> Refusal {
                Cause::of(error.kind()).because(error)
            }
        })*
    };
}

from!(Denied, TopicError, QueueError);
