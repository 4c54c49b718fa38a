//! The driver's timers. They share one timer of the runtime, set to the earliest deadline.
//!
//! Invariant: a timer never fires early. How late it fires depends on the runtime; tokio's clock has a
//! resolution of one millisecond. Tested by `a_timer_does_not_end_before_its_deadline`.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::driver::lock::Lock;
use crate::driver::notify::Notify;
use crate::platform::{Instant, now};

#[derive(Default)]
pub(crate) struct Timers {
    state: Lock<State>,
    /// Notified when the earliest deadline changes, and at the end.
    pub changed: Notify,
}

#[derive(Default)]
struct State {
    last_id: u64,
    /// The waiting tasks, sorted by deadline. Equal deadlines are in the order in which they were set.
    waiting: BTreeMap<(Instant, u64), Waker>,
    ended: bool,
}

/// When the timer loop must call `fire` again.
pub(crate) enum NextCheck {
    At(Instant),
    WhenChanged,
    Never,
}

impl Timers {
    /// Waits until `deadline`.
    pub fn sleep_until(self: &Arc<Self>, deadline: Instant) -> Sleep {
        Sleep { timers: Arc::clone(self), deadline, id: None }
    }

    /// Wakes the tasks whose deadline has passed.
    pub fn fire(&self) -> NextCheck {
        loop {
            let due = {
                let mut state = self.state.lock();
                if state.ended {
                    return NextCheck::Never;
                }
                match state.waiting.first_entry() {
                    None => return NextCheck::WhenChanged,
                    Some(first) if first.key().0 > now() => return NextCheck::At(first.key().0),
                    Some(first) => first.remove(),
                }
            };
            due.wake();
        }
    }

    /// Ends the timer loop.
    pub fn end(&self) {
        self.state.lock().ended = true;
        self.changed.notify_all();
    }

    fn set(&self, deadline: Instant, id: Option<u64>, waker: Waker) -> u64 {
        let mut state = self.state.lock();
        let id = id.unwrap_or_else(|| {
            state.last_id += 1;
            state.last_id
        });
        let replaced = state.waiting.insert((deadline, id), waker);
        let is_first = state.waiting.first_key_value().is_some_and(|(key, _)| *key == (deadline, id));
        drop(state);
        if is_first && replaced.is_none() {
            self.changed.notify_all();
        }
        id
    }
}

/// See [`Timers::sleep_until`].
#[must_use = "a future does nothing unless it is awaited"]
pub(crate) struct Sleep {
    timers: Arc<Timers>,
    deadline: Instant,
    id: Option<u64>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if now() >= self.deadline {
            return Poll::Ready(());
        }
        let id = self.timers.set(self.deadline, self.id, context.waker().clone());
        self.id = Some(id);
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            let waker = self.timers.state.lock().waiting.remove(&(self.deadline, id));
            drop(waker);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn a_timer_does_not_end_before_its_deadline() {
        Simulation::new(1).run(async {
            let timers = Arc::new(Timers::default());
            let deadline = now() + Duration::from_secs(1);
            let mut sleep = timers.sleep_until(deadline);
            let mut poll = || Pin::new(&mut sleep).poll(&mut Context::from_waker(Waker::noop()));
            assert!(poll().is_pending());

            ringlog_reactor::sleep(Duration::from_millis(900)).await;
            assert!(matches!(timers.fire(), NextCheck::At(next) if next == deadline));
            assert!(poll().is_pending(), "another event may wake its task");

            ringlog_reactor::sleep_until(deadline).await;
            assert!(matches!(timers.fire(), NextCheck::WhenChanged));
            assert!(poll().is_ready());
        });
    }
}
