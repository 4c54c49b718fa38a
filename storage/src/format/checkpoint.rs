//! A shard's checkpoint: how far the segments of each partition are synced, and which part of the journal is
//! needed.
//!
//! Everything that a checkpoint covers is synced before the file is replaced. The file is replaced completely
//! or not at all.

use super::fields::{FormatError, array_at, i64_at, put, u32_at, u64_at};
use super::identity::{ActiveSegment, JournalIdentity};
use super::{producer, remote, transactions};
use crate::limits::{BLOCK_BYTES, MAX_CHECKPOINT_PARTITIONS, MAX_SEGMENT_POSITION};
use crate::partition::epochs::{EpochStart, Epochs};
use crate::partition::producers::ProducerState;
use crate::partition::transactions::Transactions;
use crate::remote::RemotePart;
use crate::types::PartitionId;

/// Bytes of the header.
pub const HEADER_BYTES: usize = 48;
/// Bytes of each partition's entry.
pub const ENTRY_BYTES: usize = 64;
/// Bytes of each partition's entry in version 1, which had no high watermarks, epochs or producers.
const ENTRY_BYTES_1: usize = 48;
/// Bytes of each leader epoch, after the entries.
pub const EPOCH_BYTES: usize = 12;
/// The first four bytes: "RLCK".
pub const MAGIC: u32 = u32::from_le_bytes(*b"RLCK");
/// The version of this format. Earlier ones can be read too; a file with a later version is refused.
pub const FORMAT_VERSION: u32 = 5;
/// The version that is written if no partition has a remote part, so that older releases can read the file.
const VERSION_WITHOUT_REMOTE: u32 = 4;
/// The version that is written if, in addition, no partition has `lacks_end` set. Even older releases can
/// read it.
const VERSION_WITHOUT_LACKS: u32 = 3;

const MAGIC_AT: usize = 0;
const VERSION: usize = 4;
const GENERATION: usize = 8;
const SHARD: usize = 16;
const FLAGS: usize = 20;
const JOURNAL_FROM: usize = 24;
const SALT: usize = 32;
const COUNT: usize = 40;
const CRC: usize = 44;

const TOPIC: usize = 0;
const PARTITION: usize = 8;
const ENTRY_FLAGS: usize = 12;
const EPOCHS: usize = 14;
const START_OFFSET: usize = 16;
const NEXT_OFFSET: usize = 24;
const SEGMENT_BASE: usize = 32;
const SEGMENT_BYTES: usize = 40;
const HIGH_WATERMARK: usize = 48;
const LAST_CUT: usize = 56;

const _: () = assert!(CRC + 4 == HEADER_BYTES && LAST_CUT + 8 == ENTRY_BYTES);
const _: () = assert!(SEGMENT_BYTES + 8 == ENTRY_BYTES_1);

const FLAG_CLEAN: u32 = 1;
const FLAG_QUARANTINED: u16 = 1;
const FLAG_PRODUCERS: u16 = 2;
const FLAG_TRANSACTIONS: u16 = 4;
const FLAG_LACKS_END: u16 = 8;
const FLAG_REMOTE: u16 = 16;
/// The base offset of the active segment, if there is none.
const NO_SEGMENT: i64 = -1;

/// All fields of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// The journal that the checkpoint belongs to.
    pub journal: JournalIdentity,
    /// Written by an orderly shutdown: everything in the journal is also in segments.
    pub clean: bool,
    /// The first frame that is still needed.
    pub journal_from: u64,
    /// One entry for each partition, sorted by id.
    pub partitions: Vec<PartitionPoint>,
}

/// How far one partition's segments are on stable storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionPoint {
    /// The partition.
    pub id: PartitionId,
    /// Acknowledged data is missing or corrupt: appends are refused.
    pub quarantined: bool,
    /// Records after `next_offset` were lost with a journal. So the quarantine stays even if the segments are
    /// intact.
    pub lacks_end: bool,
    /// The first offset that may be read.
    pub start_offset: i64,
    /// The offset after the last record in the segments.
    pub next_offset: i64,
    /// The active segment and its synced bytes, a multiple of the block size; `None` before the first flush.
    pub active: Option<ActiveSegment>,
    /// A lower bound of the high watermark, between the start offset and `next_offset`.
    pub high_watermark: i64,
    /// The frame with the last cut record that this entry includes; 0 if there was none in this generation.
    /// The partition's entries in earlier frames are not needed.
    pub last_cut: u64,
    /// The leader epochs of the batches in the segments.
    pub epochs: Epochs,
    /// The idempotent producers of the batches in the segments, by their ids.
    pub producers: Vec<(i64, ProducerState)>,
    /// The transactions of the batches in the segments.
    pub transactions: Transactions,
    /// The part of the log that the object store has. If it is set, `start_offset` is only the start on the
    /// local disk.
    pub remote: Option<Box<RemotePart>>,
}

