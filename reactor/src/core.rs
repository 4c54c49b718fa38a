//! The core of the current thread. It connects the executor, the timers, the operations and the driver.
//!
//! Invariants:
//! - No cell of a core is borrowed while other code runs. Wakers are called and values dropped after the
//!   borrow has ended.
//! - A core is the current one whenever its tasks are polled or dropped, and while its last operations
//!   complete. A real core is always the current one of its thread; the cores of a simulation alternate.

use std::cell::{Cell, RefCell};
use std::os::fd::RawFd;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use crate::activity::Activity;
use crate::clock::{Instant, Random, now};
use crate::driver::Driver;
use crate::driver::simulated::SimulatedMachine;
use crate::executor::Executor;
use crate::op::{Aftermath, Entry, Event, Op};
use crate::shared::Shared;
use crate::slab::{Key, Slab};
use crate::timer::Timers;

thread_local! {
    static CURRENT: RefCell<Option<Rc<Core>>> = const { RefCell::new(None) };
}

/// Calls `f` with the current core.
///
/// # Panics
/// If the thread has no core. The reactor's functions work only inside `run`, `launch` or a simulation.
pub(crate) fn with<R>(f: impl FnOnce(&Core) -> R) -> R {
    try_with(f).expect("this must be called on a core: inside run, launch or a simulation")
}

/// Calls `f` with the current core, if there is one.
pub(crate) fn try_with<R>(f: impl FnOnce(&Core) -> R) -> Option<R> {
    CURRENT.try_with(|current| current.borrow().as_deref().map(f)).ok().flatten()
}

/// Whether the calling task runs in a simulation.
pub fn is_simulated() -> bool {
    try_with(Core::is_simulated) == Some(true)
}

/// Makes `core` the current core of this thread until the result is dropped.
///
/// # Panics
/// If the thread already has a core.
pub(crate) fn enter(core: Rc<Core>) -> Entered {
    CURRENT.with(|current| {
        let mut current = current.borrow_mut();
        assert!(current.is_none(), "this thread is a core already");
        *current = Some(Rc::clone(&core));
    });
    Entered { core }
}

/// Holds the current core. When it is dropped, all tasks and operations end.
pub struct Entered {
    core: Rc<Core>,
}

impl Entered {
    pub(crate) fn core(&self) -> &Core {
        &self.core
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        self.core.end();
        let core = CURRENT.with(|current| current.borrow_mut().take());
        drop(core);
    }
}

/// Calls `f` with `core` as the current core. In a simulation, several cores share a thread.
pub(crate) fn visit<R>(core: &Rc<Core>, f: impl FnOnce() -> R) -> R {
    let before = CURRENT.with(|current| current.replace(Some(Rc::clone(core))));
    let _back = Back { before };
    f()
}

/// Restores the previous core, also after a panic.
struct Back {
    before: Option<Rc<Core>>,
}

impl Drop for Back {
    fn drop(&mut self) {
        let before = self.before.take();
        let visited = CURRENT.with(|current| current.replace(before));
        drop(visited);
    }
}

static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// A file operation that has not ended.
pub(crate) struct InFlight {
    key: Key,
    pub(crate) began: Instant,
    pub(crate) is_synced_write: bool,
}

pub(crate) struct Core {
    id: u64,
    shared: Arc<Shared>,
    executor: Executor,
    timers: RefCell<Timers>,
    ops: RefCell<Slab<Entry>>,
    /// The file operations in flight. A list is enough, because the storage has only a few at a time.
    files_in_flight: RefCell<Vec<InFlight>>,
    driver: RefCell<Driver>,
    /// Descriptors to close. They are a separate cell, because descriptors can be dropped while other cells
    /// are borrowed.
    closing: RefCell<Vec<RawFd>>,
    random: Random,
    machine: Option<Rc<dyn SimulatedMachine>>,
    activity: RefCell<Activity>,
    /// When the current turn began. `None` in a simulation, which has no turns.
    turn_began: Cell<Option<Instant>>,
}

