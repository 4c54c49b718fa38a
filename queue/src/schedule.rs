//! The records of a partition that wait for their due time, and their move to the log of records.
//!
//! Records are moved in the order of their due times. So a few *steps* describe which ones are moved, however
//! many wait: "of the offsets before `end`, all that are due before this time". A new leader reads the
//! schedule log again, and leaves those out.
//!
//! A move is one batch, and each of its records has the move's id:
//! 1. [`Schedule::begin`], and commit the [`Progress`].
//! 2. Append the batch, and wait for its commit.
//! 3. [`Schedule::end`]. A leader that finds an open move first searches the log for that id.
//!
//! Invariant: a record is moved once, and not before its due time. Tested by
//! `each_record_is_moved_once_and_in_time_whenever_the_leader_fails`.

use std::collections::BTreeSet;

use crate::encoding::{Fields, Unreadable, VERSION};

/// With this many steps, no more records are read until the due ones are moved. Moving them merges the steps.
const MAX_STEPS: usize = 64;

/// A record in the schedule log. Records are moved in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Waiting {
    /// The record's due time, in Unix milliseconds.
    pub due_ms: i64,
    /// The record's offset.
    pub offset: i64,
}

/// Marks as moved the records that have an offset below `end` and sort before `before`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Step {
    end: i64,
    before: Waiting,
}

/// Where records are moved to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// To the log of records, because they are due.
    Records,
    /// To the end of the schedule log, so that its old segments can be removed.
    Schedule,
}

/// A batch that may or may not be in its target log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// A random number.
    pub id: u64,
    /// The log.
    pub target: Target,
    /// The end of that log before the move.
    pub from: i64,
}

/// The state of a schedule in the state log. The newest progress replaces all earlier ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    steps: Vec<Step>,
    open: Option<(Move, Step)>,
}

/// The schedule of one partition, during one leadership.
#[derive(Debug, Default)]
pub struct Schedule {
    progress: Progress,
    waiting: BTreeSet<Waiting>,
    /// The offsets of the records that wait.
    offsets: BTreeSet<i64>,
    /// The next offset to read.
    end: i64,
    /// The records of the open move, if this leader has begun it.
    moving: Vec<Waiting>,
}

impl Schedule {
    /// Resumes from the progress of an earlier leader. `valid_end` returns the offset up to which a log still
    /// has the records that it had under that leader.
    pub fn new(mut progress: Progress, valid_end: impl Fn(Target) -> i64) -> Schedule {
        for step in progress.steps.iter_mut().chain(progress.open.as_mut().map(|(_, step)| step)) {
            step.end = step.end.min(valid_end(Target::Schedule));
        }
        if let Some((open, _)) = &mut progress.open {
            open.from = open.from.min(valid_end(open.target));
        }
        Schedule { progress, ..Schedule::default() }
    }

    /// The progress that the next leader must know.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The move whose outcome is not known.
    pub fn open_move(&self) -> Option<Move> {
        self.progress.open.map(|(open, _)| open)
    }

    /// How many records wait.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// The offset from which to read the schedule log, if more records may be read now.
    pub fn wanted(&self, now_ms: i64) -> Option<i64> {
        let has_room = self.progress.steps.len() < MAX_STEPS || self.due(now_ms).next().is_none();
        (has_room && self.progress.open.is_none()).then_some(self.end)
    }

    /// Adds the records that were read from the schedule log. They must be all unread records before `end`.
    ///
    /// # Panics
    /// While a move is open.
    pub fn scan(&mut self, records: impl IntoIterator<Item = Waiting>, end: i64) {
        assert!(self.progress.open.is_none(), "the open move decides which records are moved");
        for record in records.into_iter().filter(|record| record.offset >= self.end) {
            if !self.progress.steps.iter().any(|step| record.offset < step.end && record < step.before) {
                self.waiting.insert(record);
                self.offsets.insert(record.offset);
            }
        }
        self.end = self.end.max(end);
    }

    /// When the next record is due.
    pub fn next_due_ms(&self) -> Option<i64> {
        self.waiting.first().map(|first| first.due_ms)
    }

    /// The records that are due, in their order.
    pub fn due(&self, now_ms: i64) -> impl Iterator<Item = Waiting> {
        self.waiting.iter().copied().take_while(move |record| record.due_ms <= now_ms)
    }

    /// The offsets of the records that wait, the oldest first, if they are less than a tenth of the log after
    /// the oldest one. Otherwise the iterator is empty.
    pub fn stragglers(&self) -> impl Iterator<Item = i64> {
        let is_sparse = self.end - self.start() > 10 * self.offsets.len() as i64;
        self.offsets.iter().copied().take_while(move |_| is_sparse)
    }

    /// The first offset of the schedule log that is still needed, once the progress is committed.
    pub fn start(&self) -> i64 {
        self.offsets.first().copied().unwrap_or(self.end)
    }

