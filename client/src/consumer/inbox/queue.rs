//! One partition of a consumer: what was received for it, and where the application is.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use ringlog_protocol::batch::BatchHeader;
use ringlog_protocol::messages::Position;

use super::progress::Progress;
use crate::consumer::event::TopicPartition;
use crate::driver::notify::Notify;
use crate::error::ConsumeError;
use crate::platform::Instant;

/// Names a queue of an inbox. No number is used twice.
pub(crate) type QueueId = u64;

/// A queue from one start of its subscription to the next. A seek, a pause or a revocation ends the round,
/// and what was received in it is dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Round {
    pub queue: QueueId,
    pub(super) number: u64,
}

/// One batch as it was received.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub header: BatchHeader,
    pub bytes: Bytes,
}

/// What a subscription passes to the application, in its order.
#[derive(Debug)]
pub(super) enum Item {
    /// A batch, and the first offset that is wanted of it.
    Batch(Received, i64),
    /// The partition ends at this offset for now.
    End(i64),
    /// The subscription has ended.
    Failed(ConsumeError),
}

/// The last event that the application has got about a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Announced {
    Nothing,
    Assigned,
    Revoked,
}

/// Whether a subscription waits for memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    Unneeded,
    Awaited,
    Given,
}

#[derive(Debug)]
pub(super) struct Queue {
    pub name: TopicPartition,
    pub topic_id: u64,
    /// Wakes the subscription of this queue.
    pub changed: Arc<Notify>,
    pub round: u64,
    /// Where the application continues. `None` until the group's offset is known.
    pub position: Option<Position>,
    /// Records are dropped up to the first one with this timestamp or a later one.
    pub not_before_ms: Option<i64>,
    pub items: VecDeque<Item>,
    pub queued_bytes: usize,
    /// Bytes taken since the subscription was last woken to grant credit.
    pub freed_bytes: usize,
    pub turn: Turn,
    /// Whether the queue is in the inbox's list of queues that have items.
    pub is_listed: bool,
    pub is_paused: bool,
    /// The round before this one has failed, so the subscription waits before it begins.
    pub is_retry: bool,
    /// A failure has stopped the queue until the next seek.
    pub is_over: bool,
    /// A partition stream reads this queue instead of the consumer.
    pub is_split: bool,
    /// Wakes the partition stream.
    pub waker: Option<Waker>,
    pub progress: Progress,
    pub announced: Announced,
    /// When the group revoked the partition.
    pub revoked_at: Option<Instant>,
    /// The application has asked for more records after it could see the revocation.
    pub is_given_up: bool,
}

impl Queue {
    pub fn new(name: TopicPartition, topic_id: u64) -> Queue {
        Queue {
            name,
            topic_id,
            changed: Arc::default(),
            round: 0,
            position: None,
            not_before_ms: None,
            items: VecDeque::new(),
            queued_bytes: 0,
            freed_bytes: 0,
            turn: Turn::Unneeded,
            is_listed: false,
            is_paused: false,
            is_retry: false,
            is_over: false,
            is_split: false,
            waker: None,
            progress: Progress::default(),
            announced: Announced::Nothing,
            revoked_at: None,
            is_given_up: false,
        }
    }

    /// Whether the queue's subscription should receive.
    pub fn runs(&self) -> bool {
        !self.is_paused && !self.is_over && self.revoked_at.is_none()
    }

    /// The offset of the next record, if it is known.
    pub fn offset(&self) -> Option<i64> {
        match self.position {
            Some(Position::Offset(offset)) => Some(offset),
            _ => None,
        }
    }

    /// The offset to commit. `None` while the queue seeks a timestamp, because an offset cannot express that.
    pub fn processed(&self) -> Option<i64> {
        Some(self.progress.processed(self.offset().filter(|_| self.not_before_ms.is_none())?))
    }

    /// Sets the position at which the application continues.
    pub fn move_to(&mut self, position: Position) {
        self.position = Some(position);
        self.not_before_ms = match position {
            Position::Time(time_ms) => Some(time_ms),
            _ => None,
        };
        self.progress.moved(self.offset());
    }

    /// Takes back the records that the application got last, so that they are returned again.
    pub fn put_back(&mut self) {
        if let Some(first) = self.progress.empty_hand() {
            self.move_to(Position::Offset(first));
        }
    }
}
