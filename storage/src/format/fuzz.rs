//! Fuzz tests for all decoders of the disk formats. No input may cause a panic, and an accepted input must be
//! what an encoder writes.
//!
//! Some targets correct the checksums of the changed bytes. Then an accepted input can differ from the valid
//! examples, but encoding the result must give the same bytes. Without corrected checksums, every accepted
//! change would be an error in the checksum.

use std::fmt::Display;

use bytes::{Bytes, BytesMut};
use crc32c::{crc32c, crc32c_append};
use ringlog_fuzz::{Target, Verdict};
use ringlog_protocol::batch::{BatchBuilder, HEADER_BYTES, crc_of, patch};

use super::checkpoint::{Checkpoint, PartitionPoint};
use super::cut::CutRecord;
use super::entry::{Entry, entry_start, is_padding};
use super::envelope::{ENVELOPE_BYTES, EntryKind, Envelope};
use super::frame::{self, END_BYTES, FrameStep};
use super::identity::ActiveSegment;
use super::identity::JournalIdentity;
use super::index::{Index, IndexEntry};
use super::journal_file;
use super::segment::SegmentHeader;
use super::segment_commit::{SEGMENT_COMMIT_BYTES, SegmentCommit};
use super::side_file::{SideFileHeader, SideFileReader, SideItem};
use super::watermark::Watermark;
use crate::limits::BLOCK_BYTES;
use crate::partition::epochs::{EpochStart, Epochs};
use crate::partition::producers::{ProducedBatch, ProducerState};
use crate::partition::transactions::{AbortedTransaction, EndedTransaction, Transactions};
use crate::types::PartitionId;

const ID: PartitionId = PartitionId { topic: 7, partition: 3 };
const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");
const JOURNAL: JournalIdentity = JournalIdentity { generation: 5, shard: 2, salt: 0xfeed };

/// Checks that an accepted input equals what is written for its value.
fn again(bytes: &[u8], written: &[u8]) -> Verdict {
    assert!(bytes.starts_with(written), "something else was written than was taken");
    Ok(())
}

fn words<T: Display>(error: T) -> String {
    error.to_string()
}

/// Corrects the checksum at position `at`. It covers `from..to` of the other bytes.
fn mend_crc(bytes: &mut [u8], at: usize, covered: impl Fn(&[u8]) -> u32) {
    if bytes.len() >= at + 4 {
        let crc = covered(bytes);
        bytes[at..at + 4].copy_from_slice(&crc.to_le_bytes());
    }
}

/// Corrects a checksum over all bytes before it.
fn mend_header(at: usize) -> impl Fn(&mut Vec<u8>) {
    move |bytes| mend_crc(bytes, at, |bytes| crc32c(&bytes[..at]))
}

/// Corrects a checksum over all other bytes of the file.
fn mend_file(at: usize) -> impl Fn(&mut Vec<u8>) {
    move |bytes| mend_crc(bytes, at, |bytes| crc32c_append(crc32c(&bytes[..at]), &bytes[at + 4..]))
}

/// Corrects the length and the CRC of the batch, and then the checksum of the envelope.
fn mend_entry(bytes: &mut [u8]) {
    let Some(length) = bytes.len().checked_sub(ENVELOPE_BYTES).filter(|length| *length >= HEADER_BYTES)
    else {
        return;
    };
    bytes[4..8].copy_from_slice(&(length as u32).to_le_bytes());
    let batch = &mut bytes[ENVELOPE_BYTES..];
    batch[8..12].copy_from_slice(&(length as u32 - 12).to_be_bytes());
    let crc = crc_of(batch);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    mend_crc(bytes, 20, |bytes| {
        crc32c_append(crc32c(&bytes[..20]), &bytes[ENVELOPE_BYTES..ENVELOPE_BYTES + 21])
    });
}

fn batch(base_offset: i64, len: usize) -> Bytes {
    let mut builder = BatchBuilder::new(1 << 20);
    builder.push(1, None, Some(&vec![0x61; len]), []).expect("it fits");
    let mut batch = BytesMut::from(&builder.finish_plain()[..]);
    patch(&mut batch, base_offset, 0);
    batch.freeze()
}

