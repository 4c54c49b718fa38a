//! The state that flushes, checkpoints and retention share.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use ringlog_reactor::Notify;

use crate::files::permits::Permits;
use crate::flush::reserve::Reserve;
use crate::partition::Partition;
use crate::types::{CommitSeq, PartitionId};

pub(crate) struct Flusher {
    /// Notified when there is something to flush, a checkpoint is due, or the store is closing.
    pub(crate) wake: Notify,
    /// Held during a flush, a checkpoint, a cut and the removal of files.
    pub(crate) lock: Permits,
    pub(crate) checkpoint_due: Cell<bool>,
    /// The first frame that the last checkpoint still needs.
    pub(crate) journal_from: Cell<u64>,
    /// Space that is used when the disk is full.
    pub(crate) reserve: Reserve,
    /// Files that retention has expired. They are removed after a checkpoint has the new start offsets.
    pub(crate) expired: RefCell<Vec<PathBuf>>,
    /// Deleted partitions, with the last frame that may have entries of them. While the journal has that
    /// frame, a new partition with the same id is reset first.
    pub(crate) departed: RefCell<BTreeMap<PartitionId, CommitSeq>>,
    /// Partitions with unflushed entries.
    pub(crate) dirty: RefCell<BTreeMap<PartitionId, Rc<Partition>>>,
    /// Partitions with so many unflushed bytes that they are flushed before the next checkpoint.
    pub(crate) eager: RefCell<VecDeque<Rc<Partition>>>,
}

impl Flusher {
    /// The flusher of the shard whose journal and checkpoint are in `dir`.
    pub(crate) fn new(dir: &Path) -> Flusher {
        Flusher {
            wake: Notify::new(),
            lock: Permits::new(1),
            checkpoint_due: Cell::new(false),
            journal_from: Cell::new(1),
            reserve: Reserve::of(dir),
            expired: RefCell::default(),
            departed: RefCell::default(),
            dirty: RefCell::default(),
            eager: RefCell::default(),
        }
    }

    pub(crate) fn request_checkpoint(&self) {
        if !self.checkpoint_due.replace(true) {
            self.wake.notify_all();
        }
    }

    /// Adds a partition that has unflushed entries.
    pub(crate) fn note_dirty(&self, partition: &Rc<Partition>) {
        self.dirty.borrow_mut().insert(partition.id(), Rc::clone(partition));
        partition.note_unflushed();
    }

    /// Queues a partition to be flushed before the next checkpoint.
    pub(crate) fn flush_soon(&self, partition: &Rc<Partition>) {
        if !partition.flush_queued.replace(true) {
            self.eager.borrow_mut().push_back(Rc::clone(partition));
            self.wake.notify_all();
        }
    }
}
