//! Lets the other tasks of a thread run while a consumer has a backlog.
//!
//! A future that is always ready never yields to its runtime. A count of records cannot decide when to yield,
//! because the application may need a microsecond or a second for each. So the clock is read, but only after
//! as many records as took about half of a time slice the last time.

use std::task::{Context, Poll, Waker};

use futures_util::task::noop_waker_ref;

use crate::limits::{MAX_RECORDS_UNTIMED, YIELD_AFTER};
use crate::platform::{Instant, now};

#[derive(Debug)]
pub(crate) struct Pace {
    /// How many calls pass between two readings of the clock, and how many of them are left.
    stride: u32,
    left: u32,
    /// The first and the last reading of the clock since the task last waited.
    read_at: Option<(Instant, Instant)>,
}

impl Pace {
    pub fn new() -> Pace {
        Pace { stride: 1, left: 1, read_at: None }
    }

    /// The task waits for records.
    pub fn rest(&mut self) {
        *self = Pace::new();
    }

    /// Pending if the task has run for long enough. It is woken at once, and the next call is ready.
    #[inline]
    pub fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.left == 0 {
            return self.read_clock(context.waker());
        }
        self.left -= 1;
        Poll::Ready(())
    }

    fn read_clock(&mut self, waker: &Waker) -> Poll<()> {
        let now = now();
        let (first, last) = self.read_at.unwrap_or((now, now));
        let is_fast = first != now && now - last < YIELD_AFTER / 4;
        self.stride =
            if is_fast { (self.stride * 2).min(MAX_RECORDS_UNTIMED) } else { self.stride.div_ceil(2) };
        self.left = self.stride - 1;
        // A caller without a waker, such as `now_or_never`, would take `Pending` for the backlog's end.
        if now - first < YIELD_AFTER || waker.will_wake(noop_waker_ref()) || waker.will_wake(Waker::noop()) {
            self.read_at = Some((first, now));
            return Poll::Ready(());
        }
        (self.read_at, self.left) = (Some((now, now)), self.stride);
        waker.wake_by_ref();
        Poll::Pending
    }
}
