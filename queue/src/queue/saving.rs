//! Makes the updates for the state log, and goes on when they are committed.

use ringlog_reactor::marks::mutant;

use super::{AfterCommit, Queue, Ticket};
use crate::stored::{Stored, Update};

impl Queue {
    /// All changes since the last update, if there are any. Append updates in the order of their tickets.
    pub fn update(&mut self) -> Option<(Ticket, Update)> {
        if self.last_update == Ticket::default() {
            return Some(self.snapshot());
        }
        (!self.changes.is_empty()).then(|| self.take_changes(false))
    }

    /// An update with the whole state, after which the state log needs no earlier one.
    pub fn snapshot(&mut self) -> (Ticket, Update) {
        self.changes.set(self.start()..self.end, Stored::Done);
        for (offset, record) in self.open.iter() {
            let is_left_out = |stored: &Stored| {
                matches!(stored, Stored::Delayed { .. }) && mutant("snapshot-without-delayed")
            };
            match record.stored().filter(|stored| !is_left_out(stored)) {
                Some(stored) => self.changes.set(offset..offset + 1, stored),
                None => self.changes.remove(offset..offset + 1),
            }
        }
        if !mutant("snapshot-without-unread") {
            self.ahead.iter().for_each(|(offsets, stored)| self.changes.set(offsets, stored));
        }
        self.take_changes(true)
    }

    /// All updates up to this one are committed. Workers may have work afterwards.
    ///
    /// # Panics
    /// If this queue has not made that update.
    pub fn committed(&mut self, ticket: Ticket) {
        assert!(ticket <= self.last_update, "{ticket:?} was made");
        self.committed = self.committed.max(ticket);
        while let Some((_, next)) = self.after_commit.pop_front_if(|(needed, _)| *needed <= ticket) {
            match next {
                // Retention may have removed it meanwhile.
                AfterCommit::Saved(offset) if self.open.get(offset).is_none() => {}
                AfterCommit::Saved(offset) => {
                    _ = self.open.change(offset, |record| record.is_unsaved = false)
                }
                AfterCommit::FreeKey(key, offset) => {
                    self.keys_to_free -= 1;
                    self.open.free_key(key, offset);
                }
            }
        }
        if self.after_commit.is_empty() {
            self.after_commit.shrink_to_fit();
        }
    }

    fn take_changes(&mut self, is_snapshot: bool) -> (Ticket, Update) {
        let (start, mut changes) = (self.start(), std::mem::take(&mut self.changes));
        changes.remove(i64::MIN..start);
        self.last_update = self.next_update();
        (self.last_update, Update { is_snapshot, start, spans: changes.iter().collect() })
    }
}
