//! The errors of queues.

use ringlog_queue::NotNow;
use ringlog_storage::ReadError;

use crate::ops::access::Denied;
use crate::ops::error::{ErrorKind, HasKind, TopicError};
use crate::ops::produce::ProduceError;

/// Why a request about a queue has failed, or a worker has ended.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{1}")]
pub struct QueueError(pub(super) ErrorKind, pub(super) String);

impl QueueError {
    pub(super) fn invalid(why: impl Into<String>) -> QueueError {
        QueueError(ErrorKind::InvalidConfig, why.into())
    }

    pub(super) fn unknown(group: &str) -> QueueError {
        let words = format!("there is no queue `{}`; `ringlog group list` names all", group.escape_debug());
        QueueError(ErrorKind::UnknownGroup, words)
    }

    /// Whether the partition has another leader, or will be served again in a moment.
    pub(super) fn is_passing(&self) -> bool {
        matches!(
            self.0,
            ErrorKind::NotLeader
                | ErrorKind::NotCoordinator
                | ErrorKind::CoordinatorNotAvailable
                | ErrorKind::LeadershipLost
                | ErrorKind::ShuttingDown
                | ErrorKind::Overloaded
        )
    }
}

impl From<NotNow> for QueueError {
    fn from(error: NotNow) -> QueueError {
        let kind = if error == NotNow::Full { ErrorKind::InvalidConfig } else { ErrorKind::Overloaded };
        QueueError(kind, error.to_string())
    }
}

impl HasKind for QueueError {
    fn kind(&self) -> ErrorKind {
        self.0
    }
}

macro_rules! from {
    ($($error:ty),*) => {
        $(impl From<$error> for QueueError {
            fn from(error: $error) -> QueueError {
                QueueError(error.kind(), error.to_string())
            }
        })*
    };
}

from!(ErrorKind, Denied, ProduceError, ReadError, TopicError);
