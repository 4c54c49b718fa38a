//! Makes the updates for the state log, and unblocks the waiting records when an update is committed.

use ringlog_reactor::marks::mutant;

use super::{AfterCommit, Queue, Ticket};
use crate::spans::Spans;
use crate::stored::{Stored, Update};

impl Queue {
    /// Whether [`Queue::update`] would return an update.
    pub fn has_update(&self) -> bool {
        self.last_update == Ticket::default() || !self.changes.is_empty()
    }

    /// All changes since the last update, if there are any. Append updates in the order of their tickets.
    pub fn update(&mut self) -> Option<(Ticket, Update)> {
        let update = match self.last_update == Ticket::default() {
            true => self.snapshot(),
            false if self.changes.is_empty() => return None,
            false => self.with_spans(false, self.changes.clone()),
        };
        (self.changes, self.last_update) = (Spans::default(), self.next_update());
        Some((self.last_update, update))
    }

    /// The whole state, after which the state log needs no earlier update. The next update still has all
    /// changes since the last one, so it does not matter whether a snapshot is stored.
    pub fn snapshot(&self) -> Update {
        let mut spans = Spans::default();
        spans.set(self.start()..self.end, Stored::Done);
        for (offset, record) in self.open.iter() {
            match record.stored() {
                Some(stored) => spans.set(offset..offset + 1, stored),
                None => spans.remove(offset..offset + 1),
            }
        }
        if !mutant("snapshot-without-unread") {
            self.ahead.iter().for_each(|(offsets, stored)| spans.set(offsets, stored));
        }
        self.with_spans(true, spans)
    }

    /// Reports that all updates up to this ticket are committed. Workers may have work afterwards.
    ///
    /// # Panics
    /// If this queue has not made that update.
    pub fn committed(&mut self, ticket: Ticket) {
        assert!(ticket <= self.last_update, "{ticket:?} was made");
        self.committed = self.committed.max(ticket);
        while let Some((_, next)) = self.after_commit.pop_front_if(|(needed, _)| *needed <= ticket) {
            match next {
                // Retention may have removed the record meanwhile.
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

    fn with_spans(&self, is_snapshot: bool, mut spans: Spans<Stored>) -> Update {
        let start = self.start();
        spans.remove(i64::MIN..start);
        Update { is_snapshot, start, spans: spans.iter().collect() }
    }
}
