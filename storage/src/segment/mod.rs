//! One segment of a partition: its file, its length, and its index.
//!
//! Invariants:
//! - The bytes before `written` are entries of the log, and never change. Nothing after it is read.
//! - `written` is a multiple of the block size. It moves only after a write has succeeded.
//! - Only the last segment of a partition is written. Sealed segments are read-only.

pub(crate) mod cache;
mod index;
mod partial_index;
mod read;
mod walk;
mod write;
mod write_run;

use std::cell::{Cell, RefCell};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use ringlog_reactor::fs::{self, File, OpenOptions};
use ringlog_reactor::wall_clock_ms;

use partial_index::PartialIndex;
pub(crate) use partial_index::SearchStart;
pub(crate) use read::ReadRun;
pub(crate) use walk::{WalkError, WalkedEntry};
pub(crate) use write::FlushEntry;
pub(crate) use write_run::WriteRun;

use crate::files::descriptors::{Descriptors, Lease, OpenFile};
use crate::files::layout;
use crate::files::pace::Pace;
use crate::files::permits::{Activity, Permit, Permits};
use crate::files::reading::{check_kind, retried};
use crate::format::identity::ActiveSegment;
use crate::format::segment::SegmentHeader;
use crate::limits::BLOCK_BYTES;
use crate::stats::Counters;
use crate::types::PartitionId;

/// The year 2020. A file with an earlier time was written while the machine's clock was not set.
const CLOCK_IS_SET_MS: i64 = 1_577_836_800_000;

/// The parts of a partition that its segments need.
#[derive(Clone)]
pub(crate) struct SegmentContext {
    pub(crate) id: PartitionId,
    pub(crate) dir: PathBuf,
    pub(crate) activity: Rc<Activity>,
    pub(crate) counters: Rc<Counters>,
    pub(crate) pace: Rc<Pace>,
    pub(crate) descriptors: Rc<Descriptors>,
    /// The files have temporary names, because they will replace other segments.
    pub(crate) is_prepared: bool,
}

impl SegmentContext {
    /// The file of a segment.
    pub(crate) fn path(&self, base_offset: i64) -> PathBuf {
        match self.is_prepared {
            true => layout::compacted_file(&self.dir, base_offset),
            false => layout::segment_file(&self.dir, base_offset),
        }
    }
}

/// Why a segment could not be read.
#[derive(Debug)]
pub(crate) enum SegmentError {
    Io(io::Error),
    /// The file is corrupt.
    Damaged(String),
}

impl From<io::Error> for SegmentError {
    fn from(error: io::Error) -> SegmentError {
        match error.kind() {
            io::ErrorKind::InvalidInput => SegmentError::Damaged(error.to_string()),
            io::ErrorKind::NotFound => SegmentError::Damaged("the segment file is missing".to_owned()),
            _ => SegmentError::Io(error),
        }
    }
}

pub(crate) struct Segment {
    context: SegmentContext,
    base_offset: i64,
    written: Cell<u64>,
    /// The offset after the last record.
    end_offset: Cell<i64>,
    sealed: Cell<bool>,
    /// The allocated length of the file, as far as this process knows.
    allocated: Cell<u64>,
    /// When the segment's first records arrived, in Unix milliseconds, if it is known.
    begun_ms: Cell<Option<i64>>,
    /// When the segment was last written, in Unix milliseconds, if it is known.
    last_write_ms: Cell<Option<i64>>,
    /// An earlier start has written the segment while the clock was not set.
    is_undated: Cell<bool>,
    index: RefCell<PartialIndex>,
    /// The last opened file. It may be closed already.
    open: RefCell<Option<Rc<OpenFile>>>,
    /// The segment was removed from the log, or was replaced by another segment.
    retired: Cell<bool>,
    /// Held while the file is opened and while the index is completed.
    opening: Permits,
    indexing: Permits,
}

impl Segment {
    /// A segment from an earlier start. `written` has its length and the next offset.
    pub(crate) fn existing(
        context: SegmentContext,
        base_offset: i64,
        written: u64,
        end_offset: i64,
        sealed: bool,
    ) -> Segment {
        let index = PartialIndex::from(base_offset, written, end_offset);
        Segment::with(context, base_offset, (written, end_offset), sealed, index, None)
    }

    fn with(
        context: SegmentContext,
        base_offset: i64,
        (written, end_offset): (u64, i64),
        sealed: bool,
        index: PartialIndex,
        open: Option<Rc<OpenFile>>,
    ) -> Segment {
        Segment {
            context,
            base_offset,
            written: Cell::new(written),
            end_offset: Cell::new(end_offset),
            sealed: Cell::new(sealed),
            allocated: Cell::new(0),
            begun_ms: Cell::new(None),
            last_write_ms: Cell::new(None),
            is_undated: Cell::new(false),
            index: RefCell::new(index),
            open: RefCell::new(open),
            retired: Cell::new(false),
            opening: Permits::new(1),
            indexing: Permits::new(1),
        }
    }

    pub(crate) fn base_offset(&self) -> i64 {
        self.base_offset
    }

    pub(crate) fn written(&self) -> u64 {
        self.written.get()
    }

    /// Whether the segment has records. Retention creates empty segments.
    pub(crate) fn holds_records(&self) -> bool {
        self.end_offset() > self.base_offset()
    }

    pub(crate) fn end_offset(&self) -> i64 {
        self.end_offset.get()
    }

    /// When the segment's first records arrived, in Unix milliseconds. It is known after a call of
    /// [`last_write_ms`](Segment::last_write_ms).
    pub(crate) fn begun_ms(&self) -> Option<i64> {
        self.begun_ms.get()
    }

