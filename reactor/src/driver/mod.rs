//! The interface between a core and the backend that executes its operations.

use std::io;
use std::os::fd::RawFd;
use std::rc::Rc;
use std::time::Duration;

use crate::op::{Completion, Entry, Op};
use crate::slab::{Key, Slab};

mod epoll;
mod scratch;
pub(crate) mod simulated;
pub(crate) mod uring;

pub(crate) use epoll::Epoll;
use simulated::{Operations, SimulatedDriver, SimulatedMachine};
pub(crate) use uring::Uring;

const SIMULATED: &str = "a simulated core is turned by its simulation";

/// A real ring, epoll, or a simulated machine.
pub(crate) enum Driver {
    Uring(Box<Uring>),
    Epoll(Box<Epoll>),
    Sim(Box<dyn SimulatedDriver>),
}

impl Driver {
    pub(crate) fn machine(&self) -> Option<Rc<dyn SimulatedMachine>> {
        match self {
            Driver::Uring(_) | Driver::Epoll(_) => None,
            Driver::Sim(sim) => Some(sim.machine()),
        }
    }

    /// A simulated operation is due; the next call for completions handles it.
    pub(crate) fn due(&mut self, key: Key) {
        if let Driver::Sim(sim) = self {
            sim.due(key);
        }
    }

    /// Whether there are cancelled simulated operations that have not ended.
    pub(crate) fn has_ending(&self) -> bool {
        matches!(self, Driver::Sim(sim) if sim.has_ending())
    }

    /// Starts `op`, which must not move until its last completion.
    pub(crate) fn start(&mut self, key: Key, op: &mut Op) {
        match self {
            Driver::Uring(uring) => uring.start(key, op),
            Driver::Epoll(epoll) => epoll.start(key, op),
            Driver::Sim(sim) => sim.start(key, op),
        }
    }

    /// Asks for `key` to end early. It completes in any case.
    pub(crate) fn cancel(&mut self, key: Key, op: &Op) {
        match self {
            Driver::Uring(uring) => uring.cancel(key),
            Driver::Epoll(epoll) => epoll.cancel(key, op),
            Driver::Sim(sim) => sim.cancel(key),
        }
    }

    /// Closes `fd` after all operations that were started before.
    pub(crate) fn close(&mut self, fd: RawFd) {
        match self {
            Driver::Uring(uring) => uring.close(fd),
            Driver::Epoll(epoll) => epoll.close(fd),
            Driver::Sim(sim) => sim.close(fd),
        }
    }

    /// Releases a socket that has no operations, so that it can move to another core.
    pub(crate) fn release(&mut self, fd: RawFd) {
        if let Driver::Epoll(epoll) = self {
            epoll.release(fd);
        }
    }

    /// Submits, and asks the kernel for completions without waiting.
    pub(crate) fn poke(&mut self) -> io::Result<()> {
        match self {
            Driver::Uring(uring) => uring.poke(),
            Driver::Epoll(epoll) => epoll.wait(Some(Duration::ZERO)),
            Driver::Sim(_) => unreachable!("{SIMULATED}"),
        }
    }

    /// Submits, and waits for a completion or the doorbell, for at most `limit`.
    pub(crate) fn wait(&mut self, limit: Option<Duration>) -> io::Result<()> {
        match self {
            Driver::Uring(uring) => uring.wait(limit),
            Driver::Epoll(epoll) => epoll.wait(limit),
            Driver::Sim(_) => unreachable!("{SIMULATED}"),
        }
    }

    /// Whether there may be completions without another wait.
    pub(crate) fn has_completions(&mut self) -> bool {
        match self {
            Driver::Uring(uring) => uring.has_completions(),
            Driver::Epoll(epoll) => epoll.has_completions(),
            Driver::Sim(_) => unreachable!("{SIMULATED}"),
        }
    }

    /// The number of ring overflows and of free receive buffers: see [`Activity`](crate::Activity).
    pub(crate) fn overflows_and_free_buffers(&self) -> (u64, u64) {
        match self {
            Driver::Uring(uring) => (uring.overflows(), uring.pool().free().into()),
            Driver::Epoll(epoll) => (0, epoll.pool().free().into()),
            Driver::Sim(_) => (0, 0),
        }
    }

    /// Collects completions without a system call.
    pub(crate) fn reap(&mut self) {
        match self {
            Driver::Uring(uring) => uring.reap(),
            Driver::Epoll(epoll) => epoll.reap(),
            Driver::Sim(_) => {}
        }
    }

    /// Takes the next collected completion, and updates its operation.
    pub(crate) fn next_completion(&mut self, ops: &mut Slab<Entry>) -> Option<Completion> {
        match self {
            Driver::Uring(uring) => uring.next_completion(ops),
            Driver::Epoll(epoll) => epoll.next_completion(ops),
            Driver::Sim(sim) => sim.next_completion(Operations(ops)),
        }
    }

    /// The core is ending; no more operations will be started.
    pub(crate) fn begin_drain(&mut self, ops: &mut Slab<Entry>) {
        match self {
            Driver::Uring(uring) => uring.begin_drain(),
            Driver::Epoll(_) => {}
            Driver::Sim(sim) => sim.begin_drain(Operations(ops)),
        }
    }

    /// Waits for some completions. True once nothing is in flight.
    pub(crate) fn drain_turn(&mut self) -> bool {
        match self {
            Driver::Uring(uring) => uring.drain_turn(),
            Driver::Epoll(epoll) => epoll.drain_turn(),
            Driver::Sim(_) => true,
        }
    }
}
