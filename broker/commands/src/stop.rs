//! The reasons to stop `produce` and `consume` early: a signal, a closed standard output, or a failed record.
//!
//! Invariants:
//! - After the first signal the command still finishes what it has begun: it waits for acks, and prints the
//!   records already read. A second signal ends the process at once. So does the end of the grace period, if
//!   there is one.
//! - Only the first reason counts.
//!
//! Tested by `a_signal_sends_and_awaits_what_was_read` and `only_the_first_reason_counts`.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::thread;
use std::time::Duration;

use ringlog_reactor::signal::{self, Signal};
use ringlog_reactor::stdio;
use ringlog_reactor::{now, threads};

use crate::failure::Failure;

/// Signals within this time after the first one count as the same signal. timeout(1) sends two: one to the
/// process and one to its group.
const SAME_SIGNAL_WITHIN: Duration = Duration::from_millis(300);

/// Why a command stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// A signal arrived.
    Signal(Signal),
    /// The reader closed standard output.
    OutputClosed,
    /// A record was not acknowledged.
    RecordFailed,
}

/// Shared between the working thread and the threads that watch.
#[derive(Clone, Default)]
pub struct Stop {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    reason: Option<Reason>,
    waker: Option<Waker>,
}

impl Stop {
    /// Handles signals from now on. Call it before any thread is started. With a grace period, the process
    /// ends that long after the first signal.
    pub fn at_signals(grace: Option<Duration>) -> Result<Stop, Failure> {
        let failure = Failure::cannot("watch for signals");
        signal::block_termination().map_err(&failure)?;
        let stop = Stop::default();
        let raised = stop.clone();
        let watch = move || {
            let Ok(first) = signal::wait_for_termination() else { return };
            let first_at = now();
            raised.raise(Reason::Signal(first));
            if let Some(grace) = grace {
                let end = move || {
                    thread::sleep(grace);
                    first.end_process();
                };
                // If this thread cannot start, there is no grace period, but a second signal still ends the
                // process.
                let _ = threads::start("grace", end);
            }
            while let Ok(second) = signal::wait_for_termination() {
                if now() - first_at > SAME_SIGNAL_WITHIN {
                    second.end_process();
                }
            }
        };
        threads::start("signals", watch).map_err(failure)?;
        Ok(stop)
    }

    /// Notices when the reader closes standard output. Without this, a command that prints nothing would not
    /// stop.
    pub fn when_output_closes(&self) -> Result<(), Failure> {
        let stop = self.clone();
        let watch = move || {
            if stdio::wait_until_output_closes().is_ok() {
                stop.raise(Reason::OutputClosed);
            }
        };
        let started = threads::start("output", watch);
        started.map_err(Failure::cannot("start a thread"))
    }

    /// Sets the reason to stop.
    pub fn raise(&self, reason: Reason) {
        let waker = {
            let mut state = self.lock();
            state.reason.get_or_insert(reason);
            state.waker.take()
        };
        waker.into_iter().for_each(Waker::wake);
    }

    /// The reason to stop, if there is one.
    pub fn reason(&self) -> Option<Reason> {
        self.lock().reason
    }

    /// Waits for a reason to stop. Only one task may wait.
    pub async fn raised(&self) -> Reason {
        poll_fn(|context| {
            let mut state = self.lock();
            if let Some(reason) = state.reason {
                return Poll::Ready(reason);
            }
            state.waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The failure for a reason to stop.
pub fn stopped_by(reason: Reason) -> Failure {
    match reason {
        Reason::Signal(signal) => Failure::Stopped(signal),
        Reason::OutputClosed => Failure::OutputClosed,
        Reason::RecordFailed => Failure::Told(1),
    }
}

/// Waits for `future` or for a reason to stop. If both are ready, the reason to stop is returned.
pub async fn unless_stopped<F: Future>(stop: &Stop, future: F) -> Result<F::Output, Reason> {
    let mut future = std::pin::pin!(future);
    let mut raised = std::pin::pin!(stop.raised());
    poll_fn(|context| {
        if let Poll::Ready(reason) = raised.as_mut().poll(context) {
            return Poll::Ready(Err(reason));
        }
        future.as_mut().poll(context).map(Ok)
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_reason_counts() {
        let stop = Stop::default();
        stop.raise(Reason::RecordFailed);
        stop.raise(Reason::OutputClosed);
        assert_eq!(stop.reason(), Some(Reason::RecordFailed));
    }
}