    /// Sets the time when the first records arrived.
    pub(crate) fn begun_at(&self, ms: i64) {
        self.begun_ms.set(Some(ms));
    }

    /// When the segment was last written, in Unix milliseconds. For a segment of an earlier start, this is
    /// read from the file system, together with the time of its first records.
    pub(crate) async fn last_write_ms(&self) -> io::Result<i64> {
        if let (Some(ms), Some(_)) = (self.last_write_ms.get(), self.begun_ms.get()) {
            return Ok(ms);
        }
        let mut times = fs::times(self.path()).await?;
        if times.modified_ms < CLOCK_IS_SET_MS && self.last_write_ms.get().is_none() {
            // The segment's age is not known, so it counts from now.
            (times.modified_ms, times.made_ms) = (wall_clock_ms(), wall_clock_ms());
            self.is_undated.set(true);
        }
        // The segment may have been written during the await.
        let written = self.last_write_ms.get().unwrap_or(times.modified_ms);
        self.last_write_ms.set(Some(written));
        self.begun_ms.set(self.begun_ms.get().or(Some(times.made_ms)));
        Ok(written)
    }

    /// Whether the timestamps of the segment's records are wrong, because the clock was not set. It is known
    /// after a call of [`last_write_ms`](Segment::last_write_ms).
    pub(crate) fn is_undated(&self) -> bool {
        self.is_undated.get()
    }

    /// Sets the time of the last write to now.
    fn note_write(&self) {
        self.last_write_ms.set(Some(wall_clock_ms()));
    }

    /// The segment's entry in a checkpoint or a segment commit record, if everything written is synced.
    pub(crate) fn point(&self) -> ActiveSegment {
        ActiveSegment { base_offset: self.base_offset, bytes: self.written.get() }
    }

    pub(crate) fn is_sealed(&self) -> bool {
        self.sealed.get()
    }

    /// Marks the segment as removed or replaced. Its index is not written any more.
    pub(crate) fn retire(&self) {
        self.retired.set(true);
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.retired.get()
    }

    /// Takes a lock that keeps other tasks from opening the file.
    pub(crate) async fn hold_opening(&self) -> Permit {
        self.opening.acquire().await
    }

    /// Takes a lock that keeps other tasks from reading or writing the index file.
    pub(crate) async fn hold_indexing(&self) -> Permit {
        self.indexing.acquire().await
    }

    /// Waits until the index of a retired segment is not being written.
    pub(crate) async fn index_write_ended(&self) {
        drop(self.hold_indexing().await);
    }

    /// Marks the segment as sealed, because it is only read here.
    pub(crate) fn set_read_only(&self) {
        self.sealed.set(true);
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.context.path(self.base_offset)
    }

    /// Closes the file and frees the index until they are needed again. Only for sealed segments.
    pub(crate) fn close(&self) {
        if self.sealed.get() {
            *self.index.borrow_mut() =
                PartialIndex::from(self.base_offset, self.written.get(), self.end_offset.get());
            self.forget_file();
        }
    }

    fn forget_file(&self) {
        if let Some(open) = self.open.take() {
            self.context.descriptors.forget(&open);
        }
    }

    /// Returns a lease of the file, which stays open until the lease is dropped. Its header is checked when
    /// it is opened.
    pub(crate) async fn file(&self) -> Result<Lease, SegmentError> {
        if let Some(lease) = self.lease() {
            return Ok(lease);
        }
        let _opening = self.opening.acquire().await;
        if let Some(lease) = self.lease() {
            return Ok(lease);
        }
        let options = OpenOptions::new().read(true).write(!self.sealed.get()).direct(true);
        let path = self.path();
        let kind = match fs::kind(&path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !fs::exists(self.dir()).await? => {
                let words = "the partition's folder is missing; its disk may not be mounted";
                return Err(SegmentError::Io(io::Error::other(words)));
            }
            kind => kind?,
        };
        check_kind(kind)?;
        let lease = self.context.descriptors.open(&path, &options).await?;
        if let Err(error) = self.check_header(&lease).await {
            self.context.descriptors.forget(&lease.kept());
            return Err(error);
        }
        if let Some(closed) = self.open.replace(Some(lease.kept())) {
            lease.kept().inherit(&closed);
        }
        Ok(lease)
    }

    fn lease(&self) -> Option<Lease> {
        self.open.borrow().as_ref().and_then(|open| self.context.descriptors.lease(open))
    }

    async fn check_header(&self, file: &File) -> Result<(), SegmentError> {
        let read = || file.read_at(ringlog_reactor::aligned(BLOCK_BYTES), 0, BLOCK_BYTES);
        let block = retried(read).await?;
        let damaged = |error| SegmentError::Damaged(format!("segment header: {error}"));
        let header = SegmentHeader::decode(&block).map_err(damaged)?;
        if header.id != self.context.id || header.base_offset != self.base_offset {
            return Err(SegmentError::Damaged(format!(
                "the header names {} from offset {}",
                header.id, header.base_offset
            )));
        }
        Ok(())
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.context.dir
    }

    /// Moves `written` after a write from `from` to `end` has succeeded.
    fn advance_written(&self, from: u64, end: u64) {
        assert_eq!(from, self.written(), "a segment has one writer, so no block is written twice");
        assert!((end - from).is_multiple_of(BLOCK_BYTES as u64), "a write has whole blocks");
        self.written.set(end);
    }
}

impl Drop for Segment {
    fn drop(&mut self) {
        self.forget_file();
    }
}