fn entry(base_offset: i64, len: usize) -> (u32, Vec<u8>) {
    let batch = batch(base_offset, len);
    let prefix = batch.first_chunk().expect("a batch is longer");
    let envelope = Envelope::of(ID, EntryKind::Journaled, batch.len() as u32, prefix);
    (envelope.crc, [&envelope.encode()[..], &batch].concat())
}

fn frame_bytes(sequence: u64) -> Vec<u8> {
    let mut bytes = JOURNAL.header(sequence, 0).to_vec();
    let mut chain = JOURNAL.chain(sequence);
    for number in 0..3 {
        let (crc, entry) = entry(number, 20 + 30 * number as usize);
        chain = chain.with(crc);
        bytes.extend_from_slice(&entry);
    }
    let commit = example_segment_commit().encode();
    chain = chain.with(SegmentCommit::crc_of(&commit));
    bytes.extend_from_slice(&commit);
    let length = (bytes.len() + END_BYTES) as u32;
    bytes.extend_from_slice(&JOURNAL.end_marker(sequence, length, chain));
    bytes
}

fn example_segment_commit() -> SegmentCommit {
    let segment = ActiveSegment { base_offset: 900, bytes: 8192 };
    SegmentCommit { id: ID, segment, next_offset: 1 << 40 }
}

/// The number of entries and records in a complete frame, if all are valid.
fn walk(bytes: &[u8], sequence: u64) -> Option<usize> {
    JOURNAL.frame_at(bytes).filter(|found| found.sequence == sequence)?;
    let mut walk = JOURNAL.walk(bytes, sequence);
    let mut entries = 0;
    loop {
        match walk.step().ok()? {
            FrameStep::Entry { sound: true, .. } | FrameStep::SegmentCommit(_) | FrameStep::Cut(_) => {
                entries += 1
            }
            FrameStep::Entry { .. } => return None,
            FrameStep::End { length } => return (length <= bytes.len()).then_some(entries),
        }
    }
}

/// Changes bytes without correcting checksums. Only the valid example may be accepted, with any bytes after
/// it.
fn refuses_all_changes(name: &'static str, sound: Vec<u8>, decode: impl Fn(&[u8]) -> Verdict) {
    // Skipped under libFuzzer: it traces comparisons, and so finds the correct checksums.
    if cfg!(fuzzing) {
        return;
    }
    let original = sound.clone();
    Target::new(name).seeds([sound]).run(|bytes| {
        let verdict = decode(bytes);
        assert!(verdict.is_err() || bytes.starts_with(&original), "changed bytes were taken");
        verdict
    });
}

fn take_entry(bytes: &[u8]) -> Verdict {
    let entry = Entry::decode(bytes).map_err(words)?;
    if !entry.body_is_sound(bytes) {
        return Err("the body is not sound".to_owned());
    }
    assert_eq!(entry.len(), ENVELOPE_BYTES + entry.header.total_len());
    again(bytes, &entry.envelope.encode())
}

#[test]
fn fuzz_entry() {
    refuses_all_changes("entry", entry(5, 100).1, take_entry);
    Target::new("entry")
        .seeds([entry(5, 100).1])
        .corpus(PACKAGE)
        .mending(|bytes| mend_entry(bytes))
        .run(take_entry);
}

fn take_envelope(bytes: &[u8]) -> Verdict {
    let (front, rest) = bytes.split_first_chunk().ok_or("short")?;
    let prefix = rest.first_chunk().ok_or("short")?;
    again(bytes, &Envelope::decode(front, prefix).map_err(words)?.encode())
}

#[test]
fn fuzz_envelope() {
    let mend = |bytes: &mut Vec<u8>| {
        if bytes.len() >= ENVELOPE_BYTES + 21 {
            mend_crc(bytes, 20, |bytes| crc32c_append(crc32c(&bytes[..20]), &bytes[24..45]));
        }
    };
    Target::new("envelope").seeds([entry(5, 100).1]).mending(mend).run(take_envelope);
}

/// Reads all frames of a file like recovery does: a frame may begin at every block.
fn take_journal(bytes: &[u8], journal: &JournalIdentity) -> Verdict {
    let mut frames = 0;
    for at in (0..bytes.len()).step_by(BLOCK_BYTES) {
        let Some(found) = journal.frame_at(&bytes[at..]) else { continue };
        let mut walk = journal.walk(&bytes[at..], found.sequence);
        loop {
            match walk.step().map_err(words)? {
                FrameStep::Entry { .. } | FrameStep::SegmentCommit(_) | FrameStep::Cut(_) => {}
                FrameStep::End { length } => break assert!(at + length <= bytes.len()),
            }
        }
        again(&bytes[at..], &journal.header(found.sequence, found.window))?;
        frames += 1;
    }
    if frames > 0 { Ok(()) } else { Err("no frame".to_owned()) }
}

