//! The records inside a batch, read from an **uncompressed** records section.
//!
//! ```text
//! length varint | attributes i8 | timestamp delta varlong | offset delta varint
//!   | key length varint (-1 = null) | key | value length varint (-1 = null) | value
//!   | header count varint | per header: key length varint, key, value length varint (-1 = null), value
//! ```
//! Keys, values and headers are slices of the section itself: a caller that holds the section as `Bytes`
//! makes owned ones without a copy by `Bytes::slice_ref`. A record is checked to its last byte before it is
//! handed out.

use super::header::BatchHeader;
use super::varint::{take_i32, take_i64};

/// Why the records of a batch cannot be read further.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record at this index is incomplete, or its length is wrong.
    #[error("record {0} of its batch is malformed")]
    Malformed(i32),
    /// The offset of the record at this index is not after the previous one, or is after the last offset of
    /// the batch.
    #[error("record {0} of its batch has an impossible offset")]
    Offset(i32),
    /// Bytes are left after the last record.
    #[error("{0} bytes follow the last record of a batch")]
    Trailing(usize),
}

/// One record, borrowed from its batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    /// The record's offset, relative to the base offset of the batch.
    pub offset_delta: i32,
    /// The record's timestamp, relative to the base timestamp of the batch, in milliseconds. See
    /// [`Record::timestamp_ms`].
    pub timestamp_delta: i64,
    /// The record's key.
    pub key: Option<&'a [u8]>,
    /// The record's value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// The record's headers.
    pub headers: Headers<'a>,
}

impl Record<'_> {
    /// The record's offset.
    pub fn offset(&self, batch: &BatchHeader) -> i64 {
        batch.base_offset + i64::from(self.offset_delta)
    }

    /// The record's timestamp in Unix milliseconds: its own, or that of the batch if the broker set it.
    pub fn timestamp_ms(&self, batch: &BatchHeader) -> i64 {
        match batch.is_log_append_time() {
            true => batch.max_timestamp,
            false => batch.base_timestamp.wrapping_add(self.timestamp_delta),
        }
    }
}

/// One header of a record. By Kafka's rules its key is UTF-8. It is kept as bytes, because a key that breaks
/// the rule must not make the partition unreadable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header<'a> {
    /// The header's key.
    pub key: &'a [u8],
    /// The header's value.
    pub value: Option<&'a [u8]>,
}

impl<'a> Header<'a> {
    /// A header with a value.
    pub fn new(key: &'a str, value: &'a [u8]) -> Header<'a> {
        Header { key: key.as_bytes(), value: Some(value) }
    }

    /// The header's key as text, with replacement characters where it is not UTF-8.
    pub fn key_lossy(&self) -> std::borrow::Cow<'a, str> {
        String::from_utf8_lossy(self.key)
    }
}

/// Iterates over the headers of a record. The bytes were checked when the record was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Headers<'a> {
    left: usize,
    rest: &'a [u8],
}

impl<'a> Iterator for Headers<'a> {
    type Item = Header<'a>;

    fn next(&mut self) -> Option<Header<'a>> {
        self.left = self.left.checked_sub(1)?;
        Some(take_header(&mut self.rest).expect("headers were checked when their record was read"))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Headers<'_> {}

/// Iterates over the records of a batch. After an error it ends.
#[derive(Debug, Clone)]
pub struct RecordIter<'a> {
    rest: &'a [u8],
    index: i32,
    count: i32,
    last_offset_delta: i32,
    previous_delta: i32,
}

impl<'a> RecordIter<'a> {
    /// The records of the batch with this header. `section` is its
    /// [`records_section`](super::records_section), decompressed.
    pub fn new(header: &BatchHeader, section: &'a [u8]) -> RecordIter<'a> {
        RecordIter {
            rest: section,
            index: 0,
            count: header.record_count,
            last_offset_delta: header.last_offset_delta,
            previous_delta: -1,
        }
    }

    fn read(&mut self) -> Result<Record<'a>, RecordError> {
        let index = self.index;
        let record = take_record(&mut self.rest).ok_or(RecordError::Malformed(index))?;
        if record.offset_delta <= self.previous_delta || record.offset_delta > self.last_offset_delta {
            return Err(RecordError::Offset(index));
        }
        self.previous_delta = record.offset_delta;
        self.index += 1;
        Ok(record)
    }

    fn end(&mut self) {
        self.rest = &[];
        self.index = self.count;
    }
}

impl<'a> Iterator for RecordIter<'a> {
    type Item = Result<Record<'a>, RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.index >= self.count {
            let trailing = self.rest.len();
            self.end();
            return (trailing > 0).then_some(Err(RecordError::Trailing(trailing)));
        }
        let record = self.read();
        if record.is_err() {
            self.end();
        }
        Some(record)
    }
}

impl std::iter::FusedIterator for RecordIter<'_> {}

/// Reads the next record of a section. Its offset is not checked.
pub(super) fn take_record<'a>(rest: &mut &'a [u8]) -> Option<Record<'a>> {
    let mut record = take_bytes(rest)?;
    // Records have no attributes in this format.
    let (_attributes, after) = record.split_first()?;
    record = after;
    let timestamp_delta = take_i64(&mut record)?;
    let offset_delta = take_i32(&mut record)?;
    let key = take_nullable(&mut record)?;
    let value = take_nullable(&mut record)?;
    if record == [0] {
        // Most records end here, without headers.
        return Some(Record {
            offset_delta,
            timestamp_delta,
            key,
            value,
            headers: Headers { left: 0, rest: &[] },
        });
    }
    let headers = take_headers(&mut record)?;
    record.is_empty().then_some(Record { offset_delta, timestamp_delta, key, value, headers })
}

/// Checks the headers once, so that iterating over them later cannot fail.
fn take_headers<'a>(record: &mut &'a [u8]) -> Option<Headers<'a>> {
    let left = usize::try_from(take_i32(record)?).ok()?;
    let start = *record;
    for _ in 0..left {
        take_header(record)?;
    }
    Some(Headers { left, rest: &start[..start.len() - record.len()] })
}

fn take_header<'a>(record: &mut &'a [u8]) -> Option<Header<'a>> {
    Some(Header { key: take_bytes(record)?, value: take_nullable(record)? })
}

#[inline(always)]
fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    take_nullable(rest)?
}

/// Reads a length and that many bytes. The outer `None` means malformed, the inner one null.
#[inline(always)]
fn take_nullable<'a>(rest: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match take_i32(rest)? {
        -1 => Some(None),
        length => {
            let (bytes, after) = rest.split_at_checked(usize::try_from(length).ok()?)?;
            *rest = after;
            Some(Some(bytes))
        }
    }
}
