//! Timers of one core.
//!
//! Invariant: a timer never fires early. It fires in the first turn of the loop after its deadline. Tested by
//! `timers_fire_in_the_order_of_their_deadlines`.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::clock::{Instant, now};
use crate::core;

/// The waiting timers, by deadline; equal deadlines in the order in which they were set.
#[derive(Default)]
pub(crate) struct Timers {
    next_id: u64,
    waiting: BTreeMap<(Instant, u64), Waker>,
}

impl Timers {
    /// Sets the waker of timer `id`, or creates a timer.
    fn set(&mut self, deadline: Instant, id: Option<u64>, waker: Waker) -> (u64, Option<Waker>) {
        let id = id.unwrap_or_else(|| {
            self.next_id += 1;
            self.next_id
        });
        (id, self.waiting.insert((deadline, id), waker))
    }

    fn is_set(&self, deadline: Instant, id: u64) -> bool {
        self.waiting.contains_key(&(deadline, id))
    }

    fn remove(&mut self, deadline: Instant, id: u64) -> Option<Waker> {
        self.waiting.remove(&(deadline, id))
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.waiting.first_key_value().map(|((deadline, _), _)| *deadline)
    }

    /// Removes one timer whose deadline has passed.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<Waker> {
        let entry = self.waiting.first_entry()?;
        if entry.key().0 <= now { Some(entry.remove()) } else { None }
    }
}

/// Waits for `duration`. Must be awaited on a core.
pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(now() + duration)
}

/// Waits until `deadline`. Must be awaited on a core.
pub fn sleep_until(deadline: Instant) -> Sleep {
    Sleep { deadline, id: None, core: None, local: PhantomData }
}

/// See [`sleep`].
#[derive(Debug)]
#[must_use = "a future does nothing unless it is awaited"]
pub struct Sleep {
    deadline: Instant,
    id: Option<u64>,
    /// The core that `id` belongs to.
    core: Option<u64>,
    local: PhantomData<Rc<()>>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if now() >= self.deadline {
            self.forget();
            return Poll::Ready(());
        }
        let waker = cx.waker().clone();
        let (id, core, replaced) = core::with(|core| {
            let id = self.id.filter(|_| self.core == Some(core.id()));
            let (id, replaced) = core.timers().borrow_mut().set(self.deadline, id, waker);
            (id, core.id(), replaced)
        });
        drop(replaced);
        self.id = Some(id);
        self.core = Some(core);
        Poll::Pending
    }
}

impl Sleep {
    /// Whether the timer is set.
    fn is_set(&self) -> bool {
        let Some(id) = self.id else { return false };
        core::with(|core| self.core == Some(core.id()) && core.timers().borrow().is_set(self.deadline, id))
    }

    fn forget(&mut self) {
        let (Some(id), Some(owner)) = (self.id.take(), self.core.take()) else { return };
        let removed = core::try_with(|core| {
            if core.id() == owner { core.timers().borrow_mut().remove(self.deadline, id) } else { None }
        });
        drop(removed);
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.forget();
    }
}

/// Limits the time of many futures, one after the other, with a single timer. Most of them end long before
/// the limit, so no timer has to be set and removed for each. For use in one task.
#[derive(Debug)]
pub struct Watchdog {
    limit: Duration,
    /// The timer. It may have been set for an earlier future, so it never fires later than the limit of the
    /// current one.
    alarm: Sleep,
}

impl Watchdog {
    /// Creates a watchdog that gives each future the time `limit`.
    pub fn new(limit: Duration) -> Watchdog {
        Watchdog { limit, alarm: sleep(limit) }
    }

    /// Runs `future` as [`timeout`] does.
    pub async fn watch<F: Future>(&mut self, future: F) -> Result<F::Output, Elapsed> {
        let mut future = pin!(future);
        let mut end = None;
        poll_fn(|cx| {
            if let Poll::Ready(output) = future.as_mut().poll(cx) {
                return Poll::Ready(Ok(output));
            }
            let end = *end.get_or_insert_with(|| now() + self.limit);
            if self.alarm.is_set() {
                return Poll::Pending;
            }
            while Pin::new(&mut self.alarm).poll(cx).is_ready() {
                if self.alarm.deadline >= end {
                    return Poll::Ready(Err(Elapsed));
                }
                self.alarm = sleep_until(end);
            }
            Poll::Pending
        })
        .await
    }
}

/// The time limit has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("timed out")]
pub struct Elapsed;

/// Runs `future` for at most `duration`. Then it is dropped, and the result is [`Elapsed`]. If both are ready
/// in the same poll, the future's output is returned.
pub async fn timeout<F: Future>(duration: Duration, future: F) -> Result<F::Output, Elapsed> {
    let mut future = pin!(future);
    let mut limit = pin!(sleep(duration));
    poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Ok(output)),
        Poll::Pending => limit.as_mut().poll(cx).map(|()| Err(Elapsed)),
    })
    .await
}