#[test]
fn fuzz_frame() {
    assert_eq!(walk(&frame_bytes(9), 9), Some(4));
    refuses_all_changes("frame", frame_bytes(9), |bytes| {
        walk(bytes, 9).map(drop).ok_or_else(|| "not whole".to_owned())
    });
    Target::new("frame").seeds([frame_bytes(9), frame_bytes(8)]).run(|bytes| take_journal(bytes, &JOURNAL));
}

#[test]
fn fuzz_journal() {
    // Only the checkpoint has the journal's salt, so both examples come from the same run.
    let checkpoint =
        Checkpoint::decode(include_bytes!("../../fuzz/corpus/checkpoint/journaled")).expect("it is sound");
    let journal = checkpoint.journal;
    let mend = |bytes: &mut Vec<u8>| {
        for at in (0..bytes.len().saturating_sub(frame::HEADER_BYTES)).step_by(BLOCK_BYTES) {
            if let (Some(sequence), Some(window)) =
                (bytes[at + 16..].first_chunk(), bytes[at + 24..].first_chunk())
            {
                let header = journal.header(u64::from_le_bytes(*sequence), u32::from_le_bytes(*window));
                bytes[at..at + header.len()].copy_from_slice(&header);
            }
        }
    };
    Target::new("journal").corpus(PACKAGE).mending(mend).run(|bytes| take_journal(bytes, &journal));
}

#[test]
fn fuzz_segment_commit() {
    let take = |bytes: &[u8]| again(bytes, &SegmentCommit::decode(bytes).map_err(words)?.0.encode());
    refuses_all_changes("segment commit", example_segment_commit().encode().to_vec(), take);
    Target::new("segment-commit")
        .seeds([example_segment_commit().encode()])
        .mending(mend_header(44))
        .run(take);
}

#[test]
fn fuzz_cut_record() {
    let take = |bytes: &[u8]| again(bytes, &CutRecord::decode(bytes).ok_or("no record")?.0.encode());
    let record = CutRecord { id: ID, end: 1 << 40, is_reset: true }.encode();
    refuses_all_changes("cut-record", record.to_vec(), take);
    Target::new("cut-record").seeds([record]).mending(mend_header(28)).run(take);
}

#[test]
fn an_impossible_segment_commit_record_is_refused_with_any_checksum() {
    let good = example_segment_commit();
    assert_eq!(SegmentCommit::decode(&good.encode()).map(|(commit, _)| commit), Ok(good));
    for bad in [
        SegmentCommit { next_offset: -1, ..good },
        SegmentCommit { next_offset: 899, ..good },
        SegmentCommit { segment: ActiveSegment { bytes: 8191, ..good.segment }, ..good },
        SegmentCommit { segment: ActiveSegment { bytes: 0, ..good.segment }, ..good },
        SegmentCommit { segment: ActiveSegment { bytes: u64::MAX, ..good.segment }, ..good },
        SegmentCommit { segment: ActiveSegment { base_offset: -1, ..good.segment }, ..good },
    ] {
        assert!(SegmentCommit::decode(&bad.encode()).is_err(), "{bad:?}");
    }
    assert!(SegmentCommit::decode(&good.encode()[..SEGMENT_COMMIT_BYTES - 1]).is_err());
}

#[test]
fn a_frame_with_entries_of_another_frame_is_refused() {
    let (ours, other) = (frame_bytes(9), frame_bytes(8));
    for from in (0..ours.len()).step_by(4) {
        let mixed = [&ours[..from], &other[from..]].concat();
        assert_eq!(walk(&mixed, 9), None, "from byte {from}");
    }
    // Every entry is valid, and so are the header and the end marker. Only the chain shows the exchange.
    let mut swapped = ours.clone();
    let (first, second) = (entry(0, 20).1, entry(1, 50).1);
    let begin = frame::HEADER_BYTES;
    swapped[begin..begin + first.len() + second.len()].copy_from_slice(&[second, first].concat());
    assert_eq!(walk(&swapped, 9), None);
}

