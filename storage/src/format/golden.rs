//! Compares the code with `docs/on_disk.md`: the bytes in its tables must equal the encoded bytes.

use super::checkpoint::{Checkpoint, PartitionPoint};
use super::cut::CutRecord;
use super::envelope::{EntryKind, Envelope};
use super::frame::FrameHeader;
use super::identity::ActiveSegment;
use super::identity::JournalIdentity;
use super::index::{Index, IndexEntry};
use super::segment::SegmentHeader;
use super::segment_commit::SegmentCommit;
use super::side_file::SideFileHeader;
use super::watermark::Watermark;
use super::{index, journal_file};
use crate::partition::epochs::{EpochStart, Epochs};
use crate::partition::producers::{ProducedBatch, ProducerState};
use crate::partition::transactions::{AbortedTransaction, EndedTransaction, Transactions};
use crate::remote::{Branch, RemotePart};
use crate::types::PartitionId;

const PAGE: &str = include_str!("../../../docs/on_disk.md");
const ID: PartitionId = PartitionId { topic: 7, partition: 3 };
const JOURNAL: JournalIdentity = JournalIdentity { generation: 5, shard: 2, salt: 0x0123_4567_89ab_cdef };

/// The bytes that the table with this name describes. The rows must have no gaps.
fn golden(name: &str) -> Vec<u8> {
    let marker = format!("<!-- golden: {name} -->\n");
    let table = PAGE.split_once(&marker).expect("the page has the table").1;
    let mut bytes = Vec::new();
    for row in table.lines().skip(2).take_while(|line| line.starts_with('|')) {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let (offset, len): (usize, usize) =
            (cells[1].parse().expect("offset"), cells[2].parse().expect("bytes"));
        assert_eq!(offset, bytes.len(), "{name}: {row}");
        bytes.extend_from_slice(&value(cells[4], len));
    }
    assert!(!bytes.is_empty());
    bytes
}

fn value(example: &str, len: usize) -> Vec<u8> {
    if let Some(text) = example.strip_prefix('"') {
        return text.trim_end_matches('"').as_bytes().to_vec();
    }
    let number = match example.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => example.parse(),
    };
    number.expect("a number").to_le_bytes()[..len].to_vec()
}

fn example_envelope() -> Envelope {
    Envelope::of(ID, EntryKind::Journaled, 100, &std::array::from_fn(|at| at as u8))
}

fn example_index() -> Index {
    let entry = IndexEntry { relative_offset: 3, position: 4096, timestamp_before: 1_699_999_999_000 };
    Index {
        segment_base: 1000,
        covered_bytes: 8192,
        next_offset: 1010,
        max_timestamp: 1_700_000_000_000,
        entries: vec![entry],
    }
}

fn example_checkpoint() -> Checkpoint {
    let batch = ProducedBatch { sequence: 40, base_offset: 900, last_offset: 909 };
    let producer = ProducerState {
        epoch: 2,
        next_sequence: 50,
        last_write_ms: 1_700_000_000_000,
        batches: [batch].into(),
    };
    let ended = EndedTransaction { producer: 79, first_offset: 940, marker: 1006 };
    let aborted = AbortedTransaction { producer: 77, first_offset: 900, marker: 930, later_from: 931 };
    let transactions = Transactions::restore(vec![(78, 950)], vec![ended], vec![aborted]);
    let point = PartitionPoint {
        id: ID,
        quarantined: true,
        lacks_end: true,
        start_offset: 100,
        next_offset: 1010,
        active: Some(ActiveSegment { base_offset: 1000, bytes: 8192 }),
        high_watermark: 1005,
        last_cut: 8,
        epochs: Epochs::read(vec![EpochStart { leader_epoch: 4, first_offset: 600 }]).expect("it is sane"),
        producers: vec![(77, producer)],
        transactions: transactions.expect("they are possible"),
        remote: None,
    };
    Checkpoint { journal: JOURNAL, clean: true, journal_from: 10, partitions: vec![point] }
}

#[test]
fn a_remote_part_is_encoded_as_documented() {
    let branches = vec![Branch { home: 0xabc, topic: 7, epoch: 4, copied_ms: 0, base: 10 }];
    let (oldest_ms, newest_ms) = (1_600_000_000_000, 1_700_000_000_000);
    let part =
        RemotePart { start: 20, end: 900, restored_end: 50, bytes: 4096, oldest_ms, newest_ms, branches };
    let mut checkpoint = example_checkpoint();
    checkpoint.partitions[0].remote = Some(Box::new(part));
    let bytes = checkpoint.encode();
    assert!(bytes.ends_with(&golden("checkpoint remote part")) && bytes[4] == 5);
    assert_eq!(Checkpoint::decode(&bytes), Ok(checkpoint));
}

#[test]
fn an_envelope_is_encoded_as_documented() {
    let bytes = golden("envelope");
    assert_eq!(example_envelope().encode()[..], bytes);
    let read = Envelope::decode(bytes.first_chunk().expect("24 bytes"), &std::array::from_fn(|at| at as u8));
    assert_eq!(read, Ok(example_envelope()));
}

#[test]
fn a_segment_commit_record_is_encoded_as_documented() {
    let segment = ActiveSegment { base_offset: 1000, bytes: 8192 };
    let commit = SegmentCommit { id: ID, segment, next_offset: 1010 };
    let bytes = golden("segment commit record");
    assert_eq!(commit.encode()[..], bytes);
    assert_eq!(SegmentCommit::decode(&bytes).map(|(commit, _)| commit), Ok(commit));
}

