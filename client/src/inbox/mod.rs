//! The state that a consumer's application shares with the driver: batches that were received and not yet
//! taken.
//!
//! Invariants:
//! - The bytes queued for a partition plus the credit left of its subscription are at most `credit_bytes`
//!   plus one push.
//! - A partition is in `ready` exactly once while it has a batch or a failure to return. So all partitions
//!   get their turn.
//! - A failure of a partition is returned after all its batches.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use ringlog_protocol::batch::BatchHeader;

use crate::doorbell::Shared;
use crate::error::ConsumeError;
use crate::platform::marks::mutant;

/// One batch as it was received.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub header: BatchHeader,
    pub bytes: Bytes,
}

/// A batch for the application, and which of its records are wanted.
#[derive(Debug)]
pub(crate) struct Taken {
    /// The partition's index in the consumer.
    pub place: usize,
    pub partition: u32,
    pub received: Received,
    /// Records before this offset are dropped.
    pub wanted: i64,
    /// Records are dropped up to the first one with this timestamp or a later one.
    pub not_before_ms: Option<i64>,
    /// The caller must ring the driver's doorbell: there is room for more credit.
    pub ring: bool,
}

/// How batches are checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub check_crc: bool,
    /// Whether the partition continues after a batch that cannot be read.
    pub skip_unreadable: bool,
    /// Whether only records of committed transactions are read.
    pub committed: bool,
}

impl Default for Reading {
    fn default() -> Self {
        Self { check_crc: true, skip_unreadable: false, committed: false }
    }
}

/// The state of one consumer.
#[derive(Debug)]
pub(crate) struct Inbox {
    pub topic: Arc<str>,
    /// The topic's id; a topic created later with the same name has another one.
    pub topic_id: u64,
    pub reading: Reading,
    /// The credit of one partition, in bytes.
    pub credit_bytes: usize,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    partitions: Vec<PartitionQueue>,
    ready: VecDeque<usize>,
    waker: Option<Waker>,
    rung: bool,
    /// Indexes of partitions that have room for more credit, or have stopped, since the driver last asked.
    roomy: Vec<usize>,
    closed: bool,
    driver_gone: bool,
    /// Number of partitions that can still return something.
    live: usize,
}

/// One partition's batches.
#[derive(Debug)]
struct PartitionQueue {
    number: u32,
    batches: VecDeque<Received>,
    queued_bytes: usize,
    /// Bytes taken since the driver was last asked to grant credit.
    freed_bytes: usize,
    wanted: i64,
    not_before_ms: Option<i64>,
    failure: Option<ConsumeError>,
    /// The driver puts nothing more in.
    ended: bool,
    /// The application takes nothing more out.
    stopped: bool,
}

impl Shared for Inbox {
    fn release(&self) -> bool {
        let mut state = self.lock();
        state.closed = true;
        state.partitions.iter_mut().for_each(|partition| partition.batches.clear());
        state.ready.clear();
        !std::mem::replace(&mut state.rung, true)
    }
}

impl Inbox {
    pub fn new(
        topic: Arc<str>,
        topic_id: u64,
        partitions: &[u32],
        credit_bytes: usize,
        reading: Reading,
    ) -> Arc<Self> {
        let state = State {
            partitions: partitions.iter().copied().map(PartitionQueue::new).collect(),
            ready: VecDeque::new(),
            waker: None,
            rung: false,
            roomy: Vec::new(),
            closed: false,
            driver_gone: false,
            live: partitions.len(),
        };
        Arc::new(Self { topic, topic_id, reading, credit_bytes, state: Mutex::new(state) })
    }

    /// Adds a partition and returns its index. `None` if the application wants nothing more.
    pub fn add(&self, partition: u32) -> Option<usize> {
        let mut state = self.lock();
        if state.closed || state.live == 0 {
            return None;
        }
        state.partitions.push(PartitionQueue::new(partition));
        state.live += 1;
        Some(state.partitions.len() - 1)
    }

