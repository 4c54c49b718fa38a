//! The interface for `ringlog-reactor-sim`. No other crate uses it.
//!
//! The simulation implements [`SimulatedDriver`] and [`SimulatedMachine`], and runs each [`SimulatedCore`]
//! step by step. Nothing here gives access to a real core, to memory that the kernel uses, or to the
//! ownership of a real descriptor. So the simulation needs no `unsafe`.

use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;

use async_task::Runnable;

pub use crate::core::Entered;
use crate::core::{self, Core};
pub use crate::descriptor::{Descriptor, FIRST_SIMULATED};
use crate::driver::Driver;
pub use crate::driver::simulated::{Operations, SimulatedDriver, SimulatedMachine};
pub use crate::executor::panic_message;
pub use crate::op::{Completion, Gather, Item, Metadata, Op};
use crate::shared::{MainWaker, Shared};
pub use crate::slab::Key;
pub use crate::sys::KeepAlive;

/// The keep-alive probes of real sockets.
pub const KEEPALIVE: KeepAlive = crate::net::KEEPALIVE;

/// Whether the mutants are built in.
pub const HAS_MUTANTS: bool = cfg!(feature = "mutants");

/// A core without a thread and a loop of its own. Its owner chooses the next task, and polls the main future.
pub struct SimulatedCore {
    core: Rc<Core>,
    main: Arc<MainWaker>,
    main_waker: Waker,
}

/// A task that was taken out of the queue of a [`SimulatedCore`]. Run or drop it while that core is the
/// current one.
pub struct ReadyTask {
    runnable: Runnable,
    /// Makes the task `!Send`: a `Runnable` is `Send`, but its future must stay on this thread.
    local: PhantomData<Rc<()>>,
}

impl ReadyTask {
    /// Polls the task once.
    pub fn run(self) {
        self.runnable.run();
    }
}

impl SimulatedCore {
    /// A core without tasks. Its main future counts as woken.
    pub fn new(driver: Box<dyn SimulatedDriver>) -> SimulatedCore {
        let core = Core::new(Arc::new(Shared::new(None)), Driver::Sim(driver));
        let main = Arc::new(MainWaker::new(Arc::clone(core.shared())));
        SimulatedCore { core: Rc::new(core), main_waker: Waker::from(Arc::clone(&main)), main }
    }

    /// Makes this the current core of the thread. When the result is dropped, all tasks and operations end.
    ///
    /// # Panics
    /// If the thread already has a core.
    pub fn enter(&self) -> Entered {
        core::enter(Rc::clone(&self.core))
    }

    /// Calls `f` with this core as the current one.
    pub fn visit<R>(&self, f: impl FnOnce() -> R) -> R {
        core::visit(&self.core, f)
    }

    /// The waker for polls of the main future.
    pub fn main_waker(&self) -> &Waker {
        &self.main_waker
    }

    /// How many tasks can run, including the main future.
    pub fn ready(&self) -> usize {
        self.core.executor().accept(self.core.shared());
        self.core.executor().ready() + usize::from(self.main.is_woken())
    }

    /// Takes a ready task out of the queue; `None` is the main future.
    pub fn pick(&self, choice: usize) -> Option<ReadyTask> {
        let picked = self.core.executor().pick(choice);
        if picked.is_none() {
            self.main.take();
        }
        picked.map(|runnable| ReadyTask { runnable, local: PhantomData })
    }

    /// The deadline of the next timer, in nanoseconds on the monotonic clock of the machine.
    pub fn next_deadline(&self) -> Option<u64> {
        self.core.next_deadline().map(|deadline| deadline.as_nanos())
    }

    /// Fires timers if `has_due_timers`, closes dropped descriptors, and completes cancelled operations.
    pub fn settle(&self, has_due_timers: bool) {
        if !has_due_timers && !self.core.is_unsettled() {
            return;
        }
        self.visit(|| {
            if has_due_timers {
                self.core.fire_timers();
            }
            self.core.close_dropped();
            self.core.complete();
        });
    }

    /// Tries an operation that is due. It stays in flight if it has to wait for its socket or a hung disk.
    pub fn complete(&self, key: Key) {
        self.visit(|| {
            self.core.driver().borrow_mut().due(key);
            self.core.complete();
        });
    }

    /// Drops all tasks and ends all operations.
    pub fn end(&self) {
        self.visit(|| self.core.end());
    }
}
