//! Ends deliveries: by a worker's outcome, or because its lock has expired.
//!
//! Invariant: only the worker of a record's newest delivery can settle it. Tested by
//! `a_late_or_repeated_acknowledgement_is_refused`.

use std::ops::Range;

use ringlog_reactor::marks::mutant;
use thiserror::Error;

use super::{AfterCommit, Queue, Ticket};
use crate::open::{Record, State, Worker};
use crate::settings::{MAX_LOCK_MS, Now, Order};
use crate::stored::Cause;

/// The outcome that a worker reports for a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The record is done.
    Acknowledge,
    /// Deliver the record again, to any worker.
    Release,
    /// Deliver the record again after this many milliseconds.
    RetryAfter(u64),
    /// The record is dead.
    Reject,
    /// The worker has not begun to process the record, so this delivery does not count.
    Unread,
    /// The worker needs the record for this many milliseconds from now on.
    Extend(u64),
}

/// The outcome of some records.
#[derive(Clone, Debug)]
pub struct Settlement {
    /// The offsets of the records.
    pub offsets: Range<i64>,
    /// The number of the delivery to settle. `None` means the worker's newest, because Kafka's clients send
    /// none.
    pub deliveries: Option<u32>,
    /// The outcome of all these records.
    pub outcome: Outcome,
}

/// Why nothing was settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Refused {
    /// The worker does not have this delivery of the record at this offset.
    #[error(
        "this worker does not have the record at offset {0}: its lock has expired, or it is settled already"
    )]
    NotHeld(i64),
    /// A range is empty, or the ranges overlap or are not in ascending order.
    #[error("ranges of offsets must not be empty, must not overlap, and must be in ascending order")]
    BadRanges,
    /// The limit of delayed records would be exceeded. The value is that limit.
    #[error("a partition of a queue has at most {0} delayed records; release the record, or reject it")]
    TooManyDelayed(usize),
}

/// A dead record whose dead letter must be stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Letter {
    /// The record's offset. The log may not have it any more.
    pub offset: i64,
    /// How often the record was delivered.
    pub deliveries: u32,
    /// Why the record is dead.
    pub cause: Cause,
}

impl Queue {
    /// Applies all settlements, or none. Reply to the worker when the ticket is committed, or at once if
    /// there is no ticket. The time to refuse a range does not depend on its length.
    pub fn settle(
        &mut self,
        worker: Worker,
        settlements: &[Settlement],
        now: Now,
    ) -> Result<Option<Ticket>, Refused> {
        self.check_settlements(worker, settlements)?;
        for Settlement { offsets, outcome, .. } in settlements {
            offsets.clone().for_each(|offset| self.end_delivery(offset, *outcome, now));
        }
        let is_stored = |one: &Settlement| !matches!(one.outcome, Outcome::Unread | Outcome::Extend(_));
        let waits = settlements.iter().any(is_stored) && !mutant("settled-before-durable");
        Ok(waits.then(|| self.next_update()))
    }

    /// Releases all records of a worker that is gone. With `are_unread`, their deliveries do not count.
    pub fn remove_worker(&mut self, worker: Worker, are_unread: bool, now: Now) {
        let outcome = if are_unread { Outcome::Unread } else { Outcome::Release };
        while let Some(offset) = self.open.first_held_by(worker) {
            self.end_delivery(offset, outcome, now);
        }
    }

    /// Releases the records whose lock has expired, and makes those ready that are due.
    pub fn tick(&mut self, now: Now) {
        while let Some((_, offset)) =
            self.open.first_lock().filter(|(until_ms, _)| *until_ms <= now.monotonic_ms)
        {
            self.end_delivery(offset, Outcome::Release, now);
        }
        while let Some((_, offset)) = self.open.first_due().filter(|(due_ms, _)| *due_ms <= now.unix_ms) {
            self.open.change(offset, |record| record.state = State::Ready);
        }
    }

    /// In how many milliseconds [`Queue::tick`] has work. `None`: the queue needs no timer.
    pub fn next_tick_ms(&self, now: Now) -> Option<u64> {
        let lock = self.open.first_lock().map(|(until_ms, _)| until_ms.saturating_sub(now.monotonic_ms));
        let due = self.open.first_due().map(|(due_ms, _)| due_ms.max(now.unix_ms).abs_diff(now.unix_ms));
        lock.into_iter().chain(due).min()
    }

