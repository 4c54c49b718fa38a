//! Reports the records of a producer that have failed: to the statistics, the log, the application's
//! callback, and a later flush or close.
//!
//! Invariant: `unseen` counts the failed records of this round whose `Delivery` has not returned its error. A
//! checked flush reports them and begins the next round, so no record is subtracted twice. Tested by
//! `a_checked_flush_reports_each_failure_once`.

use std::fmt;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::error::{CloseError, DeliveryError, FlushError};
use crate::limits::FAILURE_LOGGED_EVERY;
use crate::platform::{Instant, now};
use crate::statistics::Counters;
use crate::wakes::release_before_callback;

/// Applications filter their logs by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "ringlog_client::failures";

/// Records that have failed together; see
/// [`ProducerBuilder::on_failure`](crate::ProducerBuilder::on_failure).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedBatch {
    /// The topic of the records.
    pub topic: Arc<str>,
    /// The partition of the records.
    pub partition: u32,
    /// The number of records.
    pub records: u32,
    /// Why the records have failed.
    pub error: DeliveryError,
}

/// The application's callback.
#[derive(Clone)]
pub(crate) struct OnFailure(Arc<dyn Fn(&FailedBatch) + Send + Sync + UnwindSafe + RefUnwindSafe>);

impl OnFailure {
    pub fn new(callback: impl Fn(&FailedBatch) + Send + Sync + 'static) -> Self {
        // After a panic, only the callback itself sees its state again.
        let callback = AssertUnwindSafe(callback);
        Self(Arc::new(move |failed| {
            let AssertUnwindSafe(callback) = &callback;
            callback(failed);
        }))
    }
}

impl fmt::Debug for OnFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OnFailure")
    }
}

/// The failures of one producer, in all its topics.
#[derive(Debug, Default)]
pub(crate) struct Failures {
    callback: Option<OnFailure>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    total: u64,
    round: u64,
    unseen: u64,
    last: Option<DeliveryError>,
    logged_at: Option<Instant>,
    is_given_up: bool,
}

/// Lets the deliveries of a failed batch report that the application has seen their error.
#[derive(Debug)]
pub(crate) struct Unseen {
    failures: Arc<Failures>,
    round: u64,
}

impl Unseen {
    /// One record's error was returned to the application.
    pub fn see_one(&self) {
        let mut state = self.failures.lock();
        state.unseen -= u64::from(state.round == self.round);
    }
}

impl Failures {
    pub fn new(callback: Option<OnFailure>) -> Arc<Self> {
        Arc::new(Self { callback, state: Mutex::default() })
    }

    /// Counts and logs a failed batch.
    pub fn add(self: &Arc<Self>, failed: &FailedBatch, counters: &Counters) -> Unseen {
        let FailedBatch { topic, partition, records, error } = failed;
        counters.lock().failed_records += u64::from(*records);
        let mut state = self.lock();
        state.total += u64::from(*records);
        state.unseen += u64::from(*records);
        state.last = Some(error.clone());
        let is_due =
            !state.is_given_up && state.logged_at.is_none_or(|at| now() - at >= FAILURE_LOGGED_EVERY);
        if is_due {
            state.logged_at = Some(now());
        }
        let State { total, round, .. } = *state;
        drop(state);
        if is_due {
            tracing::warn!(target: LOG_TARGET, %topic, partition, records, total, %error, "records were not acknowledged");
        }
        Unseen { failures: Arc::clone(self), round }
    }

    /// Calls the application's callback, if it has one.
    pub fn call_back(&self, failed: &FailedBatch) {
        if let Some(OnFailure(callback)) = &self.callback {
            release_before_callback();
            // The panic hook has reported a panic. Other batches must still get their results.
            let _ = std::panic::catch_unwind(|| callback(failed));
        }
    }

    /// Stops the warnings about failures, because the application does not want the records any more.
    pub fn give_up(&self) {
        self.lock().is_given_up = true;
    }

    /// How many records have failed.
    pub fn total(&self) -> u64 {
        self.lock().total
    }

    /// Reports the failures that the application has not seen. They count as seen after this.
    pub fn take_unseen(&self) -> Result<(), FlushError> {
        let mut state = self.lock();
        state.round += 1;
        match (std::mem::take(&mut state.unseen), state.last.take()) {
            (failed @ 1.., Some(last)) => Err(FlushError { failed, last }),
            _ => Ok(()),
        }
    }

    /// Awaits `closing`. Reports the failures that were not seen before it, and all during it.
    pub async fn until_closed(&self, closing: impl Future<Output = ()>) -> Result<(), CloseError> {
        let seen = {
            let state = self.lock();
            state.total - state.unseen
        };
        closing.await;
        match self.total() - seen {
            0 => Ok(()),
            unacked => Err(CloseError { unacked }),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
