//! The entries of direct writes. They are in runs of whole blocks, with the same layout as in their segment.
//!
//! Invariants:
//! - While a partition has direct writes, every new batch is added to its runs. So the order of the runs is
//!   the order of the log.
//! - A run begins at a block boundary, in memory and in its segment. When it is written, it is a number of
//!   whole blocks.
//! - The runs have exactly the entries that are neither in a journal frame nor in a segment.
//! - A batch that was acknowledged early stays in the runs until it is written to a segment or to the
//!   journal.

use bytes::{BufMut, Bytes, BytesMut};
use ringlog_protocol::batch::{BatchError, BatchHeader};
use ringlog_reactor::marks::reached;

use super::runs::{OpenRun, Runs};
use super::tail::ChunkId;
use super::{Partition, Role, TailEntry};
use crate::config::TopicAck;
use crate::format::envelope::{ENVELOPE_BYTES, EntryKind};
use crate::format::segment_commit::SegmentCommit;
use crate::journal::entry;
use crate::segment::{Segment, WriteRun};

impl Partition {
    /// Whether new batches of the partition are written directly, and not through the journal.
    pub fn is_written_directly(&self) -> bool {
        self.runs.borrow().writes_directly
    }

    /// Begins direct writes. False if they had begun already.
    pub(crate) fn begin_direct_writes(&self) -> bool {
        !std::mem::replace(&mut self.runs.borrow_mut().writes_directly, true)
    }

    /// New batches go to the journal again. The runs must be empty, or the partition deleted.
    pub(crate) fn end_direct_writes(&self) {
        *self.runs.borrow_mut() = Runs::default();
    }

    /// The kind of the next entry of a direct write.
    pub(crate) fn direct_entry_kind(&self, header: &BatchHeader) -> EntryKind {
        match self.durable_end() == header.base_offset {
            true => EntryKind::DirectNext,
            false => EntryKind::Unproven,
        }
    }

    /// The bytes in the runs for which no write has started yet.
    pub(crate) fn pending_bytes(&self) -> usize {
        self.runs.borrow().bytes
    }

    /// The first offset for which no write has started yet.
    pub(crate) fn pending_start(&self) -> i64 {
        let runs = self.runs.borrow();
        let first = runs.sealed.front().or(runs.open.as_ref().map(|open| &open.run));
        first.map_or(self.log_end(), WriteRun::first_offset)
    }

    /// Adds a batch whose memory has the layout of its segment: envelope, batch, and zeros to the end of the
    /// block.
    pub(crate) fn push_run(&self, memory: Bytes, entry_bytes: usize, header: &BatchHeader, chunk: ChunkId) {
        self.push_entry(memory.slice(..entry_bytes), header, chunk);
        let mut run = WriteRun { bytes: memory.len(), pieces: vec![memory], entries: Vec::with_capacity(1) };
        run.add_entry(header, 0);
        let runs = &mut *self.runs.borrow_mut();
        runs.seal();
        runs.bytes += run.bytes;
        runs.sealed.push_back(run);
    }

    /// Whether the open run has room for a batch.
    pub(crate) fn run_has_room(&self, batch_bytes: usize) -> bool {
        let runs = self.runs.borrow();
        runs.open.as_ref().is_some_and(|open| open.entry_position(ENVELOPE_BYTES + batch_bytes).is_some())
    }

    /// Opens a new run in aligned memory, which is chunk `chunk` of log memory.
    pub(crate) fn open_run(&self, memory: BytesMut, chunk: ChunkId) {
        let runs = &mut *self.runs.borrow_mut();
        runs.seal();
        runs.open = Some(OpenRun { spare: memory, chunk, run: WriteRun::default() });
    }

    /// Copies a batch into the open run, which has room. After an error nothing is changed.
    pub(crate) fn copy_into_run(&self, batch: &[u8], header: &BatchHeader) -> Result<(), BatchError> {
        let mut runs = self.runs.borrow_mut();
        let open = runs.open.as_mut().expect("room was made in a run");
        let at = open.entry_position(ENVELOPE_BYTES + batch.len()).expect("room was made in the run");
        let before = open.run.bytes;
        open.spare.put_bytes(0, at - before);
        if let Err(error) =
            entry::copy_in(&mut open.spare, self.id(), self.direct_entry_kind(header), batch, header)
        {
            open.spare.clear();
            return Err(error);
        }
        if at > before {
            let gap = open.spare.split_to(at - before).freeze();
            open.run.bytes += gap.len();
            open.run.pieces.push(gap);
        }
        let entry = open.take_written();
        open.run.add_entry(header, at);
        let (chunk, more) = (open.chunk, open.run.bytes - before);
        runs.bytes += more;
        drop(runs);
        self.push_entry(entry, header, chunk);
        Ok(())
    }