    /// The dead letters to store, until [`Queue::archived`] is called for each.
    pub fn letters(&self) -> impl Iterator<Item = Letter> {
        self.open.letters().take_while(|_| self.has_begun()).map(|offset| match self.open.get(offset) {
            Some(&Record { state: State::Archiving(cause), deliveries, .. }) => {
                Letter { offset, deliveries, cause }
            }
            other => unreachable!("{other:?} is among the dead letters"),
        })
    }

    /// Reports that this dead letter is durable, or that the queue has no topic for it.
    pub fn archived(&mut self, letter: Letter) {
        match self.open.get(letter.offset).filter(|record| record.state == State::Archiving(letter.cause)) {
            Some(record) if record.key.is_some() && self.order == Order::KeyStrict => {
                self.save(letter.offset, State::Parked, false)
            }
            Some(_) => self.finish(letter.offset),
            None => {}
        }
    }

    fn check_settlements(&self, worker: Worker, settlements: &[Settlement]) -> Result<(), Refused> {
        let (mut end, mut delays) = (i64::MIN, 0);
        for Settlement { offsets, deliveries, outcome } in settlements {
            if offsets.is_empty() || offsets.start < std::mem::replace(&mut end, offsets.end) {
                return Err(Refused::BadRanges);
            }
            let is_held = |record: &&Record| {
                let is_newest =
                    deliveries.is_none_or(|count| count == record.deliveries) || mutant("late-ack-counts");
                is_newest && matches!(record.state, State::Out { worker: holder, .. } if holder == worker)
            };
            for offset in offsets.clone() {
                let record = self.open.get(offset).filter(is_held).ok_or(Refused::NotHeld(offset))?;
                delays += usize::from(matches!(outcome, Outcome::RetryAfter(_)) && !self.is_last(record));
            }
        }
        if delays > 0 && self.open.delayed() + delays > self.limits.delayed {
            return Err(Refused::TooManyDelayed(self.limits.delayed));
        }
        Ok(())
    }

    /// Whether a record gets no further delivery.
    fn is_last(&self, record: &Record) -> bool {
        self.limits.deliveries.is_some_and(|limit| record.deliveries >= limit)
    }

    /// Applies an outcome to a record that is out.
    fn end_delivery(&mut self, offset: i64, outcome: Outcome, now: Now) {
        let record = *self.open.get(offset).expect("a record that is out is open");
        let State::Out { worker, since_ms, .. } = record.state else { unreachable!("{record:?} is not out") };
        match outcome {
            Outcome::Acknowledge => self.totals.acknowledged += 1,
            Outcome::Release => self.totals.released += 1,
            Outcome::RetryAfter(_) => self.totals.retried += 1,
            Outcome::Reject => self.totals.rejected += 1,
            Outcome::Unread | Outcome::Extend(_) => {}
        }
        match outcome {
            Outcome::Acknowledge => self.finish(offset),
            Outcome::Extend(ms) => {
                let until_ms = now.monotonic_ms.saturating_add(ms).min(since_ms + MAX_LOCK_MS);
                self.open.change(offset, |record| record.state = State::Out { worker, since_ms, until_ms });
            }
            Outcome::Reject => self.save(offset, State::Archiving(Cause::Rejected), false),
            Outcome::Release | Outcome::RetryAfter(_) if self.is_last(&record) => {
                self.save(offset, State::Archiving(Cause::DeliveryLimit), false);
            }
            _ if offset < self.log_start => {
                self.totals.lost += 1;
                self.finish(offset);
            }
            Outcome::Unread => {
                self.open.change(offset, |record| {
                    (record.state, record.deliveries) = (State::Ready, record.deliveries - 1)
                });
            }
            Outcome::Release => {
                let is_suspect =
                    self.limits.deliveries.is_some_and(|limit| record.deliveries >= limit.div_ceil(2));
                self.save(offset, State::Ready, is_suspect);
            }
            Outcome::RetryAfter(ms) => {
                self.save(offset, State::Delayed { due_ms: now.unix_ms.saturating_add_unsigned(ms) }, false);
            }
        }
    }

    /// Gives a record a state that must be committed before the record is delivered again or gets its dead
    /// letter. Otherwise a crash could undo any number of deliveries, or bring back a record that has a dead
    /// letter.
    pub(super) fn save(&mut self, offset: i64, state: State, is_suspect: bool) {
        let record = self
            .open
            .change(offset, |record| *record = Record { state, is_suspect, is_unsaved: true, ..*record });
        self.totals.dead += u64::from(matches!(state, State::Archiving(_)));
        self.changes.set(offset..offset + 1, record.stored().expect("it was delivered"));
        self.after_commit.push_back((self.next_update(), AfterCommit::Saved(offset)));
    }
}
