//! The pending work for the task of a partition's queues: updates to store, replies to send after that, dead
//! letters, and timers.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use ringlog_queue::Now;
use ringlog_reactor::{Notify, now, oneshot, wall_clock_ms};

use super::error::QueueError;

/// Waits until the outcomes of a request are on stable storage.
pub trait SettleSink {
    /// Called with the result of the write. After an error, the outcomes may still be stored later.
    fn stored(self: Box<Self>, result: Result<(), &QueueError>);
}

impl SettleSink for oneshot::Sender<Result<(), QueueError>> {
    fn stored(self: Box<Self>, result: Result<(), &QueueError>) {
        self.send(result.map_err(QueueError::clone));
    }
}

#[derive(Default)]
pub(super) struct Agenda {
    /// The ids of the queues that have an update.
    pub changed: RefCell<BTreeSet<u64>>,
    /// The ids of the queues that have dead letters, and no task for them.
    pub with_letters: RefCell<BTreeSet<u64>>,
    /// The replies that wait for those updates.
    pub replies: RefCell<Vec<Box<dyn SettleSink>>>,
    /// The monotonic time of each queue's next tick, and its id.
    pub timers: RefCell<BTreeSet<(u64, u64)>>,
    pub has_work: Notify,
    /// The records that all queues of the core have in memory.
    pub open_on_core: Rc<Cell<usize>>,
}

/// The current time, for the queue's state machine.
pub(super) fn present() -> Now {
    Now { monotonic_ms: now().as_nanos() / 1_000_000, unix_ms: wall_clock_ms() }
}
