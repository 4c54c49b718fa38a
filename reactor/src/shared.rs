//! The part of a core that other threads use: the queue of tasks they woke, and the doorbell.
//!
//! Invariant (no lost wake-up): a waker first queues the task, then sets `pending`, then reads `sleeping`.
//! The core first sets `sleeping`, then reads `pending`, then sleeps. All four accesses are `SeqCst`, so at
//! least one side sees the other: either the core does not sleep, or the waker rings the doorbell. Tested by
//! `plain_threads_wake_a_sleeping_core` and `tasks_are_woken_one_by_one_from_another_thread`.

use std::collections::VecDeque;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Wake;

use async_task::Runnable;

use crate::sys;

pub(crate) struct Shared {
    /// Tasks woken by other threads. Only the core runs and drops them.
    woken: Mutex<Vec<Runnable>>,
    /// There is something new for the core: tasks in `woken`, or its main future was woken.
    pending: AtomicBool,
    /// The core sleeps in the kernel, or is about to.
    sleeping: AtomicBool,
    /// An eventfd that the core's driver watches. A simulated core has none, because it never sleeps.
    doorbell: Option<OwnedFd>,
}

impl Shared {
    pub(crate) fn new(doorbell: Option<OwnedFd>) -> Shared {
        Shared {
            woken: Mutex::new(Vec::new()),
            pending: AtomicBool::new(false),
            sleeping: AtomicBool::new(false),
            doorbell,
        }
    }

    pub(crate) fn doorbell(&self) -> Option<RawFd> {
        self.doorbell.as_ref().map(AsRawFd::as_raw_fd)
    }

    /// Adds a task from another thread.
    pub(crate) fn inject(&self, runnable: Runnable) {
        self.woken.lock().unwrap_or_else(PoisonError::into_inner).push(runnable);
        self.alert();
    }

    /// Wakes the core. Rings the doorbell only if the core sleeps.
    pub(crate) fn alert(&self) {
        self.pending.store(true, SeqCst);
        if self.sleeping.swap(false, SeqCst)
            && let Some(doorbell) = &self.doorbell
        {
            sys::ring_eventfd(doorbell);
        }
    }

    /// Whether the core may sleep now. If so, it counts as sleeping until [`Shared::awake`].
    pub(crate) fn fall_asleep(&self) -> bool {
        self.sleeping.store(true, SeqCst);
        if self.pending.load(SeqCst) {
            self.sleeping.store(false, SeqCst);
            return false;
        }
        true
    }

    pub(crate) fn awake(&self) {
        self.sleeping.store(false, SeqCst);
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.pending.load(SeqCst)
    }

    /// Moves the tasks woken since the last call to `ready`.
    pub(crate) fn take_woken(&self, ready: &mut VecDeque<Runnable>) {
        // Cleared before the queue is read, so that later tasks are seen in the next turn.
        if self.pending.load(SeqCst) && self.pending.swap(false, SeqCst) {
            ready.extend(self.woken.lock().unwrap_or_else(PoisonError::into_inner).drain(..));
        }
    }
}

/// The waker of the future that was given to `run`.
pub(crate) struct MainWaker {
    woken: AtomicBool,
    shared: Arc<Shared>,
}

impl MainWaker {
    /// The waker starts as woken, so that the future is polled for the first time.
    pub(crate) fn new(shared: Arc<Shared>) -> MainWaker {
        MainWaker { woken: AtomicBool::new(true), shared }
    }

    pub(crate) fn is_woken(&self) -> bool {
        self.woken.load(SeqCst)
    }

    pub(crate) fn take(&self) -> bool {
        self.woken.swap(false, SeqCst)
    }
}

impl Wake for MainWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.store(true, SeqCst);
        self.shared.alert();
    }
}
