//! Opens the records of the log, in their order. A new leader reads the log again from the start of the
//! queue, because keys are not stored with the states.

use std::ops::Range;

use ringlog_reactor::marks::mutant;

use super::Queue;
use crate::open::{Record, State};
use crate::settings::Order;
use crate::stored::Stored;

/// A record of the log that workers may get.
#[derive(Clone, Copy, Debug)]
pub struct Found {
    /// The record's offset.
    pub offset: i64,
    /// A hash of the record's key. Records with equal hashes keep their order, and a record without a key has
    /// no hash.
    pub key: Option<u64>,
}

impl Queue {
    /// The offset from which to read the log for [`Queue::scan`]. `None` while the window is full.
    pub fn wanted(&mut self) -> Option<i64> {
        self.pass_known();
        self.has_room().then_some(self.end)
    }

    /// Whether an earlier leader has stored a state for an offset that is not read yet.
    pub fn has_unread_states(&self) -> bool {
        !self.ahead.is_empty()
    }

    /// Opens `records`, which must be all records for workers within `offsets`. The other offsets are done:
    /// markers, aborted records, and those that compaction has removed. The scan stops when the window is
    /// full.
    ///
    /// # Panics
    /// If `offsets` begins after the wanted offset. Report retention by [`Queue::log_starts_at`] first.
    pub fn scan(&mut self, offsets: Range<i64>, records: impl IntoIterator<Item = Found>) {
        assert!(offsets.start <= self.end, "{offsets:?} leaves out offset {}", self.end);
        for Found { offset, key } in records {
            self.pass_to(offset);
            self.pass_known();
            if offset < self.end {
                continue;
            }
            if !self.has_room() {
                return;
            }
            self.open_next(key.filter(|_| self.order != Order::None));
        }
        self.pass_to(offsets.end);
    }

    /// Retention has removed the records before this offset. Those that are not done are lost. A record that
    /// is out stays until its worker settles it, and one that is archiving still gets its dead letter.
    pub fn log_starts_at(&mut self, offset: i64) {
        self.log_start = self.log_start.max(offset);
        let removed = self.open.iter().take_while(|(open, _)| *open < offset);
        let waiting =
            removed.filter(|(_, record)| !matches!(record.state, State::Out { .. } | State::Archiving(_)));
        for (lost, state) in Vec::from_iter(waiting.map(|(offset, record)| (offset, record.state))) {
            self.totals.lost += u64::from(state != State::Parked);
            self.finish(lost);
        }
        if !mutant("unread-not-lost") {
            self.totals.lost += self.unread_before(offset);
        }
        self.pass_to(offset);
    }

    pub(super) fn has_room(&self) -> bool {
        let in_memory = self.open.len() + self.keys_to_free;
        let is_in_window = in_memory - self.open.delayed() < self.limits.window;
        // After a change of leader, records that were due already count as delayed until the first tick.
        is_in_window && in_memory < self.limits.window.saturating_add(self.limits.delayed)
    }

    /// Marks the offsets from `end` to `offset` as done, because they have no records for workers.
    fn pass_to(&mut self, offset: i64) {
        self.changes.set(self.end..offset, Stored::Done);
        self.move_end(offset);
    }

    /// Advances `end` past the offsets that need not be read: those that are done and, without key order, all
    /// that have a stored state.
    fn pass_known(&mut self) {
        while let Some((end, stored)) = self.stored_at_end() {
            match stored {
                Stored::Done => self.move_end(end),
                _ if self.order == Order::None && self.has_room() => self.open_next(None),
                _ => return,
            }
        }
    }

    /// The stored state of the offset `end`, and the end of its span.
    fn stored_at_end(&self) -> Option<(i64, Stored)> {
        let (offsets, stored) = self.ahead.iter().next()?;
        (offsets.start == self.end).then_some((offsets.end, stored))
    }

    fn open_next(&mut self, key: Option<u64>) {
        let (offset, record) = (self.end, Record::new(key, self.stored_at_end().map(|(_, stored)| stored)));
        self.open.insert(offset, record);
        self.move_end(offset + 1);
        if record.state == State::Parked && self.order != Order::KeyStrict {
            self.finish(offset);
        }
    }

    fn move_end(&mut self, offset: i64) {
        self.ahead.remove(self.end..offset);
        self.end = self.end.max(offset);
    }
}
