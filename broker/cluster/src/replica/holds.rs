//! The logs of one shard whose new batches wait until another node leads: see `hand_over.rs`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use ringlog_reactor::Instant;
use ringlog_storage::PartitionId;

/// The logs whose new batches wait until another node leads.
#[derive(Default)]
pub(super) struct Holds {
    holds_all: Cell<bool>,
    /// The logs that wait for an election, each with the end of its hold.
    held_until: RefCell<BTreeMap<PartitionId, Instant>>,
}

impl Holds {
    /// Holds all logs, because the node is about to stop. Nothing releases this hold.
    pub(super) fn hold_all(&self) {
        self.holds_all.set(true);
    }

    /// Holds a log for an election.
    pub(super) fn hold(&self, log: PartitionId, until: Instant) {
        self.held_until.borrow_mut().insert(log, until);
    }

    /// Ends the holds that last until `at`. A log that a later election has held again stays held.
    pub(super) fn release_due(&self, at: Instant) {
        self.held_until.borrow_mut().retain(|_, until| *until > at);
    }

    /// Ends the hold of a log for an election. Returns whether there was one.
    pub(super) fn release(&self, log: PartitionId) -> bool {
        self.held_until.borrow_mut().remove(&log).is_some()
    }

    #[inline]
    pub(super) fn is_held(&self, log: PartitionId) -> bool {
        self.holds_all.get() || self.held_until.borrow().contains_key(&log)
    }
}