    /// The numbers of the partitions, by index.
    pub fn partitions(&self) -> Vec<u32> {
        self.lock().partitions.iter().map(|partition| partition.number).collect()
    }

    /// Takes the next batch. Returns `None` when no partition can return anything more.
    pub fn poll_take(&self, context: &mut Context<'_>) -> Poll<Option<Result<Taken, ConsumeError>>> {
        let mut state = self.lock();
        if let Some(place) = state.ready.pop_front() {
            return Poll::Ready(Some(self.take_from(&mut state, place)));
        }
        if state.live == 0 {
            return Poll::Ready(None);
        }
        if state.driver_gone {
            state.live = 0;
            return Poll::Ready(Some(Err(ConsumeError::Closed)));
        }
        state.waker = Some(context.waker().clone());
        Poll::Pending
    }

    fn take_from(&self, state: &mut State, place: usize) -> Result<Taken, ConsumeError> {
        let partition = &mut state.partitions[place];
        let Some(received) = partition.batches.pop_front() else {
            state.live -= 1;
            partition.stopped = true;
            let failure = partition.failure.take();
            return Err(failure.unwrap_or(ConsumeError::Closed));
        };
        partition.queued_bytes -= received.bytes.len();
        assert!(!partition.batches.is_empty() || partition.queued_bytes == 0, "only queued bytes use credit");
        partition.freed_bytes += received.bytes.len();
        let due = partition.freed_bytes >= self.credit_bytes / 4;
        if due {
            partition.freed_bytes = 0;
        }
        let taken = Taken {
            place,
            partition: partition.number,
            received,
            wanted: partition.wanted,
            not_before_ms: partition.not_before_ms,
            ring: due && !state.rung,
        };
        if !partition.batches.is_empty() || partition.failure.is_some() {
            state.ready.push_back(place);
        }
        if due {
            state.rung = true;
            state.roomy.push(place);
        }
        Ok(taken)
    }

    /// The first record with the wanted time was found, so later batches are not filtered by time.
    pub fn time_reached(&self, place: usize) {
        self.lock().partitions[place].not_before_ms = None;
    }

    /// A batch could not be read; the application wants nothing more of this partition.
    pub fn stop(&self, place: usize) {
        let mut state = self.lock();
        let partition = &mut state.partitions[place];
        if !std::mem::replace(&mut partition.stopped, true) {
            partition.ended = true;
            partition.batches.clear();
            partition.queued_bytes = 0;
            partition.failure = None;
            state.live -= 1;
            state.roomy.push(place);
            state.ready.retain(|other| *other != place);
            state.check(place);
        }
    }

    /// Moves the indexes of the partitions that the driver must check into `roomy`, which is empty. The next
    /// change rings the doorbell again. True if the application has dropped the consumer.
    pub fn answer(&self, roomy: &mut Vec<usize>) -> bool {
        let mut state = self.lock();
        state.rung = false;
        std::mem::swap(&mut state.roomy, roomy);
        state.closed
    }

    /// The driver has ended.
    pub fn abandon(&self) {
        let mut state = self.lock();
        state.driver_gone = true;
        wake(state);
    }

    /// Sets the first wanted offset, or time, of a partition.
    pub fn begin_at(&self, place: usize, wanted: i64, not_before_ms: Option<i64>) {
        let partition = &mut self.lock().partitions[place];
        partition.wanted = wanted;
        partition.not_before_ms = not_before_ms;
    }

    /// Bytes that the application has not taken. `None` if it wants nothing more of this partition.
    pub fn queued_bytes(&self, place: usize) -> Option<usize> {
        let state = self.lock();
        let partition = &state.partitions[place];
        (!partition.ended && !state.closed).then_some(partition.queued_bytes)
    }

    /// Adds batches, in the order of their offsets.
    pub fn push(&self, place: usize, batches: impl IntoIterator<Item = Received>) {
        let mut state = self.lock();
        let closed = state.closed;
        let partition = &mut state.partitions[place];
        if partition.ended || closed {
            return;
        }
        let was_empty = partition.batches.is_empty();
        for received in batches {
            partition.queued_bytes += received.bytes.len();
            partition.batches.push_back(received);
        }
        if was_empty && !partition.batches.is_empty() {
            state.ready.push_back(place);
            wake(state);
        }
    }

