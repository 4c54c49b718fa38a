//! Reads the segments of a partition, and writes them again without replaced records. Records are handled by
//! a worker thread, one small read at a time.

use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use ringlog_protocol::batch::compact::{Compaction, compact, emptied, empty, keys};
use ringlog_protocol::batch::{BatchHeader, Marker};
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{Task, Workers, spawn};

use super::error::{CompactionError, unreadable};
use super::newest::Newest;
use crate::config::CompactionRules;
use crate::format::envelope::{EntryKind, Envelope, PREFIX_BYTES};
use crate::limits::{BLOCK_BYTES, COMPACTION_BYTES};
use crate::partition::Partition;
use crate::partition::transactions::AbortedTransaction;
use crate::segment::{FlushEntry, ReadRun, SearchStart, Segment, SegmentError};
use crate::types::PartitionId;

static WORKERS: Workers = Workers::new("compact", 1);

/// The batches of a segment, in order, one read at a time. The next read begins before it is needed.
struct Reader {
    segment: Rc<Segment>,
    /// The offset of the next batch.
    next: i64,
    reading: Option<Task<Result<ReadRun, SegmentError>>>,
}

impl Reader {
    fn new(segment: &Rc<Segment>) -> Reader {
        let mut reader = Reader { segment: Rc::clone(segment), next: segment.base_offset(), reading: None };
        reader.begin_to_read(BLOCK_BYTES as u64);
        reader
    }

    fn begin_to_read(&mut self, position: u64) {
        if self.next < self.segment.end_offset() {
            let (segment, next) = (Rc::clone(&self.segment), self.next);
            let start = SearchStart { position, base_offset: Some(next) };
            let bytes = segment.step_bytes(COMPACTION_BYTES);
            self.reading = Some(spawn(async move { segment.read_run(start, next, bytes).await }));
        }
    }

    async fn read(&mut self) -> Result<Option<Vec<Bytes>>, CompactionError> {
        let Some(reading) = self.reading.take() else { return Ok(None) };
        let run = reading.await.map_err(unreadable(&self.segment))?;
        self.next = run.entries.last().map_or(self.next, |last| last.last_offset + 1);
        self.begin_to_read(run.next_position);
        Ok(Some(run.entries.into_iter().map(|entry| entry.batch).collect()))
    }
}

/// Runs work on a worker thread.
async fn on_worker<T: Send + 'static>(
    segment: &Segment,
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, CompactionError> {
    let done = WORKERS.run(work).await.unwrap_or_else(|error| Err(error.to_string()));
    done.map_err(|why| CompactionError::Segment(segment.path(), why))
}

fn is_aborted(header: &BatchHeader, aborted: &[AbortedTransaction]) -> bool {
    aborted.iter().any(|one| one.has(header))
}

/// Adds the keys of a segment's records, from offset `from` on, to the table of newest offsets. Returns the
/// offset up to which the keys fit into the table.
pub(super) async fn note_keys(
    partition: &Partition,
    segment: &Rc<Segment>,
    mut newest: Newest,
    from: i64,
) -> Result<(Newest, i64), CompactionError> {
    let aborted = partition.aborted_transactions(segment.base_offset(), segment.end_offset());
    let aborted: Arc<[AbortedTransaction]> = aborted.into();
    let mut reader = Reader::new(segment);
    while let Some(batches) = reader.read().await? {
        let aborted = Arc::clone(&aborted);
        let noted = on_worker(segment, move || {
            for batch in &batches {
                let header = BatchHeader::parse(batch).map_err(|error| error.to_string())?;
                let counts = !is_aborted(&header, &aborted) || mutant("aborted-replaces");
                if header.next_offset() <= from || header.is_control() || !counts {
                    continue;
                }
                let mut full_at = None;
                keys(batch, |key, offset| {
                    if full_at.is_none() && offset >= from && !newest.note(key, offset) {
                        full_at = Some(offset);
                    }
                })?;
                if full_at.is_some() {
                    return Ok((newest, full_at));
                }
            }
            Ok((newest, None))
        });
        let full_at;
        (newest, full_at) = noted.await?;
        if let Some(offset) = full_at {
            return Ok((newest, offset));
        }
    }
    Ok((newest, segment.end_offset()))
}

