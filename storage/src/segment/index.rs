//! Completes a segment's index, from its file or by reading the segment.

use ringlog_reactor::fs;
use ringlog_reactor::marks::reached;

use super::partial_index::{FIRST_ENTRY, PartialIndex, SearchStart, UNKNOWN_TIME, push};
use super::read::{Cursor, Found};
use super::{Segment, SegmentError};
use crate::files::layout;
use crate::format::index::{Index, IndexEntry};
use crate::limits::{BLOCK_BYTES, SCAN_READ_BYTES};
use crate::stats::count;

/// The source for completing an index.
#[derive(Clone, Copy)]
enum Source<'a> {
    /// Use the index file, and read the segment for the rest.
    File,
    /// Read only the segment. If there is corruption, the entries of an old index help to continue after it.
    /// They are used only if the segment has a valid entry there.
    Segment { hints: &'a [IndexEntry] },
}

impl Segment {
    /// The position from which to search for `offset`.
    pub(crate) async fn search_start(&self, offset: i64) -> Result<SearchStart, SegmentError> {
        if let Some(start) = self.index.borrow().search_start(offset) {
            return Ok(start);
        }
        self.complete_index(Source::File).await?;
        let first = SearchStart { position: FIRST_ENTRY, base_offset: Some(self.base_offset) };
        Ok(self.index.borrow().search_start(offset).unwrap_or(first))
    }

    /// Rebuilds the index from the segment, if a part of it was loaded from the index file. Returns whether
    /// it was rebuilt.
    pub(crate) async fn distrust_index(&self) -> Result<bool, SegmentError> {
        if !self.index.borrow().from_file {
            return Ok(false);
        }
        reached("index file was wrong");
        let unknown = PartialIndex::from(self.base_offset, self.written(), self.end_offset());
        let hints = self.index.replace(unknown).index.entries;
        self.complete_index(Source::Segment { hints: &hints }).await?;
        Ok(true)
    }

    /// The offset from which to search for the first batch with a timestamp of at least `timestamp`, if there
    /// is one.
    pub(crate) async fn offset_of_time(&self, timestamp: i64) -> Result<Option<i64>, SegmentError> {
        self.complete_index(Source::File).await?;
        Ok(self.index.borrow().offset_of_time(timestamp))
    }

    /// The largest timestamp in the segment; `None` if some batches cannot be read.
    pub(crate) async fn newest_timestamp(&self) -> Result<Option<i64>, SegmentError> {
        let known = |newest: i64| (newest != UNKNOWN_TIME).then_some(newest);
        if !self.index.borrow().is_whole() {
            // Readers need the complete index in memory, but retention needs only this value.
            let file = self.load_index(self.written(), self.end_offset()).await;
            let is_whole = |index: &Index| {
                (index.covered_bytes, index.next_offset) == (self.written(), self.end_offset())
            };
            if let Some(index) = file.filter(is_whole) {
                return Ok(known(index.max_timestamp));
            }
        }
        self.complete_index(Source::File).await?;
        Ok(known(self.index.borrow().index.max_timestamp))
    }

    /// Completes the index: first from its file, if it may be used and is valid, and then by reading the rest
    /// of the segment.
    async fn complete_index(&self, source: Source<'_>) -> Result<(), SegmentError> {
        let _indexing = self.indexing.acquire().await;
        // The index can be replaced during an await, if the segment is sealed or closed. Then the loop runs
        // again.
        while !self.index.borrow().is_whole() {
            self.extend_index_back(source).await?;
        }
        Ok(())
    }

