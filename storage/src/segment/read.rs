//! Reads entries from a segment: large aligned reads, with all checks, and without copies.

use bytes::Bytes;
use ringlog_reactor::marks::{mutant, reached};

use super::{SearchStart, Segment, SegmentError};
use crate::files::reading::retried;
use crate::format::entry::{Entry, EntryError, entry_start, is_padding};
use crate::format::envelope::ENVELOPE_BYTES;
use crate::limits::{BLOCK_BYTES, round_up};
use crate::stats::{add, count};

const BLOCK: u64 = BLOCK_BYTES as u64;

/// A batch that was read.
#[derive(Debug, Clone)]
pub(crate) struct ReadEntry {
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
    pub(crate) batch: Bytes,
}

/// Consecutive batches.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReadRun {
    pub(crate) entries: Vec<ReadEntry>,
    /// The position after the last entry. There may be padding before the next one.
    pub(crate) next_position: u64,
    /// The size of the buffer that the entries keep allocated.
    pub(crate) bytes: usize,
}

/// The position of a walk through entries.
pub(super) struct Cursor {
    pub(super) position: u64,
    /// The expected base offset of the next entry, if it is known.
    pub(super) expected: Option<i64>,
}

/// The result of one step of a walk.
pub(super) enum Found {
    /// An entry at this position in the buffer. The cursor is after it.
    Entry(usize, Entry),
    /// The end of the buffer. `need` is the length of the entry that begins there, if there is one.
    End { need: Option<usize> },
    /// The next entry of this segment is not at the cursor.
    Damage(String),
}

/// The message for a batch whose CRC does not match.
pub(super) const UNSOUND_BODY: &str = "the batch's checksum does not match";

impl Segment {
    /// Reads from `start` to the batch that holds `offset`, and as many batches after it as a read of
    /// `read_bytes` returns. Corruption after that batch is reported by a later read.
    pub(crate) async fn read_run(
        &self,
        start: SearchStart,
        offset: i64,
        read_bytes: usize,
    ) -> Result<ReadRun, SegmentError> {
        let mut cursor = Cursor { position: start.position, expected: start.base_offset };
        let mut len = read_bytes;
        loop {
            let (bytes, from) = self.read_blocks(cursor.position, len).await?;
            let (run, end) = self.parse(&bytes, from, &mut cursor, offset);
            if !run.entries.is_empty() {
                return Ok(ReadRun { bytes: bytes.len(), next_position: cursor.position, ..run });
            }
            match end {
                Found::End { need: Some(need) } => {
                    reached("entry over the end of a cold read");
                    len = (cursor.position % BLOCK) as usize + need;
                    if cursor.position - cursor.position % BLOCK + len as u64 > self.written() {
                        return Err(SegmentError::Damaged("an entry ends after the segment".to_owned()));
                    }
                }
                Found::End { need: None } => len = read_bytes,
                Found::Damage(reason) => {
                    let reason = format!("{reason} at byte {} of the segment", cursor.position);
                    return Err(SegmentError::Damaged(reason));
                }
                Found::Entry(..) => unreachable!("a walk does not end at an entry"),
            }
        }
    }

    /// How many bytes background work may read or write in its next step: at most `most`.
    pub(crate) fn step_bytes(&self, most: usize) -> usize {
        self.context.pace.step(most)
    }

    /// Reads whole blocks around `position`: at least `len` bytes, if the segment has them. Returns them and
    /// the position of the first.
    pub(super) async fn read_blocks(&self, position: u64, len: usize) -> Result<(Bytes, u64), SegmentError> {
        let from = position - position % BLOCK;
        let written = self.written();
        // Corruption of the complete file is reported first.
        let file = self.file().await?;
        if position >= written {
            return Err(SegmentError::Damaged("the segment ends before the offset".to_owned()));
        }
        let len = round_up(len).min((written - from) as usize);
        let in_steps = || async {
            let mut read = ringlog_reactor::aligned(len);
            loop {
                let done = read.len();
                let step = self.step_bytes(len - done);
                read = file.read_at(read, from + done as u64, step).await?;
                if read.len() == len || read.len() < done + step {
                    return Ok(read);
                }
            }
        };
        let read = retried(in_steps).await?;
        reached("cold read");
        count(&self.context.counters.cold_reads);
        add(&self.context.counters.cold_bytes, read.len() as u64);
        if read.len() < len {
            return Err(SegmentError::Damaged(format!(
                "the segment file has {} bytes, but {written} were written",
                from + read.len() as u64
            )));
        }
        Ok((read.freeze(), from))
    }

    fn parse(&self, bytes: &Bytes, from: u64, cursor: &mut Cursor, offset: i64) -> (ReadRun, Found) {
        let mut run = ReadRun::default();
        loop {
            let before = cursor.position;
            let (at, entry) = match self.step(bytes, from, cursor) {
                Found::Entry(at, entry) => (at, entry),
                end => return (run, end),
            };
            if entry.header.last_offset() < offset {
                continue;
            }
            if run.entries.is_empty() && entry.header.base_offset > offset {
                return (run, Found::Damage(format!("offset {offset} is missing from the segment")));
            }
            // The batches before the offset are not returned, so their bodies are not checked.
            if !entry.body_is_sound(&bytes[at..]) && !mutant("read-crc-unchecked") {
                cursor.position = before;
                return (run, Found::Damage(UNSOUND_BODY.to_owned()));
            }
            run.entries.push(ReadEntry {
                base_offset: entry.header.base_offset,
                last_offset: entry.header.last_offset(),
                batch: bytes.slice(at + ENVELOPE_BYTES..at + entry.len()),
            });
        }
    }

    /// Moves the cursor to the next entry in `bytes`, which begin at position `from`. Bodies are not checked.
    pub(super) fn step(&self, bytes: &[u8], from: u64, cursor: &mut Cursor) -> Found {
        loop {
            cursor.position = entry_start(cursor.position);
            let at = (cursor.position - from) as usize;
            let rest = bytes.get(at..).unwrap_or_default();
            if rest.is_empty() {
                return Found::End { need: None };
            }
            if is_padding(rest) {
                cursor.position += BLOCK - cursor.position % BLOCK;
                continue;
            }
            return match Entry::decode(rest) {
                Ok(entry) => self.accept(entry, at, cursor),
                Err(EntryError::Short { need }) => Found::End { need: Some(need) },
                Err(error) => Found::Damage(error.to_string()),
            };
        }
    }

    fn accept(&self, entry: Entry, at: usize, cursor: &mut Cursor) -> Found {
        if let Some(reason) = self.mismatch(&entry, cursor) {
            return Found::Damage(reason);
        }
        cursor.expected = Some(entry.header.next_offset());
        cursor.position += entry.len() as u64;
        Found::Entry(at, entry)
    }

    /// Why an entry cannot be the next one at the cursor; `None` if it is.
    fn mismatch(&self, entry: &Entry, cursor: &Cursor) -> Option<String> {
        if entry.id() != self.context.id {
            return Some(format!("there is an entry of {}", entry.id()));
        }
        let base = entry.header.base_offset;
        if base < self.base_offset || cursor.expected.is_some_and(|expected| base != expected) {
            return Some(format!("an entry at offset {base} is out of order"));
        }
        // The entry may be an old entry from before the last start that was never acknowledged.
        (base >= self.end_offset()).then(|| format!("an entry at offset {base} is after the segment's end"))
    }
}
