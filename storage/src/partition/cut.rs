//! Changes the state of a partition in memory when its log is cut.
//!
//! Invariants:
//! - No flush runs at the same time, because the caller holds the flush lock. Everything that is kept is
//!   flushed and synced.
//! - The partition has no entries in open or queued frames, and no writes in progress.
//! - The segment that contains the cut is not written any more. Its bytes after the cut stay there, and are
//!   not read. The next batch begins a new segment.

use std::rc::Rc;

use ringlog_reactor::{boxed_lazily, wall_clock_ms};

use super::{Partition, Role};
use crate::config::TopicAck;
use crate::error::{CutError, ReadError, StoreError};
use crate::format::cut::CutRecord;
use crate::format::identity::ActiveSegment;
use crate::limits::BLOCK_BYTES;
use crate::segment::{Segment, SegmentContext};

impl Partition {
    /// Whether everything appended is on stable storage, and no writes are in progress.
    pub(crate) fn is_quiet(&self) -> bool {
        self.ends.durable_end.get() == self.ends.log_end.get() && !self.is_written_directly()
    }

    /// Whether the log may be cut. With `is_unclean`, it may also be cut below its high watermark.
    pub(crate) fn check_cut(&self, to: i64, is_unclean: bool) -> Result<(), CutError> {
        self.check_reset()?;
        let (start, end, high_watermark) =
            (self.ends.start.get(), self.ends.log_end.get(), self.ends.high_watermark.get());
        if let Some(reason) = self.quarantined() {
            return Err(CutError::Quarantined(reason));
        }
        if !(start..=end).contains(&to) {
            return Err(CutError::OutOfRange { start, end });
        }
        if to < high_watermark && !is_unclean && self.config().ack == TopicAck::Disk {
            tracing::error!(partition = ?self, to, "a cut below the high watermark is refused");
            return Err(CutError::Committed { high_watermark });
        }
        Ok(())
    }

    /// Whether the log may be reset.
    pub(crate) fn check_reset(&self) -> Result<(), CutError> {
        match self.role.get() {
            _ if self.is_deleted() => Err(CutError::Deleted),
            Role::Follows => Ok(()),
            Role::LeadsAlone { .. } | Role::Leads { .. } => Err(CutError::NotFollower),
        }
    }

    /// Fails if `to` is not between two batches.
    #[boxed_lazily]
    pub async fn check_boundary(&self, to: i64) -> Result<(), CutError> {
        // Do not use `read_for_replica`: it shortens an empty batch of compaction, and so would hide that
        // `to` is inside that batch.
        let read = match self.read_below(Partition::log_end, to, 1).await {
            Err(ReadError::Deleted) => return Err(CutError::Deleted),
            read => read?,
        };
        let first = read.batches.first().map(|batch| super::BatchHeader::parse(batch));
        match first.and_then(Result::ok).filter(|first| first.base_offset != to) {
            Some(first) => Err(CutError::InsideBatch { base_offset: first.base_offset }),
            None => Ok(()),
        }
    }

    /// Flushes everything that a cut at `to` keeps, and seals the segment.
    pub(crate) async fn seal_up_to(&self, to: i64) -> Result<(), StoreError> {
        self.flush_up_to(to).await?;
        match self.active_segment().filter(|active| !active.is_sealed()) {
            Some(active) => active.seal().await,
            None => Ok(()),
        }
    }

    /// Ends the log in memory at the cut. Its record is in frame `sequence`. Returns the segments that were
    /// removed, and the one that is shorter now.
    pub(crate) fn cut(&self, record: &CutRecord, sequence: u64) -> CutSegments {
        let to = record.end;
        assert!(self.is_quiet(), "no append is in progress during a cut");
        assert!(record.is_reset || to <= self.flushed_end(), "everything that a cut keeps is flushed");
        let mut segments = self.files.segments.borrow_mut();
        let kept = match record.is_reset {
            true => 0,
            false => segments.partition_point(|segment| segment.base_offset() < to),
        };
        let gone = segments.split_off(kept);
        let last = segments.pop_if(|last| last.end_offset() > to);
        if let Some(last) = &last {
            let (base_offset, bytes) = (last.base_offset(), last.written());
            let shorter = Segment::existing(self.segment_context(), base_offset, bytes, to, true);
            segments.push(Rc::new(shorter));
        }
        drop(segments);
        gone.iter().chain(&last).for_each(|segment| segment.retire());
        self.files.open_sealed.borrow_mut().retain(|base| *base < to && !record.is_reset);
        self.tail.borrow_mut().cut(if record.is_reset { 0 } else { to });
        self.shared.cache.forget(self.id());
        self.last_cut.set(sequence);
        self.upkeep.unsynced_start.take();
        if record.is_reset {
            self.set_disk_start(to);
            self.ends.high_watermark.set(to);
            self.quarantine.take();
        }
        self.forget_batches_from(if record.is_reset { 0 } else { to });
        for end in [&self.ends.flushed_end, &self.ends.durable_end, &self.ends.log_end] {
            end.set(to);
        }
        self.ends.high_watermark.set(self.ends.high_watermark.get().min(to));
        self.ends.replicated_end.set(self.ends.high_watermark.get());
        self.ends.acked_early_end.set(self.ends.acked_early_end.get().min(to));
        self.files.synced.set((to, Some(ActiveSegment { base_offset: to, bytes: BLOCK_BYTES as u64 })));
        self.files.unsynced.set(false);
        // The segments after the cut are new: no checkpoint names them, and they are not compacted.
        for end in [&self.files.named_from, &self.upkeep.compacted_end] {
            end.set(end.get().min(to));
        }
        self.grown.set(true);
        self.check();
        self.readers.notify_all();
        CutSegments { gone, shortened: last }
    }

    /// Adds the segment that begins at the cut, when its file exists.
    pub(crate) fn begin_cut_segment(&self, base_offset: i64) {
        let context = self.segment_context();
        let segment = Segment::existing(context, base_offset, BLOCK_BYTES as u64, base_offset, false);
        segment.begun_at(wall_clock_ms());
        self.files.segments.borrow_mut().push(Rc::new(segment));
        self.note_rolled();
    }

    /// Sets the frame with the record of the last cut, for a start that resumes the old journal.
    pub(crate) fn set_last_cut(&self, sequence: u64) {
        self.last_cut.set(sequence);
    }

    /// Whether recovery found that the log was cut, and that there is no segment after the cut.
    pub(crate) fn lacks_active_segment(&self) -> bool {
        self.active_segment().is_some_and(|last| last.is_sealed())
    }

    /// Creates the segment that [`Partition::lacks_active_segment`] reports, because a checkpoint must name
    /// one.
    pub(crate) async fn begin_active_segment(&self) -> Result<(), StoreError> {
        self.roll().await.map(drop)
    }

    pub(crate) fn context(&self) -> SegmentContext {
        self.segment_context()
    }
}

/// The segments that a cut has changed.
pub(crate) struct CutSegments {
    /// Segments after the cut. Their files must be removed.
    pub(crate) gone: Vec<Rc<Segment>>,
    /// The segment that contains the cut. Its file stays, but its index must be removed.
    pub(crate) shortened: Option<Rc<Segment>>,
}
