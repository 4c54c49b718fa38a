//! The updates that a queue writes to the state log, and how a new leader restores its state from them. Locks
//! are not stored, so a record that was out is ready again, and that delivery does not count.
//!
//! Invariant: an update says nothing about offsets that the partition has lost since. Otherwise an old *done*
//! would hide a new record. Tested by `a_record_at_a_reused_offset_is_delivered`.

use std::ops::Range;

use crate::spans::Spans;

/// Why a record is dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A worker has rejected the record.
    Rejected,
    /// The record has returned from its last delivery.
    DeliveryLimit,
}

/// The state of a record in the state log. A record without one is ready for its first delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stored {
    /// The record has returned from a worker.
    Ready {
        /// How often the record was delivered.
        deliveries: u32,
        /// The record may be the reason why workers fail: see [`Queue::take`](crate::Queue::take).
        is_suspect: bool,
    },
    /// The record is delivered again later.
    Delayed {
        /// How often the record was delivered.
        deliveries: u32,
        /// The earliest time of the next delivery, in Unix milliseconds.
        due_ms: i64,
    },
    /// The record's dead letter may not have been stored yet.
    Archiving {
        /// How often the record was delivered.
        deliveries: u32,
        /// Why the record is dead.
        cause: Cause,
    },
    /// The record has its dead letter, and its key waits for an operator.
    Parked {
        /// How often the record was delivered.
        deliveries: u32,
    },
    /// The record is never delivered again, or the offset has no record.
    Done,
}

/// One record of the state log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    /// The update replaces all earlier updates of its queue.
    pub is_snapshot: bool,
    /// All records before this offset are done.
    pub start: i64,
    /// The new states of records from `start` on, in the order of their offsets.
    pub spans: Vec<(Range<i64>, Stored)>,
}

/// The state with which a leader begins.
#[derive(Clone, Debug)]
pub struct Restored {
    pub(crate) start: i64,
    pub(crate) spans: Spans<Stored>,
}

impl Restored {
    /// The state of a new queue, whose first record is at `start`.
    pub fn at(start: i64) -> Restored {
        Restored { start, spans: Spans::default() }
    }

    /// All records before this offset are done.
    pub fn start(&self) -> i64 {
        self.start
    }

    /// Adds the next update of the state log. `valid_end` is the offset up to which the partition still has
    /// the records that it had when the update was written: the end of the update's leader epoch.
    pub fn apply(&mut self, update: &Update, valid_end: i64) {
        if update.is_snapshot {
            self.spans = Spans::default();
        }
        self.start = update.start.min(valid_end);
        for (offsets, stored) in &update.spans {
            self.spans.set(offsets.start..offsets.end.min(valid_end), *stored);
        }
        self.spans.remove(i64::MIN..self.start);
    }
}
