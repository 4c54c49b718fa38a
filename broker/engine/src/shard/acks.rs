//! Produce requests of one ack level that wait until their batches are committed. Each partition has a queue,
//! in the order of offsets.
//!
//! One task handles all of them, instead of one future for each request: see
//! [`Shard::acknowledge`](super::state::Shard::acknowledge).
//!
//! Invariants: each queue is sorted by offset. A request is acknowledged only when its batch is committed.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use ringlog_broker_base::meters::Meters;
use ringlog_protocol::Ack;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Instant, turn_began};
use ringlog_storage::{Appended, Partition, StoreFailure};

/// Receives the results of appends. Each append has a ticket.
pub trait AckSink {
    /// One more append waits for its result.
    fn ack_due(&self);
    /// The batch is on stable storage; `base_offset` is its first offset.
    fn acked(&self, ticket: u64, base_offset: i64, start_offset: i64);
    /// The batch is not acknowledged.
    fn failed(&self, ticket: u64, why: &AckError);
}

/// Why a batch that was appended to the log is not acknowledged.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AckError {
    /// The disk is full, and the batch was removed from the log again.
    #[error("the disk is full; the batch was not appended, send it again later")]
    DiskFull,
    /// The batch's topic was deleted.
    #[error("the topic was deleted")]
    Deleted,
    /// Another node leads the partition now. It may have the batch or not.
    #[error("another node leads the partition now, and may have the batch or not; send it again")]
    LeadershipLost,
    /// The storage failed. The batch may be on disk or not.
    #[error(transparent)]
    Failed(StoreFailure),
}

struct PendingAck {
    sink: Rc<dyn AckSink>,
    ticket: u64,
    appended: Appended,
    start_offset: i64,
    since: Instant,
}

impl PendingAck {
    fn refuse(self, why: &AckError) {
        self.sink.failed(self.ticket, why);
    }
}

/// Produce requests of one ack level that wait until their batches are committed.
pub struct PendingAcks {
    level: Ack,
    meters: Rc<Meters>,
    /// The waiting requests, by the [index](Partition::index) of the partition.
    queues: RefCell<Vec<VecDeque<PendingAck>>>,
}

impl PendingAcks {
    /// Creates the empty queues for requests of this ack level.
    pub fn new(level: Ack, meters: &Rc<Meters>) -> PendingAcks {
        PendingAcks { level, meters: Rc::clone(meters), queues: RefCell::default() }
    }

    #[inline]
    fn give(&self, ack: PendingAck) {
        self.meters.acked(self.level, turn_began() - ack.since);
        ack.sink.acked(ack.ticket, ack.appended.base_offset, ack.start_offset);
    }

    /// Notifies `sink` when an append to `partition` is committed. `committed` is the current committed end.
    #[inline]
    pub fn wait_for(
        &self,
        partition: &Partition,
        appended: Appended,
        committed: i64,
        (sink, ticket): (Rc<dyn AckSink>, u64),
    ) {
        sink.ack_due();
        let ack = PendingAck {
            sink,
            ticket,
            appended,
            start_offset: partition.start_offset(),
            since: turn_began(),
        };
        if appended.last_offset < committed || appended.commit.is_none() && mutant("direct-write-acked-early")
        {
            return self.give(ack);
        }
        let mut queues = self.queues.borrow_mut();
        let index = partition.index();
        if queues.len() <= index {
            queues.resize_with(index + 1, VecDeque::new);
        }
        let queue = &mut queues[index];
        // Requests come in the order of their offsets, except for a batch that was sent again.
        let place = match queue.back() {
            Some(last) if last.appended.base_offset >= appended.base_offset => {
                queue.partition_point(|waiting| waiting.appended.base_offset <= appended.base_offset)
            }
            _ => queue.len(),
        };
        queue.insert(place, ack);
    }

    /// Acknowledges the requests of one partition whose batches are before `committed`.
    #[inline]
    pub fn answer(&self, partition: &Partition, committed: i64) {
        while let Some(ack) = self.next_if(partition, |ack| ack.appended.last_offset < committed) {
            self.give(ack);
        }
    }

    /// Fails the requests from this offset on, because a full disk has removed their batches.
    pub fn disk_full(&self, partition: &Partition, from: i64) {
        for ack in self.take_from(partition, from) {
            reached("produce refused that waited on a full disk");
            ack.refuse(&AckError::DiskFull);
        }
    }

    fn next_if(&self, partition: &Partition, is_due: impl Fn(&PendingAck) -> bool) -> Option<PendingAck> {
        let mut queues = self.queues.borrow_mut();
        let queue = queues.get_mut(partition.index())?;
        queue.pop_front_if(|ack| is_due(ack))
    }

    /// Removes the requests at this offset and after it.
    fn take_from(&self, partition: &Partition, offset: i64) -> VecDeque<PendingAck> {
        let mut queues = self.queues.borrow_mut();
        let Some(queue) = queues.get_mut(partition.index()) else { return VecDeque::new() };
        queue.split_off(queue.partition_point(|ack| ack.appended.base_offset < offset))
    }

    /// Fails the requests of a partition that this node does not lead any more.
    pub fn leadership_lost(&self, partition: &Partition) {
        for ack in self.take_from(partition, 0) {
            reached("request that waited when the leadership was lost");
            ack.refuse(&AckError::LeadershipLost);
        }
    }

    /// The partition is being deleted. Its requests are refused, because their batches may never become
    /// durable.
    pub fn partition_deleted(&self, partition: &Partition) {
        for ack in self.take_from(partition, 0) {
            reached("record refused because its topic was deleted");
            ack.refuse(&AckError::Deleted);
        }
        let is_empty = self.queues.borrow().get(partition.index()).is_none_or(VecDeque::is_empty);
        assert!(is_empty, "a deleted partition has no pending requests");
    }

    /// The store has failed, so it is not known which records are on disk. The store refuses all later
    /// appends, so the queues stay empty.
    pub fn refuse_all(&self, failure: StoreFailure) {
        let why = AckError::Failed(failure);
        let waiting = self.queues.take();
        waiting.into_iter().flatten().for_each(|ack| ack.refuse(&why));
    }
}
