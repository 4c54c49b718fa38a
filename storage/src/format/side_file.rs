//! A side file: a header, and the entries that a cut has removed from a log, without padding between them.
//!
//! Invariant: [`SideFileReader`] returns only batches with correct checksums, in the order of their offsets,
//! and reports every offset of the header that it does not return. Tested by `fuzz_side_file`.

use std::io::{self, Read};
use std::ops::Range;

use bytes::{Buf, Bytes, BytesMut};
use ringlog_protocol::TopicName;
use ringlog_protocol::batch::BatchHeader;
use ringlog_protocol::limits::MAX_TOPIC_NAME;

use super::entry::{Entry, EntryError};
use super::envelope::ENVELOPE_BYTES;
use super::fields::{FormatError, i64_at, put, u32_at, u64_at};
use crate::types::PartitionId;

/// Bytes of the header before the topic's name.
pub const FIXED_BYTES: usize = 60;
/// The first four bytes: "RLSD".
pub const MAGIC: u32 = u32::from_le_bytes(*b"RLSD");
/// The version of this format. A file with another version is refused.
pub const FORMAT_VERSION: u32 = 1;

const MAGIC_AT: usize = 0;
const VERSION: usize = 4;
const TOPIC: usize = 8;
const PARTITION: usize = 16;
const NAME_LENGTH: usize = 20;
const FIRST_OFFSET: usize = 24;
const END_OFFSET: usize = 32;
const HIGH_WATERMARK: usize = 40;
const KEPT_AT: usize = 48;
const CRC: usize = 56;

const _: () = assert!(CRC + 4 == FIXED_BYTES);

/// The minimum size of one read from the source, in bytes.
const READ_BYTES: usize = 64 << 10;

/// The fields of a side file's header.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SideFileHeader {
    /// The partition.
    pub id: PartitionId,
    /// The name of its topic.
    pub topic_name: String,
    /// The offsets of the batches in the file.
    pub offsets: Range<i64>,
    /// The high watermark of the replica. Records below it were acknowledged; later ones may have been.
    pub high_watermark: i64,
    /// When the file was written, in Unix milliseconds.
    pub kept_at_ms: i64,
}

impl SideFileHeader {
    /// Encodes the header as it is stored on disk.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = [&[0; FIXED_BYTES], self.topic_name.as_bytes()].concat();
        put(&mut out, MAGIC_AT, &MAGIC.to_le_bytes());
        put(&mut out, VERSION, &FORMAT_VERSION.to_le_bytes());
        put(&mut out, TOPIC, &self.id.topic.to_le_bytes());
        put(&mut out, PARTITION, &self.id.partition.to_le_bytes());
        put(&mut out, NAME_LENGTH, &(self.topic_name.len() as u32).to_le_bytes());
        put(&mut out, FIRST_OFFSET, &self.offsets.start.to_le_bytes());
        put(&mut out, END_OFFSET, &self.offsets.end.to_le_bytes());
        put(&mut out, HIGH_WATERMARK, &self.high_watermark.to_le_bytes());
        put(&mut out, KEPT_AT, &self.kept_at_ms.to_le_bytes());
        let crc = checksum(&out);
        put(&mut out, CRC, &crc.to_le_bytes());
        out
    }

    /// Reads the header at the front of a side file.
    pub fn decode(bytes: &[u8]) -> Result<SideFileHeader, FormatError> {
        let fixed = bytes.first_chunk::<FIXED_BYTES>().ok_or(FormatError::Short)?;
        if u32_at(fixed, MAGIC_AT) != MAGIC {
            return Err(FormatError::Magic);
        }
        let name_bytes = u32_at(fixed, NAME_LENGTH) as usize;
        if name_bytes > MAX_TOPIC_NAME {
            return Err(FormatError::Field("length of the name"));
        }
        let header = bytes.get(..FIXED_BYTES + name_bytes).ok_or(FormatError::Short)?;
        if checksum(header) != u32_at(header, CRC) {
            return Err(FormatError::Checksum);
        }
        if u32_at(header, VERSION) != FORMAT_VERSION {
            return Err(FormatError::Version { found: u32_at(header, VERSION), known: FORMAT_VERSION });
        }
        let name = str::from_utf8(&header[FIXED_BYTES..]).ok().filter(|name| TopicName::check(name).is_ok());
        let offsets = i64_at(header, FIRST_OFFSET)..i64_at(header, END_OFFSET);
        if offsets.start < 0 || offsets.is_empty() {
            return Err(FormatError::Field("offsets"));
        }
        Ok(SideFileHeader {
            id: PartitionId { topic: u64_at(header, TOPIC), partition: u32_at(header, PARTITION) },
            topic_name: name.ok_or(FormatError::Field("name"))?.to_owned(),
            offsets,
            high_watermark: i64_at(header, HIGH_WATERMARK),
            kept_at_ms: i64_at(header, KEPT_AT),
        })
    }
}

