//! The state that a consumer's application shares with the driver: a queue of batches for each partition.
//!
//! `receiving` has the methods for subscriptions, `taking` those for the application, and `assignment` those
//! for a member of a group.
//!
//! Invariants:
//! - The bytes queued for a partition plus the credit left of its subscription are at most its share plus one
//!   push, and the bytes of all queues at most the prefetch limit plus `SPARE_PREFETCH_BYTES` plus one push.
//!   Tested by `ten_thousand_partitions_fit_into_the_prefetch_limit`.
//! - A queue is in `ready` at most once. So all partitions get their turn.
//! - A failure of a partition is returned after all its batches.
//! - Nothing of a [`Round`] that has ended reaches the application.

mod assignment;
mod progress;
mod queue;
mod receiving;
mod taking;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::task::Waker;

use litemap::LiteMap;
use ringlog_protocol::messages::Position;

use super::event::TopicPartition;
use crate::driver::doorbell::Shared;
use crate::driver::lock::Lock;
use crate::driver::notify::Notify;
use crate::error::{AdminError, ConsumeError, PartitionError};
use crate::limits;
use crate::wakes;
pub(crate) use assignment::{Offset, Snapshot};
use queue::{Queue, Turn};
pub(crate) use queue::{QueueId, Received, Round};
pub(crate) use receiving::{Pushed, Start};
pub(crate) use taking::{Interruption, Taken};

/// How a consumer reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub prefetch_bytes: usize,
    pub check_crc: bool,
    /// Whether the partition continues after a batch that cannot be read.
    pub skip_unreadable: bool,
    /// Whether only records of committed transactions are read.
    pub committed: bool,
    /// Whether the application wants to know when it has reached the end of a partition.
    pub end_events: bool,
    /// How offsets are committed. Only a member of a group has this.
    pub commits: Option<Commits>,
}

/// How a member of a group commits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Commits {
    /// Only the application commits.
    pub is_manual: bool,
    /// A record is processed only when it is marked.
    pub needs_marks: bool,
}

impl Default for Reading {
    fn default() -> Self {
        Self {
            prefetch_bytes: limits::DEFAULT_PREFETCH_BYTES,
            check_crc: true,
            skip_unreadable: false,
            committed: false,
            end_events: false,
            commits: None,
        }
    }
}

/// The state of one consumer.
#[derive(Debug)]
pub(crate) struct Inbox {
    pub reading: Reading,
    /// Notified when a queue has found its offset or needs one, and when a revoked one may be free.
    pub changed: Arc<Notify>,
    queues: Lock<Queues>,
}

/// All queues of a consumer.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    reading: Reading,
    changed: Arc<Notify>,
    all: BTreeMap<QueueId, Queue>,
    ids: BTreeMap<Arc<str>, BTreeMap<u32, QueueId>>,
    last_id: QueueId,
    /// Queues that have items and no stream of their own.
    ready: VecDeque<QueueId>,
    /// Wakes the consumer.
    waker: Option<Waker>,
    /// A waker to call after the lock is released.
    due: Option<Waker>,
    /// How many queues have ended with a failure.
    over: usize,
    /// Bytes in all queues.
    queued_bytes: usize,
    /// Queues whose subscriptions wait for memory, and how many have their turn.
    waiting: VecDeque<QueueId>,
    turns: usize,
    /// An error that ends no partition, and whether the application has got one since the last subscription.
    error: Option<ConsumeError>,
    has_reported_error: bool,
    assignment: Assignment,
    /// The application has dropped the consumer.
    is_closed: bool,
    is_driver_gone: bool,
}