#[test]
fn a_cut_record_is_encoded_as_documented() {
    let record = CutRecord { id: ID, end: 1005, is_reset: true };
    let bytes = golden("cut record");
    assert_eq!(record.encode()[..], bytes);
    assert_eq!(CutRecord::decode(&bytes).map(|(record, _)| record), Some(record));
}

#[test]
fn a_journal_file_header_is_encoded_as_documented() {
    let bytes = golden("journal file");
    assert_eq!(journal_file::encode(32 << 20)[..], bytes);
    assert_eq!(journal_file::decode(&bytes), Ok(32 << 20));
}

#[test]
fn a_frame_header_and_end_marker_are_encoded_as_documented() {
    let bytes = golden("frame header");
    assert_eq!(JOURNAL.header(9, 1)[..], bytes);
    assert_eq!(JOURNAL.frame_at(&bytes), Some(FrameHeader { sequence: 9, window: 1 }));
    let chain = JOURNAL.chain(9).with(example_envelope().crc);
    assert_eq!(JOURNAL.end_marker(9, 180, chain)[..], golden("frame end"));
}

#[test]
fn a_segment_header_is_encoded_as_documented() {
    let header = SegmentHeader { id: ID, base_offset: 1000, durable_end: Some(990) };
    let bytes = golden("segment");
    assert_eq!(header.encode()[..], bytes);
    assert_eq!(SegmentHeader::decode(&bytes), Ok(header));
}

#[test]
fn an_index_is_encoded_as_documented() {
    let bytes = [golden("index header"), golden("index entry")].concat();
    assert_eq!(bytes.len(), index::HEADER_BYTES + index::ENTRY_BYTES);
    assert_eq!(example_index().encode(), bytes);
    assert_eq!(Index::decode(&bytes), Ok(example_index()));
}

#[test]
fn a_checkpoint_is_encoded_as_documented() {
    let tables = [
        "checkpoint header",
        "checkpoint entry",
        "checkpoint epoch",
        "checkpoint producer",
        "checkpoint transactions",
    ];
    let bytes = tables.map(golden).concat();
    assert_eq!(example_checkpoint().encode(), bytes);
    assert_eq!(Checkpoint::decode(&bytes), Ok(example_checkpoint()));
}

#[test]
fn a_checkpoint_of_version_1_is_read() {
    let mut entry = golden("checkpoint entry");
    entry.truncate(48);
    // Quarantined, without producers, transactions and epochs.
    entry[12] = 1;
    entry[14] = 0;
    let mut bytes = [golden("checkpoint header"), entry].concat();
    bytes[4] = 1;
    let crc = crc32c::crc32c_append(crc32c::crc32c(&bytes[..44]), &bytes[48..]);
    bytes[44..48].copy_from_slice(&crc.to_le_bytes());
    let mut expected = example_checkpoint();
    expected.partitions[0].lacks_end = false;
    expected.partitions[0].high_watermark = expected.partitions[0].next_offset;
    expected.partitions[0].last_cut = 0;
    expected.partitions[0].epochs = Epochs::default();
    expected.partitions[0].producers = Vec::new();
    expected.partitions[0].transactions = Transactions::default();
    assert_eq!(Checkpoint::decode(&bytes), Ok(expected));
}

#[test]
fn a_checkpoint_that_an_older_release_can_read_has_its_version() {
    let mut checkpoint = example_checkpoint();
    assert_eq!(checkpoint.encode()[4], 4);
    checkpoint.partitions[0].lacks_end = false;
    assert_eq!(checkpoint.encode()[4], 3);
    assert_eq!(Checkpoint::decode(&checkpoint.encode()), Ok(checkpoint));
}

#[test]
fn a_partition_without_a_segment_is_read_back() {
    let point = PartitionPoint::new(ID);
    let checkpoint = Checkpoint { partitions: vec![point], clean: false, ..example_checkpoint() };
    assert_eq!(Checkpoint::decode(&checkpoint.encode()), Ok(checkpoint));
}

#[test]
fn a_file_of_another_version_is_not_reported_as_damage() {
    let mut bytes = journal_file::encode(4096).to_vec();
    bytes[4] = 9;
    let crc = crc32c::crc32c(&bytes[..20]);
    bytes[20..24].copy_from_slice(&crc.to_le_bytes());
    assert_eq!(
        journal_file::decode(&bytes),
        Err(super::FormatError::Version { found: 9, known: journal_file::FORMAT_VERSION })
    );
}

#[test]
fn a_side_file_header_is_encoded_as_documented() {
    let header = SideFileHeader {
        id: ID,
        topic_name: "orders".to_owned(),
        offsets: 300..900,
        high_watermark: 890,
        kept_at_ms: 1_700_000_000_000,
    };
    let bytes = golden("side file");
    assert_eq!(header.encode(), bytes);
    assert_eq!(SideFileHeader::decode(&bytes), Ok(header));
}

#[test]
fn a_watermark_is_encoded_as_documented() {
    let watermark = Watermark { id: ID, offset: 1005, leader_epoch: 4, last_cut: 8 };
    let bytes = golden("watermark");
    assert_eq!(watermark.encode(JOURNAL.salt)[..], bytes);
    assert_eq!(Watermark::decode(&bytes, JOURNAL.salt), Some(watermark));
    assert_eq!(Watermark::decode(&bytes, 0), None);
}