fn checksum(header: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&header[..CRC]), &header[FIXED_BYTES..])
}

/// A part of a side file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SideItem {
    /// A batch with correct checksums: its partition, its header and all its bytes.
    Batch(PartitionId, BatchHeader, Bytes),
    /// These offsets cannot be read, because the file is corrupt or too short.
    Lost(Range<i64>),
}

/// Reads a side file with bounded memory. After a corrupt part it continues at the next valid entry.
pub struct SideFileReader<R> {
    source: R,
    buffer: BytesMut,
    header: Result<SideFileHeader, FormatError>,
    /// The partition and its next offset. Without a header, they are unknown before the first entry.
    next: Option<(PartitionId, i64)>,
}

impl<R: Read> SideFileReader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// The errors of `source`.
    pub fn new(source: R) -> io::Result<SideFileReader<R>> {
        let mut reader =
            SideFileReader { source, buffer: BytesMut::new(), header: Err(FormatError::Short), next: None };
        reader.fill(FIXED_BYTES + MAX_TOPIC_NAME)?;
        reader.header = SideFileHeader::decode(&reader.buffer);
        if let Ok(header) = &reader.header {
            reader.buffer.advance(FIXED_BYTES + header.topic_name.len());
            reader.next = Some((header.id, header.offsets.start));
        }
        Ok(reader)
    }

    /// The header. If it is corrupt, the batches can still be read, but a loss at either end is not noticed.
    pub fn header(&self) -> Result<&SideFileHeader, FormatError> {
        self.header.as_ref().map_err(|error| *error)
    }

    /// The next part. `None` at the end.
    ///
    /// # Errors
    /// The errors of the source.
    pub fn read(&mut self) -> io::Result<Option<SideItem>> {
        loop {
            let entry = match Entry::decode(&self.buffer) {
                Ok(entry) => entry,
                Err(EntryError::Short { need }) if self.fill(need)? => continue,
                Err(EntryError::Short { .. }) => {
                    let end = self.header.as_ref().map_or(0, |header| header.offsets.end);
                    return Ok(self.lose_until(end));
                }
                Err(_) => {
                    self.buffer.advance(1);
                    continue;
                }
            };
            let (id, header) = (entry.id(), entry.header);
            let (own, next) = *self.next.get_or_insert((id, header.base_offset));
            if id != own || header.base_offset < next || !entry.body_is_sound(&self.buffer) {
                self.buffer.advance(entry.len());
                continue;
            }
            if let Some(lost) = self.lose_until(header.base_offset) {
                return Ok(Some(lost));
            }
            self.next = Some((id, header.next_offset()));
            let batch = self.buffer.split_to(entry.len()).split_off(ENVELOPE_BYTES);
            return Ok(Some(SideItem::Batch(id, header, batch.freeze())));
        }
    }

    fn lose_until(&mut self, end: i64) -> Option<SideItem> {
        let (_, next) = self.next.as_mut().filter(|(_, next)| *next < end)?;
        Some(SideItem::Lost(std::mem::replace(next, end)..end))
    }

    /// Reads until the buffer has `need` bytes. False if the source ends before that.
    fn fill(&mut self, need: usize) -> io::Result<bool> {
        let mut more = Vec::new();
        let wanted = need.saturating_sub(self.buffer.len()).max(READ_BYTES);
        self.source.by_ref().take(wanted as u64).read_to_end(&mut more)?;
        self.buffer.extend_from_slice(&more);
        Ok(self.buffer.len() >= need)
    }
}
