//! The newest entries of a partition, in memory.
//!
//! Invariants:
//! - Entries are consecutive, and the last one ends at the log end.
//! - The last `unflushed` entries are in no segment. All earlier ones are.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::format::envelope::ENVELOPE_BYTES;
use crate::limits::MAX_READ_SLICES;
use crate::segment::FlushEntry;
use crate::types::ReadBatches;

/// The number of a chunk of log memory. Later chunks have larger numbers.
pub(crate) type ChunkId = u64;
/// The chunk of the entries that recovery has read from a journal. It is before all others.
pub(crate) const RECOVERED_CHUNK: ChunkId = 0;

pub(crate) struct TailEntry {
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
    pub(crate) max_timestamp: i64,
    pub(crate) chunk: ChunkId,
    /// The envelope and the batch.
    pub(crate) bytes: Bytes,
}

impl TailEntry {
    fn batch(&self) -> Bytes {
        self.bytes.slice(ENVELOPE_BYTES..)
    }

    pub(crate) fn batch_len(&self) -> usize {
        self.bytes.len() - ENVELOPE_BYTES
    }
}

#[derive(Default)]
pub(crate) struct Tail {
    entries: VecDeque<TailEntry>,
    unflushed: usize,
    unflushed_bytes: usize,
}

impl Tail {
    pub(crate) fn push(&mut self, entry: TailEntry) {
        debug_assert!(self.entries.back().is_none_or(|last| last.last_offset + 1 == entry.base_offset));
        self.unflushed += 1;
        self.unflushed_bytes += entry.bytes.len();
        self.entries.push_back(entry);
    }

    pub(crate) fn unflushed_bytes(&self) -> usize {
        self.unflushed_bytes
    }

    pub(crate) fn has_unflushed(&self) -> bool {
        self.unflushed > 0
    }

    fn first_unflushed(&self) -> usize {
        self.entries.len() - self.unflushed
    }

    /// The unflushed entries with offsets below `until`, oldest first, while `more` returns true.
    pub(crate) fn to_flush(&self, until: i64, mut more: impl FnMut(&FlushEntry) -> bool) -> Vec<FlushEntry> {
        let unflushed = self.entries.range(self.first_unflushed()..);
        let entries = unflushed.take_while(|entry| entry.last_offset < until).map(|entry| FlushEntry {
            base_offset: entry.base_offset,
            last_offset: entry.last_offset,
            max_timestamp: entry.max_timestamp,
            bytes: entry.bytes.clone(),
        });
        entries.take_while(|entry| more(entry)).collect()
    }

    /// Records that the oldest `count` unflushed entries are in a segment now.
    pub(crate) fn flushed(&mut self, count: usize) {
        let first = self.first_unflushed();
        let bytes: usize = self.entries.range(first..first + count).map(|entry| entry.bytes.len()).sum();
        self.unflushed -= count;
        self.unflushed_bytes -= bytes;
    }

    /// Removes the entries from `offset` on. None of them is in a segment.
    pub(crate) fn remove_from(&mut self, offset: i64) {
        while let Some(entry) = self.entries.pop_back_if(|entry| entry.base_offset >= offset) {
            self.unflushed = self.unflushed.checked_sub(1).expect("entries in a segment are not removed");
            self.unflushed_bytes -= entry.bytes.len();
        }
    }

    /// Removes the entries from `offset` on, whether they are in a segment or not.
    pub(crate) fn cut(&mut self, offset: i64) {
        while let Some(entry) = self.entries.pop_back_if(|entry| entry.base_offset >= offset) {
            if self.unflushed > 0 {
                self.unflushed -= 1;
                self.unflushed_bytes -= entry.bytes.len();
            }
        }
    }

    /// Whether all entries of a chunk are flushed.
    pub(crate) fn has_flushed_chunk(&self, chunk: ChunkId) -> bool {
        self.entries.get(self.first_unflushed()).is_none_or(|entry| entry.chunk > chunk)
    }

    /// Removes the entries up to a chunk. All of them are flushed.
    pub(crate) fn evict_chunk(&mut self, chunk: ChunkId) {
        // Only the first few of many entries are removed. A binary search would read memory that is not in
        // the CPU's cache.
        while self.entries.pop_front_if(|entry| entry.chunk <= chunk).is_some() {}
        assert!(self.unflushed <= self.entries.len(), "an entry that is in no segment stays in memory");
        if self.entries.is_empty() {
            self.entries.shrink_to(0);
        }
    }

    /// Removes the entries before `end`. All of them are in segments.
    pub(crate) fn remove_until(&mut self, end: i64) {
        while self.entries.pop_front_if(|entry| entry.last_offset < end).is_some() {}
        assert!(self.unflushed <= self.entries.len(), "an entry that is in no segment stays in memory");
    }

    pub(crate) fn clear(&mut self) {
        *self = Tail::default();
    }

    /// The first offset in memory.
    fn start(&self) -> Option<i64> {
        self.entries.front().map(|entry| entry.base_offset)
    }

    /// The entries from the one that holds `offset` on, before `until`. `None` if that one is not in memory.
    pub(crate) fn between(&self, offset: i64, until: i64) -> Option<impl Iterator<Item = &TailEntry>> {
        if self.start()? > offset {
            return None;
        }
        let first = self.entries.partition_point(|entry| entry.last_offset < offset);
        Some(self.entries.range(first..).take_while(move |entry| entry.base_offset < until))
    }

    /// Adds the batches of these entries to `read`, which is empty. `None` if there are none.
    pub(crate) fn read(&self, read: &mut ReadBatches, until: i64, max_bytes: usize) -> Option<()> {
        for entry in self.between(read.next_offset, until)? {
            let full = read.bytes + entry.batch_len() > max_bytes || read.batches.len() == MAX_READ_SLICES;
            if full && !read.batches.is_empty() {
                break;
            }
            read.push(entry.batch(), entry.last_offset + 1);
        }
        (!read.batches.is_empty()).then_some(())
    }

    /// The first batch from `from` on and before `until` with a timestamp of at least `timestamp`: its base
    /// offset and its largest timestamp.
    pub(crate) fn find_time(&self, from: i64, until: i64, timestamp: i64) -> Option<(i64, i64)> {
        let first = self.entries.partition_point(|entry| entry.last_offset < from);
        let mut readable = self.entries.range(first..).take_while(|entry| entry.base_offset < until);
        let found = readable.find(|entry| entry.max_timestamp >= timestamp)?;
        // The log may begin inside of the first batch.
        Some((found.base_offset.max(from), found.max_timestamp))
    }
}
