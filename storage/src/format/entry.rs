//! An entry: an envelope and its batch.
//!
//! Invariant: a decoded [`Entry`] is complete, and its envelope, its batch header and its length fit
//! together. The records are checked separately ([`Entry::body_is_sound`]), because the partition of a
//! corrupt body is known, and the partition of a corrupt envelope is not. Tested by `fuzz_entry`.

use super::envelope::{ENVELOPE_BYTES, Envelope, EnvelopeError, KIND_AT, PREFIX_BYTES};
use super::fields::u32_at;
use crate::files::blocks::BLOCK_BYTES;
use crate::types::PartitionId;
use ringlog_protocol::batch::{self, BatchHeader};

/// A complete entry at the front of some bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    /// The envelope before the batch.
    pub envelope: Envelope,
    /// The batch's header.
    pub header: BatchHeader,
}

/// Why an entry could not be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    /// The entry is incomplete.
    #[error("an entry of {need} bytes is cut short")]
    Short {
        /// The length of the complete entry, in bytes.
        need: usize,
    },
    /// The envelope is not valid.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// The envelope is valid, but the batch header does not fit it.
    #[error("the batch header does not fit its envelope")]
    Header,
}

impl Entry {
    /// Reads the entry at the front of `bytes`. The records are not checked.
    pub fn decode(bytes: &[u8]) -> Result<Entry, EntryError> {
        let short = EntryError::Short { need: ENVELOPE_BYTES + batch::HEADER_BYTES };
        let (front, rest) = bytes.split_first_chunk::<ENVELOPE_BYTES>().ok_or(short)?;
        let prefix = rest.first_chunk::<PREFIX_BYTES>().ok_or(short)?;
        let envelope = Envelope::decode(front, prefix)?;
        let need = ENVELOPE_BYTES + envelope.length as usize;
        if bytes.len() < need {
            return Err(EntryError::Short { need });
        }
        let header = BatchHeader::parse(rest).map_err(|_| EntryError::Header)?;
        if header.total_len() != envelope.length as usize {
            return Err(EntryError::Header);
        }
        Ok(Entry { envelope, header })
    }

    /// Whether the records match the batch's CRC. `entry` begins with this entry.
    pub fn body_is_sound(&self, entry: &[u8]) -> bool {
        batch::crc_of(&entry[ENVELOPE_BYTES..self.len()]) == self.header.crc
    }

    /// The partition.
    pub fn id(&self) -> PartitionId {
        self.envelope.id
    }

    /// Bytes of the envelope and the batch.
    #[allow(clippy::len_without_is_empty, reason = "an entry is never empty")]
    pub fn len(&self) -> usize {
        ENVELOPE_BYTES + self.envelope.length as usize
    }
}

/// The first position from `position` on where an entry may begin. An envelope must not cross the end of a
/// block.
pub fn entry_start(position: u64) -> u64 {
    let block = BLOCK_BYTES as u64;
    let left = block - position % block;
    if left < ENVELOPE_BYTES as u64 { position + left } else { position }
}

/// Whether no more entries follow in this block.
pub fn is_padding(bytes: &[u8]) -> bool {
    bytes.len() >= 4 && u32_at(bytes, KIND_AT) == 0
}
