//! Writes entries to a segment, in large writes of whole blocks.
//!
//! Invariants:
//! - A write begins at `written` and ends at a block boundary, so no block is written twice. The only
//!   exception is after a write that failed on a full disk: nothing there was acknowledged.
//! - The directory entry of a new segment is synced before the segment is used. A sealed segment is synced
//!   before the next one begins.

use std::path::Path;
use std::rc::Rc;

use bytes::{BufMut, Bytes, BytesMut};
use ringlog_reactor::fs::{self, OpenOptions, Sync};
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::wall_clock_ms;

use super::partial_index::PartialIndex;
use super::write_run::WriteRun;
use super::{Segment, SegmentContext};
use crate::error::{SYNCING, StoreError};
use crate::files::descriptors::Lease;
use crate::format::entry::entry_start;
use crate::format::segment::SegmentHeader;
use crate::limits::{BLOCK_BYTES, MAX_ALLOCATE_BYTES, MIN_ALLOCATE_BYTES, round_up, round_up_position};
use crate::stats::{add, count};

const BLOCK: u64 = BLOCK_BYTES as u64;

/// An entry to be written.
pub(crate) struct FlushEntry {
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
    pub(crate) max_timestamp: i64,
    /// The envelope and the batch.
    pub(crate) bytes: Bytes,
}

impl Segment {
    /// Creates the file of a new segment. If `durable_end` is given, all records of the partition before it
    /// are on stable storage.
    pub(crate) async fn create(
        context: SegmentContext,
        base_offset: i64,
        durable_end: Option<i64>,
    ) -> Result<Segment, StoreError> {
        let path = context.path(base_offset);
        // An existing file with that name can only come from a failed attempt of this process, because
        // recovery puts all others aside.
        let options = OpenOptions::new().read(true).write(true).create(true).truncate(true).direct(true);
        let descriptors = Rc::clone(&context.descriptors);
        let file = descriptors.open(&path, &options).await.map_err(StoreError::io("creating", &path))?;
        let (index, open) = (PartialIndex::empty(base_offset), file.kept());
        // The segment owns the file now, so an error closes it.
        let segment = Segment::with(context, base_offset, (BLOCK, base_offset), false, index, Some(open));
        segment.begun_at(wall_clock_ms());
        segment.write_header(file, durable_end).await.map_err(StoreError::io("writing", &path))?;
        if !mutant("segment-entry-unsynced") {
            let synced = descriptors.sync_dir(segment.dir()).await;
            synced.map_err(StoreError::io(SYNCING, segment.dir()))?;
        }
        Ok(segment)
    }

    /// Creates the file of a later segment with a temporary name. All records of the partition before
    /// `base_offset` are on stable storage.
    pub(crate) async fn prepare(
        context: &SegmentContext,
        base_offset: i64,
        path: &Path,
    ) -> Result<(), StoreError> {
        let header = SegmentHeader { id: context.id, base_offset, durable_end: Some(base_offset) };
        let mut block = header.encode().to_vec();
        block.resize(BLOCK_BYTES, 0);
        let written = context.descriptors.with_one(|| fs::replace(path, &block)).await;
        written.map_err(StoreError::io("writing", path))
    }

    async fn write_header(&self, file: Lease, durable_end: Option<i64>) -> std::io::Result<()> {
        let mut block = ringlog_reactor::aligned(BLOCK_BYTES);
        let (id, base_offset) = (self.context.id, self.base_offset);
        let durable_end = durable_end.map(|end| end.min(base_offset));
        block.put_slice(&SegmentHeader { id, base_offset, durable_end }.encode());
        block.put_bytes(0, BLOCK_BYTES - block.len());
        file.will_write();
        file.write_at(vec![block.freeze()], 0, Sync::None).await
    }

    /// Whether an entry fits into this segment.
    pub(crate) fn has_room(&self, position: u64, entry: &FlushEntry, segment_bytes: u64) -> bool {
        let start = if position == BLOCK { position } else { entry_start(position) };
        self.has_room_for(start, entry.last_offset, entry.bytes.len(), segment_bytes)
    }

    /// Whether `bytes` bytes fit into this segment at `position`. The last of their entries ends with
    /// `last_offset`.
    pub(crate) fn has_room_for(
        &self,
        position: u64,
        last_offset: i64,
        bytes: usize,
        segment_bytes: u64,
    ) -> bool {
        let relative = last_offset - self.base_offset;
        let fits = relative <= i64::from(i32::MAX) && position + bytes as u64 <= segment_bytes;
        position == BLOCK || fits
    }

    /// Appends entries, with padding to the end of a block.
    pub(crate) async fn append(&self, entries: &[FlushEntry]) -> Result<(), StoreError> {
        assert!(!self.is_sealed(), "a sealed segment is read-only");
        let from = self.written();
        let (block_run, positions) = lay_out(entries, from);
        let bytes = block_run.len() as u64;
        let file = self.file_to_write().await?;
        file.will_write();
        let written = file.write_at(vec![block_run.freeze()], from, Sync::None).await;
        drop(file);
        written.map_err(StoreError::io("writing", self.path()))?;
        let mut index = self.index.borrow_mut();
        for (entry, position) in entries.iter().zip(positions) {
            let offsets = (entry.base_offset, entry.last_offset + 1);
            index.push(offsets, entry.max_timestamp, position);
            self.end_offset.set(entry.last_offset + 1);
        }
        index.cover(from + bytes);
        self.advance_written(from, from + bytes);
        self.note_write();
        count(&self.context.counters.flushes);
        add(&self.context.counters.flushed_bytes, bytes);
        Ok(())
    }

