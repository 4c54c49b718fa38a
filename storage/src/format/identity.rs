//! The identities of journals and segments, as other files refer to them.

/// The identity of a journal. Frames of another journal are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JournalIdentity {
    /// The generation: each start of the broker has a new one.
    pub generation: u64,
    /// The shard that wrote the journal.
    pub shard: u32,
    /// The random number that seeds the journal's checksums.
    pub salt: u64,
}

/// The active segment of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActiveSegment {
    /// The segment's base offset, which is also its file name.
    pub base_offset: i64,
    /// The bytes on stable storage, header included.
    pub bytes: u64,
}
