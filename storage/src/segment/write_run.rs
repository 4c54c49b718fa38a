//! A run of entries for a segment: whole blocks, with the same layout as in the segment.

use bytes::Bytes;
use ringlog_protocol::batch::BatchHeader;

use crate::files::blocks::BLOCK_BYTES;

/// The position of an entry in its run, and its fields for the index.
pub(crate) struct WriteEntry {
    pub(crate) at: usize,
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
    pub(crate) max_timestamp: i64,
}

/// Slices that are contiguous in memory, and are written without a copy.
#[derive(Default)]
pub(crate) struct WriteRun {
    pub(crate) pieces: Vec<Bytes>,
    pub(crate) bytes: usize,
    pub(crate) entries: Vec<WriteEntry>,
}

impl WriteRun {
    pub(crate) fn add_entry(&mut self, header: &BatchHeader, at: usize) {
        self.entries.push(WriteEntry {
            at,
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
            max_timestamp: header.max_timestamp,
        });
    }

    /// Whether the run is contiguous and aligned, so that it can be written without a copy.
    pub(crate) fn is_whole(&self) -> bool {
        let mut at = self.pieces.first().map_or(1, |first| first.as_ptr().addr());
        let aligned = at.is_multiple_of(BLOCK_BYTES) && self.bytes.is_multiple_of(BLOCK_BYTES);
        let end = at + self.bytes;
        let in_row = self.pieces.iter().filter(|piece| !piece.is_empty()).all(|piece| {
            let follows = piece.as_ptr().addr() == at;
            at += piece.len();
            follows
        });
        aligned && in_row && at == end
    }

    pub(crate) fn first_offset(&self) -> i64 {
        self.entries.first().expect("a run has an entry").base_offset
    }

    /// The offset after the last record.
    pub(crate) fn next_offset(&self) -> i64 {
        self.entries.last().expect("a run has an entry").last_offset + 1
    }
}
