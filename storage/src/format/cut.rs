//! A cut record: the log of a partition ends at an offset, or begins again there.
//!
//! Everything that is kept is synced in segments before the record is appended to a frame. So the partition's
//! entries before the record are not needed, and must not be replayed.

use super::fields::{i64_at, put, u32_at, u64_at};
use crate::types::PartitionId;

/// Bytes of a cut record.
pub const CUT_BYTES: usize = 32;
/// The first four bytes: "RLCT".
pub const KIND: u32 = u32::from_le_bytes(*b"RLCT");

const KIND_AT: usize = 0;
const PARTITION: usize = 4;
const TOPIC: usize = 8;
const END: usize = 16;
const FLAGS: usize = 24;
const CRC: usize = 28;

const FLAG_RESET: u32 = 1;

const _: () = assert!(CRC + 4 == CUT_BYTES);

/// A cut record's fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CutRecord {
    /// The partition.
    pub id: PartitionId,
    /// The new end of the log. The next batch gets this offset, and begins a segment.
    pub end: i64,
    /// The log is emptied, and also begins at `end`. This ends a quarantine.
    pub is_reset: bool,
}

impl CutRecord {
    /// Whether a cut record begins with these bytes.
    pub fn begins(bytes: &[u8]) -> bool {
        bytes.len() >= 4 && u32_at(bytes, KIND_AT) == KIND
    }

    /// Encodes the record as it is stored in a frame.
    pub fn encode(&self) -> [u8; CUT_BYTES] {
        let mut out = [0; CUT_BYTES];
        put(&mut out, KIND_AT, &KIND.to_le_bytes());
        put(&mut out, PARTITION, &self.id.partition.to_le_bytes());
        put(&mut out, TOPIC, &self.id.topic.to_le_bytes());
        put(&mut out, END, &self.end.to_le_bytes());
        put(&mut out, FLAGS, &(if self.is_reset { FLAG_RESET } else { 0 }).to_le_bytes());
        let crc = crc32c::crc32c(&out[..CRC]);
        put(&mut out, CRC, &crc.to_le_bytes());
        out
    }

    /// The checksum of an encoded record, which is part of the frame's chain.
    pub fn crc_of(encoded: &[u8; CUT_BYTES]) -> u32 {
        u32_at(encoded, CRC)
    }

    /// Reads the record at the front of `bytes`, and its checksum. `None` if it is incomplete or corrupt, or
    /// has impossible values.
    pub fn decode(bytes: &[u8]) -> Option<(CutRecord, u32)> {
        let bytes = bytes.first_chunk::<CUT_BYTES>().filter(|bytes| CutRecord::begins(&bytes[..]))?;
        let (crc, flags) = (CutRecord::crc_of(bytes), u32_at(bytes, FLAGS));
        let id = PartitionId { topic: u64_at(bytes, TOPIC), partition: u32_at(bytes, PARTITION) };
        let record = CutRecord { id, end: i64_at(bytes, END), is_reset: flags & FLAG_RESET != 0 };
        let sound = crc32c::crc32c(&bytes[..CRC]) == crc && flags & !FLAG_RESET == 0 && record.end >= 0;
        sound.then_some((record, crc))
    }
}
