//! Direct writes: large batches are written into their segment instead of the journal.
//!
//! Through the journal, a large batch would be written twice: into the journal, and later into a segment. A
//! direct write writes it once, from the memory in which it was received. Then a segment commit record in the
//! journal says how far the segment is synced. While a partition has direct writes, its small batches are
//! written directly too. So an entry in the journal always follows an entry that is durable, or that is
//! before it in the journal.
//!
//! Invariants:
//! - Before the first direct write of a partition, all its entries in the journal are flushed and synced.
//! - A segment commit record is appended only when everything that it covers is synced.
//! - No other task writes the partition's segments at the same time: a flush finds no entries, because
//!   everything durable is flushed.
//! - A failed write or sync is final. The task waits only for space and for descriptors, and only before a
//!   write.
//! - On a full disk, a batch that no write has taken is removed from the log, unless it was acknowledged
//!   early.

use std::collections::VecDeque;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{DIRECT_ALIGN, Instant, Task, aligned, now, sleep, spawn};

use crate::error::{AppendError, StoreError};
use crate::format::envelope::{ENVELOPE_BYTES, Envelope};
use crate::format::segment_commit::{SEGMENT_COMMIT_BYTES, SegmentCommit};
use crate::limits::{
    DIRECT_WRITE_CHECKPOINT_BYTES, DIRECT_WRITE_STEP_BYTES, DIRECT_WRITES_IN_FLIGHT, DISK_FULL_PAUSE,
    RUN_BYTES, round_up,
};
use crate::partition::{ChunkId, Partition};
use crate::segment::{Segment, WriteRun};
use crate::stats::{add, count};
use crate::store::inner::Inner;

impl Inner {
    /// Whether a batch is written directly into its segment.
    pub(crate) fn is_direct_write(&self, partition: &Partition, batch_bytes: usize) -> bool {
        batch_bytes >= self.config.direct_write_bytes || partition.is_written_directly()
    }

    /// Appends a batch that has its own aligned memory, with room for the envelope before it. Takes the
    /// memory, unless it fails.
    pub(crate) fn append_direct_owned(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        memory: &mut BytesMut,
        header: &BatchHeader,
    ) -> Result<(), AppendError> {
        let (entry_bytes, bytes) = (memory.len(), round_up(memory.len()));
        let chunk = self.add_memory(partition, bytes)?;
        if let Err(error) = entry_in_place(memory, partition, header) {
            self.return_memory(chunk);
            return Err(error);
        }
        let mut memory = std::mem::take(memory);
        memory.resize(bytes, 0);
        partition.push_run(memory.freeze(), entry_bytes, header, chunk);
        self.request_direct_write(partition);
        Ok(())
    }

    /// Appends a copy of a batch, to be written directly.
    pub(crate) fn append_direct_copy(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        batch: &[u8],
        header: &BatchHeader,
    ) -> Result<(), AppendError> {
        if !partition.run_has_room(batch.len()) {
            let bytes = RUN_BYTES.max(round_up(ENVELOPE_BYTES + batch.len()));
            let chunk = self.add_memory(partition, bytes)?;
            partition.open_run(aligned(bytes), chunk);
        }
        if let Err(error) = partition.copy_into_run(batch, header) {
            if let Some(chunk) = partition.drop_empty_run() {
                self.return_memory(chunk);
            }
            return Err(error.into());
        }
        self.request_direct_write(partition);
        Ok(())
    }

    fn add_memory(&self, partition: &Rc<Partition>, bytes: usize) -> Result<ChunkId, AppendError> {
        let added = self.committer.journal.borrow_mut().memory().add_chunk(partition, bytes);
        match added {
            Ok((chunk, evicted)) => {
                add(&self.shared.counters.evictions, evicted);
                Ok(chunk)
            }
            Err(_) => {
                count(&self.shared.counters.refused_full);
                self.flusher.request_checkpoint();
                Err(AppendError::Full)
            }
        }
    }

    fn return_memory(&self, chunk: ChunkId) {
        self.committer.journal.borrow_mut().memory().remove_last_chunk(chunk);
    }