    /// Begins to move the first records of [`Schedule::due`] or of [`Schedule::stragglers`].
    ///
    /// # Panics
    /// If `records` is empty or does not have the first records, or if a move is open.
    pub fn begin(&mut self, open: Move, records: Vec<Waiting>, now_ms: i64) {
        let last = *records.last().expect("a move has records");
        let step = match open.target {
            Target::Records => {
                assert!(self.waiting.iter().take(records.len()).eq(&records), "the first ones are moved");
                // The bound is as late as possible, so that this step replaces as many earlier steps as
                // possible.
                let not_due = Waiting { due_ms: now_ms.max(last.due_ms).saturating_add(1), offset: 0 };
                let next = self.waiting.iter().nth(records.len());
                Step { end: self.end, before: next.map_or(not_due, |next| not_due.min(*next)) }
            }
            Target::Schedule => {
                assert_eq!(
                    self.offsets.iter().nth(records.len() - 1),
                    Some(&last.offset),
                    "the oldest are moved"
                );
                Step { end: last.offset + 1, before: Waiting { due_ms: i64::MAX, offset: i64::MAX } }
            }
        };
        assert!(self.progress.open.replace((open, step)).is_none(), "one move at a time");
        self.moving = records;
    }

    /// Ends the open move. Its batch is either committed, or will never be in the target log.
    pub fn end(&mut self, is_committed: bool) {
        let (open, moving) = (self.progress.open.take(), std::mem::take(&mut self.moving));
        let Some((_, step)) = open.filter(|_| is_committed) else { return };
        self.progress.steps.retain(|earlier| earlier.end > step.end || earlier.before > step.before);
        self.progress.steps.push(step);
        for record in moving {
            self.waiting.remove(&record);
            self.offsets.remove(&record.offset);
        }
    }
}

impl Progress {
    /// Encodes the progress, for a leader in this epoch. `docs/on_disk.md` describes the bytes.
    pub fn encode(&self, leader_epoch: i32) -> Vec<u8> {
        let mut out = vec![VERSION];
        out.extend(leader_epoch.to_le_bytes());
        out.push(self.open.map_or(0, |(open, _)| 1 + open.target as u8));
        out.extend(
            self.open.iter().flat_map(|(open, _)| [open.id.to_le_bytes(), open.from.to_le_bytes()]).flatten(),
        );
        for Step { end, before } in self.open.iter().map(|(_, step)| step).chain(&self.steps) {
            out.extend([*end, before.due_ms, before.offset].into_iter().flat_map(i64::to_le_bytes));
        }
        out
    }

    /// Reads a progress, and the epoch of its leader.
    ///
    /// # Errors
    /// If this version cannot read the progress. The caller must not skip it: records would be moved twice.
    pub fn decode(bytes: &[u8]) -> Result<(Progress, i32), Unreadable> {
        Fields::of(bytes)?.progress().ok_or(Unreadable::Malformed)
    }
}

impl Fields<'_> {
    fn progress(mut self) -> Option<(Progress, i32)> {
        let (leader_epoch, mut progress) = (i32::from_le_bytes(self.next()?), Progress::default());
        let [kind] = self.next()?;
        if let Some(target) = *[None, Some(Target::Records), Some(Target::Schedule)].get(usize::from(kind))? {
            let open = Move { id: u64::from_le_bytes(self.next()?), target, from: self.offset()? };
            progress.open = Some((open, self.step()?));
        }
        while !self.0.is_empty() {
            progress.steps.push(self.step()?);
        }
        Some((progress, leader_epoch))
    }

    fn step(&mut self) -> Option<Step> {
        let (end, due_ms) = (self.offset()?, i64::from_le_bytes(self.next()?));
        Some(Step { end, before: Waiting { due_ms, offset: self.offset()? } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_has_the_documented_bytes_and_changed_ones_mean_what_they_say() {
        let step = |end| Step { end, before: Waiting { due_ms: 5, offset: 6 } };
        let open = Move { id: 8, target: Target::Schedule, from: 9 };
        let progress = Progress { steps: vec![step(3)], open: Some((open, step(4))) };
        let numbers = [8_i64, 9, 4, 5, 6, 3, 5, 6].into_iter().flat_map(i64::to_le_bytes);
        let good = Vec::from_iter([1, 7, 0, 0, 0, 2].into_iter().chain(numbers));
        assert_eq!((progress.encode(7), Progress::decode(&good)), (good.clone(), Ok((progress, 7))));
        for (at, byte) in (0..good.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
            let mut bytes = good.clone();
            bytes[at] = byte;
            for bytes in [&bytes[..], &bytes[..=at]] {
                if let Ok((progress, epoch)) = Progress::decode(bytes) {
                    assert_eq!(progress.encode(epoch), bytes);
                }
            }
        }
    }
}
