//! Keeps the results of the last cold reads of a shard. A reader that continues where it stopped then needs
//! no index, and often no disk.
//!
//! Invariant: `bytes` is the size of all kept runs. It is at most `READ_CACHE_BYTES`, unless there is a
//! single larger run.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use crate::files::permits::{Permit, Permits};
use crate::limits::{MAX_COLD_READS, MAX_READ_SLICES, READ_CACHE_BYTES};
use crate::segment::ReadRun;
use crate::types::{PartitionId, ReadBatches};

struct Kept {
    id: PartitionId,
    segment_base: i64,
    run: ReadRun,
}

impl Kept {
    fn next_offset(&self) -> Option<i64> {
        self.run.entries.last().map(|entry| entry.last_offset + 1)
    }

    fn holds(&self, id: PartitionId, offset: i64) -> bool {
        let first = self.run.entries.first().map(|entry| entry.base_offset);
        self.id == id
            && first.is_some_and(|first| first <= offset)
            && self.next_offset().is_some_and(|next| offset < next)
    }
}

pub(crate) struct ReadCache {
    /// The newest run is at the back.
    runs: RefCell<VecDeque<Kept>>,
    bytes: Cell<usize>,
    reading: Permits,
}

impl ReadCache {
    pub(crate) fn new() -> ReadCache {
        ReadCache { runs: RefCell::default(), bytes: Cell::new(0), reading: Permits::new(MAX_COLD_READS) }
    }

    /// Waits until another cold read may begin.
    pub(crate) async fn permit(&self) -> Permit {
        self.reading.acquire().await
    }

    pub(crate) fn keep(&self, id: PartitionId, segment_base: i64, run: ReadRun) {
        let mut runs = self.runs.borrow_mut();
        self.bytes.set(self.bytes.get() + run.bytes);
        runs.push_back(Kept { id, segment_base, run });
        while self.bytes.get() > READ_CACHE_BYTES && runs.len() > 1 {
            let Some(oldest) = runs.pop_front() else { return };
            let left = self.bytes.get().checked_sub(oldest.run.bytes);
            self.bytes.set(left.expect("the runs keep what was counted"));
        }
        assert!(self.bytes.get() <= READ_CACHE_BYTES || runs.len() == 1, "only a single run may be larger");
        debug_assert_eq!(self.bytes.get(), runs.iter().map(|kept| kept.run.bytes).sum::<usize>());
    }

    /// Returns batches that are kept, from the one that holds `offset` up to `until`. The limit is needed
    /// because a kept run can contain batches of a direct write that are not durable yet.
    pub(crate) fn read(
        &self,
        id: PartitionId,
        offset: i64,
        until: i64,
        max_bytes: usize,
    ) -> Option<ReadBatches> {
        let runs = self.runs.borrow();
        let kept = runs.iter().rev().find(|kept| kept.holds(id, offset))?;
        let entries = &kept.run.entries;
        let first = entries.partition_point(|entry| entry.last_offset < offset);
        let mut read = ReadBatches::empty(offset);
        for entry in entries[first..].iter().take_while(|entry| entry.base_offset < until) {
            let full = read.bytes + entry.batch.len() > max_bytes || read.batches.len() == MAX_READ_SLICES;
            if full && !read.batches.is_empty() {
                break;
            }
            read.push(entry.batch.clone(), entry.last_offset + 1);
        }
        Some(read)
    }

    /// The position of the batch at `offset` in its segment, if the batch before it was read last.
    pub(crate) fn position_after(&self, id: PartitionId, segment_base: i64, offset: i64) -> Option<u64> {
        let runs = self.runs.borrow();
        let before = |kept: &&Kept| {
            kept.id == id && kept.segment_base == segment_base && kept.next_offset() == Some(offset)
        };
        runs.iter().rev().find(before).map(|kept| kept.run.next_position)
    }

    /// Removes all runs of a partition.
    pub(crate) fn forget(&self, id: PartitionId) {
        let mut runs = self.runs.borrow_mut();
        runs.retain(|kept| kept.id != id);
        self.bytes.set(runs.iter().map(|kept| kept.run.bytes).sum());
    }
}
