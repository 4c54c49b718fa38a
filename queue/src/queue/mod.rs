//! One queue in one partition, during one leadership.
//!
//! ```text
//!                  ┌─────────── due ────────── delayed
//!                  ▼                              ▲ retry
//!  log ── scan ─► ready ───────── take ────────► out ── acknowledge ─► done
//!                  ▲                              │ │                   ▲
//!                  └─ release, unread, time-out ──┘ └─► archiving ──────┘
//!                                     reject, last delivery     archived
//! ```
//!
//! In strict key order, an archived record is *parked* instead. An operator can make a parked or done record
//! ready again.
//!
//! Invariants:
//! - Each offset below `end` is open or done. `ahead` has only offsets from `end` on.
//! - A step that a crash must not undo waits for a commit: the first delivery, each further one that counts,
//!   the next record of a key, and a dead letter. Other records are not blocked meanwhile.
//! - No record is opened while the window is full. So memory is bounded even if no commit completes.

mod reviving;
mod saving;
mod scanning;
mod settling;
mod shedding;
mod taking;

use std::collections::VecDeque;

use ringlog_reactor::marks::mutant;

pub use self::reviving::{Holdup, NotNow};
pub use self::scanning::Found;
pub use self::settling::{Letter, Outcome, Refused, Settlement};
pub use self::taking::Piece;
use crate::open::Open;
use crate::settings::{Limits, Order};
use crate::spans::Spans;
use crate::stored::{Restored, Stored};

/// The number of an update. The updates of one [`Queue`] count from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

/// How many records are in each state now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All records in memory: those in the other counts, and those that wait for their key or for a commit.
    pub open: usize,
    /// The records that a worker can take.
    pub ready: usize,
    /// The records that workers have.
    pub out: usize,
    /// The records that wait for their due time.
    pub delayed: usize,
    /// The records that wait for their dead letter.
    pub archiving: usize,
    /// The dead records whose keys wait for an operator.
    pub parked: usize,
}

/// The counts of events during this leadership, in records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Deliveries that a worker has acknowledged.
    pub acknowledged: u64,
    /// Deliveries that a worker has released, or whose lock has ended.
    pub released: u64,
    /// Deliveries that a worker wants again after a delay.
    pub retried: u64,
    /// Deliveries that a worker has rejected.
    pub rejected: u64,
    /// Deliveries after the first one.
    pub redelivered: u64,
    /// Rejected records, and those that have returned from their last delivery.
    pub dead: u64,
    /// Offsets that retention has removed before they were done. Those that were never read count too,
    /// although some may have had no record.
    pub lost: u64,
}

/// What happens when an update is committed.
#[derive(Debug)]
enum AfterCommit {
    /// This open record is saved.
    Saved(i64),
    /// The record with this key and offset is durably done.
    FreeKey(u64, i64),
}

/// The state of one queue in one partition.
#[derive(Debug)]
pub struct Queue {
    order: Order,
    limits: Limits,
    open: Open,
    /// The next offset to read from the log.
    end: i64,
    /// The states that earlier leaders have stored for offsets that this leader has not read yet.
    ahead: Spans<Stored>,
    log_start: i64,
    /// The changes for the next update.
    changes: Spans<Stored>,
    last_update: Ticket,
    committed: Ticket,
    after_commit: VecDeque<(Ticket, AfterCommit)>,
    /// The number of `FreeKey` entries that wait for a commit.
    keys_to_free: usize,
    totals: Totals,
}

impl Queue {
    /// Begins a leadership. No record is delivered and no dead letter is stored until the first update is
    /// committed. That update is a snapshot: it fixes the start of a new queue, and replaces the states that
    /// [`Restored::apply`] has dropped.
    pub fn new(order: Order, limits: Limits, Restored { start, spans }: Restored) -> Queue {
        Queue {
            order,
            limits,
            open: Open::default(),
            end: start,
            ahead: spans,
            log_start: i64::MIN,
            changes: Spans::default(),
            last_update: Ticket::default(),
            committed: Ticket::default(),
            after_commit: VecDeque::new(),
            keys_to_free: 0,
            totals: Totals::default(),
        }
    }

    /// Changes the limits. Open records stay open, even if they exceed the new limits.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// All records before this offset are done.
    pub fn start(&self) -> i64 {
        match self.open.iter().next() {
            Some((first_open, _)) if !mutant("start-over-gap") => first_open,
            _ => self.end,
        }
    }

    /// How many offsets before `log_end` are not known to be done.
    pub fn lag(&self, log_end: i64) -> u64 {
        self.open.len() as u64 + self.unread_before(log_end)
    }

    /// How many records are in each state now.
    pub fn counts(&self) -> Counts {
        let open = &self.open;
        let archiving = open.letters().len();
        Counts {
            open: open.len(),
            ready: open.ready(),
            out: open.out(),
            delayed: open.delayed(),
            archiving,
            parked: open.parked(),
        }
    }

    /// The counts of events during this leadership.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// The number of offsets from `end` to `offset` that no earlier leader has finished.
    fn unread_before(&self, offset: i64) -> u64 {
        let before = self.ahead.iter().take_while(|(offsets, _)| offsets.start < offset);
        let done = before.filter(|(_, stored)| *stored == Stored::Done);
        let done: u64 = done.map(|(offsets, _)| offsets.end.min(offset).abs_diff(offsets.start)).sum();
        offset.max(self.end).abs_diff(self.end) - done
    }

    /// Whether the first update is committed, and with it all that earlier leaders have left uncommitted.
    pub fn has_begun(&self) -> bool {
        self.committed > Ticket::default()
    }

    /// The ticket of the changes that are made now.
    fn next_update(&self) -> Ticket {
        Ticket(self.last_update.0 + 1)
    }

    /// Makes an open record done.
    fn finish(&mut self, offset: i64) {
        assert!(offset < self.end, "offset {offset} was read");
        self.changes.set(offset..offset + 1, Stored::Done);
        if let Some(key) = self.open.remove(offset).key {
            self.after_commit.push_back((self.next_update(), AfterCommit::FreeKey(key, offset)));
            self.keys_to_free += 1;
        }
    }
}
