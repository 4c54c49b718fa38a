//! The index of a segment in memory.
//!
//! Invariant: the index covers the bytes from `from_position` to `covered_bytes`, which contain complete
//! flushes. It is complete when it begins after the segment's header.

use crate::format::index::{Index, IndexEntry};
use crate::limits::{BLOCK_BYTES, INDEX_INTERVAL_BYTES};

/// Used as the largest timestamp if a part of the segment cannot be read.
pub(super) const UNKNOWN_TIME: i64 = i64::MAX;
pub(super) const FIRST_ENTRY: u64 = BLOCK_BYTES as u64;

/// An index that may not cover the beginning of the segment.
pub(crate) struct PartialIndex {
    pub(super) index: Index,
    pub(super) from_position: u64,
    pub(super) from_offset: i64,
    /// A part of the index was read from a file, which may be wrong.
    pub(super) from_file: bool,
}

/// The position from which to search a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SearchStart {
    /// The beginning of an entry, or of padding before one.
    pub(crate) position: u64,
    /// The base offset of that entry, if it is known.
    pub(crate) base_offset: Option<i64>,
}

impl PartialIndex {
    /// The complete index of an empty segment.
    pub(super) fn empty(base_offset: i64) -> PartialIndex {
        PartialIndex::from(base_offset, FIRST_ENTRY, base_offset)
    }

    /// An index that covers nothing before `position`.
    pub(super) fn from(base_offset: i64, position: u64, offset: i64) -> PartialIndex {
        let index = Index { covered_bytes: position, next_offset: offset, ..Index::empty(base_offset) };
        PartialIndex { index, from_position: position, from_offset: offset, from_file: false }
    }

    pub(super) fn is_whole(&self) -> bool {
        self.from_position == FIRST_ENTRY
    }

    /// Adds the next batch, at `position`. `offsets` has its base offset and the next one.
    pub(super) fn push(&mut self, offsets: (i64, i64), max_timestamp: i64, position: u64) {
        push(&mut self.index, offsets, max_timestamp, position, false);
    }

    pub(super) fn cover(&mut self, position: u64) {
        assert!(position >= self.index.covered_bytes, "the covered bytes only grow");
        self.index.covered_bytes = position;
    }

    /// The position from which to search for `offset`, at or before the entry that holds it. `None` if the
    /// index does not cover it.
    pub(super) fn search_start(&self, offset: i64) -> Option<SearchStart> {
        if offset < self.from_offset && !self.is_whole() {
            return None;
        }
        let base = self.index.segment_base;
        let entry = self.index.entry_at_or_before(offset);
        let first = SearchStart { position: self.from_position, base_offset: Some(self.from_offset) };
        Some(entry.map_or(first, |entry| SearchStart {
            position: u64::from(entry.position),
            base_offset: Some(base + i64::from(entry.relative_offset)),
        }))
    }

    /// The offset from which to search for the first batch with a timestamp of at least `timestamp`. `None`
    /// if the segment has no such batch. The index must be complete.
    pub(super) fn offset_of_time(&self, timestamp: i64) -> Option<i64> {
        if self.index.max_timestamp < timestamp {
            return None;
        }
        let after = self.index.entries.partition_point(|entry| entry.timestamp_before < timestamp);
        let entry = after.checked_sub(1).map(|at| &self.index.entries[at]);
        let base = self.index.segment_base;
        Some(entry.map_or(base, |entry| base + i64::from(entry.relative_offset)))
    }

    /// Adds the index of the part before this one.
    pub(super) fn prepend(&mut self, front: Index, from_file: bool) {
        self.from_file = from_file;
        let mut entries = front.entries;
        entries.extend(self.index.entries.iter().map(|entry| IndexEntry {
            timestamp_before: entry.timestamp_before.max(front.max_timestamp),
            ..*entry
        }));
        self.index.entries = entries;
        self.index.max_timestamp = self.index.max_timestamp.max(front.max_timestamp);
        self.from_position = FIRST_ENTRY;
        self.from_offset = self.index.segment_base;
    }
}

pub(super) fn push(
    index: &mut Index,
    (base_offset, next_offset): (i64, i64),
    max_timestamp: i64,
    position: u64,
    must_be_found: bool,
) {
    let far =
        |last: &IndexEntry| must_be_found || position - u64::from(last.position) >= INDEX_INTERVAL_BYTES;
    if index.entries.last().is_none_or(far) {
        let relative = base_offset - index.segment_base;
        index.entries.push(IndexEntry {
            relative_offset: u32::try_from(relative).expect("a segment rolls before its offsets need more"),
            position: u32::try_from(position).expect("a segment rolls before its positions need more"),
            timestamp_before: index.max_timestamp,
        });
    }
    index.next_offset = next_offset;
    // A producer can send any timestamp, but `UNKNOWN_TIME` has a special meaning.
    index.max_timestamp = index.max_timestamp.max(max_timestamp.min(UNKNOWN_TIME - 1));
}