    /// Starts the task that writes the partition's runs, or wakes it.
    fn request_direct_write(self: &Rc<Self>, partition: &Rc<Partition>) {
        count(&self.shared.counters.direct_writes);
        if partition.begin_direct_writes() {
            reached("direct write begun");
            self.direct.active.set(self.direct.active.get() + 1);
            partition.note_unflushed();
            spawn(run(Rc::clone(self), Rc::clone(partition))).detach();
        }
        partition.runs_wake().notify_all();
    }

    /// A partition with less than this many bytes to write returns to the journal: they fit into one frame,
    /// and are too few for a direct write.
    fn small_backlog(&self) -> usize {
        self.config.direct_write_bytes.min(self.committer.journal.borrow().max_batch_bytes())
    }

    /// Appends a segment commit record to the journal, if there is room.
    fn try_append_segment_commit(
        &self,
        partition: &Rc<Partition>,
        commit: &SegmentCommit,
    ) -> Result<(), AppendError> {
        self.make_room(partition, SEGMENT_COMMIT_BYTES)?;
        let bytes = commit.encode();
        self.committer.journal.borrow_mut().append_encoded(
            partition,
            &bytes,
            SegmentCommit::crc_of(&bytes),
            commit.next_offset,
        );
        reached("segment commit appended");
        count(&self.shared.counters.segment_commits);
        self.committer.wake.notify_all();
        Ok(())
    }

    /// Appends the remaining entries to the journal, all or none, and ends the direct writes.
    fn try_return_to_journal(&self, partition: &Rc<Partition>) -> Result<(), AppendError> {
        let entries = partition.pending_entries();
        if !entries.is_empty() {
            reached("batches put back into the journal");
            self.make_room(partition, entries.iter().map(Bytes::len).sum())?;
            let mut journal = self.committer.journal.borrow_mut();
            for entry in &entries {
                let front = entry.first_chunk().expect("an entry begins with its envelope");
                let header = BatchHeader::parse(&entry[ENVELOPE_BYTES..]).expect("it was parsed before");
                journal.append_encoded(partition, entry, Envelope::crc_of(front), header.next_offset());
                count(&self.shared.counters.put_back);
            }
            drop(journal);
            self.flusher.note_dirty(partition);
            self.committer.wake.notify_all();
        }
        partition.end_direct_writes();
        Ok(())
    }
}

fn entry_in_place(
    memory: &mut BytesMut,
    partition: &Partition,
    header: &BatchHeader,
) -> Result<(), AppendError> {
    Ok(crate::journal::entry::finish_in_place(
        memory,
        partition.id(),
        partition.direct_entry_kind(header),
        header,
    )?)
}

/// Whether a batch's memory can be written without a copy.
pub(crate) fn is_writable_in_place(memory: &BytesMut) -> bool {
    memory.as_ptr().addr().is_multiple_of(DIRECT_ALIGN) && memory.capacity() >= round_up(memory.len())
}

/// A write in progress.
struct Writing {
    runs: Vec<WriteRun>,
    task: Task<Result<(), StoreError>>,
}

struct DirectWrites {
    inner: Rc<Inner>,
    partition: Rc<Partition>,
    /// The writes in progress, oldest first. They are adjacent in the active segment.
    writing: VecDeque<Writing>,
    /// The position of the next write.
    position: u64,
    /// Some writes are not covered by a segment commit record yet.
    segment_commit_due: bool,
    /// The disk was full: no write begins before this time.
    full_until: Option<Instant>,
}

/// Writes a partition's runs until only a small backlog is left.
async fn run(inner: Rc<Inner>, partition: Rc<Partition>) {
    let activity = Rc::clone(partition.activity());
    let working = activity.enter();
    let mut writes = DirectWrites {
        inner: Rc::clone(&inner),
        partition,
        writing: VecDeque::new(),
        position: 0,
        segment_commit_due: false,
        full_until: None,
    };
    let result = if working.is_some() { writes.run().await } else { Ok(()) };
    // All writes must have ended before the partition's folder counts as unused.
    for writing in writes.writing.drain(..) {
        let _ = writing.task.await;
    }
    if let Err(error) = result {
        inner.health.fail(error.to_string());
    }
    if writes.partition.is_deleted() {
        // The batches were deleted with the partition, so their memory can be freed.
        writes.partition.end_direct_writes();
    }
    drop(working);
    inner.check_for_space();
    inner.direct.active.set(inner.direct.active.get() - 1);
    inner.committer.committed.notify_all();
}

