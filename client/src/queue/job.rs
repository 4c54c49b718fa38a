//! A record that a worker has, and the ways to settle it.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use ringlog_protocol::limits::MAX_REASON_BYTES;
use ringlog_protocol::messages::JobOutcome;

use super::error::SettleError;
use crate::driver::command::CommandSender;
use crate::driver::lock::Lock;
use crate::driver::worker::Worker;
use crate::driver::worker_link::{Claim, Settling};
use crate::record::ConsumedRecord;

/// What a queue and its jobs share.
pub(super) struct Shared {
    pub worker: Arc<Worker>,
    pub commands: CommandSender,
    pub later: Lock<Later>,
}

/// The results of [`Job::ack_later`].
#[derive(Default)]
pub(super) struct Later {
    pub unknown: VecDeque<Settling>,
    pub first_error: Option<SettleError>,
}

/// A record of a queue that only this worker has. It derefs to the record.
///
/// The client extends the job's lock while the job exists, for 12 hours at most. Dropping a job without an
/// outcome releases its record: the record is delivered again, and this delivery counts. The methods send
/// their outcome when they are called, so a future that is dropped loses only the result.
pub struct Job {
    pub(super) shared: Arc<Shared>,
    pub(super) number: u64,
    pub(super) claim: Claim,
    pub(super) record: ConsumedRecord,
}

impl Job {
    /// The record.
    pub fn record(&self) -> &ConsumedRecord {
        &self.record
    }

    /// How often the record was delivered, including this delivery, so at least 1. A delivery during which
    /// the broker has ended does not count.
    pub fn deliveries(&self) -> u32 {
        self.claim.deliveries
    }

    /// False if another worker may have the record: the connection has ended, or this process was paused for
    /// longer than a lock. A long job can stop early then.
    pub fn has_lock(&self) -> bool {
        self.shared.worker.has_lock(self.number)
    }

    /// The job is done. After `Ok`, that is on stable storage, and no worker gets the record again.
    pub fn ack(self) -> impl Future<Output = Result<(), SettleError>> + Send {
        self.settle(JobOutcome::Acknowledge).result()
    }

    /// As [`Job::ack`], without waiting. [`Queue::close`](crate::Queue::close) returns the first error.
    pub fn ack_later(self) {
        let settling = self.settle(JobOutcome::Acknowledge);
        let mut later = self.shared.later.lock();
        while let Some(known) = later.unknown.pop_front_if(|first| first.is_known()) {
            if let Some(Err(error)) = known.result().now_or_never() {
                later.first_error.get_or_insert(error);
            }
        }
        later.unknown.push_back(settling);
    }

    /// The record is delivered again after `delay`, to any worker. After its last delivery it is dead
    /// instead.
    pub fn retry_after(self, delay: Duration) -> impl Future<Output = Result<(), SettleError>> + Send {
        let ms = u64::try_from(delay.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
        let (settling, claim) = (self.settle(JobOutcome::RetryAfter(ms)), self.claim.clone());
        async move {
            let result = settling.result().await;
            if result == Err(SettleError::TooManyDelayed) {
                claim.settle(JobOutcome::Release);
            }
            result
        }
    }

    /// The record is dead. Its dead letter has the first 1,024 bytes of `reason`.
    pub fn reject(self, reason: &str) -> impl Future<Output = Result<(), SettleError>> + Send + use<> {
        let reason = reason[..reason.floor_char_boundary(MAX_REASON_BYTES)].to_owned();
        self.settle(JobOutcome::Reject(reason)).result()
    }

    /// Gives back a job that the worker has not begun. This delivery does not count.
    pub fn give_back(self) {
        self.settle(JobOutcome::Unread);
    }

    pub(super) fn settle(&self, outcome: JobOutcome) -> Settling {
        self.shared.commands.remember();
        self.shared.worker.settle(self.number, outcome).expect("a job is settled once")
    }
}

impl Deref for Job {
    type Target = ConsumedRecord;

    fn deref(&self) -> &ConsumedRecord {
        &self.record
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        self.shared.worker.settle(self.number, JobOutcome::Release);
    }
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").field("record", &self.record).field("deliveries", &self.deliveries()).finish()
    }
}
