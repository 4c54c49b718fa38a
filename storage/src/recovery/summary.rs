//! The result of a recovery.

use std::path::PathBuf;

use crate::types::PartitionId;

/// Corruption in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// The file.
    pub path: PathBuf,
    /// The position in the file.
    pub offset: u64,
    /// The partition that is quarantined because of the corruption, if the partition belongs to this shard
    /// and is known.
    pub partition: Option<PartitionId>,
    /// What is wrong.
    pub reason: String,
}

impl std::fmt::Display for Damage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at byte {}: {}", self.path.display(), self.offset, self.reason)?;
        self.partition.map_or(Ok(()), |id| write!(f, " ({id})"))
    }
}

/// The result of a recovery. The counts are for this shard's partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoverySummary {
    /// Journal frames with replayed entries.
    pub replayed_frames: u64,
    /// Batches that were written to segments, or on a full disk to log memory.
    pub replayed_batches: u64,
    /// The records of these batches.
    pub replayed_records: u64,
    /// The bytes of these batches.
    pub replayed_bytes: u64,
    /// Segment commit records that covered more than the checkpoint.
    pub segment_commits: u64,
    /// Bytes of incomplete frames at the ends of the journals that were read. They were never acknowledged,
    /// and are cut off.
    pub torn_tail_bytes: u64,
    /// All corruption that was found.
    pub damage: Vec<Damage>,
    /// Corrupt copies of files whose other copy is valid. Nothing is lost, and they are written again.
    pub spare_copies: Vec<Damage>,
    /// Partitions that accept no appends.
    pub quarantined: Vec<PartitionId>,
    /// A journal or checkpoint is corrupt, or a journal has records of a quarantined partition. So the folder
    /// of the old generation must be kept ([`Recovered::keep_journals`](crate::Recovered::keep_journals),
    /// [`keep_damaged_generation`](crate::keep_damaged_generation)).
    pub journal_damaged: bool,
}
