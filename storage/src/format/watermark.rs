//! An entry of a shard's file `watermarks`: the high watermark that a replica has learned.

use super::fields::{i64_at, put, u32_at, u64_at};
use crate::types::PartitionId;

/// Bytes of an entry. An entry never crosses the end of a sector, so a crash leaves the old or the new one.
pub const WATERMARK_BYTES: usize = 32;

const TOPIC: usize = 0;
const PARTITION: usize = 8;
const LEADER_EPOCH: usize = 12;
const OFFSET: usize = 16;
const LAST_CUT: usize = 24;
const CRC: usize = 28;

const _: () = assert!(CRC + 4 == WATERMARK_BYTES && 512_usize.is_multiple_of(WATERMARK_BYTES));

/// An entry's fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watermark {
    /// The partition.
    pub id: PartitionId,
    /// The high watermark, limited to the part of the log that was on stable storage.
    pub offset: i64,
    /// The leader epoch of the record before that offset; -1 if it is not known.
    pub leader_epoch: i32,
    /// The low 32 bits of the sequence of the frame with the partition's last cut; 0: none.
    pub last_cut: u32,
}

impl Watermark {
    /// Encodes the entry as it is stored on disk. `salt` is that of the shard's journal.
    pub fn encode(&self, salt: u64) -> [u8; WATERMARK_BYTES] {
        let mut out = [0; WATERMARK_BYTES];
        put(&mut out, TOPIC, &self.id.topic.to_le_bytes());
        put(&mut out, PARTITION, &self.id.partition.to_le_bytes());
        put(&mut out, LEADER_EPOCH, &self.leader_epoch.to_le_bytes());
        put(&mut out, OFFSET, &self.offset.to_le_bytes());
        put(&mut out, LAST_CUT, &self.last_cut.to_le_bytes());
        let crc = checksum(&out, salt);
        put(&mut out, CRC, &crc.to_le_bytes());
        out
    }

    /// Reads the entry at the front of `bytes`. `None` if it is unused, corrupt, or of another journal.
    pub fn decode(bytes: &[u8], salt: u64) -> Option<Watermark> {
        let bytes = bytes.first_chunk::<WATERMARK_BYTES>()?;
        let watermark = Watermark {
            id: PartitionId { topic: u64_at(bytes, TOPIC), partition: u32_at(bytes, PARTITION) },
            offset: i64_at(bytes, OFFSET),
            leader_epoch: u32_at(bytes, LEADER_EPOCH).cast_signed(),
            last_cut: u32_at(bytes, LAST_CUT),
        };
        (watermark.offset > 0 && checksum(bytes, salt) == u32_at(bytes, CRC)).then_some(watermark)
    }
}

fn checksum(entry: &[u8; WATERMARK_BYTES], salt: u64) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&salt.to_le_bytes()), &entry[..CRC])
}