impl Checkpoint {
    /// Whether this checkpoint is later than another one of the same journal. The numbers in later
    /// checkpoints never decrease.
    pub fn is_newer_than(&self, other: &Checkpoint) -> bool {
        let said = |checkpoint: &Checkpoint| (checkpoint.journal_from, checkpoint.clean);
        let points = |checkpoint: &Checkpoint| -> Vec<_> {
            let all = checkpoint.partitions.iter();
            // Only a cut can reduce the next offset.
            let said = |point: &PartitionPoint| {
                (point.id, point.last_cut, point.start_offset, point.next_offset, point.quarantined)
            };
            all.map(said).collect()
        };
        said(self).cmp(&said(other)).then_with(|| points(self).cmp(&points(other))).is_gt()
    }

    /// Encodes the checkpoint as it is stored on disk.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![0; HEADER_BYTES + self.partitions.len() * ENTRY_BYTES];
        put(&mut out, MAGIC_AT, &MAGIC.to_le_bytes());
        let version =
            self.partitions.iter().map(PartitionPoint::version).max().unwrap_or(VERSION_WITHOUT_LACKS);
        put(&mut out, VERSION, &version.to_le_bytes());
        put(&mut out, GENERATION, &self.journal.generation.to_le_bytes());
        put(&mut out, SHARD, &self.journal.shard.to_le_bytes());
        put(&mut out, FLAGS, &(if self.clean { FLAG_CLEAN } else { 0 }).to_le_bytes());
        put(&mut out, JOURNAL_FROM, &self.journal_from.to_le_bytes());
        put(&mut out, SALT, &self.journal.salt.to_le_bytes());
        put(&mut out, COUNT, &(self.partitions.len() as u32).to_le_bytes());
        for (point, slot) in self.partitions.iter().zip(out[HEADER_BYTES..].chunks_exact_mut(ENTRY_BYTES)) {
            point.encode(slot);
        }
        self.partitions.iter().for_each(|point| point.encode_history(&mut out));
        let crc = checksum(&out);
        put(&mut out, CRC, &crc.to_le_bytes());
        out
    }

    /// Whether the file has the old format version that was stored in only one copy.
    pub fn has_one_copy(bytes: &[u8]) -> bool {
        bytes.first_chunk::<HEADER_BYTES>().is_some_and(|header| u32_at(header, VERSION) == 1)
    }

    /// Reads a whole checkpoint file.
    pub fn decode(bytes: &[u8]) -> Result<Checkpoint, FormatError> {
        let header = bytes.first_chunk::<HEADER_BYTES>().ok_or(FormatError::Short)?;
        if u32_at(header, MAGIC_AT) != MAGIC {
            return Err(FormatError::Magic);
        }
        if checksum(bytes) != u32_at(header, CRC) {
            return Err(FormatError::Checksum);
        }
        let entry_bytes = match u32_at(header, VERSION) {
            1 => ENTRY_BYTES_1,
            // Version 2 had no transactions.
            2..=FORMAT_VERSION => ENTRY_BYTES,
            found => return Err(FormatError::Version { found, known: FORMAT_VERSION }),
        };
        let count = u32_at(header, COUNT) as usize;
        if count > MAX_CHECKPOINT_PARTITIONS || bytes.len() < HEADER_BYTES + count * entry_bytes {
            return Err(FormatError::Field("partition count"));
        }
        let flags = u32_at(header, FLAGS);
        if flags & !FLAG_CLEAN != 0 {
            return Err(FormatError::Field("flags"));
        }
        let journal = JournalIdentity {
            generation: u64_at(header, GENERATION),
            shard: u32_at(header, SHARD),
            salt: u64_at(header, SALT),
        };
        let (entries, mut histories) = bytes[HEADER_BYTES..].split_at(count * entry_bytes);
        let entries = entries.chunks_exact(entry_bytes);
        let partitions = entries
            .map(|entry| PartitionPoint::decode(entry, &mut histories))
            .collect::<Result<Vec<_>, _>>()?;
        if !histories.is_empty() {
            return Err(FormatError::Field("number of epochs, producers or transactions"));
        }
        if !partitions.windows(2).all(|pair| pair[0].id < pair[1].id) {
            return Err(FormatError::Field("order of partitions"));
        }
        let journal_from = u64_at(header, JOURNAL_FROM);
        Ok(Checkpoint { journal, clean: flags & FLAG_CLEAN != 0, journal_from, partitions })
    }
}

