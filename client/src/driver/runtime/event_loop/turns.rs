//! Decides which thread runs the driver.
//!
//! Invariants:
//! - One thread at a time runs the driver.
//! - After a wake-up, the thread that runs it polls it again, or the background thread is notified. Without
//!   such a thread, the next caller that waits polls it.
//!
//! Tested by `threads_that_share_a_client_get_all_their_acks`.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU8};
use std::task::Wake;
use std::time::Duration;

use super::epoll::{EVENTS_AT_ONCE, Epoll};
use super::threads::Seat;
use crate::driver::lock::Lock;

const IDLE: u8 = 0;
const RUNNING: u8 = 1;
const WOKEN: u8 = 2;

/// `Turns` is also the driver's waker, so it does not own the driver.
pub(super) struct Turns {
    state: AtomicU8,
    /// Where a thread of the application waits. Only one does, so that the doorbell reaches it.
    callers: Epoll,
    has_waiter: AtomicBool,
    pub has_thread: bool,
    /// The client's place on its background thread. `None` without such a thread, and after the driver has
    /// ended.
    seat: Lock<Option<Seat>>,
}

impl Turns {
    pub fn new(has_thread: bool) -> io::Result<Turns> {
        Ok(Turns {
            state: Default::default(),
            callers: Epoll::new()?,
            has_waiter: Default::default(),
            has_thread,
            seat: Default::default(),
        })
    }

    pub fn set_seat(&self, seat: Seat) {
        assert!(self.seat.lock().replace(seat).is_none(), "a driver has one background thread");
    }

    /// Moves the driver and its descriptors to another thread. If that fails, it stays where it is.
    pub fn change_seat(&self, new: Seat, descriptors: &[BorrowedFd<'_>]) {
        let mut seat = self.seat.lock();
        let mut unused = new;
        if let Some(seat) = &mut *seat
            && descriptors.iter().all(|descriptor| unused.watch(*descriptor).is_ok())
        {
            std::mem::swap(seat, &mut unused);
            descriptors.iter().for_each(|descriptor| unused.unwatch(*descriptor));
        }
        drop(seat);
        unused.leave();
    }

    /// The driver has ended, and needs no thread any more.
    pub fn end(&self) {
        let seat = self.seat.lock().take();
        seat.into_iter().for_each(Seat::leave);
    }

    pub fn watch(&self, descriptor: BorrowedFd<'_>) -> io::Result<()> {
        self.callers.watch(descriptor, descriptor.as_raw_fd() as u64)?;
        self.seat.lock().as_ref().map_or(Ok(()), |seat| seat.watch(descriptor))
    }

    /// Tries to become the thread that runs the driver. If this returns true, the thread must call
    /// [`run`](Self::run). Until then, wake-ups wake no other thread.
    pub fn enter(&self) -> bool {
        self.state.fetch_or(RUNNING, SeqCst) & RUNNING == 0
    }

    /// Lets this thread run the driver, if no other one does and no task waits for its turn.
    pub fn enter_if_idle(&self) -> bool {
        self.state.compare_exchange(IDLE, RUNNING, SeqCst, SeqCst).is_ok()
    }

    /// Polls while there are wake-ups, at most `rounds` times, and leaves the rest to the next turn.
    pub fn run(&self, rounds: usize, poll: impl Fn()) {
        for _ in 0..rounds {
            if self.state.compare_exchange(RUNNING, IDLE, SeqCst, SeqCst).is_ok() {
                return;
            }
            let before = self.state.swap(RUNNING, SeqCst);
            assert_eq!(before, RUNNING | WOKEN, "only the thread that has entered runs the driver");
            poll();
        }
        if self.state.fetch_and(!RUNNING, SeqCst) & WOKEN != 0 {
            self.schedule();
        }
    }

    /// Waits for events as a caller, and returns their number. Returns `None` if another caller is already
    /// waiting.
    pub fn wait(
        &self,
        ready: &mut [u64; EVENTS_AT_ONCE],
        limit: Option<Duration>,
        is_woken: impl FnOnce() -> bool,
    ) -> Option<usize> {
        if self.has_waiter.swap(true, SeqCst) {
            return None;
        }
        let has_work = is_woken() || !self.has_thread && self.state.load(SeqCst) == WOKEN;
        let count = self.callers.wait(ready, if has_work { Some(Duration::ZERO) } else { limit });
        self.has_waiter.store(false, SeqCst);
        Some(count)
    }

    /// Takes the events that did not fit into the buffer of a [`wait`](Self::wait).
    pub fn take_ready(&self, ready: &mut [u64; EVENTS_AT_ONCE]) -> usize {
        // If another caller waits by now, it gets them.
        self.wait(ready, None, || true).unwrap_or(0)
    }

    pub fn interrupt(&self) {
        if self.has_waiter.load(SeqCst) {
            self.callers.ring();
        }
    }

    pub fn schedule(&self) {
        self.seat.lock().as_ref().map_or_else(|| self.interrupt(), Seat::wake);
    }
}

impl Wake for Turns {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.fetch_or(WOKEN, SeqCst) == IDLE {
            self.schedule();
        }
    }
}
