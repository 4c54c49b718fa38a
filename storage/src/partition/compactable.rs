//! The partitions that compaction has to check. Other partitions cost compaction nothing.

use std::cell::RefCell;
use std::collections::BTreeSet;

use ringlog_reactor::{Notified, Notify};

use crate::types::PartitionId;

/// The partitions that compaction has to check.
#[derive(Default)]
pub(crate) struct Compactable {
    ids: RefCell<BTreeSet<PartitionId>>,
    added: Notify,
}

impl Compactable {
    /// Adds a partition with a new sealed segment.
    pub(crate) fn add(&self, id: PartitionId) {
        self.add_later(id);
        self.added.notify_all();
    }

    /// Adds a partition for the next round.
    pub(crate) fn add_later(&self, id: PartitionId) {
        self.ids.borrow_mut().insert(id);
    }

    /// Takes all partitions.
    pub(crate) fn take(&self) -> BTreeSet<PartitionId> {
        self.ids.take()
    }

    /// Resolves when a partition is added.
    pub(crate) fn woken(&self) -> Notified {
        self.added.notified()
    }
}