impl PartitionPoint {
    /// The entry of an empty partition.
    pub fn new(id: PartitionId) -> PartitionPoint {
        PartitionPoint {
            id,
            quarantined: false,
            lacks_end: false,
            start_offset: 0,
            next_offset: 0,
            active: None,
            high_watermark: 0,
            last_cut: 0,
            epochs: Epochs::default(),
            producers: Vec::new(),
            transactions: Transactions::default(),
            remote: None,
        }
    }

    /// The earliest version of the format that can have this entry.
    fn version(&self) -> u32 {
        match self.remote {
            Some(_) => FORMAT_VERSION,
            None if self.lacks_end => VERSION_WITHOUT_REMOTE,
            None => VERSION_WITHOUT_LACKS,
        }
    }

    /// Writes the epochs, producers, transactions and the remote part, which are after all entries.
    fn encode_history(&self, out: &mut Vec<u8>) {
        for start in self.epochs.starts() {
            out.extend_from_slice(&start.leader_epoch.to_le_bytes());
            out.extend_from_slice(&start.first_offset.to_le_bytes());
        }
        if !self.producers.is_empty() {
            out.extend_from_slice(&(self.producers.len() as u32).to_le_bytes());
            self.producers.iter().for_each(|(id, state)| producer::encode_into(out, *id, state));
        }
        if !self.transactions.is_empty() {
            transactions::encode_into(out, &self.transactions);
        }
        self.remote.iter().for_each(|part| remote::encode_into(out, part));
    }

    fn encode(&self, out: &mut [u8]) {
        let (base, bytes) = self.active.map_or((NO_SEGMENT, 0), |active| (active.base_offset, active.bytes));
        put(out, TOPIC, &self.id.topic.to_le_bytes());
        put(out, PARTITION, &self.id.partition.to_le_bytes());
        let quarantined = if self.quarantined { FLAG_QUARANTINED } else { 0 };
        let lacks_end = if self.lacks_end { FLAG_LACKS_END } else { 0 };
        let producers = if self.producers.is_empty() { 0 } else { FLAG_PRODUCERS };
        let transactions = if self.transactions.is_empty() { 0 } else { FLAG_TRANSACTIONS };
        let remote = if self.remote.is_some() { FLAG_REMOTE } else { 0 };
        put(out, ENTRY_FLAGS, &(quarantined | lacks_end | producers | transactions | remote).to_le_bytes());
        put(out, EPOCHS, &(self.epochs.starts().len() as u16).to_le_bytes());
        put(out, START_OFFSET, &self.start_offset.to_le_bytes());
        put(out, NEXT_OFFSET, &self.next_offset.to_le_bytes());
        put(out, SEGMENT_BASE, &base.to_le_bytes());
        put(out, SEGMENT_BYTES, &bytes.to_le_bytes());
        put(out, HIGH_WATERMARK, &self.high_watermark.to_le_bytes());
        put(out, LAST_CUT, &self.last_cut.to_le_bytes());
    }