/// Writes consecutive segments as one, without replaced records. Its file has a temporary name.
pub(super) async fn rewrite(
    partition: &Rc<Partition>,
    segments: &[Rc<Segment>],
    newest: &Arc<Newest>,
    rules: &CompactionRules,
    now_ms: i64,
) -> Result<Segment, CompactionError> {
    let base_offset = segments[0].base_offset();
    let compacted = Segment::create(partition.compaction_context(), base_offset, Some(base_offset)).await?;
    // Write no index yet: an index belongs to the segment's final name.
    compacted.retire();
    for segment in segments {
        let mut pass = Pass {
            partition: partition.id(),
            newest: Arc::clone(newest),
            rules: rules.clone(),
            now_ms,
            aborted: partition.aborted_transactions(segment.base_offset(), segment.end_offset()),
            keeps_deletes: partition.keeps_deletes(),
            last_batches: partition.last_batches(),
            removed: None,
        };
        let mut reader = Reader::new(segment);
        while let Some(batches) = reader.read().await? {
            let is_end = reader.next >= segment.end_offset();
            let entries;
            (pass, entries) = on_worker(segment, move || {
                let entries = pass.compact(&batches, is_end)?;
                Ok((pass, entries))
            })
            .await?;
            if !entries.is_empty() {
                compacted.append(&entries).await?;
            }
        }
    }
    compacted.seal().await?;
    Ok(compacted)
}

/// Decides which records of a segment are kept.
struct Pass {
    partition: PartitionId,
    newest: Arc<Newest>,
    rules: CompactionRules,
    now_ms: i64,
    aborted: Vec<AbortedTransaction>,
    /// Keep all tombstones and transaction markers, because a replica may not have them yet.
    keeps_deletes: bool,
    /// The base offset of each producer's last batch.
    last_batches: HashSet<i64>,
    removed: Option<Removed>,
}

/// Offsets of one leader epoch whose records were removed. One empty batch replaces them.
struct Removed {
    from: i64,
    until: i64,
    leader_epoch: i32,
}

impl Pass {
    /// Compacts consecutive batches, and returns the entries to write. `is_end`: the segment ends with these
    /// batches.
    fn compact(&mut self, batches: &[Bytes], is_end: bool) -> Result<Vec<FlushEntry>, String> {
        let mut entries = Vec::new();
        for batch in batches {
            let header = BatchHeader::parse(batch).map_err(|error| error.to_string())?;
            let is_same = |before: &Removed| before.leader_epoch == header.leader_epoch;
            if let Some(kept) = self.keep(&header, batch)? {
                entries.extend(self.take_removed());
                entries.push(entry_of(self.partition, &kept));
            } else if let Some(before) = self.removed.as_mut().filter(|before| is_same(before)) {
                before.until = header.next_offset();
            } else {
                entries.extend(self.take_removed());
                let (from, until) = (header.base_offset, header.next_offset());
                self.removed = Some(Removed { from, until, leader_epoch: header.leader_epoch });
            }
        }
        if is_end {
            entries.extend(self.take_removed());
        }
        Ok(entries)
    }

    /// Compacts one batch. `None` if nothing of it is kept.
    fn keep(&self, header: &BatchHeader, batch: &Bytes) -> Result<Option<Bytes>, String> {
        if header.is_control() {
            return Ok(self.keeps_marker(header, batch).then(|| batch.clone()));
        }
        let is_replaced = |key: &[u8], offset| self.newest.is_replaced(key, offset);
        let rules = Compaction {
            is_replaced: &is_replaced,
            now_ms: self.now_ms,
            keep_deletes_ms: self.rules.keep_deletes_ms,
            keeps_deletes: self.keeps_deletes,
        };
        let kept = if is_aborted(header, &self.aborted) { None } else { compact(batch, &rules)? };
        // A new replica needs the last batch of each producer to recognize duplicates.
        let is_last = self.last_batches.contains(&header.base_offset);
        Ok(kept.or_else(|| is_last.then(|| emptied(header))))
    }

    /// Whether a transaction marker is kept. Readers always need an abort marker. A commit marker shows
    /// replicas that the transaction has ended; it is removed when all of them have had time to read it.
    fn keeps_marker(&self, header: &BatchHeader, batch: &Bytes) -> bool {
        let is_commit = Marker::read(header, batch).is_some_and(|marker| marker.is_commit);
        !is_commit
            || self.keeps_deletes
            || header.max_timestamp.saturating_add(self.rules.keep_deletes_ms) >= self.now_ms
    }

    fn take_removed(&mut self) -> Option<FlushEntry> {
        let Removed { from, until, leader_epoch } = self.removed.take()?;
        Some(entry_of(self.partition, &empty(from, until, leader_epoch)))
    }
}

fn entry_of(id: PartitionId, batch: &[u8]) -> FlushEntry {
    let header = BatchHeader::parse(batch).expect("it was read or made as a batch");
    let prefix = batch.first_chunk::<PREFIX_BYTES>().expect("a batch has a header");
    let envelope = Envelope::of(id, EntryKind::Journaled, batch.len() as u32, prefix).encode();
    let mut bytes = BytesMut::with_capacity(envelope.len() + batch.len());
    bytes.put_slice(&envelope);
    bytes.put_slice(batch);
    FlushEntry {
        base_offset: header.base_offset,
        last_offset: header.last_offset(),
        max_timestamp: header.max_timestamp,
        bytes: bytes.freeze(),
    }
}