    /// Allocates space for the file from `position`, the position of the next write. It allocates at least up
    /// to `end`, and more if the segment may grow, but not past `most` bytes. If the disk is full, it frees
    /// what it got, and the caller may try again later.
    pub(crate) async fn allocate(&self, position: u64, end: u64, most: u64) -> Result<(), StoreError> {
        if end <= self.allocated.get() {
            return Ok(());
        }
        let step = end.clamp(MIN_ALLOCATE_BYTES, MAX_ALLOCATE_BYTES);
        let until = (end + step).min(round_up_position(most)).max(end);
        match self.allocate_until(position, until).await {
            Err(error) if error.is_disk_full() => self.allocate_until(position, end).await,
            allocated => allocated,
        }
    }

    async fn allocate_until(&self, position: u64, until: u64) -> Result<(), StoreError> {
        let file = self.file_to_write().await?;
        let Err(error) = file.allocate(position, until - position).await else {
            self.allocated.set(until);
            return Ok(());
        };
        // Some file systems do not support `fallocate`. Then each write extends the file.
        if error.kind() == std::io::ErrorKind::Unsupported {
            self.allocated.set(u64::MAX);
            return Ok(());
        }
        let error = StoreError::io("allocating", self.path())(error);
        if error.is_disk_full() {
            reached("no space ahead of a large batch");
            // Free the part that was allocated, because other files need the space more. All writes in
            // progress end before `position`.
            file.will_write();
            file.truncate(position).await.map_err(StoreError::io("truncating", self.path()))?;
            self.allocated.set(position);
        }
        Err(error)
    }

    /// Writes whole blocks at `position`, and waits until they are on stable storage. After an error the
    /// result is not known, so the write must not be repeated.
    pub(crate) async fn write_synced(
        &self,
        file: Lease,
        pieces: Vec<Bytes>,
        position: u64,
    ) -> Result<(), StoreError> {
        assert!(position >= self.written() && position.is_multiple_of(BLOCK), "nothing is written twice");
        file.write_at(pieces, position, Sync::Data).await.map_err(StoreError::io(SYNCING, self.path()))
    }

    /// The file, for a write.
    pub(crate) async fn file_to_write(&self) -> Result<Lease, StoreError> {
        let file = self.file().await.map_err(|error| self.write_error(error))?;
        file.kept().check().map_err(|error| self.write_error(error.into()))?;
        Ok(file)
    }

    /// Adds the entries of a run, which was written at the end of the segment.
    pub(crate) fn add_run(&self, run: &WriteRun) {
        let from = self.written();
        let end = from + run.bytes as u64;
        let mut index = self.index.borrow_mut();
        for entry in &run.entries {
            let offsets = (entry.base_offset, entry.last_offset + 1);
            index.push(offsets, entry.max_timestamp, from + entry.at as u64);
        }
        index.cover(end);
        self.end_offset.set(run.next_offset());
        self.advance_written(from, end);
        self.note_write();
    }

    /// Waits until all written bytes are on stable storage. A closed file was synced before.
    pub(crate) async fn sync(&self) -> Result<(), StoreError> {
        let open = self.open.borrow().clone();
        let Some(open) = open else { return Ok(()) };
        self.context.descriptors.sync(&open).await.map_err(StoreError::io(SYNCING, self.path()))
    }

    /// Seals the segment: its file has exactly the written bytes, on stable storage.
    pub(crate) async fn seal(&self) -> Result<(), StoreError> {
        let file = self.file_to_write().await?;
        file.will_write();
        file.truncate(self.written()).await.map_err(StoreError::io("truncating", self.path()))?;
        if !mutant("sealed-unsynced") {
            let synced = self.context.descriptors.sync(&file.kept()).await;
            synced.map_err(StoreError::io(SYNCING, self.path()))?;
        }
        drop(file);
        self.save_index().await;
        self.sealed.set(true);
        Ok(())
    }

    fn write_error(&self, error: super::SegmentError) -> StoreError {
        let error = match error {
            super::SegmentError::Io(error) => error,
            super::SegmentError::Damaged(reason) => {
                std::io::Error::new(std::io::ErrorKind::InvalidData, reason)
            }
        };
        StoreError::io("opening", self.path())(error)
    }
}

/// Copies entries into one aligned run of blocks for position `from`. Returns the run and the position of
/// each entry.
fn lay_out(entries: &[FlushEntry], from: u64) -> (BytesMut, Vec<u64>) {
    let mut positions = Vec::with_capacity(entries.len());
    let mut end = from;
    for entry in entries {
        positions.push(entry_start(end));
        end = entry_start(end) + entry.bytes.len() as u64;
    }
    let len = round_up((end - from) as usize);
    let mut out = ringlog_reactor::aligned(len);
    for (entry, position) in entries.iter().zip(&positions) {
        let gap = (position - from) as usize - out.len();
        out.put_bytes(0, gap);
        out.put_slice(&entry.bytes);
    }
    let rest = len - out.len();
    out.put_bytes(0, rest);
    (out, positions)
}