impl Core {
    pub(crate) fn new(shared: Arc<Shared>, driver: Driver) -> Core {
        let machine = driver.machine();
        let random = match &machine {
            Some(machine) => Random::new(machine.draw_seed()),
            None => Random::from_entropy(),
        };
        Core {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            shared,
            executor: Executor::default(),
            timers: RefCell::default(),
            ops: RefCell::default(),
            files_in_flight: RefCell::default(),
            driver: RefCell::new(driver),
            closing: RefCell::default(),
            random,
            machine,
            activity: RefCell::default(),
            turn_began: Cell::new(None),
        }
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    pub(crate) fn executor(&self) -> &Executor {
        &self.executor
    }

    pub(crate) fn timers(&self) -> &RefCell<Timers> {
        &self.timers
    }

    pub(crate) fn driver(&self) -> &RefCell<Driver> {
        &self.driver
    }

    pub(crate) fn files_in_flight(&self) -> &RefCell<Vec<InFlight>> {
        &self.files_in_flight
    }

    pub(crate) fn activity(&self) -> &RefCell<Activity> {
        &self.activity
    }

    pub(crate) fn turn_began(&self) -> &Cell<Option<Instant>> {
        &self.turn_began
    }

    pub(crate) fn random(&self) -> u64 {
        self.random.next()
    }

    /// The simulated machine of this core, if there is one.
    pub(crate) fn machine(&self) -> Option<&Rc<dyn SimulatedMachine>> {
        self.machine.as_ref()
    }

    pub(crate) fn is_simulated(&self) -> bool {
        self.machine.is_some()
    }

    pub(crate) fn simulated_nanos(&self) -> Option<u64> {
        self.machine.as_ref().map(|machine| machine.monotonic_nanos())
    }

    /// Starts an operation.
    pub(crate) fn start(&self, op: Op) -> Key {
        let mut ops = self.ops.borrow_mut();
        self.activity.borrow_mut().submissions += 1;
        let key = ops.insert(Entry::new(op));
        let entry = ops.get_mut(key).expect("it was inserted just now");
        if entry.op.socket().is_none() {
            let began = self.turn_began.get().unwrap_or_else(now);
            let is_synced_write = matches!(entry.op, Op::Write { sync: true, .. });
            self.files_in_flight.borrow_mut().push(InFlight { key, began, is_synced_write });
        }
        self.driver.borrow_mut().start(key, &mut entry.op);
        key
    }

    pub(crate) fn poll_single(&self, key: Key, cx: &Context<'_>) -> Poll<(i32, Op)> {
        let waker = cx.waker().clone();
        let mut ops = self.ops.borrow_mut();
        let entry = ops.get_mut(key).expect("an operation stays in the table until it is taken");
        let Some(result) = entry.outcome() else {
            let replaced = entry.wait(waker);
            drop(ops);
            drop(replaced);
            return Poll::Pending;
        };
        let entry = ops.remove(key).expect("it was found just now");
        Poll::Ready((result, entry.into_op()))
    }

    pub(crate) fn poll_event(&self, key: Key, cx: &Context<'_>) -> Poll<Event> {
        let waker = cx.waker().clone();
        let mut ops = self.ops.borrow_mut();
        let entry = ops.get_mut(key).expect("an operation stays in the table until it is taken");
        if let Some(item) = entry.next_item() {
            return Poll::Ready(Event::Item(item));
        }
        if let Some(result) = entry.outcome() {
            let ended = ops.remove(key);
            drop(ops);
            drop(ended);
            return Poll::Ready(Event::Ended(result));
        }
        let replaced = entry.wait(waker);
        drop(ops);
        drop(replaced);
        Poll::Pending
    }

    /// Stops an operation early, if possible. It stays in the table until it has completed and its result was
    /// read.
    pub(crate) fn cancel(&self, key: Key) {
        if let Some(entry) = self.ops.borrow_mut().get_mut(key)
            && entry.begin_cancel()
        {
            self.driver.borrow_mut().cancel(key, &entry.op);
        }
    }

    /// The future of an operation was dropped. Stops the operation if possible, and removes it when it has
    /// completed.
    pub(crate) fn abandon(&self, key: Key) {
        let mut ops = self.ops.borrow_mut();
        let Some(entry) = ops.get_mut(key) else { return };
        let (completed, waker, unread) = entry.abandon();
        let finished = if completed { ops.remove(key) } else { None };
        drop(ops);
        drop((finished, waker, unread));
        self.cancel(key);
    }

    pub(crate) fn close_later(&self, fd: RawFd) {
        self.closing.borrow_mut().push(fd);
    }

    /// Passes the dropped descriptors to the driver.
    pub(crate) fn close_dropped(&self) {
        let mut closing = self.closing.borrow_mut();
        if closing.is_empty() {
            return;
        }
        let mut driver = self.driver.borrow_mut();
        closing.drain(..).for_each(|fd| driver.close(fd));
    }

    /// Wakes the tasks whose operations have completed. True if there were any.
    pub(crate) fn complete(&self) -> bool {
        self.driver.borrow_mut().reap();
        let mut any = false;
        while let Some(aftermath) = self.complete_next() {
            any = true;
            drop(aftermath.refused);
            if let Some(waker) = aftermath.waker {
                waker.wake();
            }
        }
        any
    }

    fn complete_next(&self) -> Option<Aftermath> {
        let mut ops = self.ops.borrow_mut();
        let mut driver = self.driver.borrow_mut();
        let completion = driver.next_completion(&mut ops)?;
        let key = completion.key;
        // An operation is removed only after its last completion, so its entry exists.
        let entry = ops.get_mut(key).expect("an operation stays in the table until its last completion");
        if entry.op.socket().is_none() {
            self.files_in_flight.borrow_mut().retain(|open| open.key != key);
        }
        let aftermath = entry.apply(completion);
        if aftermath.cancel {
            driver.cancel(key, &entry.op);
        }
        let finished = if aftermath.remove { ops.remove(key) } else { None };
        drop((ops, driver));
        drop(finished);
        Some(aftermath)
    }

    /// Wakes the tasks whose timers are due.
    pub(crate) fn fire_timers(&self) {
        if self.next_deadline().is_none() {
            return;
        }
        let now = now();
        loop {
            let due = self.timers.borrow_mut().pop_due(now);
            let Some(waker) = due else { return };
            waker.wake();
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.timers.borrow().next_deadline()
    }

    /// Whether there are descriptors to close or completions to handle.
    pub(crate) fn is_unsettled(&self) -> bool {
        !self.closing.borrow().is_empty() || self.driver.borrow().has_ending()
    }

    /// Drops all tasks and ends all operations. The core must be the current one.
    pub(crate) fn end(&self) {
        self.executor.drop_all(&self.shared);
        self.drain();
    }

    /// Stops all operations and waits until they have completed. Only then may their memory and the ring be
    /// freed.
    fn drain(&self) {
        let keys = self.ops.borrow().keys();
        for key in keys {
            self.cancel(key);
        }
        self.driver.borrow_mut().begin_drain(&mut self.ops.borrow_mut());
        self.close_dropped();
        loop {
            let drained = self.driver.borrow_mut().drain_turn();
            self.complete();
            if drained {
                // A simulated process ends without the completions of its operations.
                let ended = self.ops.take();
                drop(ended);
            }
            let is_closing = !self.closing.borrow().is_empty();
            self.close_dropped();
            if drained && !is_closing {
                return;
            }
        }
    }
}
