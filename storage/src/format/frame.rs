//! A journal frame: what one commit writes.
//!
//! ```text
//! header 32 | entries, segment commit records, cut records | end marker 24 | zeros to the next block
//! ```
//! The frame has no checksum over all its bytes, because the checksums of envelopes, batches and records
//! cover each byte once. The `chain` in the end marker covers the checksums of the envelopes and records, in
//! their order. It also depends on the generation and the sequence. So it detects a valid entry of an older
//! frame that was left in a reused file.
//!
//! Header, end marker and chain also depend on the journal's *salt*, a random number that only the checkpoint
//! has. So a producer cannot put a valid frame into a batch.

use ringlog_reactor::marks::mutant;

use super::cut::{CUT_BYTES, CutRecord};
use super::entry::{Entry, EntryError};
use super::fields::{put, u32_at, u64_at};
use super::identity::JournalIdentity;
use super::segment_commit::{SEGMENT_COMMIT_BYTES, SegmentCommit, SegmentCommitError};

/// Bytes of a frame's header.
pub const HEADER_BYTES: usize = 32;
/// Bytes of a frame's end marker.
pub const END_BYTES: usize = 24;
/// The first four bytes of a frame: "RLFR".
pub const HEADER_MAGIC: u32 = u32::from_le_bytes(*b"RLFR");
/// The first four bytes of an end marker: "RLFE".
pub const END_MAGIC: u32 = u32::from_le_bytes(*b"RLFE");

const MAGIC: usize = 0;
const SHARD: usize = 4;
const GENERATION: usize = 8;
const SEQUENCE: usize = 16;
const WINDOW: usize = 24;
const HEADER_CRC: usize = 28;

const END_LENGTH: usize = 4;
const END_SEQUENCE: usize = 8;
const END_CHAIN: usize = 16;
const END_CRC: usize = 20;

const _: () = assert!(HEADER_CRC + 4 == HEADER_BYTES && END_CRC + 4 == END_BYTES);

/// Whether a frame of any journal may begin here.
pub fn begins(bytes: &[u8]) -> bool {
    bytes.starts_with(&HEADER_MAGIC.to_le_bytes())
}

/// The fields of a frame's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    /// The number of the frame in the journal, from 1.
    pub sequence: u64,
    /// How many of the preceding frames may not have been durable when this frame was written.
    pub window: u32,
}

impl FrameHeader {
    /// The last frame that was certainly durable when this one was written.
    pub fn shows_durable(&self) -> u64 {
        self.sequence.saturating_sub(1 + u64::from(self.window))
    }
}

impl JournalIdentity {
    /// The header of frame `sequence`. All frames before it are durable, except for the last `window`.
    pub fn header(&self, sequence: u64, window: u32) -> [u8; HEADER_BYTES] {
        let mut out = [0; HEADER_BYTES];
        put(&mut out, MAGIC, &HEADER_MAGIC.to_le_bytes());
        put(&mut out, SHARD, &self.shard.to_le_bytes());
        put(&mut out, GENERATION, &self.generation.to_le_bytes());
        put(&mut out, SEQUENCE, &sequence.to_le_bytes());
        put(&mut out, WINDOW, &window.to_le_bytes());
        let crc = self.seeded(&out[..HEADER_CRC]);
        put(&mut out, HEADER_CRC, &crc.to_le_bytes());
        out
    }

    /// Reads the header of a frame, if `bytes` begin with a frame of this journal.
    pub fn frame_at(&self, bytes: &[u8]) -> Option<FrameHeader> {
        let header = bytes.first_chunk::<HEADER_BYTES>()?;
        if u32_at(header, MAGIC) != HEADER_MAGIC {
            return None;
        }
        let ours = u32_at(header, SHARD) == self.shard && u64_at(header, GENERATION) == self.generation;
        let sound = self.seeded(&header[..HEADER_CRC]) == u32_at(header, HEADER_CRC);
        (ours && sound || mutant("old-frames-taken"))
            .then(|| FrameHeader { sequence: u64_at(header, SEQUENCE), window: u32_at(header, WINDOW) })
    }

    /// The end marker of a frame. `length` includes the header and the marker.
    pub fn end_marker(&self, sequence: u64, length: u32, chain: Chain) -> [u8; END_BYTES] {
        let mut out = [0; END_BYTES];
        put(&mut out, MAGIC, &END_MAGIC.to_le_bytes());
        put(&mut out, END_LENGTH, &length.to_le_bytes());
        put(&mut out, END_SEQUENCE, &sequence.to_le_bytes());
        put(&mut out, END_CHAIN, &chain.0.to_le_bytes());
        let crc = self.seeded(&out[..END_CRC]);
        put(&mut out, END_CRC, &crc.to_le_bytes());
        out
    }