    /// Reads an entry of any version. Also takes its epochs, producers, transactions and remote part from the
    /// front of `histories`.
    fn decode(bytes: &[u8], histories: &mut &[u8]) -> Result<PartitionPoint, FormatError> {
        let flags = u16::from_le_bytes(array_at(bytes, ENTRY_FLAGS));
        let epoch_count = u16::from_le_bytes(array_at(bytes, EPOCHS)) as usize;
        let (has_producers, has_transactions) = (flags & FLAG_PRODUCERS != 0, flags & FLAG_TRANSACTIONS != 0);
        let (base_offset, segment_bytes) = (i64_at(bytes, SEGMENT_BASE), u64_at(bytes, SEGMENT_BYTES));
        let active = match base_offset {
            NO_SEGMENT => None,
            _ => Some(ActiveSegment { base_offset, bytes: segment_bytes }),
        };
        let next_offset = i64_at(bytes, NEXT_OFFSET);
        let (high_watermark, last_cut) = match bytes.len() {
            // Version 1 had no replicas: everything in a segment was durable, and could be read.
            ENTRY_BYTES_1 => (next_offset, 0),
            _ => (i64_at(bytes, HIGH_WATERMARK), u64_at(bytes, LAST_CUT)),
        };
        let point = PartitionPoint {
            id: PartitionId { topic: u64_at(bytes, TOPIC), partition: u32_at(bytes, PARTITION) },
            quarantined: flags & FLAG_QUARANTINED != 0,
            lacks_end: flags & FLAG_LACKS_END != 0,
            start_offset: i64_at(bytes, START_OFFSET),
            next_offset,
            active,
            high_watermark,
            last_cut,
            epochs: take_epochs(histories, epoch_count, next_offset)?,
            producers: if has_producers { take_producers(histories, next_offset)? } else { Vec::new() },
            transactions: match has_transactions {
                true => transactions::take(histories, next_offset)?,
                false => Transactions::default(),
            },
            remote: (flags & FLAG_REMOTE != 0).then(|| remote::take(histories).map(Box::new)).transpose()?,
        };
        let known = FLAG_QUARANTINED | FLAG_PRODUCERS | FLAG_TRANSACTIONS | FLAG_LACKS_END | FLAG_REMOTE;
        if flags & !known != 0 || point.lacks_end && !point.quarantined {
            return Err(FormatError::Field("flags"));
        }
        let offsets = [0, point.start_offset, high_watermark, next_offset];
        if !offsets.is_sorted() {
            return Err(FormatError::Field("offset"));
        }
        let possible = point.active.map_or(segment_bytes == 0, |active| active.is_possible(next_offset));
        if !possible {
            return Err(FormatError::Field("segment"));
        }
        Ok(point)
    }
}

/// Takes the epochs of one partition from the front of `bytes`.
fn take_epochs(bytes: &mut &[u8], count: usize, next_offset: i64) -> Result<Epochs, FormatError> {
    let of_another = FormatError::Field("epochs");
    let (own, rest) = bytes.split_at_checked(count * EPOCH_BYTES).ok_or(of_another)?;
    *bytes = rest;
    let starts = own.chunks_exact(EPOCH_BYTES).map(|start| EpochStart {
        leader_epoch: i32::from_le_bytes(array_at(start, 0)),
        first_offset: i64_at(start, 4),
    });
    let epochs = Epochs::read(starts.collect()).ok_or(of_another)?;
    let end = epochs.starts().last().map_or(-1, |last| last.first_offset);
    if end < next_offset { Ok(epochs) } else { Err(of_another) }
}

/// Takes the producers of one partition from the front of `bytes`. There is at least one.
fn take_producers(bytes: &mut &[u8], next_offset: i64) -> Result<Vec<(i64, ProducerState)>, FormatError> {
    let impossible = FormatError::Field("producers");
    let (count, rest) = bytes.split_first_chunk::<4>().ok_or(impossible)?;
    *bytes = rest;
    let count = u32::from_le_bytes(*count);
    let producers: Vec<_> =
        (0..count).map(|_| producer::take(bytes, next_offset)).collect::<Result<_, _>>()?;
    let is_sorted = producers.is_sorted_by(|(one, _), (next, _)| one < next);
    if is_sorted && count > 0 { Ok(producers) } else { Err(impossible) }
}

impl ActiveSegment {
    /// Whether the fields are valid together with `next_offset`.
    pub(super) fn is_possible(&self, next_offset: i64) -> bool {
        let block = BLOCK_BYTES as u64;
        (0..=next_offset).contains(&self.base_offset)
            && (block..=MAX_SEGMENT_POSITION).contains(&self.bytes)
            && self.bytes.is_multiple_of(block)
    }
}

/// The checksum of all bytes except the checksum field.
fn checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..CRC]), &bytes[HEADER_BYTES..])
}