#[test]
fn a_frame_of_another_journal_is_ignored() {
    let bytes = frame_bytes(9);
    for other in [
        JournalIdentity { generation: 6, ..JOURNAL },
        JournalIdentity { shard: 0, ..JOURNAL },
        JournalIdentity { salt: 0, ..JOURNAL },
    ] {
        assert_eq!(other.frame_at(&bytes), None);
    }
    assert_eq!(JOURNAL.frame_at(&bytes).map(|found| found.sequence), Some(9));
}

#[test]
fn fuzz_journal_file() {
    let take =
        |bytes: &[u8]| again(bytes, &journal_file::encode(journal_file::decode(bytes).map_err(words)?));
    refuses_all_changes("journal-file", journal_file::encode(32 << 20).to_vec(), take);
    Target::new("journal-file").corpus(PACKAGE).mending(mend_header(20)).run(take);
}

#[test]
fn fuzz_segment() {
    let take = |bytes: &[u8]| again(bytes, &SegmentHeader::decode(bytes).map_err(words)?.encode());
    refuses_all_changes(
        "segment",
        SegmentHeader { id: ID, base_offset: 1 << 40, durable_end: Some(7) }.encode().to_vec(),
        take,
    );
    Target::new("segment").corpus(PACKAGE).mending(mend_header(32)).run(take);
}

#[test]
fn fuzz_index() {
    let entries = (0..50_u32).map(|number| IndexEntry {
        relative_offset: number * 10,
        position: 4096 + number * 70_000,
        timestamp_before: i64::from(number / 3),
    });
    let index = Index {
        segment_base: 77,
        covered_bytes: 5 << 20,
        next_offset: 1077,
        max_timestamp: 100,
        entries: entries.collect(),
    };
    let take = |bytes: &[u8]| again(bytes, &Index::decode(bytes).map_err(words)?.encode());
    refuses_all_changes("index", index.encode(), take);
    Target::new("index").seeds([index.encode()]).corpus(PACKAGE).mending(mend_file(44)).run(take);
}

#[test]
fn an_impossible_index_is_refused_with_any_checksum() {
    let entry = IndexEntry { relative_offset: 0, position: 4096, timestamp_before: 0 };
    let good = Index {
        segment_base: 0,
        covered_bytes: 8192,
        next_offset: 10,
        max_timestamp: 5,
        entries: vec![entry],
    };
    assert!(Index::decode(&good.encode()).is_ok());
    for bad in [
        Index { segment_base: -1, ..good.clone() },
        Index { next_offset: -1, ..good.clone() },
        Index { covered_bytes: 0, ..good.clone() },
        Index { covered_bytes: u64::MAX, ..good.clone() },
        Index { entries: vec![IndexEntry { position: 8192, ..entry }], ..good.clone() },
        Index { entries: vec![IndexEntry { relative_offset: 10, ..entry }], ..good.clone() },
        Index { entries: vec![entry, entry], ..good.clone() },
    ] {
        assert!(Index::decode(&bad.encode()).is_err(), "{bad:?}");
    }
}

fn history(epochs: usize) -> Epochs {
    let starts =
        (0..epochs).map(|at| EpochStart { leader_epoch: 2 * at as i32, first_offset: 10 * at as i64 });
    Epochs::read(starts.collect()).expect("it is sane")
}

fn producer(batches: usize) -> ProducerState {
    let batch = |at: usize| ProducedBatch {
        sequence: at as i32,
        base_offset: 10 * at as i64,
        last_offset: 10 * at as i64 + 3,
    };
    ProducerState { epoch: 1, next_sequence: 9, last_write_ms: 5, batches: (0..batches).map(batch).collect() }
}

fn transactions(count: i64) -> Transactions {
    let ended = |at| EndedTransaction { producer: at, first_offset: 10 * at, marker: 100 + at };
    let aborted =
        |at| AbortedTransaction { producer: at, first_offset: at, marker: 50 + at, later_from: 51 + at };
    let open = (0..count).map(|at| (at, 900 + at)).collect();
    let all = Transactions::restore(open, (0..count).map(ended).collect(), (1..count).map(aborted).collect());
    all.expect("they are possible")
}