    async fn extend_index_back(&self, source: Source<'_>) -> Result<(), SegmentError> {
        let (position, offset) = {
            let index = self.index.borrow();
            (index.from_position, index.from_offset)
        };
        let (loaded, hints) = match source {
            Source::File => (self.load_index(position, offset).await, &[][..]),
            Source::Segment { hints } => (None, hints),
        };
        let from_file = loaded.is_some();
        reached(if from_file { "index loaded" } else { "index rebuilt" });
        let covered = loaded.as_ref().map_or(FIRST_ENTRY, |index| index.covered_bytes);
        count(match &loaded {
            Some(_) => &self.context.counters.index_loads,
            None => &self.context.counters.index_rebuilds,
        });
        let front = loaded.unwrap_or_else(|| Index::empty(self.base_offset));
        let mut front = self.scan(front, position, hints).await?;
        if front.next_offset < offset {
            // Corruption ended the scan. The batches after it could have any timestamp, so the largest
            // possible one is used: retention keeps the segment, and a search by time reads up to the
            // corruption and reports it.
            front.max_timestamp = UNKNOWN_TIME;
        }
        if self.index.borrow().from_position == position {
            self.index.borrow_mut().prepend(front, from_file);
        }
        if covered < position && self.is_sealed() {
            self.save_index().await;
        }
        Ok(())
    }

    /// The index file, if it is valid and does not go past `position`.
    async fn load_index(&self, position: u64, offset: i64) -> Option<Index> {
        let path = layout::index_file(self.dir(), self.base_offset);
        let bytes = self.context.descriptors.with_one(|| fs::read(&path)).await.ok()?;
        let index = Index::decode(&bytes).ok()?;
        let fits = index.segment_base == self.base_offset
            && index.covered_bytes <= position
            && index.next_offset <= offset;
        fits.then_some(index)
    }

    /// Extends `index` up to `until`. Corruption ends the scan, unless a hint names a position after it.
    async fn scan(&self, mut index: Index, until: u64, hints: &[IndexEntry]) -> Result<Index, SegmentError> {
        let mut cursor = Cursor { position: index.covered_bytes, expected: None };
        let mut len = SCAN_READ_BYTES;
        // At the end of an index file, and after corruption, it is not certain that an entry begins.
        let mut must_be_found = index.covered_bytes > FIRST_ENTRY;
        while cursor.position < until {
            let (bytes, from) = self.read_blocks(cursor.position, len).await?;
            let begun = cursor.position;
            let end = loop {
                match self.step(&bytes, from, &mut cursor) {
                    // The padding may end after `until`.
                    Found::Entry(at, entry) if from + (at as u64) < until => {
                        let header = &entry.header;
                        let offsets = (header.base_offset, header.next_offset());
                        push(&mut index, offsets, header.max_timestamp, from + at as u64, must_be_found);
                        must_be_found = false;
                    }
                    end => break end,
                }
            };
            match end {
                Found::End { need: Some(need) } if cursor.position == begun && len < need => {
                    len = need + BLOCK_BYTES
                }
                Found::End { .. } if cursor.position > begun => len = SCAN_READ_BYTES,
                Found::Damage(_) | Found::End { .. } => {
                    let Some(hint) = hints.iter().find(|hint| u64::from(hint.position) > cursor.position)
                    else {
                        break;
                    };
                    let offset = self.base_offset + i64::from(hint.relative_offset);
                    cursor = Cursor { position: hint.position.into(), expected: Some(offset) };
                    // The timestamps of skipped batches are not known: see `complete_index`.
                    index.max_timestamp = UNKNOWN_TIME;
                    (must_be_found, len) = (true, SCAN_READ_BYTES);
                }
                Found::Entry(..) => break,
            }
        }
        index.covered_bytes = until;
        Ok(index)
    }

    /// Writes the index file if the index is complete. The file is a cache: without it, the segment is read
    /// again later. So it needs no sync, whose failure could lose other changes of the folder.
    pub(crate) async fn save_index(&self) {
        let Some(_working) = self.context.activity.enter() else { return };
        let bytes = {
            let index = self.index.borrow();
            if !index.is_whole() || index.index.entries.is_empty() || self.is_retired() {
                return;
            }
            index.index.encode()
        };
        let path = layout::index_file(self.dir(), self.base_offset);
        if let Err(error) = self.context.descriptors.with_one(|| fs::replace_cache(&path, &bytes)).await {
            tracing::warn!(path = %path.display(), %error, "an index could not be written");
        }
    }
}