impl DirectWrites {
    async fn run(&mut self) -> Result<(), StoreError> {
        self.flush_journaled().await?;
        while !self.partition.is_deleted() {
            self.inner.health.check()?;
            let wake = self.partition.runs_wake().notified();
            self.take_written().await?;
            let room = self.inner.committer.room.notified();
            self.append_segment_commit();
            // If the segment commit record found no room, even a small backlog is written: the backlog may
            // hold the log memory that the record needs.
            let backlog = self.inner.small_backlog();
            if self.write_more_if_space(if self.segment_commit_due { 1 } else { backlog }).await? {
                continue;
            }
            if !self.writing.is_empty() {
                wake.await;
            } else if self.segment_commit_due {
                room.await;
            } else if let Some(full_until) = self.full_until {
                sleep(full_until.saturating_since(now())).await;
                self.full_until = None;
                self.inner.check_for_space();
            } else {
                let small = self.partition.pending_bytes() < backlog;
                if small && self.inner.try_return_to_journal(&self.partition).is_ok() {
                    return Ok(());
                }
                self.write_more_if_space(1).await?;
            }
        }
        Ok(())
    }

    /// Starts writes. Returns false if the disk is full: then the waiting batches are refused, and the next
    /// try is after a pause.
    async fn write_more_if_space(&mut self, least: usize) -> Result<bool, StoreError> {
        if self.full_until.is_some() {
            return Ok(false);
        }
        match self.write_more(least).await {
            Err(error) if error.is_disk_full() => {
                self.refuse_unwritten();
                self.full_until = Some(now() + DISK_FULL_PAUSE);
                Ok(false)
            }
            any => any,
        }
    }

    fn refuse_unwritten(&self) {
        self.inner.health.set_disk_full(true);
        if self.partition.refuse_unwritten() {
            self.inner.committer.note_advanced(&self.partition);
        }
        // A shutdown waits for this notification too.
        self.inner.committer.committed.notify_all();
    }

    /// Flushes the partition's entries in the journal to its segment, and syncs it.
    async fn flush_journaled(&mut self) -> Result<(), StoreError> {
        let (inner, partition) = (Rc::clone(&self.inner), Rc::clone(&self.partition));
        let first = partition.pending_start();
        while partition.flushed_end() < first && partition.durable_end() < first {
            let committed = inner.committer.committed.notified();
            inner.health.check()?;
            if partition.is_deleted() {
                return Ok(());
            }
            if partition.durable_end() < first {
                inner.committer.request_commit();
                committed.await;
            }
        }
        while let Err(error) = self.flush_and_sync().await {
            if error.is_disk_full() {
                self.refuse_unwritten();
            } else if !error.is_out_of_descriptors() {
                return Err(error);
            }
            sleep(DISK_FULL_PAUSE).await;
            inner.health.check()?;
        }
        let is_flushed = partition.flushed_end() >= first || partition.is_deleted();
        assert!(is_flushed, "the entries in the journal are flushed before the first direct write");
        inner.check_for_space();
        self.position = partition.active_segment().map_or(0, |active| active.written());
        Ok(())
    }

    async fn flush_and_sync(&self) -> Result<(), StoreError> {
        let _lock = self.inner.flusher.lock.acquire().await;
        self.inner.health.check()?;
        self.partition.flush().await?;
        if self.partition.is_unsynced() && !mutant("direct-write-before-flush-is-synced") {
            self.partition.sync().await?;
        }
        Ok(())
    }

    /// Starts as many writes as allowed while at least `least` bytes are pending. Returns true if it started
    /// any.
    async fn write_more(&mut self, least: usize) -> Result<bool, StoreError> {
        let mut any = false;
        while self.writing.len() < DIRECT_WRITES_IN_FLIGHT
            && self.partition.pending_bytes() >= least
            && !self.partition.is_deleted()
        {
            let usable = |active: &Rc<Segment>| !active.is_sealed() && !self.partition.is_too_old(active);
            let active = self.partition.active_segment().filter(usable);
            let next = active.and_then(|active| {
                let bytes = self.partition.next_runs(&active, self.position, DIRECT_WRITE_STEP_BYTES)?;
                Some((active, bytes))
            });
            match next {
                Some((active, bytes)) => self.write(active, bytes).await?,
                None if self.writing.is_empty() => self.roll().await?,
                None => break,
            }
            any = true;
        }
        Ok(any)
    }

