//! The envelope: 24 bytes before every batch, in the journal and in segments.
//!
//! A batch's own CRC does not cover its base offset, length, leader epoch and magic, and a batch does not
//! name its partition. So it cannot detect a misdirected write, an old block or a changed leader epoch. The
//! envelope's checksum covers exactly these fields. Together the two checksums cover every byte of an entry
//! once.

use super::fields::{put, u32_at, u64_at};
use crate::types::PartitionId;
use ringlog_protocol::batch;
use ringlog_protocol::limits::MAX_BATCH_BYTES;

/// Bytes of an envelope.
pub const ENVELOPE_BYTES: usize = 24;
/// The first four bytes of an entry that was in the journal before it was in a segment: "RLEN". Zero means
/// that no more entries follow in the block.
pub const JOURNALED: u32 = u32::from_le_bytes(*b"RLEN");
/// The first four bytes of an entry of a direct write, or of one that recovery wrote to a segment: "RLEP".
pub const UNPROVEN: u32 = u32::from_le_bytes(*b"RLEP");
/// The first four bytes of a direct write when everything before it was on stable storage: "RLEQ".
pub const DIRECT_NEXT: u32 = u32::from_le_bytes(*b"RLEQ");
/// The length of the batch's front that the envelope's checksum covers: the fields that the CRC does not
/// cover, and the CRC.
pub const PREFIX_BYTES: usize = batch::CRC_FROM;

pub(super) const KIND_AT: usize = 0;
pub(super) const LENGTH: usize = 4;
pub(super) const TOPIC: usize = 8;
pub(super) const PARTITION: usize = 16;
pub(super) const CRC: usize = 20;

const _: () = assert!(CRC + 4 == ENVELOPE_BYTES && PREFIX_BYTES == 21);

/// How an entry gets into a segment. Recovery uses it to decide what the entry proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// The entry came through the journal. It was on stable storage there before it was written to the
    /// segment.
    Journaled,
    /// The entry does not prove that the log was durable up to here. It comes from a direct write that was
    /// not synced yet, or from a journal frame whose write was never confirmed.
    Unproven,
    /// The entry came by a direct write, and all earlier entries of the partition were on stable storage when
    /// it was made.
    DirectNext,
}

impl EntryKind {
    fn code(self) -> u32 {
        match self {
            EntryKind::Journaled => JOURNALED,
            EntryKind::Unproven => UNPROVEN,
            EntryKind::DirectNext => DIRECT_NEXT,
        }
    }

    fn of(code: u32) -> Option<EntryKind> {
        let all = [EntryKind::Journaled, EntryKind::Unproven, EntryKind::DirectNext];
        all.into_iter().find(|kind| kind.code() == code)
    }
}

/// An envelope's fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Envelope {
    /// The length of the batch.
    pub length: u32,
    /// The partition.
    pub id: PartitionId,
    /// How the entry gets into a segment.
    pub kind: EntryKind,
    /// Checksum over the fields above and the batch's first [`PREFIX_BYTES`].
    pub crc: u32,
}

/// Why 24 bytes are not a valid envelope.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EnvelopeError {
    /// The first four bytes are not those of an entry.
    #[error("no entry begins here")]
    Kind,
    /// The length is not possible.
    #[error("impossible batch length {0}")]
    Length(u32),
    /// The checksum does not match.
    #[error("envelope checksum does not match")]
    Checksum,
}

impl Envelope {
    /// The envelope of a batch with its final base offset and leader epoch. Only the first [`PREFIX_BYTES`]
    /// of the batch are used.
    pub fn of(id: PartitionId, kind: EntryKind, length: u32, prefix: &[u8; PREFIX_BYTES]) -> Envelope {
        let mut envelope = Envelope { length, id, kind, crc: 0 };
        envelope.crc = checksum(&envelope.encode(), prefix);
        envelope
    }

    /// Encodes the envelope as it is stored on disk.
    pub fn encode(&self) -> [u8; ENVELOPE_BYTES] {
        let mut out = [0; ENVELOPE_BYTES];
        put(&mut out, KIND_AT, &self.kind.code().to_le_bytes());
        put(&mut out, LENGTH, &self.length.to_le_bytes());
        put(&mut out, TOPIC, &self.id.topic.to_le_bytes());
        put(&mut out, PARTITION, &self.id.partition.to_le_bytes());
        put(&mut out, CRC, &self.crc.to_le_bytes());
        out
    }

    /// The checksum of an encoded envelope.
    pub fn crc_of(encoded: &[u8; ENVELOPE_BYTES]) -> u32 {
        u32_at(encoded, CRC)
    }

    /// Reads an envelope, and checks it against the front of its batch.
    pub fn decode(
        bytes: &[u8; ENVELOPE_BYTES],
        prefix: &[u8; PREFIX_BYTES],
    ) -> Result<Envelope, EnvelopeError> {
        let kind = EntryKind::of(u32_at(bytes, KIND_AT)).ok_or(EnvelopeError::Kind)?;
        let length = u32_at(bytes, LENGTH);
        if !(batch::HEADER_BYTES..=MAX_BATCH_BYTES).contains(&(length as usize)) {
            return Err(EnvelopeError::Length(length));
        }
        let crc = u32_at(bytes, CRC);
        if checksum(bytes, prefix) != crc {
            return Err(EnvelopeError::Checksum);
        }
        let id = PartitionId { topic: u64_at(bytes, TOPIC), partition: u32_at(bytes, PARTITION) };
        Ok(Envelope { length, id, kind, crc })
    }
}

fn checksum(envelope: &[u8; ENVELOPE_BYTES], prefix: &[u8; PREFIX_BYTES]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&envelope[..CRC]), prefix)
}
