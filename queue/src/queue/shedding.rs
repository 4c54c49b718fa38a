//! Removes records that wait for a worker: the oldest one, or all.
//!
//! Invariant: a record that a worker has, or that waits for its dead letter, stays. Tested by
//! `a_purge_leaves_what_workers_have_and_what_waits_for_its_letter`.

use super::Queue;
use crate::open::State;
use crate::stored::{Cause, Stored};

impl Queue {
    /// How many offsets before `log_end` wait for a worker.
    pub fn waiting(&self, log_end: i64) -> u64 {
        let others = self.open.out() + self.open.delayed() + self.open.archiving() + self.open.parked();
        self.lag(log_end) - others as u64
    }

    /// The record that the next worker would get, if one is ready.
    pub fn head(&self) -> Option<i64> {
        self.open.first_ready()
    }

    /// Makes a record dead, if it is the [`head`](Queue::head). Without a dead letter, it is done at once.
    pub fn shed(&mut self, offset: i64, gets_letter: bool) -> bool {
        let is_head = self.head() == Some(offset);
        if is_head && gets_letter {
            self.save(offset, State::Archiving(Cause::Rejected), false);
        } else if is_head {
            self.totals.dead += 1;
            self.finish(offset);
        }
        is_head
    }

    /// Makes all records before `log_end` done that are ready, delayed or not read yet. Returns their number.
    pub fn purge(&mut self, log_end: i64) -> u64 {
        let before = self.lag(log_end);
        let waiting = self
            .open
            .iter()
            .filter(|(_, record)| matches!(record.state, State::Ready | State::Delayed { .. }));
        for offset in Vec::from_iter(waiting.map(|(offset, _)| offset)) {
            self.finish(offset);
        }
        let is_dead = |stored: &Stored| matches!(stored, Stored::Archiving { .. } | Stored::Parked { .. });
        let dead = self.ahead.iter().filter(|(offsets, stored)| offsets.start < log_end && is_dead(stored));
        let mut from = self.end;
        for kept in Vec::from_iter(dead.map(|(offsets, _)| offsets)).into_iter().chain(Some(log_end..log_end))
        {
            self.ahead.set(from..kept.start, Stored::Done);
            self.changes.set(from..kept.start, Stored::Done);
            from = kept.end;
        }
        self.wanted();
        before - self.lag(log_end)
    }
}
