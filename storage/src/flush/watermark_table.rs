//! A copy in memory of the file `watermarks`, which has the high watermarks of a shard's replicas.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::{BufMut, Bytes};
use ringlog_reactor::{Notify, aligned};

use crate::files::permits::Permits;
use crate::format::watermark::WATERMARK_BYTES;
use crate::limits::{BLOCK_BYTES, FLUSH_WRITE_BYTES, round_up};
use crate::partition::Partition;

pub(crate) struct WatermarkTable {
    /// Notified when a high watermark has changed, or the store is closed.
    pub(crate) wake: Notify,
    /// Held while the file is written.
    pub(crate) lock: Permits,
    /// The directory entry of the file is on stable storage.
    pub(crate) has_file: Cell<bool>,
    /// Partitions whose high watermark may be newer than their entry.
    changed: RefCell<Vec<Rc<Partition>>>,
    /// The entries, by the index of their partition, in whole blocks.
    image: RefCell<Vec<u8>>,
    /// The numbers of the blocks that are newer than the file.
    unwritten: RefCell<BTreeSet<usize>>,
}

impl WatermarkTable {
    pub(crate) fn new() -> WatermarkTable {
        WatermarkTable {
            wake: Notify::new(),
            lock: Permits::new(1),
            has_file: Cell::new(false),
            changed: RefCell::default(),
            image: RefCell::default(),
            unwritten: RefCell::default(),
        }
    }

    /// Adds a partition to the next write.
    #[inline]
    pub(crate) fn note(&self, partition: &Rc<Partition>) {
        if !partition.watermark_noted.replace(true) {
            self.changed.borrow_mut().push(Rc::clone(partition));
            self.wake.notify_all();
        }
    }

    /// Whether there is nothing to write.
    pub(crate) fn is_written(&self) -> bool {
        self.changed.borrow().is_empty() && self.unwritten.borrow().is_empty()
    }

    /// Takes the partitions that were added since the last call. Pass each of them to
    /// [`WatermarkTable::update`].
    pub(crate) fn take_changed(&self) -> Vec<Rc<Partition>> {
        self.changed.take()
    }

    /// Puts the high watermark of a partition into its entry.
    pub(crate) fn update(&self, partition: &Rc<Partition>, salt: u64) {
        partition.watermark_noted.set(false);
        if partition.is_deleted() || !partition.config().is_replicated {
            return;
        }
        let (watermark, at) = (partition.watermark(), partition.index() * WATERMARK_BYTES);
        let (entry, mut image) = (watermark.encode(salt), self.image.borrow_mut());
        let length = image.len().max(round_up(at + WATERMARK_BYTES));
        image.resize(length, 0);
        if watermark.offset > 0 && image[at..at + WATERMARK_BYTES] != entry {
            image[at..at + WATERMARK_BYTES].copy_from_slice(&entry);
            self.unwritten.borrow_mut().insert(at / BLOCK_BYTES);
        }
        // A later local commit can raise the high watermark without calling `note`, so check again.
        if partition.is_replicated_beyond(watermark.offset) {
            self.note(partition);
        }
    }

    /// The writes that bring the file up to date: their positions and bytes.
    pub(crate) fn writes(&self) -> Vec<(u64, Bytes)> {
        let (image, blocks) = (self.image.borrow(), Vec::from_iter(self.unwritten.borrow().iter().copied()));
        let runs = blocks.chunk_by(|one, next| one + 1 == *next);
        let write = |run: &[usize]| {
            let (from, length) = (run[0] * BLOCK_BYTES, run.len() * BLOCK_BYTES);
            let mut bytes = aligned(length);
            bytes.put_slice(&image[from..from + length]);
            (from as u64, bytes.freeze())
        };
        runs.flat_map(|run| run.chunks(FLUSH_WRITE_BYTES / BLOCK_BYTES)).map(write).collect()
    }

    /// Records that these writes are on stable storage.
    pub(crate) fn written(&self) {
        self.unwritten.take();
    }
}
