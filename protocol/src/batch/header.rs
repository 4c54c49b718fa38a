//! The 61 bytes before the records. This file is the only place with the offsets of the fields.

use bytes::{Bytes, BytesMut};

use super::error::BatchError;
use super::producer::ProducerStamp;
use crate::limits::MAX_BATCH_BYTES;

/// Bytes of a batch header: where the records begin.
pub const HEADER_BYTES: usize = 61;
/// The first byte that the CRC covers.
pub const CRC_FROM: usize = ATTRIBUTES;
/// The magic of this format.
pub const MAGIC: i8 = 2;
/// The timestamp of a record without one (Kafka's `NO_TIMESTAMP`).
pub const NO_TIMESTAMP: i64 = -1;

pub(super) const BASE_OFFSET: usize = 0;
pub(super) const BATCH_LENGTH: usize = 8;
pub(super) const LEADER_EPOCH: usize = 12;
pub(super) const MAGIC_AT: usize = 16;
pub(super) const CRC: usize = 17;
pub(super) const ATTRIBUTES: usize = 21;
pub(super) const LAST_OFFSET_DELTA: usize = 23;
pub(super) const BASE_TIMESTAMP: usize = 27;
pub(super) const MAX_TIMESTAMP: usize = 35;
pub(super) const PRODUCER_ID: usize = 43;
pub(super) const PRODUCER_EPOCH: usize = 51;
pub(super) const BASE_SEQUENCE: usize = 53;
pub(super) const RECORD_COUNT: usize = 57;
/// The batch length counts the bytes after its own field.
pub(super) const LENGTH_FROM: usize = BATCH_LENGTH + 4;

pub(super) const COMPRESSION_BITS: i16 = 0x07;
const LOG_APPEND_TIME_BIT: i16 = 0x08;
pub(super) const TRANSACTIONAL_BIT: i16 = 0x10;
pub(super) const CONTROL_BIT: i16 = 0x20;
pub(super) const DELETE_HORIZON_BIT: i16 = 0x40;
/// Attribute bits without a meaning.
pub(super) const UNKNOWN_BITS: i16 = !0x7f;
/// The attribute bits that a producer chooses. The control bit is included, so that a corrected batch with
/// control records is still refused.
#[cfg(feature = "codecs")]
pub(super) const PRODUCER_BITS: i16 = COMPRESSION_BITS | TRANSACTIONAL_BIT | CONTROL_BIT;

/// How the records of a batch are compressed: bits 0 to 2 of its attributes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[repr(u8)]
pub enum Compression {
    /// Uncompressed.
    #[default]
    None = 0,
    /// gzip.
    Gzip = 1,
    /// snappy.
    Snappy = 2,
    /// lz4, in its frame format.
    Lz4 = 3,
    /// zstd.
    Zstd = 4,
}

impl Compression {
    /// The codec in a batch's attributes, if it exists.
    pub const fn from_attributes(attributes: i16) -> Option<Compression> {
        match attributes & COMPRESSION_BITS {
            0 => Some(Compression::None),
            1 => Some(Compression::Gzip),
            2 => Some(Compression::Snappy),
            3 => Some(Compression::Lz4),
            4 => Some(Compression::Zstd),
            _ => None,
        }
    }

    /// The name in configuration and on the command line (Kafka's `compression.type`).
    pub const fn name(self) -> &'static str {
        match self {
            Compression::None => "none",
            Compression::Gzip => "gzip",
            Compression::Snappy => "snappy",
            Compression::Lz4 => "lz4",
            Compression::Zstd => "zstd",
        }
    }
}

