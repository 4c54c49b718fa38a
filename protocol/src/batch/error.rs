//! Errors of record batches.

use crate::errors::ErrorCode;

/// Why a batch is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The batch is incomplete.
    #[error("a record batch of {need} bytes is cut short after {have}")]
    Truncated {
        /// The number of bytes there are.
        have: usize,
        /// The number of bytes that the header states.
        need: usize,
    },
    /// There are more bytes after the batch.
    #[error("{0} bytes follow the record batch")]
    Trailing(usize),
    /// The length field is negative or leaves no room for the header.
    #[error("impossible record batch length {0}")]
    Length(i32),
    /// The batch is over the limit.
    #[error("a record batch of {bytes} bytes is over the limit of {limit} bytes")]
    TooLarge {
        /// The batch's bytes, header included.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The magic is not 2.
    #[error("record batch magic {0}, only 2 is known")]
    Magic(i8),
    /// The number of records does not match the offsets.
    #[error("{records} records with a last offset delta of {last_offset_delta}")]
    Count {
        /// The value in the header.
        records: i32,
        /// The value in the header.
        last_offset_delta: i32,
    },
    /// The base offset is negative, or so large that the offsets overflow.
    #[error("impossible base offset {0}")]
    Offset(i64),
    /// The base timestamp is later than the largest.
    #[error("base timestamp {base} is later than the largest, {max}")]
    Timestamps {
        /// The value in the header.
        base: i64,
        /// The value in the header.
        max: i64,
    },
    /// The attributes do not exist, or producers may not set them.
    #[error("record batch attributes {0:#06x} may not be produced")]
    Attributes(i16),
    /// An idempotent producer without an epoch or a sequence number.
    #[error("producer {id} with epoch {epoch} and sequence {sequence}: none may be negative")]
    Producer {
        /// The producer id in the header.
        id: i64,
        /// The producer epoch in the header.
        epoch: i16,
        /// The base sequence number in the header.
        sequence: i32,
    },
    /// The CRC is wrong.
    #[error("record batch CRC is {stated:#010x}, its bytes give {computed:#010x}")]
    Crc {
        /// The value in the header.
        stated: u32,
        /// The value computed from the bytes.
        computed: u32,
    },
}

impl BatchError {
    /// The error code on the wire.
    pub fn code(&self) -> ErrorCode {
        match self {
            BatchError::Crc { .. } => ErrorCode::CorruptBatch,
            BatchError::TooLarge { .. } => ErrorCode::BatchTooLarge,
            _ => ErrorCode::InvalidBatch,
        }
    }
}
