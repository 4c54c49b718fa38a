//! The connection of a worker to one partition of its queue. The locks of its jobs end with it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ringlog_protocol::frame::GUEST;
use ringlog_protocol::messages::{JobOutcome, JobRange, Settle};
use ringlog_protocol::{ErrorCode, Kind};

use super::connection::{Answer, Connection, RequestError};
use crate::queue::error::SettleError;
use crate::session::Reply;

pub(crate) struct Link {
    pub connection: Arc<Connection>,
    pub partition: u32,
    pub handle: u32,
    /// The id of the worker on the connection.
    pub id: u32,
    /// How long a lock lasts.
    pub lock: Duration,
    pub is_ended: AtomicBool,
}

/// One delivery of a record.
#[derive(Clone)]
pub(crate) struct Claim {
    pub link: Arc<Link>,
    pub offset: i64,
    pub deliveries: u32,
    /// The epoch of the leader that has appended the record.
    pub epoch: i32,
}

/// The reply to outcomes that were sent.
pub(crate) struct Settling(Result<Answer, RequestError>);

impl Link {
    pub fn has_ended(&self) -> bool {
        self.is_ended.load(Ordering::Relaxed) || self.connection.has_ended()
    }

    /// Sends outcomes at once.
    pub fn settle(&self, ranges: Vec<(JobRange, JobOutcome)>) -> Settling {
        Settling(self.connection.send(Kind::Settle, self.handle, &Settle { worker: self.id, ranges }))
    }

    /// Notifies the broker that the worker keeps its jobs, but is not a consumer of the queue any more.
    pub fn retire(&self) -> Settling {
        let nothing = Settle { worker: self.id, ranges: Vec::new() };
        Settling(self.connection.send_flagged((Kind::Settle, GUEST), self.handle, &nothing))
    }
}

impl Claim {
    pub fn range(&self) -> JobRange {
        JobRange { first: self.offset, count: 1, deliveries: self.deliveries }
    }

    pub fn settle(&self, outcome: JobOutcome) -> Settling {
        self.link.settle(vec![(self.range(), outcome)])
    }
}

impl Settling {
    /// Whether [`Settling::refused`] would not wait.
    pub fn is_known(&self) -> bool {
        !self.0.as_ref().is_ok_and(|answer| answer.is_empty() && !answer.is_disconnected())
    }

    /// The index and the error of each range that was refused.
    pub async fn refused(self) -> Result<Vec<(u32, SettleError)>, SettleError> {
        let answer = match self.0 {
            Ok(answer) => answer.recv_async().await.unwrap_or(Err(RequestError::Lost { sent: true })),
            Err(error) => Err(error),
        };
        let error = |code| match ErrorCode::from_number(code) {
            ErrorCode::TooManyDelayed => SettleError::TooManyDelayed,
            _ => SettleError::LockLost,
        };
        match answer {
            Ok(Reply::Settled(settled)) => {
                Ok(settled.refused.into_iter().map(|(index, code)| (index, error(code))).collect())
            }
            Err(RequestError::Lost { sent: false }) => Err(SettleError::LockLost),
            Err(RequestError::Refused(refusal)) => Err(match refusal.code.into() {
                ErrorCode::LockLost | ErrorCode::NotLeader => SettleError::LockLost,
                ErrorCode::Undecided => SettleError::OutcomeUnknown,
                _ => SettleError::Refused(refusal),
            }),
            _ => Err(SettleError::OutcomeUnknown),
        }
    }

    /// The result of a single outcome.
    pub async fn result(self) -> Result<(), SettleError> {
        self.refused().await?.pop().map_or(Ok(()), |(_, error)| Err(error))
    }
}
