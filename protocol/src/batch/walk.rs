//! Checks all records of a batch without creating them. A broker does this before it assigns offsets.
//!
//! Invariant: a batch passes exactly if [`RecordIter`](super::RecordIter) can read all its records, a reader
//! needs at most [`MAX_UNPACKED_BYTES`] for them, and no record is later than the largest timestamp in the
//! header. Otherwise a search by time would miss that record. Tested by `fuzz_records`.
//!
//! The bytes come one after the other from a `Source`: a slice, or a codec that decompresses step by step.
//! Nothing is allocated.

use super::header::{BatchHeader, NO_TIMESTAMP};
use super::varint::{self, zigzag_to_i64};
use crate::limits::{MAX_UNPACKED_BYTES, UNPACKED_HEADER_BYTES, UNPACKED_NAME_FACTOR, UNPACKED_RECORD_BYTES};

/// What is wrong with a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordFault {
    /// The length is malformed or negative.
    #[error("has an impossible length")]
    Length,
    /// The attributes are missing.
    #[error("is too short for a record")]
    Attributes,
    /// The timestamp delta is malformed.
    #[error("has a malformed timestamp delta")]
    Timestamp,
    /// The timestamp is later than the largest one in the header, which readers use to search by time.
    #[error("has a timestamp later than the largest that the batch states")]
    LaterThanLargest,
    /// The offset delta is malformed.
    #[error("has a malformed offset delta")]
    OffsetDelta,
    /// The offset delta is not after the previous one, or is after the last one of the batch.
    #[error("has an offset delta that is not after the one before it, or is past the batch's last")]
    Order,
    /// The length of the key is malformed or too large for the record.
    #[error("has a key that does not fit into the record")]
    Key,
    /// The length of the value is malformed or too large for the record.
    #[error("has a value that does not fit into the record")]
    Value,
    /// A header is malformed or too large for the record.
    #[error("has headers that do not fit into the record")]
    Headers,
    /// The record has more bytes than its fields.
    #[error("is longer than its content")]
    LeftOver,
}

/// Why the records of a batch cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordsError {
    /// One record is malformed. The first record has index 0.
    #[error("record {index} of {count} {fault}")]
    Record {
        /// The index of the record.
        index: i32,
        /// The number of records in the header.
        count: i32,
        /// What is wrong.
        fault: RecordFault,
    },
    /// There are fewer records than the header states.
    #[error("the batch states {count} records and has {found}")]
    Missing {
        /// The number of records found.
        found: i32,
        /// The number of records in the header.
        count: i32,
    },
    /// There are more bytes after the last record.
    #[error("bytes follow the last of the batch's {0} records")]
    Trailing(i32),
    /// The records would take too much memory in a reader.
    #[error(
        "the batch's records and headers would take a reader more than {MAX_UNPACKED_BYTES} bytes; send fewer in one batch"
    )]
    TooMany,
    /// The records have too many bytes after decompression.
    #[error("the batch unpacks to more than {0} bytes")]
    TooLarge(usize),
    /// The records cannot be decompressed.
    #[error("the batch's records cannot be unpacked: {0}")]
    Packed(String),
}

/// The result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Walked {
    /// The earliest timestamp in Unix milliseconds. `None` if no record has one.
    pub earliest_ms: Option<i64>,
    /// Whether a record has no key.
    pub lacks_key: bool,
    /// Whether a record has the largest timestamp that the header states.
    pub has_largest: bool,
}

/// Checks an uncompressed records section, whose batch has this header. `None` if that takes more than
/// `steps` steps: one for each record, and one for each header of a record.
pub fn check_records(
    header: &BatchHeader,
    section: &[u8],
    steps: usize,
) -> Result<Option<Walked>, RecordsError> {
    let mut source = Slice { rest: section };
    Walk::new(header, steps).run(&mut source)
}

