//! Wakes the application's tasks for acknowledgements and records.
//!
//! A woken thread often takes the CPU of the one that has woken it. If that one is still running the driver,
//! the application cannot send by itself, and the two switch back and forth for each reply. So a background
//! thread holds these wake-ups until it has handled the events of one wait.
//!
//! Invariant: a thread holds no wake-up while it sleeps or calls the application. Tested by
//! `a_callback_that_blocks_holds_back_no_acknowledgement`.

use std::cell::RefCell;
use std::task::Waker;

use crate::platform::{Instant, now};

thread_local! {
    static HELD: RefCell<Held> = const { RefCell::new(Held { is_on: false, since: None, wakers: Vec::new() }) };
}

struct Held {
    is_on: bool,
    /// When the first of `wakers` was added.
    since: Option<Instant>,
    wakers: Vec<Waker>,
}

/// Wakes a task of the application, now or when this thread releases its wake-ups.
pub(crate) fn wake(waker: Waker) {
    let mut waker = Some(waker);
    // `try_with` fails only while the thread ends.
    let _ = HELD.try_with(|held| {
        let mut held = held.borrow_mut();
        if held.is_on {
            held.since.get_or_insert_with(now);
            held.wakers.extend(waker.take());
        }
    });
    waker.into_iter().for_each(Waker::wake);
}

/// Call this before a callback. A shared thread may still be running a client that has just got a callback.
pub(crate) fn release_before_callback() {
    #[cfg(all(target_os = "linux", not(ringlog_portable)))]
    if HELD.try_with(|held| held.borrow().is_on) == Ok(true) {
        background::release();
    }
}

/// What the background thread of an event loop calls.
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub(crate) mod background {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::{HELD, now};
    use crate::limits::WAKES_HELD_FOR;

    /// From now on this thread holds wake-ups.
    pub fn hold() {
        HELD.with_borrow_mut(|held| held.is_on = true);
    }

    /// Wakes the tasks, and holds no further wake-ups.
    pub fn release() {
        let mut wakers = HELD.with_borrow_mut(|held| {
            (held.is_on, held.since) = (false, None);
            std::mem::take(&mut held.wakers)
        });
        // A waker that panics must not end a thread that other clients share.
        wakers.drain(..).for_each(|waker| drop(catch_unwind(AssertUnwindSafe(|| waker.wake()))));
        HELD.with_borrow_mut(|held| held.wakers = wakers);
    }

    /// Wakes the tasks if the first one has waited long enough, and keeps holding later wake-ups.
    pub fn release_overdue() {
        if HELD.with_borrow(|held| held.since).is_some_and(|since| now() - since >= WAKES_HELD_FOR) {
            release();
            hold();
        }
    }
}
