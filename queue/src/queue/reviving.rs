//! The operator's actions on dead records: make them ready again, or unblock their keys.

use thiserror::Error;

use super::{AfterCommit, Found, Queue};
use crate::open::{Record, State};
use crate::settings::Order;
use crate::stored::Stored;

/// Why a dead record cannot be changed now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotNow {
    /// The record's last change is not committed.
    #[error("the record at offset {0} is still being settled; try again")]
    Busy(i64),
    /// The record's dead letter is not stored yet. That can take long, so the message says where to look.
    #[error(
        "the dead letter of the record at offset {0} is not stored yet; try again, and if that lasts, `ringlog group describe` says why"
    )]
    Archiving(i64),
    /// The queue has reached its limit of records in memory.
    #[error("too many records of the partition wait for a worker; start one, and try again")]
    Full,
}

/// Why records of a queue wait although workers ask for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holdup {
    /// The record at this offset is the first parked one.
    Parked(i64),
    /// The window is full, and most of it waits for the key of the record at this offset.
    Key(i64),
}

impl Queue {
    /// Makes a record ready for a first delivery, if it is done or parked.
    pub fn revive(&mut self, Found { offset, key }: Found) -> Result<(), NotNow> {
        let (start, ready) = (self.start(), Stored::Ready { deliveries: 0, is_suspect: false });
        let record =
            Record { is_unsaved: true, ..Record::new(key.filter(|_| self.order != Order::None), None) };
        match self.stored_of(offset)? {
            Some(Stored::Done | Stored::Parked { .. }) if offset >= self.end => {
                self.ahead.set(offset..offset + 1, ready);
            }
            Some(Stored::Parked { .. }) => {
                _ = self.open.change(offset, |old| *old = Record { key: old.key, ..record })
            }
            Some(Stored::Done) if self.open.len() >= self.limits.window + self.limits.delayed => {
                return Err(NotNow::Full);
            }
            Some(Stored::Done) => {
                self.open.insert_earlier(offset, record);
                // The state log has no states before its last start, so the offsets up to there are stored as
                // done.
                self.changes.set(offset..start, Stored::Done);
            }
            _ => return Ok(()),
        }
        self.changes.set(offset..offset + 1, ready);
        if offset < self.end {
            self.after_commit.push_back((self.next_update(), AfterCommit::Saved(offset)));
        }
        Ok(())
    }

    /// Makes a record done, if it is parked. Returns whether it is done.
    pub fn discard(&mut self, offset: i64) -> Result<bool, NotNow> {
        match self.stored_of(offset)? {
            Some(Stored::Parked { .. }) if offset < self.end => self.finish(offset),
            Some(Stored::Parked { .. }) => {
                self.ahead.set(offset..offset + 1, Stored::Done);
                self.changes.set(offset..offset + 1, Stored::Done);
            }
            other => return Ok(other == Some(Stored::Done)),
        }
        Ok(true)
    }

    /// The state of a record that an operator may change now.
    fn stored_of(&self, offset: i64) -> Result<Option<Stored>, NotNow> {
        let stored = match self.open.get(offset) {
            Some(record) => record.stored(),
            None if offset < self.end => Some(Stored::Done),
            None => self.ahead.get(offset),
        };
        let frees_key =
            |(_, next): &(_, AfterCommit)| matches!(next, AfterCommit::FreeKey(_, done) if *done == offset);
        match stored {
            Some(Stored::Archiving { .. }) => Err(NotNow::Archiving(offset)),
            _ if self.keys_to_free > 0 && self.after_commit.iter().any(frees_key) => {
                Err(NotNow::Busy(offset))
            }
            _ => Ok(stored),
        }
    }

    /// What blocks records, if an operator can remove the cause. The cost of a call grows with the window.
    pub fn holdup(&self) -> Option<Holdup> {
        let parked = || self.open.iter().find(|(_, record)| record.state == State::Parked);
        if let Some((offset, _)) = (self.open.parked() > 0).then(parked).flatten() {
            return Some(Holdup::Parked(offset));
        }
        let waiting = self.open.len() - self.open.ready() - self.open.out() - self.open.delayed();
        let is_stopped = !self.has_room() && 2 * waiting > self.limits.window;
        is_stopped.then(|| self.open.first_of_longest_key().map(Holdup::Key)).flatten()
    }
}
