//! Reads all entries of a segment in order, with all checks. Recovery and offline checks use it.
//!
//! It reads only the segment file, and not the index.

use std::io;

use ringlog_protocol::batch::{BatchHeader, Marker};

use super::read::{Cursor, Found, UNSOUND_BODY};
use super::{Segment, SegmentError};
use crate::format::envelope::{ENVELOPE_BYTES, EntryKind};
use crate::limits::{BLOCK_BYTES, COLD_READ_BYTES};

/// A valid entry of the segment.
pub(crate) struct WalkedEntry {
    /// The position of its envelope.
    pub(crate) position: u64,
    /// The position after the batch.
    pub(crate) end: u64,
    pub(crate) kind: EntryKind,
    pub(crate) header: BatchHeader,
    /// The transaction marker, if the batch is one.
    pub(crate) marker: Option<Marker>,
    /// Whether the batch's CRC matches.
    pub(crate) sound: bool,
}

/// Why a walk did not reach the end of the segment.
#[derive(Debug)]
pub(crate) enum WalkError {
    Io(io::Error),
    /// There is no valid entry for `offset` at `position`.
    Damaged {
        position: u64,
        offset: i64,
        reason: String,
    },
}

impl WalkedEntry {
    /// The corruption of the batch, if its CRC does not match.
    pub(crate) fn damage(&self) -> Option<WalkError> {
        let (position, offset) = (self.position, self.header.base_offset);
        (!self.sound).then(|| WalkError::Damaged { position, offset, reason: UNSOUND_BODY.to_owned() })
    }
}

impl Segment {
    /// Calls `see` for every entry from `position` on, where the entry at `offset` begins. Returns the
    /// position after the last one. A batch with a corrupt body does not end the walk.
    pub(crate) async fn walk(
        &self,
        position: u64,
        offset: i64,
        see: &mut dyn FnMut(&WalkedEntry),
    ) -> Result<u64, WalkError> {
        // A corrupt header is reported at position 0.
        self.file().await.map_err(|error| walk_error(error, 0, offset))?;
        let mut cursor = Cursor { position, expected: Some(offset) };
        let mut len = COLD_READ_BYTES;
        while let Some(offset) = cursor.expected.filter(|offset| *offset < self.end_offset()) {
            let read = self.read_blocks(cursor.position, len).await;
            let (bytes, from) = read.map_err(|error| walk_error(error, cursor.position, offset))?;
            len = COLD_READ_BYTES;
            match self.see_all(&bytes, from, &mut cursor, see) {
                Found::Damage(reason) => return Err(damaged(&cursor, reason)),
                Found::End { need: Some(need) } if cursor.position + need as u64 > self.written() => {
                    return Err(damaged(&cursor, "an entry ends after the segment".to_owned()));
                }
                Found::End { need: Some(need) } => len = len.max(need + BLOCK_BYTES),
                Found::End { need: None } | Found::Entry(..) => {}
            }
        }
        Ok(cursor.position)
    }

    /// Walks a segment whose end is not known. It stops at the first entry that does not follow the
    /// one before it.
    pub(crate) async fn walk_on(
        &self,
        position: u64,
        offset: i64,
        see: &mut dyn FnMut(&WalkedEntry),
    ) -> io::Result<()> {
        let mut cursor = Cursor { position, expected: Some(offset) };
        let mut len = COLD_READ_BYTES;
        while cursor.position < self.written() {
            let (bytes, from) = match self.read_blocks(cursor.position, len).await {
                Ok(read) => read,
                Err(SegmentError::Io(error)) => return Err(error),
                Err(SegmentError::Damaged(_)) => return Ok(()),
            };
            let before = cursor.expected;
            len = match self.see_all(&bytes, from, &mut cursor, see) {
                Found::End { need: Some(need) } if cursor.position + need as u64 <= self.written() => {
                    COLD_READ_BYTES.max(need + BLOCK_BYTES)
                }
                Found::End { need: None } if cursor.expected != before => COLD_READ_BYTES,
                Found::End { .. } | Found::Damage(_) | Found::Entry(..) => return Ok(()),
            };
        }
        Ok(())
    }

    /// Reads the entries in `bytes`, up to the last entry of the segment.
    fn see_all(
        &self,
        bytes: &[u8],
        from: u64,
        cursor: &mut Cursor,
        see: &mut dyn FnMut(&WalkedEntry),
    ) -> Found {
        loop {
            let found = self.step(bytes, from, cursor);
            let Found::Entry(at, entry) = &found else { return found };
            let (position, header, kind) = (from + *at as u64, entry.header, entry.envelope.kind);
            let end = position + entry.len() as u64;
            let entry_bytes = &bytes[*at..*at + entry.len()];
            let marker = Marker::read(&header, &entry_bytes[ENVELOPE_BYTES..]);
            see(&WalkedEntry {
                position,
                end,
                kind,
                header,
                marker,
                sound: entry.body_is_sound(entry_bytes),
            });
            if header.next_offset() >= self.end_offset() {
                return found;
            }
        }
    }
}

fn damaged(cursor: &Cursor, reason: String) -> WalkError {
    WalkError::Damaged { position: cursor.position, offset: cursor.expected.unwrap_or(0), reason }
}

fn walk_error(error: SegmentError, position: u64, offset: i64) -> WalkError {
    match error {
        SegmentError::Io(error) => WalkError::Io(error),
        SegmentError::Damaged(reason) => WalkError::Damaged { position, offset, reason },
    }
}