/// What only a member of a group needs.
#[derive(Debug, Default)]
struct Assignment {
    /// The application must call [`Queues::next_news`] before it gets another record.
    has_news: bool,
    /// Partitions for the next `Lost` event.
    lost: Vec<TopicPartition>,
    /// Why the group refuses the member, or does not return its offsets.
    failure: Option<AdminError>,
    /// Other members read records again that this member has returned but has not committed in time.
    has_lost_some: bool,
    /// An aborted transaction has rewound the member, and the application has not asked for records since.
    is_rewound: bool,
    /// The member is about to leave, and gives all partitions back at once then.
    is_stopping: bool,
    /// The topic ids of partitions that the member has lost or given back. The key is the memory address of
    /// the topic name in their records.
    former: LiteMap<usize, (Weak<str>, u64)>,
    /// How often the progress of all partitions was reset. Offsets from before a reset must not be committed.
    resets: u64,
}

impl Shared for Inbox {
    fn release(&self) -> bool {
        self.with(Queues::close);
        true
    }
}

impl Inbox {
    pub fn new(reading: Reading) -> Arc<Self> {
        let queues = Queues { reading, ..Queues::default() };
        Arc::new(Self { reading, changed: Arc::clone(&queues.changed), queues: Lock::new(queues) })
    }

    /// Calls `work` under the lock. The application is woken after the lock is released, because it takes the
    /// lock at once.
    pub fn with<T>(&self, work: impl FnOnce(&mut Queues) -> T) -> T {
        let mut queues = self.queues.lock();
        let done = work(&mut queues);
        let due = queues.due.take();
        drop(queues);
        due.into_iter().for_each(wakes::wake);
        done
    }
}

impl Queues {
    /// Adds a partition. Returns its queue, and what wakes its subscription.
    pub fn add(
        &mut self,
        name: TopicPartition,
        topic_id: u64,
        from: Option<Position>,
    ) -> (QueueId, Arc<Notify>) {
        self.last_id += 1;
        let earlier =
            self.ids.entry(Arc::clone(&name.topic)).or_default().insert(name.partition, self.last_id);
        assert!(earlier.is_none(), "a partition has one queue");
        let queue = self.all.entry(self.last_id).or_insert(Queue::new(name, topic_id));
        from.into_iter().for_each(|from| queue.move_to(from));
        (self.last_id, Arc::clone(&queue.changed))
    }

    fn remove(&mut self, id: QueueId) -> Option<Queue> {
        self.end_round(id);
        let queue = self.all.remove(&id)?;
        self.over -= usize::from(queue.is_over);
        let of_topic = self.ids.get_mut(&queue.name.topic).expect("each queue has its name");
        of_topic.remove(&queue.name.partition);
        if of_topic.is_empty() {
            self.ids.remove(&queue.name.topic);
        }
        Some(queue)
    }

    /// Drops what was received for a queue. Its subscription begins again at its position, if it runs.
    fn end_round(&mut self, id: QueueId) {
        let Some(queue) = self.all.get_mut(&id) else { return };
        self.turns -= usize::from(std::mem::replace(&mut queue.turn, Turn::Unneeded) == Turn::Given);
        self.queued_bytes -= std::mem::take(&mut queue.queued_bytes);
        (queue.round, queue.items, queue.is_retry) = (queue.round + 1, VecDeque::new(), false);
        queue.changed.notify_all();
        queue.waker.take().into_iter().for_each(Waker::wake);
        self.give_turns();
    }

    /// The queue of a round that has not ended.
    fn in_round(&mut self, round: Round) -> Option<&mut Queue> {
        self.all.get_mut(&round.queue).filter(|queue| queue.round == round.number)
    }

    fn wake_consumer(&mut self) {
        self.due = self.waker.take().or(self.due.take());
    }

    /// Closes the inbox, because the application wants no more records.
    pub fn close(&mut self) {
        self.is_closed = true;
        while let Some(id) = self.all.keys().next().copied() {
            self.remove(id);
        }
        self.changed.notify_all();
    }

    /// Whether the application wants nothing more, or has got the last error of all partitions.
    pub fn has_ended(&self) -> bool {
        self.is_closed || self.reading.commits.is_none() && self.over == self.all.len()
    }

