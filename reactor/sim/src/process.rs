//! A process of a simulated machine. It has its own core. The cores run in turn.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use ringlog_reactor::simulated::{ReadyTask, SimulatedCore, panic_message};

use super::driver::SimDriver;
use super::host::ProcessId;
use super::machine::Machine;

type Main = Pin<Box<dyn Future<Output = ()>>>;

/// How a process ends.
#[derive(Debug, Clone)]
pub(super) enum End {
    Returned,
    Killed,
    PowerFailed,
    Panicked(String),
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            End::Returned => f.write_str("process ended by itself"),
            End::Killed => f.write_str("process killed"),
            End::PowerFailed => f.write_str("power failed"),
            End::Panicked(message) => write!(f, "process panicked: {message}"),
        }
    }
}

/// A process of a simulated machine.
pub(super) struct Process {
    id: ProcessId,
    core: SimulatedCore,
    machine: Rc<Machine>,
    /// The main future; `None` if the caller of the simulation polls it.
    main: RefCell<Option<Main>>,
    /// How many more polls the process may have, and how it ends after them.
    budget: RefCell<Option<(u64, End)>>,
    /// A task of the process is being polled, so the process cannot be removed.
    is_polled: Cell<bool>,
    /// How the process must end when the task that is being polled returns.
    doomed: RefCell<Option<End>>,
}

impl Process {
    pub(super) fn new(
        machine: Rc<Machine>,
        id: ProcessId,
        main: Option<impl Future<Output = ()> + 'static>,
    ) -> Process {
        Process {
            id,
            core: SimulatedCore::new(Box::new(SimDriver::new(Rc::clone(&machine)))),
            machine,
            main: RefCell::new(main.map(|main| Box::pin(main) as Main)),
            budget: RefCell::default(),
            is_polled: Cell::new(false),
            doomed: RefCell::default(),
        }
    }

    pub(super) fn id(&self) -> ProcessId {
        self.id
    }

    pub(super) fn core(&self) -> &SimulatedCore {
        &self.core
    }

    /// Runs one task. If the process ends with it, returns how.
    pub(super) fn poll(&self, task: Option<ReadyTask>) -> Option<End> {
        if let Some(end) = self.spend() {
            self.core.visit(|| drop(task));
            return Some(end);
        }
        self.is_polled.set(true);
        let polled = self.core.visit(|| {
            catch_unwind(AssertUnwindSafe(|| match task {
                Some(task) => {
                    task.run();
                    false
                }
                None => self.poll_main(),
            }))
        });
        self.is_polled.set(false);
        match polled {
            Err(panic) => Some(End::Panicked(panic_message(&*panic as &(dyn Any + Send)))),
            Ok(true) => Some(End::Returned),
            Ok(false) => self.doomed.take(),
        }
    }

    /// Polls the main future. Returns true if it has ended.
    fn poll_main(&self) -> bool {
        let mut main = self.main.borrow_mut();
        let Some(future) = main.as_mut() else { return false };
        future.as_mut().poll(&mut self.context()) == Poll::Ready(())
    }

    pub(super) fn context(&self) -> Context<'_> {
        Context::from_waker(self.core.main_waker())
    }

    /// Counts one poll. If no poll is left, returns how the process ends.
    fn spend(&self) -> Option<End> {
        let mut budget = self.budget.borrow_mut();
        let (left, _) = budget.as_mut()?;
        if *left == 0 {
            return budget.take().map(|(_, end)| end);
        }
        *left -= 1;
        None
    }

    pub(super) fn end_after(&self, polls: u64, end: End) {
        *self.budget.borrow_mut() = Some((polls, end));
    }

    /// Postpones the end of the process if one of its own tasks is being polled, and returns whether it did.
    /// The process then ends when that task returns.
    pub(super) fn defers(&self, end: &End) -> bool {
        if self.is_polled.get() {
            *self.doomed.borrow_mut() = Some(end.clone());
        }
        self.is_polled.get()
    }

    /// Fires timers, closes dropped descriptors, and completes cancelled operations.
    pub(super) fn settle(&self, now: u64, paused: bool) {
        let due = !paused && self.next_deadline().is_some_and(|deadline| deadline <= now);
        self.core.settle(due);
    }

    /// The virtual time of its next timer.
    pub(super) fn next_deadline(&self) -> Option<u64> {
        self.core.next_deadline().map(|deadline| self.machine.true_time_of(deadline))
    }

    /// Drops all tasks and operations of the process. Call it only after the host has released the process.
    pub(super) fn tear_down(&self) {
        self.core.visit(|| drop(self.main.take()));
        self.core.end();
    }
}
