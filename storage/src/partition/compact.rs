//! The methods of a partition that compaction uses.

use std::collections::HashSet;
use std::rc::Rc;

use super::Partition;
use crate::segment::{Segment, SegmentContext};

impl Partition {
    /// The offset up to which the log was compacted since the broker started.
    pub(crate) fn compacted_end(&self) -> i64 {
        self.upkeep.compacted_end.get()
    }

    /// See [`Partition::compacted_end`].
    pub(crate) fn set_compacted_end(&self, end: i64) {
        self.upkeep.compacted_end.set(end);
    }

    /// Sets whether compaction keeps all tombstones, and all markers of transactions. A replica that is
    /// behind may still have the deleted records or the open transactions, and would otherwise keep them
    /// forever.
    pub fn keep_deletes(&self, keeps: bool) {
        self.upkeep.keeps_deletes.set(keeps);
    }

    /// See [`Partition::keep_deletes`].
    pub(crate) fn keeps_deletes(&self) -> bool {
        self.upkeep.keeps_deletes.get()
    }

    /// Whether compaction may have removed records because of newer ones from `offset` on.
    pub fn may_be_compacted_after(&self, offset: i64) -> bool {
        self.config().compaction.is_some() && offset < self.high_watermark()
    }

    /// Compaction may change only segments before this offset. The checkpoints and journals that a start
    /// reads can name later ones, and a start compares the size of each named segment with its file.
    pub(crate) fn named_from(&self) -> i64 {
        self.files.named_from.get()
    }

    /// The sequence number of the frame with the last cut record.
    pub fn last_cut(&self) -> u64 {
        self.last_cut.get()
    }

    /// The base offset of the segment that the next checkpoint names.
    pub(crate) fn next_named(&self) -> i64 {
        self.files.synced.get().1.map_or(0, |active| active.base_offset)
    }

    /// Records that a checkpoint names the segment at `base_offset`, and does not need the journal before it.
    pub(crate) fn checkpointed(&self, base_offset: i64) {
        self.files.named_from.set(base_offset);
    }

    /// Queues the partition for compaction, if its topic is compacted.
    pub(super) fn note_compactable(&self) {
        if self.config().compaction.is_some() {
            self.shared.compactable.add(self.id());
        }
    }

    /// The context for the segments that compaction writes. Their files have temporary names.
    pub(crate) fn compaction_context(&self) -> SegmentContext {
        SegmentContext { is_prepared: true, ..self.segment_context() }
    }

    /// The base offset of the last batch of each producer.
    pub(crate) fn last_batches(&self) -> HashSet<i64> {
        let producers = self.shared.producers.borrow();
        let of_partition = producers.of_partition(self.id(), i64::MAX);
        of_partition.filter_map(|(_, state)| Some(state.batches.back()?.base_offset)).collect()
    }

    /// Whether the log still has exactly these segments, one after the other.
    pub(crate) fn has_segments(&self, wanted: &[Rc<Segment>]) -> bool {
        let segments = self.files.segments.borrow();
        let from = segments.partition_point(|segment| segment.base_offset() < wanted[0].base_offset());
        let found = segments.get(from..from + wanted.len()).unwrap_or_default();
        !self.is_deleted()
            && found.len() == wanted.len()
            && found.iter().zip(wanted).all(|(found, wanted)| Rc::ptr_eq(found, wanted))
    }

    /// Creates the segment that stands for `compacted` after its file was renamed to the final name.
    pub(crate) fn in_place(&self, compacted: &Segment) -> Rc<Segment> {
        let (base_offset, end_offset) = (compacted.base_offset(), compacted.end_offset());
        let written = compacted.written();
        Rc::new(Segment::existing(self.segment_context(), base_offset, written, end_offset, true))
    }

    /// Replaces segments by a compacted one, whose file has the name of the first.
    pub(crate) fn replace_segments(&self, old: &[Rc<Segment>], new: Rc<Segment>) {
        let (base_offset, end_offset) = (new.base_offset(), new.end_offset());
        let mut segments = self.files.segments.borrow_mut();
        let from = segments.partition_point(|segment| segment.base_offset() < base_offset);
        segments.splice(from..from + old.len(), [new]);
        drop(segments);
        old.iter().for_each(|segment| segment.retire());
        self.shared.cache.forget(self.id());
        // Drop the uncompacted entries from memory, so that readers get the compacted records.
        self.tail.borrow_mut().remove_until(end_offset);
    }
}