/// The source of the bytes that are checked.
pub(crate) trait Source {
    /// The next byte. `None` at the end or after an error.
    fn byte(&mut self) -> Option<u8>;
    /// Skips bytes. `None` if there are too few.
    fn skip(&mut self, bytes: usize) -> Option<()>;
}

struct Slice<'a> {
    rest: &'a [u8],
}

impl Source for Slice<'_> {
    #[inline(always)]
    fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(*first)
    }

    #[inline(always)]
    fn skip(&mut self, bytes: usize) -> Option<()> {
        self.rest = self.rest.get(bytes..)?;
        Some(())
    }
}

/// The bytes of one record. It returns no byte after the record's end.
struct Content<'s, S> {
    source: &'s mut S,
    left: usize,
}

impl<S: Source> Source for Content<'_, S> {
    #[inline(always)]
    fn byte(&mut self) -> Option<u8> {
        self.left = self.left.checked_sub(1)?;
        self.source.byte()
    }

    #[inline(always)]
    fn skip(&mut self, bytes: usize) -> Option<()> {
        self.left = self.left.checked_sub(bytes)?;
        self.source.skip(bytes)
    }
}

/// The state of a check.
pub(crate) struct Walk {
    count: i32,
    last_offset_delta: i32,
    base_timestamp: i64,
    max_timestamp: i64,
    previous_delta: i32,
    earliest_ms: i64,
    lacks_key: bool,
    has_largest: bool,
    /// The number of steps left.
    steps: usize,
    /// The memory that a reader may still use, in bytes.
    memory: usize,
}

/// Why a record was not accepted.
enum Stop {
    Fault(RecordFault),
    /// There are no more bytes.
    Missing,
    TooMany,
    OutOfSteps,
}

impl From<RecordFault> for Stop {
    fn from(fault: RecordFault) -> Stop {
        Stop::Fault(fault)
    }
}

impl Walk {
    pub(crate) fn new(header: &BatchHeader, steps: usize) -> Walk {
        Walk {
            count: header.record_count,
            last_offset_delta: header.last_offset_delta,
            base_timestamp: header.base_timestamp,
            max_timestamp: header.max_timestamp,
            previous_delta: -1,
            earliest_ms: i64::MAX,
            lacks_key: false,
            has_largest: false,
            steps,
            memory: MAX_UNPACKED_BYTES,
        }
    }

    /// Checks all records. An error of the source looks like its end, so the caller must ask the source
    /// afterwards.
    pub(crate) fn run(mut self, source: &mut impl Source) -> Result<Option<Walked>, RecordsError> {
        let count = self.count;
        for index in 0..count {
            match self.record(source) {
                Ok(()) => {}
                Err(Stop::Fault(fault)) => return Err(RecordsError::Record { index, count, fault }),
                Err(Stop::Missing) => return Err(RecordsError::Missing { found: index, count }),
                Err(Stop::TooMany) => return Err(RecordsError::TooMany),
                Err(Stop::OutOfSteps) => return Ok(None),
            }
        }
        if source.byte().is_some() {
            return Err(RecordsError::Trailing(count));
        }
        let earliest_ms = (self.earliest_ms != i64::MAX).then_some(self.earliest_ms);
        Ok(Some(Walked { earliest_ms, lacks_key: self.lacks_key, has_largest: self.has_largest }))
    }