#[test]
fn fuzz_checkpoint() {
    let points = (0..20_u32).map(|partition| PartitionPoint {
        id: PartitionId { topic: 7, partition },
        quarantined: partition == 3,
        lacks_end: partition == 3,
        start_offset: 0,
        next_offset: 1000,
        active: (partition % 2 == 0).then_some(ActiveSegment { base_offset: 900, bytes: 8192 }),
        high_watermark: 990,
        last_cut: partition.into(),
        epochs: history(partition as usize % 4),
        producers: (0..i64::from(partition % 3)).map(|id| (id, producer(id as usize))).collect(),
        transactions: transactions(i64::from(partition % 4)),
        remote: (partition % 5 == 1).then(|| {
            let branch = crate::Branch { home: 9, topic: 7, epoch: 2, copied_ms: 0, base: 0 };
            Box::new(crate::RemotePart { end: 800, ..crate::RemotePart::new(branch) })
        }),
    });
    let checkpoint =
        Checkpoint { journal: JOURNAL, clean: false, journal_from: 12, partitions: points.collect() };
    let take = |bytes: &[u8]| {
        let written = Checkpoint::decode(bytes).map_err(words)?.encode();
        // The same content may be written in another version.
        if bytes[4] != written[4] { Ok(()) } else { again(bytes, &written) }
    };
    refuses_all_changes("checkpoint", checkpoint.encode(), take);
    Target::new("checkpoint").seeds([checkpoint.encode()]).corpus(PACKAGE).mending(mend_file(44)).run(take);
}

#[test]
fn entries_begin_where_their_envelope_fits_a_block() {
    assert_eq!(entry_start(4096), 4096);
    assert_eq!(entry_start(8192 - 24), 8192 - 24);
    assert_eq!(entry_start(8192 - 23), 8192);
    assert_eq!(entry_start(8191), 8192);
    assert!(is_padding(&[0; 24]) && !is_padding(&entry(0, 1).1) && !is_padding(&[0; 3]));
}

/// Reads a side file to its end. It is accepted if nothing is lost.
fn take_side_file(bytes: &[u8]) -> Verdict {
    let mut reader = SideFileReader::new(bytes).expect("memory can be read");
    let header = reader.header().cloned();
    let (mut next, mut verdict) = (header.as_ref().ok().map(|header| header.offsets.start), Ok(()));
    while let Some(item) = reader.read().expect("memory can be read") {
        let offsets = match item {
            SideItem::Batch(_, header, batch) => {
                assert_eq!((crc_of(&batch), batch.len()), (header.crc, header.total_len()));
                header.base_offset..header.next_offset()
            }
            SideItem::Lost(offsets) => {
                verdict = Err("offsets are lost".to_owned());
                offsets
            }
        };
        assert!(!offsets.is_empty() && next.is_none_or(|next| next == offsets.start), "a silent gap");
        next = Some(offsets.end);
    }
    let header = header.map_err(words)?;
    assert!(next >= Some(header.offsets.end), "the end is lost silently");
    again(bytes, &header.encode()).and(verdict)
}

#[test]
fn fuzz_side_file() {
    let topic_name = "orders".to_owned();
    let header = SideFileHeader { id: ID, topic_name, offsets: 5..8, high_watermark: 6, kept_at_ms: 1 };
    let sound = [header.encode(), entry(5, 10).1, entry(6, 90).1, entry(7, 30).1].concat();
    let mend = |bytes: &mut Vec<u8>| {
        if bytes.len() >= 66 {
            mend_crc(bytes, 56, |bytes| crc32c_append(crc32c(&bytes[..56]), &bytes[60..66]));
        }
    };
    Target::new("side_file").seeds([sound]).mending(mend).run(take_side_file);
}

#[test]
fn fuzz_watermark() {
    let salt = JOURNAL.salt;
    let sound = Watermark { id: ID, offset: 1005, leader_epoch: 4, last_cut: 8 }.encode(salt).to_vec();
    let take =
        move |bytes: &[u8]| again(bytes, &Watermark::decode(bytes, salt).ok_or("not valid")?.encode(salt));
    refuses_all_changes("watermark", sound.clone(), take);
    let mend = move |bytes: &mut Vec<u8>| {
        mend_crc(bytes, 28, |bytes| crc32c_append(crc32c(&salt.to_le_bytes()), &bytes[..28]));
    };
    Target::new("watermark").seeds([sound]).mending(mend).run(take);
}
