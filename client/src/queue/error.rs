//! The errors of the workers of a queue.

use thiserror::Error;

use crate::error::{AdminError, ConsumeError, Refusal};

/// Why a worker has no next job. Lost connections are no error: the worker connects again.
#[derive(Clone, Debug, PartialEq, Error)]
#[non_exhaustive]
pub enum QueueError {
    /// The broker does not let the worker join, for example because the queue or its topic was deleted. The
    /// worker keeps trying.
    #[error(transparent)]
    Admin(#[from] AdminError),
    /// A batch cannot be read. Its records were released.
    #[error(transparent)]
    Consume(#[from] ConsumeError),
}

/// Why the outcome of a job may not count. The job may then be delivered again.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SettleError {
    /// The lock has expired, or its connection has ended. Another worker may have the job now.
    #[error("the worker has lost the lock of the job, so the job is delivered again")]
    LockLost,
    /// The connection ended before the reply, or the broker cannot write now.
    #[error("the broker has not confirmed the outcome of the job, so the job may be delivered again")]
    OutcomeUnknown,
    /// The partition has as many delayed jobs as it can have. The job was released instead.
    #[error("the queue has too many delayed jobs in this partition, so the job is delivered again at once")]
    TooManyDelayed,
    /// The broker has refused the outcome.
    #[error(transparent)]
    Refused(Refusal),
}