    #[inline(always)]
    fn record(&mut self, source: &mut impl Source) -> Result<(), Stop> {
        self.step(UNPACKED_RECORD_BYTES)?;
        let first = source.byte().ok_or(Stop::Missing)?;
        let length = varint_after(first, source).ok_or(RecordFault::Length)?;
        let left = usize::try_from(length).map_err(|_| RecordFault::Length)?;
        let mut record = Content { source, left };
        // Records have no attributes in this format.
        record.byte().ok_or(RecordFault::Attributes)?;
        let timestamp_delta = varlong(&mut record).ok_or(RecordFault::Timestamp)?;
        let offset_delta = varint(&mut record).ok_or(RecordFault::OffsetDelta)?;
        self.lacks_key |= skip_nullable(&mut record).ok_or(RecordFault::Key)?;
        skip_nullable(&mut record).ok_or(RecordFault::Value)?;
        let headers = varint(&mut record).ok_or(RecordFault::Headers)?;
        for _ in 0..u32::try_from(headers).map_err(|_| RecordFault::Headers)? {
            self.header(&mut record)?;
        }
        if record.left > 0 {
            return Err(RecordFault::LeftOver.into());
        }
        if offset_delta <= self.previous_delta || offset_delta > self.last_offset_delta {
            return Err(RecordFault::Order.into());
        }
        self.previous_delta = offset_delta;
        let timestamp = self.base_timestamp.wrapping_add(timestamp_delta);
        if timestamp > self.max_timestamp {
            return Err(RecordFault::LaterThanLargest.into());
        }
        self.has_largest |= timestamp == self.max_timestamp;
        if timestamp < self.earliest_ms && timestamp != NO_TIMESTAMP {
            self.earliest_ms = timestamp;
        }
        Ok(())
    }

    fn header(&mut self, record: &mut impl Source) -> Result<(), Stop> {
        let name = varint(record).and_then(|length| usize::try_from(length).ok());
        let name = name.ok_or(RecordFault::Headers)?;
        record.skip(name).ok_or(RecordFault::Headers)?;
        skip_nullable(record).ok_or(RecordFault::Headers)?;
        self.step(UNPACKED_HEADER_BYTES + UNPACKED_NAME_FACTOR * name)
    }

    /// Counts one step, and the memory that it takes in a reader.
    #[inline(always)]
    fn step(&mut self, unpacked: usize) -> Result<(), Stop> {
        self.memory = self.memory.checked_sub(unpacked).ok_or(Stop::TooMany)?;
        self.steps = self.steps.checked_sub(1).ok_or(Stop::OutOfSteps)?;
        Ok(())
    }
}

/// Skips a length and that many bytes. Returns whether the length is -1, which means null.
#[inline(always)]
fn skip_nullable(source: &mut impl Source) -> Option<bool> {
    match varint(source)? {
        -1 => Some(true),
        length => source.skip(usize::try_from(length).ok()?).map(|()| false),
    }
}

#[inline(always)]
fn varint(source: &mut impl Source) -> Option<i32> {
    let first = source.byte()?;
    varint_after(first, source)
}

/// Reads the rest of a number of at most five bytes and 32 bits, after its first byte.
#[inline(always)]
fn varint_after(first: u8, source: &mut impl Source) -> Option<i32> {
    if first < 0x80 {
        return Some(varint::short(u16::from(first)));
    }
    let second = source.byte()?;
    if second < 0x80 {
        return Some(varint::of_two(first, second));
    }
    i32::try_from(number_after([first, second], source, 5)?).ok()
}

#[inline(always)]
fn varlong(source: &mut impl Source) -> Option<i64> {
    let first = source.byte()?;
    if first < 0x80 {
        return Some(i64::from(varint::short(u16::from(first))));
    }
    let second = source.byte()?;
    if second < 0x80 {
        return Some(i64::from(varint::of_two(first, second)));
    }
    number_after([first, second], source, 10)
}

/// Reads the rest of a number of more than two and at most `most` bytes.
fn number_after([first, second]: [u8; 2], source: &mut impl Source, most: u32) -> Option<i64> {
    let mut value = u64::from(first & 0x7f) | u64::from(second & 0x7f) << 7;
    for place in 2..most {
        let byte = source.byte()?;
        // The tenth byte has only one bit of the number.
        if place == 9 && byte > 1 {
            return None;
        }
        value |= u64::from(byte & 0x7f) << (7 * place);
        if byte < 0x80 {
            return Some(zigzag_to_i64(value));
        }
    }
    None
}
