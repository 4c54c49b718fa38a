//! A segment commit record: how far the segments of one partition are on stable storage, without the journal.
//!
//! Large batches are written directly into their segment. A segment commit record in the journal then covers
//! them: everything below its `next_offset` is synced in segments. Later entries of the partition in the
//! journal begin at that offset.

use super::fields::{i64_at, put, u32_at, u64_at};
use super::identity::ActiveSegment;
use crate::types::PartitionId;

/// Bytes of a segment commit record.
pub const SEGMENT_COMMIT_BYTES: usize = 48;
/// The first four bytes: "RLMK".
pub const KIND: u32 = u32::from_le_bytes(*b"RLMK");

const KIND_AT: usize = 0;
const PARTITION: usize = 4;
const TOPIC: usize = 8;
const SEGMENT_BASE: usize = 16;
const SEGMENT_BYTES: usize = 24;
const NEXT_OFFSET: usize = 32;
const RESERVED: usize = 40;
const CRC: usize = 44;

const _: () = assert!(CRC + 4 == SEGMENT_COMMIT_BYTES);

/// The fields of a segment commit record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentCommit {
    /// The partition.
    pub id: PartitionId,
    /// The active segment and its synced bytes. All segments before it are complete.
    pub segment: ActiveSegment,
    /// The offset after the last record in the segments.
    pub next_offset: i64,
}

/// Why bytes are not a valid segment commit record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SegmentCommitError {
    /// The record is incomplete.
    #[error("a segment commit record is cut short")]
    Short,
    /// The first four bytes are not those of the record.
    #[error("no segment commit record begins here")]
    Kind,
    /// The checksum does not match, or a field has an impossible value.
    #[error("a segment commit record is damaged")]
    Damaged,
}

impl SegmentCommit {
    /// Whether a segment commit record begins with these bytes.
    pub fn begins(bytes: &[u8]) -> bool {
        bytes.len() >= 4 && u32_at(bytes, KIND_AT) == KIND
    }

    /// Encodes the record as it is stored in a frame.
    pub fn encode(&self) -> [u8; SEGMENT_COMMIT_BYTES] {
        let mut out = [0; SEGMENT_COMMIT_BYTES];
        put(&mut out, KIND_AT, &KIND.to_le_bytes());
        put(&mut out, PARTITION, &self.id.partition.to_le_bytes());
        put(&mut out, TOPIC, &self.id.topic.to_le_bytes());
        put(&mut out, SEGMENT_BASE, &self.segment.base_offset.to_le_bytes());
        put(&mut out, SEGMENT_BYTES, &self.segment.bytes.to_le_bytes());
        put(&mut out, NEXT_OFFSET, &self.next_offset.to_le_bytes());
        put(&mut out, RESERVED, &[0; 4]);
        let crc = crc32c::crc32c(&out[..CRC]);
        put(&mut out, CRC, &crc.to_le_bytes());
        out
    }

    /// The checksum of an encoded record, which is part of the frame's chain.
    pub fn crc_of(encoded: &[u8; SEGMENT_COMMIT_BYTES]) -> u32 {
        u32_at(encoded, CRC)
    }

    /// Reads the record at the front of `bytes`, and its checksum.
    pub fn decode(bytes: &[u8]) -> Result<(SegmentCommit, u32), SegmentCommitError> {
        let bytes = bytes.first_chunk::<SEGMENT_COMMIT_BYTES>().ok_or(SegmentCommitError::Short)?;
        if !SegmentCommit::begins(bytes) {
            return Err(SegmentCommitError::Kind);
        }
        let crc = SegmentCommit::crc_of(bytes);
        let segment =
            ActiveSegment { base_offset: i64_at(bytes, SEGMENT_BASE), bytes: u64_at(bytes, SEGMENT_BYTES) };
        let commit = SegmentCommit {
            id: PartitionId { topic: u64_at(bytes, TOPIC), partition: u32_at(bytes, PARTITION) },
            segment,
            next_offset: i64_at(bytes, NEXT_OFFSET),
        };
        let sound = crc32c::crc32c(&bytes[..CRC]) == crc && u32_at(bytes, RESERVED) == 0;
        if !sound || commit.next_offset < 0 || !segment.is_possible(commit.next_offset) {
            return Err(SegmentCommitError::Damaged);
        }
        Ok((commit, crc))
    }
}
