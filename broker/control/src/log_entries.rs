//! The entries of the metadata log as batches.

use std::collections::BTreeMap;

use bytes::Bytes;
use ringlog_broker_base::limits::{LONG_METADATA_BATCH_BYTES, METADATA_READ_BYTES};
use ringlog_protocol::batch::{BatchBuilder, BatchHeader, Record, RecordError, RecordIter, records_section};
use ringlog_reactor::{Workers, wall_clock_ms};
use ringlog_replication::cluster::codec::{DecodeError, decode, is_snapshot};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::state::{Cluster, NodeInfo};
use ringlog_replication::quorum::voter::{NodeId, Offset, VotersEntry};
use ringlog_storage::{Partition, ReadError};

/// One entry of the log.
pub struct Entry {
    /// The offset of the entry.
    pub offset: Offset,
    /// The length of the command, in bytes.
    pub bytes: usize,
    /// The command.
    pub command: Result<Command, DecodeError>,
}

/// A batch with an entry for each of these encoded commands.
pub fn batch_of<'a>(commands: impl IntoIterator<Item = &'a [u8]>) -> Bytes {
    let mut builder = BatchBuilder::new(usize::MAX);
    let now_ms = wall_clock_ms();
    for command in commands {
        builder.push(now_ms, None, Some(command), []).expect("a builder without a limit takes it");
    }
    builder.finish_plain()
}

/// A batch with one entry: a snapshot of this state.
pub fn snapshot(state: &Cluster) -> Bytes {
    batch_of([&state.encode()[..]])
}

/// The entries of a batch.
pub fn entries(batch: &[u8]) -> Vec<Entry> {
    let header = BatchHeader::parse(batch).expect("the storage returns whole batches");
    let entry = |record: Result<Record<'_>, RecordError>| {
        let record = record.expect("the storage has checked the batch");
        let value = record.value.unwrap_or_default();
        Entry { offset: record.offset(&header), bytes: value.len(), command: decode(value) }
    };
    RecordIter::new(&header, records_section(batch)).map(entry).collect()
}

/// The entries of a batch. A long one is decoded on another thread: a snapshot of 100,000 partitions would
/// stop the heartbeats.
pub async fn entries_aside(batch: &Bytes) -> Vec<Entry> {
    static DECODER: Workers = Workers::new("metadata", 1);
    let is_long = batch.len() > LONG_METADATA_BATCH_BYTES;
    let copy = batch.clone();
    let decoded = if is_long { DECODER.run(move || entries(&copy)).await.ok() } else { None };
    decoded.unwrap_or_else(|| entries(batch))
}

/// Whether a batch has a snapshot. That is a batch of its own.
pub fn has_snapshot(batch: &[u8]) -> bool {
    let header = BatchHeader::parse(batch).expect("the storage takes whole batches");
    let first = RecordIter::new(&header, records_section(batch)).next().and_then(Result::ok);
    header.next_offset() == header.base_offset + 1
        && first.and_then(|record| record.value).is_some_and(is_snapshot)
}

/// What a node must know of its log before it has a leader. The last entries may not be committed.
#[derive(Default)]
pub struct LogSummary {
    /// The voters in the snapshot with which the log begins.
    pub first: Option<VotersEntry>,
    /// The later changes of the voters.
    pub changes: Vec<VotersEntry>,
    /// The last registration of each node.
    pub nodes: BTreeMap<NodeId, NodeInfo>,
    /// The first entry that this version cannot read.
    pub unreadable: Option<(Offset, DecodeError)>,
}

impl LogSummary {
    /// Reads the log at the start of a node.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub async fn read(log: &Partition) -> Result<LogSummary, ReadError> {
        let mut found = LogSummary::default();
        let mut next = log.start_offset();
        let begins_with_snapshot = next > 0;
        while next < log.log_end() {
            let read = log.read_for_replica(next, METADATA_READ_BYTES).await?;
            for Entry { offset, command, .. } in read.batches.iter().flat_map(|batch| entries(batch)) {
                match command {
                    Ok(Command::Snapshot(state)) => {
                        found.nodes.extend(state.nodes.into_iter().map(|(node, known)| (node, known.info)));
                        if begins_with_snapshot && found.first.is_none() {
                            found.first = Some(VotersEntry { offset, voters: state.voters });
                            found.changes.clear();
                        }
                    }
                    Ok(Command::Register { node, info, .. }) => {
                        found.nodes.insert(node, info);
                    }
                    Ok(Command::Voters(voters)) => found.changes.push(VotersEntry { offset, voters }),
                    Ok(_) => {}
                    Err(why) => drop(found.unreadable.get_or_insert((offset, why))),
                }
            }
            next = read.next_offset;
        }
        if begins_with_snapshot && found.first.is_none() {
            // The voters before these changes are unknown. The snapshot will name them.
            found.changes.clear();
        }
        Ok(found)
    }
}