    /// The chain of an empty frame.
    pub fn chain(&self, sequence: u64) -> Chain {
        let seed = self.seeded(&self.generation.to_le_bytes());
        Chain(crc32c::crc32c_append(seed, &sequence.to_le_bytes()))
    }

    fn seeded(&self, bytes: &[u8]) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&self.salt.to_le_bytes()), bytes)
    }

    /// Reads frame `sequence` at the front of `bytes`, which contain the rest of the journal file.
    ///
    /// The frame is complete if the walk reaches a valid end marker. A corrupt batch body does not end the
    /// walk: the step of its entry reports it.
    pub fn walk<'a>(&self, bytes: &'a [u8], sequence: u64) -> FrameWalk<'a> {
        let identity = *self;
        FrameWalk { identity, bytes, sequence, at: HEADER_BYTES, chain: self.chain(sequence) }
    }
}

/// The running checksum over the envelopes and records of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Chain(u32);

impl Chain {
    /// The chain with one more checksum.
    #[must_use]
    pub fn with(self, crc: u32) -> Chain {
        Chain(crc32c::crc32c_append(self.0, &crc.to_le_bytes()))
    }
}

/// Why a frame is not complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The file ends before the frame.
    #[error("the frame is cut short")]
    Short,
    /// There is no valid entry.
    #[error("at byte {at} of the frame: {error}")]
    Entry {
        /// The position in the frame.
        at: usize,
        /// What is wrong.
        error: EntryError,
    },
    /// There is no valid segment commit record.
    #[error("at byte {at} of the frame: {error}")]
    SegmentCommit {
        /// The position in the frame.
        at: usize,
        /// What is wrong.
        error: SegmentCommitError,
    },
    /// There is no valid cut record.
    #[error("at byte {at} of the frame: a cut record is damaged")]
    Cut {
        /// The position in the frame.
        at: usize,
    },
    /// The end marker does not match the frame.
    #[error("the frame's end marker does not fit it")]
    End,
}

/// One item of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameStep {
    /// An entry.
    Entry {
        /// The position in the frame.
        at: usize,
        /// The entry.
        entry: Entry,
        /// Whether the records match the batch's CRC.
        sound: bool,
    },
    /// A segment commit record.
    SegmentCommit(SegmentCommit),
    /// A cut record.
    Cut(CutRecord),
    /// The end. The frame is complete, and has exactly the envelopes and records that were written.
    End {
        /// The length from the header to the end marker, without padding.
        length: usize,
    },
}

/// An iterator over the items of a frame: see [`JournalIdentity::walk`].
#[derive(Debug, Clone)]
pub struct FrameWalk<'a> {
    identity: JournalIdentity,
    bytes: &'a [u8],
    sequence: u64,
    at: usize,
    chain: Chain,
}

impl FrameWalk<'_> {
    /// Reads the next item. Do not call it again after the end or an error.
    pub fn step(&mut self) -> Result<FrameStep, FrameError> {
        let rest = self.bytes.get(self.at..).ok_or(FrameError::Short)?;
        if rest.len() < END_BYTES {
            return Err(FrameError::Short);
        }
        if u32_at(rest, MAGIC) == END_MAGIC {
            return self.end(rest);
        }
        if CutRecord::begins(rest) {
            let (cut, crc) = CutRecord::decode(rest).ok_or(FrameError::Cut { at: self.at })?;
            self.at += CUT_BYTES;
            self.chain = self.chain.with(crc);
            return Ok(FrameStep::Cut(cut));
        }
        if SegmentCommit::begins(rest) {
            let (commit, crc) = SegmentCommit::decode(rest)
                .map_err(|error| FrameError::SegmentCommit { at: self.at, error })?;
            self.at += SEGMENT_COMMIT_BYTES;
            self.chain = self.chain.with(crc);
            return Ok(FrameStep::SegmentCommit(commit));
        }
        let entry = Entry::decode(rest).map_err(|error| FrameError::Entry { at: self.at, error })?;
        let at = self.at;
        self.at += entry.len();
        self.chain = self.chain.with(entry.envelope.crc);
        let sound = entry.body_is_sound(rest) || mutant("replay-crc-unchecked");
        Ok(FrameStep::Entry { at, entry, sound })
    }

    fn end(&self, rest: &[u8]) -> Result<FrameStep, FrameError> {
        let length = self.at + END_BYTES;
        let expected = self.identity.end_marker(self.sequence, length as u32, self.chain);
        if rest[..END_BYTES] == expected { Ok(FrameStep::End { length }) } else { Err(FrameError::End) }
    }
}