    /// The driver has ended.
    pub fn abandon(&mut self) {
        self.is_driver_gone = true;
        self.all.values_mut().filter_map(|queue| queue.waker.take()).for_each(Waker::wake);
        self.wake_consumer();
    }

    /// The queue of a partition that the consumer has.
    pub fn find(&self, topic: &str, partition: u32) -> Result<QueueId, PartitionError> {
        let id = self.ids.get(topic).and_then(|of_topic| of_topic.get(&partition));
        id.copied().ok_or_else(|| PartitionError::NotAssigned(TopicPartition::new(topic, partition)))
    }

    /// The partitions that the consumer has, in their order, each with its position if that is known.
    pub fn positions(&self) -> Vec<(TopicPartition, Option<Position>)> {
        let queues = self.ids.values().flat_map(BTreeMap::values).map(|id| &self.all[id]);
        queues.map(|queue| (queue.name.clone(), queue.position)).collect()
    }

    /// The offset of a queue's next record, if it is known.
    pub fn offset(&self, id: QueueId) -> Option<i64> {
        self.all.get(&id)?.offset()
    }

    /// Moves a queue to another position, also after a failure.
    pub fn seek(&mut self, id: QueueId, to: Position) {
        let Some(queue) = self.all.get_mut(&id) else { return };
        queue.move_to(to);
        self.over -= usize::from(std::mem::take(&mut queue.is_over));
        self.end_round(id);
    }

    /// Pauses or resumes a queue. A paused queue has no subscription, and so uses no memory.
    pub fn set_paused(&mut self, id: QueueId, is_paused: bool) {
        if self
            .all
            .get_mut(&id)
            .is_some_and(|queue| std::mem::replace(&mut queue.is_paused, is_paused) != is_paused)
        {
            self.end_round(id);
        }
    }

    /// Gives a queue to a stream of its own. False if it has one already.
    pub fn split(&mut self, id: QueueId) -> bool {
        let Some(queue) = self.all.get_mut(&id).filter(|queue| !queue.is_split) else { return false };
        queue.is_split = true;
        // The stream must not count what the consumer has returned as its own.
        queue.progress.empty_hand();
        self.end_round(id);
        true
    }

    /// The stream of a queue was dropped, so the consumer returns its records again.
    pub fn join(&mut self, id: QueueId) {
        let Some(queue) = self.all.get_mut(&id) else { return };
        queue.is_split = false;
        queue.put_back();
        self.end_round(id);
        self.changed.notify_all();
    }

    /// A subscription does not need its turn any more.
    pub fn end_turn(&mut self, round: Round) {
        let turn = self.in_round(round).map(|queue| std::mem::replace(&mut queue.turn, Turn::Unneeded));
        self.turns -= usize::from(turn == Some(Turn::Given));
        self.give_turns();
    }

    /// Wakes the subscriptions that wait for memory, in their order, while half of the memory is free.
    fn give_turns(&mut self) {
        while self.queued_bytes + self.turns * limits::TURN_BYTES < self.most_bytes() / 2
            && let Some(id) = self.waiting.pop_front()
        {
            if let Some(queue) = self.all.get_mut(&id).filter(|queue| queue.turn == Turn::Awaited) {
                queue.turn = Turn::Given;
                queue.changed.notify_all();
                self.turns += 1;
            }
        }
    }

    /// No push is taken when the queues have this many bytes.
    fn most_bytes(&self) -> usize {
        self.reading.prefetch_bytes.saturating_add(limits::SPARE_PREFETCH_BYTES)
    }

    /// The credit of one partition, in bytes.
    pub fn share(&self) -> usize {
        let share = self.reading.prefetch_bytes / self.all.len().max(1);
        share.clamp(limits::MIN_PARTITION_CREDIT, limits::MAX_PARTITION_CREDIT)
    }
}
