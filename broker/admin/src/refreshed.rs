//! A value that costs the cores some work, and that all requests share for a while.
//!
//! Invariant: only one task at a time makes the value. If that takes long, requests give up, and the work
//! goes on.

use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::task::spawn_local;
use tokio::time::timeout;

/// A value stays valid for this many times as long as it took to make, within the range `valid_for`.
const USED_FOR: u32 = 10;

/// A value that costs the cores some work, and that all requests share for a while.
pub struct Refreshed<T> {
    valid_for: RangeInclusive<Duration>,
    /// The newest value, and until when it is used.
    last: RefCell<Option<(T, Instant)>>,
    /// When the work on the next value began.
    asked_at: Cell<Option<Instant>>,
    made: Notify,
}

impl<T: Clone + 'static> Refreshed<T> {
    /// Creates the cache, which has no value yet.
    pub fn new(valid_for: RangeInclusive<Duration>) -> Rc<Refreshed<T>> {
        Rc::new(Refreshed {
            valid_for,
            last: RefCell::default(),
            asked_at: Cell::default(),
            made: Notify::new(),
        })
    }

    /// Starts making the next value, unless the last one is still valid or the work has started already.
    pub fn refresh(self: &Rc<Self>, make: impl Future<Output = Option<T>> + 'static) {
        let is_valid = self.last.borrow().as_ref().is_some_and(|(_, until)| Instant::now() < *until);
        if is_valid || self.asked_at.get().is_some() {
            return;
        }
        let asked_at = Instant::now();
        self.asked_at.set(Some(asked_at));
        let made = Rc::new(Cell::new(None));
        let result = Rc::clone(&made);
        let this = Rc::clone(self);
        let work = async move { result.set(make.await) };
        spawn_then(Box::pin(work), Box::new(move || this.store(made.take(), asked_at)));
    }

    fn store(&self, made: Option<T>, asked_at: Instant) {
        let valid_for = (asked_at.elapsed() * USED_FOR).clamp(*self.valid_for.start(), *self.valid_for.end());
        self.last.replace(made.map(|value| (value, Instant::now() + valid_for)));
        assert_eq!(self.asked_at.take(), Some(asked_at), "it is made once at a time");
        self.made.notify_waiters();
    }

    /// Waits for the next value until its work has taken `limit`. Returns the newest one then, which may be
    /// old: see [`Refreshed::awaited_for`].
    pub async fn within(&self, limit: Duration) -> Option<T> {
        if self.asked_at.get().is_some() {
            let _made_or_late = timeout(limit.saturating_sub(self.awaited_for()), self.made.notified()).await;
        }
        self.last.borrow().as_ref().map(|(value, _)| value.clone())
    }

    /// For how long the work on the next value has run.
    pub fn awaited_for(&self) -> Duration {
        self.asked_at.get().map_or(Duration::ZERO, |at| at.elapsed())
    }
}

/// Runs `work` in a task. A second task calls `then` after it, so that this also happens after a panic.
fn spawn_then(work: Pin<Box<dyn Future<Output = ()>>>, then: Box<dyn FnOnce()>) {
    let working = spawn_local(work);
    spawn_local(async move {
        let _done_or_panicked = working.await;
        then();
    });
}

#[cfg(test)]
mod tests {
    use tokio::task::LocalSet;

    use super::*;

    const LONG: Duration = Duration::from_secs(3600);

    fn on_thread(test: impl Future<Output = ()>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        LocalSet::new().block_on(&runtime, test);
    }

    #[test]
    fn requests_share_a_value() {
        on_thread(async {
            let value = Refreshed::new(LONG..=LONG);
            for number in 0..3 {
                value.refresh(async move { Some(number) });
                assert_eq!(value.within(LONG).await, Some(0));
            }
        });
    }

    #[test]
    fn work_that_hangs_is_not_begun_again_and_leaves_the_old_value() {
        on_thread(async {
            let value = Refreshed::new(Duration::ZERO..=Duration::ZERO);
            value.refresh(async { Some(1) });
            assert_eq!(value.within(LONG).await, Some(1));
            value.refresh(std::future::pending());
            value.refresh(async { Some(2) });
            assert_eq!(value.within(Duration::from_millis(5)).await, Some(1));
            assert!(value.awaited_for() >= Duration::from_millis(5));
        });
    }
}