    /// Removes the open run if it is empty, and returns its chunk.
    pub(crate) fn drop_empty_run(&self) -> Option<ChunkId> {
        let mut runs = self.runs.borrow_mut();
        runs.open.take_if(|open| open.run.entries.is_empty()).map(|open| open.chunk)
    }

    fn push_entry(&self, bytes: Bytes, header: &BatchHeader, chunk: ChunkId) {
        let entry = TailEntry {
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
            max_timestamp: header.max_timestamp,
            chunk,
            bytes,
        };
        self.push(entry, header.leader_epoch);
    }

    /// The size of the oldest runs for the next write to `segment` at `position`: at least one run, and about
    /// `most` bytes. `None` if the segment has no room for the first run.
    pub(crate) fn next_runs(&self, segment: &Segment, position: u64, most: usize) -> Option<usize> {
        let runs = &mut *self.runs.borrow_mut();
        if runs.sealed.is_empty() {
            runs.seal();
        }
        let mut bytes = 0;
        for run in &runs.sealed {
            let (at, last_offset) = (position + bytes as u64, run.next_offset() - 1);
            if bytes >= most || !segment.has_room_for(at, last_offset, run.bytes, self.segment_bytes()) {
                break;
            }
            bytes += run.bytes;
        }
        (bytes > 0).then_some(bytes)
    }

    /// Takes the runs that [`Partition::next_runs`] has counted, if they are still there.
    pub(crate) fn take_runs(&self, segment: &Segment, position: u64, bytes: usize) -> Option<Vec<WriteRun>> {
        // During an await, the runs may have been refused and replaced by others.
        let bytes = self.next_runs(segment, position, bytes).filter(|next| *next <= bytes)?;
        let runs = &mut *self.runs.borrow_mut();
        let (mut taken, mut left) = (Vec::new(), bytes);
        while left > 0 {
            let run = runs.sealed.pop_front().expect("it was counted just now");
            assert!(run.is_whole(), "a run is contiguous in memory, and whole blocks");
            left -= run.bytes;
            taken.push(run);
        }
        runs.bytes -= bytes;
        Some(taken)
    }

    /// The disk is full: removes from the log the batches for which no write has started. Batches that were
    /// acknowledged early stay, together with other batches in the same run. Returns whether any batch was
    /// removed. Then all appends fail until [`Partition::take_refused`] was called.
    pub(crate) fn refuse_unwritten(&self) -> bool {
        let acked_early_end = match (self.role(), self.config().ack) {
            (Role::LeadsAlone { .. }, TopicAck::Disk) => self.ends.acked_early_end.get(),
            // Other nodes or readers may have the batch already.
            (Role::Leads { .. } | Role::Follows, _) | (_, TopicAck::Memory) => i64::MAX,
        };
        let Some(from) = self.runs.borrow_mut().remove_unwritten(acked_early_end) else { return false };
        reached("large batch refused on a full disk");
        assert!(from >= self.durable_end().max(self.flushed_end()), "written batches stay in the log");
        self.tail.borrow_mut().remove_from(from);
        self.ends.log_end.set(from);
        self.forget_batches_from(from);
        assert_eq!(
            self.ends.refused_from.replace(Some(from)),
            None,
            "nothing is appended before a refusal is reported"
        );
        self.check();
        true
    }

    /// Records that these runs, and everything before them, are synced in the active segment.
    pub(crate) fn runs_written(&self, segment: &Segment, runs: &[WriteRun]) {
        let mut entries = 0;
        for run in runs {
            segment.add_run(run);
            entries += run.entries.len();
        }
        self.tail.borrow_mut().flushed(entries);
        self.ends.flushed_end.set(segment.end_offset());
        self.files.synced.set((segment.end_offset(), Some(segment.point())));
        self.grown.set(true);
        self.check();
    }

    /// The next segment commit record: everything in the segments is synced.
    pub(crate) fn segment_commit(&self) -> Option<SegmentCommit> {
        let (next_offset, segment) = self.files.synced.get();
        segment.map(|segment| SegmentCommit { id: self.id(), segment, next_offset })
    }

    /// The entries for which no write has started, oldest first.
    pub(crate) fn pending_entries(&self) -> Vec<Bytes> {
        let from = self.pending_start();
        let tail = self.tail.borrow();
        let all = tail.to_flush(i64::MAX, |_| true);
        all.into_iter().filter(|entry| entry.base_offset >= from).map(|entry| entry.bytes).collect()
    }
}