/// The fields of a batch header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    /// The offset of the first record; the broker assigns it.
    pub base_offset: i64,
    /// Bytes after this field.
    pub batch_length: i32,
    /// The epoch of the leader that appended the batch; the broker writes it. -1 from a producer.
    pub leader_epoch: i32,
    /// CRC-32C of everything from the attributes on.
    pub crc: u32,
    /// Compression, timestamp type, transactional, control, delete horizon.
    pub attributes: i16,
    /// The offset of the last record, relative to the base offset.
    pub last_offset_delta: i32,
    /// The first record's timestamp, Unix milliseconds.
    pub base_timestamp: i64,
    /// The largest timestamp in the batch, Unix milliseconds.
    pub max_timestamp: i64,
    /// The idempotent producer, or -1.
    pub producer_id: i64,
    /// The producer's epoch, or -1.
    pub producer_epoch: i16,
    /// The sequence number of the first record, or -1.
    pub base_sequence: i32,
    /// How many records there are.
    pub record_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`, which may have less or more than the whole batch.
    ///
    /// Checks that there are at least [`HEADER_BYTES`] bytes, that the length and the magic are right, and
    /// that counts, deltas and offsets are valid and do not overflow. It does not check the CRC, nor the
    /// rules for producers (see [`check_for_produce`](super::check_for_produce)).
    #[inline]
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        let Some(bytes) = bytes.first_chunk::<HEADER_BYTES>() else {
            return Err(BatchError::Truncated { have: bytes.len(), need: HEADER_BYTES });
        };
        if bytes[MAGIC_AT] as i8 != MAGIC {
            return Err(BatchError::Magic(bytes[MAGIC_AT] as i8));
        }
        let header = BatchHeader {
            base_offset: i64_at(bytes, BASE_OFFSET),
            batch_length: i32_at(bytes, BATCH_LENGTH),
            leader_epoch: i32_at(bytes, LEADER_EPOCH),
            crc: i32_at(bytes, CRC) as u32,
            attributes: i16_at(bytes, ATTRIBUTES),
            last_offset_delta: i32_at(bytes, LAST_OFFSET_DELTA),
            base_timestamp: i64_at(bytes, BASE_TIMESTAMP),
            max_timestamp: i64_at(bytes, MAX_TIMESTAMP),
            producer_id: i64_at(bytes, PRODUCER_ID),
            producer_epoch: i16_at(bytes, PRODUCER_EPOCH),
            base_sequence: i32_at(bytes, BASE_SEQUENCE),
            record_count: i32_at(bytes, RECORD_COUNT),
        };
        header.check_numbers()?;
        Ok(header)
    }

    fn check_numbers(&self) -> Result<(), BatchError> {
        let length = self.batch_length;
        if length < (HEADER_BYTES - LENGTH_FROM) as i32 {
            return Err(BatchError::Length(length));
        }
        if length > (MAX_BATCH_BYTES - LENGTH_FROM) as i32 {
            return Err(BatchError::TooLarge { bytes: self.total_len(), limit: MAX_BATCH_BYTES });
        }
        let (count, delta) = (self.record_count, self.last_offset_delta);
        // After compaction a batch can have fewer records than offsets, but never more.
        if count < 0 || delta < 0 || i64::from(count) > i64::from(delta) + 1 {
            return Err(BatchError::Count { records: count, last_offset_delta: delta });
        }
        // The next batch needs a valid base offset too.
        if self.base_offset < 0 || self.base_offset.checked_add(i64::from(delta) + 1).is_none() {
            return Err(BatchError::Offset(self.base_offset));
        }
        Ok(())
    }

    /// The idempotent producer that the batch is from, if it names one.
    pub fn producer(&self) -> Option<ProducerStamp> {
        let BatchHeader { producer_id: id, producer_epoch: epoch, base_sequence: sequence, .. } = *self;
        (id >= 0).then_some(ProducerStamp { id, epoch, sequence })
    }

    /// Writes the header into the first [`HEADER_BYTES`] of `out`.
    pub fn write(&self, out: &mut [u8; HEADER_BYTES]) {
        out[BASE_OFFSET..BATCH_LENGTH].copy_from_slice(&self.base_offset.to_be_bytes());
        out[BATCH_LENGTH..LEADER_EPOCH].copy_from_slice(&self.batch_length.to_be_bytes());
        out[LEADER_EPOCH..MAGIC_AT].copy_from_slice(&self.leader_epoch.to_be_bytes());
        out[MAGIC_AT] = MAGIC as u8;
        out[CRC..ATTRIBUTES].copy_from_slice(&self.crc.to_be_bytes());
        out[ATTRIBUTES..LAST_OFFSET_DELTA].copy_from_slice(&self.attributes.to_be_bytes());
        out[LAST_OFFSET_DELTA..BASE_TIMESTAMP].copy_from_slice(&self.last_offset_delta.to_be_bytes());
        out[BASE_TIMESTAMP..MAX_TIMESTAMP].copy_from_slice(&self.base_timestamp.to_be_bytes());
        out[MAX_TIMESTAMP..PRODUCER_ID].copy_from_slice(&self.max_timestamp.to_be_bytes());
        out[PRODUCER_ID..PRODUCER_EPOCH].copy_from_slice(&self.producer_id.to_be_bytes());
        out[PRODUCER_EPOCH..BASE_SEQUENCE].copy_from_slice(&self.producer_epoch.to_be_bytes());
        out[BASE_SEQUENCE..RECORD_COUNT].copy_from_slice(&self.base_sequence.to_be_bytes());
        out[RECORD_COUNT..HEADER_BYTES].copy_from_slice(&self.record_count.to_be_bytes());
    }

    /// Bytes of the whole batch, header included.
    pub fn total_len(&self) -> usize {
        LENGTH_FROM + self.batch_length as usize
    }

    /// The offset of the last record.
    pub fn last_offset(&self) -> i64 {
        self.base_offset + i64::from(self.last_offset_delta)
    }

    /// The offset after the last record, where the next batch begins.
    pub fn next_offset(&self) -> i64 {
        self.last_offset() + 1
    }

    /// The codec of the records; `None` if it does not exist.
    pub fn compression(&self) -> Option<Compression> {
        Compression::from_attributes(self.attributes)
    }

    /// Whether all records have the largest timestamp of the batch, which the broker set.
    pub fn is_log_append_time(&self) -> bool {
        self.attributes & LOG_APPEND_TIME_BIT != 0
    }

    /// Replaces the timestamps of all records by the broker's time; [`stamp`] writes this into the batch.
    pub fn set_log_append_time(&mut self, at_ms: i64) {
        self.attributes |= LOG_APPEND_TIME_BIT;
        self.max_timestamp = at_ms;
    }

    /// Whether the batch belongs to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL_BIT != 0
    }

    /// Whether the batch has control records, which applications do not see.
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL_BIT != 0
    }

    /// Whether the base timestamp is a delete horizon (KIP-534).
    pub fn has_delete_horizon(&self) -> bool {
        self.attributes & DELETE_HORIZON_BIT != 0
    }
}

/// The CRC-32C of a batch's bytes, from its attributes to its end.
///
/// # Panics
/// If `batch` has fewer than [`CRC_FROM`] bytes.
pub fn crc_of(batch: &[u8]) -> u32 {
    crc32c::crc32c(&batch[CRC_FROM..])
}

/// The bytes after the header: the records, perhaps compressed. Empty if the header is incomplete.
pub fn records_section(batch: &[u8]) -> &[u8] {
    batch.get(HEADER_BYTES..).unwrap_or_default()
}

/// Writes the fields that a broker assigns: the base offset and the leader epoch. The CRC does not cover
/// them.
///
/// # Panics
/// If `batch` has no complete header.
pub fn patch(batch: &mut [u8], base_offset: i64, leader_epoch: i32) {
    assert!(batch.len() >= HEADER_BYTES, "only a batch with a header is patched");
    batch[BASE_OFFSET..BATCH_LENGTH].copy_from_slice(&base_offset.to_be_bytes());
    batch[LEADER_EPOCH..MAGIC_AT].copy_from_slice(&leader_epoch.to_be_bytes());
}

/// Writes the attributes and the largest timestamp of `header` into the batch, and corrects the CRC. `front`
/// must begin with the batch's header, with a valid CRC. The records are not read again: the CRC is linear,
/// so the new value follows from the changed bytes alone.
///
/// # Panics
/// If `front` has no complete header.
pub fn stamp(front: &mut [u8], header: &BatchHeader) {
    assert!(front.len() >= HEADER_BYTES, "only a batch with a header is stamped");
    let stated = u32::from_be_bytes(front[CRC..ATTRIBUTES].try_into().expect("four bytes"));
    let before = crc32c::crc32c(&front[ATTRIBUTES..PRODUCER_ID]);
    front[ATTRIBUTES..LAST_OFFSET_DELTA].copy_from_slice(&header.attributes.to_be_bytes());
    front[MAX_TIMESTAMP..PRODUCER_ID].copy_from_slice(&header.max_timestamp.to_be_bytes());
    let after = crc32c::crc32c(&front[ATTRIBUTES..PRODUCER_ID]);
    let crc = stated ^ crc32c::crc32c_combine(before ^ after, 0, header.total_len() - PRODUCER_ID);
    front[CRC..ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
}

/// Returns a copy of a batch with another producer stamp and a new checksum.
///
/// # Panics
/// If `batch` has no whole header.
pub fn restamp(batch: &[u8], producer: ProducerStamp) -> Bytes {
    assert!(batch.len() >= HEADER_BYTES, "only a batch with a header has a producer");
    let mut batch = BytesMut::from(batch);
    batch[PRODUCER_ID..PRODUCER_EPOCH].copy_from_slice(&producer.id.to_be_bytes());
    batch[PRODUCER_EPOCH..BASE_SEQUENCE].copy_from_slice(&producer.epoch.to_be_bytes());
    batch[BASE_SEQUENCE..RECORD_COUNT].copy_from_slice(&producer.sequence.to_be_bytes());
    let crc = crc_of(&batch);
    batch[CRC..CRC_FROM].copy_from_slice(&crc.to_be_bytes());
    batch.freeze()
}

fn i64_at(bytes: &[u8; HEADER_BYTES], at: usize) -> i64 {
    i64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

fn i32_at(bytes: &[u8; HEADER_BYTES], at: usize) -> i32 {
    i32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn i16_at(bytes: &[u8; HEADER_BYTES], at: usize) -> i16 {
    i16::from_be_bytes(bytes[at..at + 2].try_into().expect("two bytes"))
}
