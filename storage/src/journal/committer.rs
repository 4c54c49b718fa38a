//! The state of the commit task: the journal in memory, its files, and the notifications.

use std::cell::RefCell;
use std::rc::Rc;

use ringlog_reactor::Notify;

use crate::journal::files::JournalFiles;
use crate::journal::frames::Journal;
use crate::partition::Partition;

pub(crate) struct Committer {
    pub(crate) journal: RefCell<Journal>,
    pub(crate) files: JournalFiles,
    /// Notified when there is something to commit, or the store is closing.
    pub(crate) wake: Notify,
    /// Notified when a commit has ended, the disk is full, or the store has failed.
    pub(crate) committed: Notify,
    /// Notified when an append that was refused may succeed.
    pub(crate) room: Notify,
    /// Partitions with batches that have become durable or were refused.
    advanced: RefCell<Vec<Rc<Partition>>>,
}

impl Committer {
    pub(crate) fn new(journal: Journal, file_bytes: u64) -> Committer {
        Committer {
            journal: RefCell::new(journal),
            files: JournalFiles::new(file_bytes),
            wake: Notify::new(),
            committed: Notify::new(),
            room: Notify::new(),
            advanced: RefCell::default(),
        }
    }

    /// Adds a partition to the next result of [`Store::advanced`](crate::Store::advanced). The caller
    /// notifies `committed`.
    pub(crate) fn note_advanced(&self, partition: &Rc<Partition>) {
        if !partition.advance_noted.replace(true) {
            self.advanced.borrow_mut().push(Rc::clone(partition));
        }
    }

    /// The partitions that were added since the last call.
    pub(crate) fn take_advanced(&self) -> Vec<Rc<Partition>> {
        let taken = self.advanced.take();
        taken.iter().for_each(|partition| partition.advance_noted.set(false));
        taken
    }

    /// Requests a commit of everything that was appended so far.
    pub(crate) fn request_commit(&self) {
        if self.journal.borrow_mut().request_commit() {
            self.wake.notify_all();
        }
    }
}