    /// Allocates space in the segment, and then starts a write of the oldest runs, `bytes` bytes, if they are
    /// still there.
    async fn write(&mut self, active: Rc<Segment>, bytes: usize) -> Result<(), StoreError> {
        self.allocate(&active, self.position + bytes as u64).await?;
        // Get the descriptor first: that step can be retried, but a failed write cannot.
        let file = self.wait_for_descriptor(|| active.file_to_write()).await?;
        if self.partition.is_deleted() {
            return Ok(());
        }
        let Some(runs) = self.partition.take_runs(&active, self.position, bytes) else { return Ok(()) };
        let end = self.position + runs.iter().map(|run| run.bytes as u64).sum::<u64>();
        let pieces: Vec<Bytes> = runs.iter().flat_map(|run| run.pieces.iter().cloned()).collect();
        let (position, wake) = (self.position, self.partition.runs_wake().clone());
        let task = spawn(async move {
            let written = active.write_synced(file, pieces, position).await;
            wake.notify_all();
            written
        });
        self.position = end;
        self.writing.push_back(Writing { runs, task });
        Ok(())
    }

    /// Allocates space for the segment up to `end`. Deleting the partition does not wait for this.
    async fn allocate(&self, active: &Segment, end: u64) -> Result<(), StoreError> {
        let (partition, position) = (&self.partition, self.position);
        self.wait_for_descriptor(|| async move {
            if partition.is_deleted() {
                return Ok(());
            }
            active.allocate(position, end, partition.segment_bytes()).await
        })
        .await
    }

    /// Seals the active segment, which is completely written, and begins the next one.
    async fn roll(&mut self) -> Result<(), StoreError> {
        let (inner, partition) = (&self.inner, &self.partition);
        self.wait_for_descriptor(|| async move {
            let _lock = inner.flusher.lock.acquire().await;
            inner.health.check()?;
            if partition.is_deleted() {
                return Ok(());
            }
            partition.roll_for_direct_write().await
        })
        .await?;
        self.position = self.partition.active_segment().map_or(0, |active| active.written());
        Ok(())
    }

    /// Repeats `attempt` until it gets a descriptor.
    async fn wait_for_descriptor<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        loop {
            match attempt().await {
                Err(error) if error.is_out_of_descriptors() => {}
                done => return done,
            }
            sleep(DISK_FULL_PAUSE).await;
            self.inner.health.check()?;
        }
    }

    /// Handles the writes that have ended, in the order of the segment.
    async fn take_written(&mut self) -> Result<(), StoreError> {
        while self.writing.front().is_some_and(|writing| writing.task.is_finished()) {
            let Some(Writing { runs, task }) = self.writing.pop_front() else { break };
            task.await?;
            let Some(active) = self.partition.active_segment().filter(|_| !self.partition.is_deleted())
            else {
                break;
            };
            self.partition.runs_written(&active, &runs);
            let bytes = runs.iter().map(|run| run.bytes as u64).sum();
            add(&self.inner.shared.counters.direct_written_bytes, bytes);
            self.inner.checkpoint_if_much_written(bytes);
            self.segment_commit_due = true;
            // Chunks whose entries are all written can be evicted.
            self.inner.committer.room.notify_all();
        }
        Ok(())
    }

    /// Appends a segment commit record if one is due and the journal has room.
    fn append_segment_commit(&mut self) {
        if self.segment_commit_due && !self.partition.is_deleted() {
            let commit = self.partition.segment_commit().expect("written runs are in a segment");
            self.segment_commit_due = self.inner.try_append_segment_commit(&self.partition, &commit).is_err();
        }
    }
}

impl Inner {
    /// Requests a checkpoint after many direct writes: the next start reads again what was written since the
    /// last one.
    fn checkpoint_if_much_written(&self, more: u64) {
        let written = self.direct.bytes_since_checkpoint.get() + more;
        self.direct.bytes_since_checkpoint.set(written);
        if written >= DIRECT_WRITE_CHECKPOINT_BYTES {
            self.flusher.request_checkpoint();
        }
    }
}