    /// Ends a partition with an error.
    pub fn fail(&self, place: usize, failure: ConsumeError) {
        let mut state = self.lock();
        let partition = &mut state.partitions[place];
        if std::mem::replace(&mut partition.ended, true) {
            return;
        }
        let queued = !partition.batches.is_empty();
        partition.failure = Some(failure);
        if mutant("failure-drops-queued") {
            partition.batches.clear();
        }
        if !queued {
            state.ready.push_back(place);
        }
        state.check(place);
        wake(state);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PartitionQueue {
    fn new(number: u32) -> PartitionQueue {
        PartitionQueue {
            number,
            batches: VecDeque::new(),
            queued_bytes: 0,
            freed_bytes: 0,
            wanted: 0,
            not_before_ms: None,
            failure: None,
            ended: false,
            stopped: false,
        }
    }
}

impl State {
    /// Checks a partition after it has ended.
    fn check(&self, place: usize) {
        let partition = &self.partitions[place];
        let has_more = !partition.batches.is_empty() || partition.failure.is_some();
        let turns = self.ready.iter().filter(|ready| **ready == place).count();
        assert_eq!(turns, usize::from(has_more), "a partition is in `ready` while it can return something");
    }
}

/// Wakes the application without the lock, because the application takes the lock at once.
fn wake(mut state: MutexGuard<'_, State>) {
    let waker = state.waker.take();
    drop(state);
    waker.into_iter().for_each(Waker::wake);
}

#[cfg(test)]
mod tests {
    use ringlog_protocol::batch::BatchBuilder;

    use super::*;

    fn received() -> Received {
        let mut builder = BatchBuilder::new(1 << 20);
        builder.push(0, None, Some(b"x"), []).expect("it fits");
        let bytes = builder.finish_plain();
        Received { header: BatchHeader::parse(&bytes).expect("a whole batch"), bytes }
    }

    /// Pushes two batches and a failure, and checks the order in which they are returned.
    fn push_twice_and_fail() {
        let inbox = Inbox::new(Arc::from("orders"), 1, &[0, 1], 1 << 20, Reading::default());
        inbox.push(0, [received()]);
        inbox.push(0, [received()]);
        inbox.fail(0, ConsumeError::Closed);
        let mut context = Context::from_waker(Waker::noop());
        for _ in 0..2 {
            assert!(matches!(inbox.poll_take(&mut context), Poll::Ready(Some(Ok(_)))));
        }
        assert!(matches!(inbox.poll_take(&mut context), Poll::Ready(Some(Err(ConsumeError::Closed)))));
        assert!(matches!(inbox.poll_take(&mut context), Poll::Pending), "the other partition is live");
    }

    #[test]
    fn a_failure_comes_after_everything_that_was_received_before_it() {
        push_twice_and_fail();
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_failure_that_drops_what_was_queued_is_found() {
        let found = std::panic::catch_unwind(|| {
            let simulation = crate::platform::sim::Simulation::new(1);
            simulation.set_mutant(Some("failure-drops-queued"));
            simulation.run(async { push_twice_and_fail() });
        });
        assert!(found.is_err());
    }

    #[test]
    fn nothing_comes_after_a_batch_that_cannot_be_read_although_the_partition_had_failed() {
        let inbox = Inbox::new(Arc::from("orders"), 1, &[0], 1 << 20, Reading::default());
        inbox.push(0, [received(), received()]);
        inbox.fail(0, ConsumeError::Closed);
        let mut context = Context::from_waker(Waker::noop());
        assert!(matches!(inbox.poll_take(&mut context), Poll::Ready(Some(Ok(_)))));
        inbox.stop(0);
        assert!(matches!(inbox.poll_take(&mut context), Poll::Ready(None)));
    }
}
