//! Reads batches: from memory without a copy, or from segments with large direct reads.
//!
//! Only replicas may read past the high watermark. The CRC of every batch was checked, when it was appended
//! or when it was read.

use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;

use ringlog_protocol::batch::BatchHeader;
use ringlog_protocol::batch::compact::empty;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, timeout};

use super::Partition;
use crate::error::ReadError;
use crate::format::checkpoint::PartitionPoint;
use crate::limits::{BLOCK_BYTES, COLD_READ_BYTES, OPEN_SEALED_SEGMENTS, REMOTE_COPY_WITHIN};
use crate::segment::{ReadRun, SearchStart, Segment, SegmentError, WalkError, WalkedEntry};
use crate::stats::count;
use crate::types::ReadBatches;

impl Partition {
    /// Returns the batches from `offset` on, in at most `max_bytes` bytes and
    /// [`MAX_READ_SLICES`](crate::limits::MAX_READ_SLICES) slices. If any batch may be read, there is at
    /// least one. From the high watermark on there is none; [`Partition::changed`] reports when there may be
    /// more.
    pub async fn read(&self, offset: i64, max_bytes: usize) -> Result<ReadBatches, ReadError> {
        self.read_anywhere(Partition::high_watermark, offset, max_bytes).await
    }

    /// Reads batches up to the first record whose transaction is not decided.
    pub async fn read_committed(&self, offset: i64, max_bytes: usize) -> Result<ReadBatches, ReadError> {
        self.read_anywhere(Partition::last_stable_offset, offset, max_bytes).await
    }

    /// Reads batches for a follower: up to the log end, even what is not on stable storage here.
    pub async fn read_for_replica(&self, offset: i64, max_bytes: usize) -> Result<ReadBatches, ReadError> {
        Ok(begun_at(offset, self.read_below(Partition::log_end, offset, max_bytes).await?))
    }

    /// Reads from this replica, or else from the object store. The offset may move there during the read.
    async fn read_anywhere(
        &self,
        until: fn(&Partition) -> i64,
        offset: i64,
        max_bytes: usize,
    ) -> Result<ReadBatches, ReadError> {
        let mut read = Err(ReadError::OutOfRange { start: 0, end: 0 });
        if offset >= self.local_start() {
            read = self.read_below(until, offset, max_bytes).await;
            if matches!(read, Err(ReadError::Corrupt { .. })) {
                read = self.read_copy(offset..until(self), max_bytes).await.unwrap_or(read);
            }
        }
        if matches!(read, Err(ReadError::OutOfRange { .. })) && self.is_remote(offset) {
            read = self.read_remote(offset, max_bytes).await;
        }
        match read {
            Err(_) if self.is_deleted() => Err(ReadError::Deleted),
            Err(error) if offset < self.start_offset() || matches!(error, ReadError::OutOfRange { .. }) => {
                Err(ReadError::OutOfRange { start: self.start_offset(), end: self.log_end() })
            }
            read => read,
        }
    }

    /// Reads corrupt batches from a remote segment. `None`: the object store has no sound copy of the first.
    #[boxed]
    async fn read_copy(
        &self,
        offsets: Range<i64>,
        max_bytes: usize,
    ) -> Option<Result<ReadBatches, ReadError>> {
        let (reader, part) = self.remote_reader().ok()?;
        let offsets = offsets.start..offsets.end.min(part.end);
        // The copy of a compacted log may have a value whose tombstone is removed here.
        if offsets.is_empty() || offsets.start < part.start || self.config().compaction.is_some() {
            return None;
        }
        reached("corrupt batch read from the object store");
        match timeout(REMOTE_COPY_WITHIN, reader.read(self.id(), part, offsets, max_bytes)).await {
            Ok(Err(ReadError::Corrupt { .. })) => None,
            Ok(read) => Some(read),
            Err(_) => {
                Some(Err(ReadError::Unavailable("the copy of a corrupt batch is being read".to_owned())))
            }
        }
    }

    pub(super) async fn read_below(
        &self,
        until: fn(&Partition) -> i64,
        offset: i64,
        max_bytes: usize,
    ) -> Result<ReadBatches, ReadError> {
        loop {
            self.check_readable(until(self), offset)?;
            if let Some(read) = self.try_read_below(until(self), offset, max_bytes) {
                return Ok(read);
            }
            if let Some(read) = self.shared.cache.read(self.id(), offset, until(self), max_bytes) {
                count(&self.shared.counters.cached_reads);
                return Ok(read);
            }
            self.load_run(until, offset).await?;
        }
    }

    /// Reads batches without waiting. `None` if the batch is not in memory or must not be read: then call
    /// [`Partition::read`].
    pub fn try_read_tail(&self, offset: i64, max_bytes: usize) -> Option<ReadBatches> {
        self.try_read_for_client(offset..self.high_watermark(), max_bytes)
    }

    /// [`Partition::read_committed`] without waiting. After `None`, call that method.
    pub fn try_read_committed_tail(&self, offset: i64, max_bytes: usize) -> Option<ReadBatches> {
        self.try_read_for_client(offset..self.last_stable_offset(), max_bytes)
    }

    /// [`Partition::read_for_replica`] without waiting. After `None`, call that method.
    pub fn try_read_tail_for_replica(&self, offset: i64, max_bytes: usize) -> Option<ReadBatches> {
        self.try_read_below(self.log_end(), offset, max_bytes).map(|read| begun_at(offset, read))
    }

    fn try_read_below(&self, until: i64, offset: i64, max_bytes: usize) -> Option<ReadBatches> {
        let mut read = ReadBatches::default();
        self.try_read_memory(&mut read, offset..until, max_bytes).map(|()| read)
    }

    fn try_read_for_client(&self, offsets: Range<i64>, max_bytes: usize) -> Option<ReadBatches> {
        let mut read = ReadBatches::default();
        self.try_read_into(&mut read, offsets, max_bytes).map(|()| read)
    }

    /// As [`Partition::try_read_tail`], but reuses the memory of an earlier result. For a client, `offsets`
    /// must end at the high watermark or before it.
    #[inline]
    pub fn try_read_into(&self, read: &mut ReadBatches, offsets: Range<i64>, max_bytes: usize) -> Option<()> {
        // Restored offsets are read from the object store: the local log has only empty batches for them.
        (offsets.start >= self.remote.restored_end())
            .then(|| self.try_read_memory(read, offsets, max_bytes))?
    }

    fn try_read_memory(&self, read: &mut ReadBatches, offsets: Range<i64>, max_bytes: usize) -> Option<()> {
        let Range { start: offset, end: until } = offsets;
        read.batches.clear();
        (read.bytes, read.next_offset, read.aborted) = (0, offset, None);
        if self.is_deleted() || offset < self.disk_start() || offset > self.log_end() {
            return None;
        }
        if offset >= until {
            // After a lasting quarantine, the log may have had more records. The reader gets an error, and
            // does not wait forever.
            return (!self.has_lost_records()).then_some(());
        }
        self.tail.borrow().read(read, until, max_bytes)
    }

    /// The size of the batches from `offset` on and before `until`. Counting stops at `enough` bytes. `None`
    /// if the batches are not in memory.
    pub fn bytes_in_memory(&self, offset: i64, until: i64, enough: usize) -> Option<usize> {
        if offset >= until {
            return Some(0);
        }
        let (tail, mut bytes) = (self.tail.borrow(), 0);
        tail.between(offset, until)?.find(|entry| {
            bytes += entry.batch_len();
            bytes >= enough
        });
        Some(bytes)
    }

    /// Whether `offset` is in the log, for a reader that may read up to `until`.
    fn check_readable(&self, until: i64, offset: i64) -> Result<(), ReadError> {
        if self.is_deleted() {
            return Err(ReadError::Deleted);
        }
        let (start, end) = (self.disk_start(), self.log_end());
        let lost = self.quarantine.borrow().as_ref().filter(|quarantine| quarantine.lasting).cloned();
        match lost {
            Some(lost) if offset >= until => Err(ReadError::Corrupt { offset, reason: lost.reason }),
            _ if offset < start || offset > end => Err(ReadError::OutOfRange { start, end }),
            _ => Ok(()),
        }
    }

    /// Reads batches from the segment that holds `offset` into the cache.
    #[boxed]
    async fn load_run(&self, until: fn(&Partition) -> i64, offset: i64) -> Result<(), ReadError> {
        let _permit = self.shared.cache.permit().await;
        if self.is_deleted() {
            return Err(ReadError::Deleted);
        }
        self.check_readable(until(self), offset)?;
        let Some(segment) = self.segment_of(offset) else {
            return Err(self.corrupt(offset, "no segment holds the offset".to_owned()));
        };
        self.keep_open(&segment);
        let read = self.read_segment(&segment, offset).await;
        match read {
            // The log may have been cut during the read. The caller checks again.
            _ if segment.is_retired() => Ok(()),
            Ok(run) => {
                self.shared.cache.keep(self.id(), segment.base_offset(), run);
                Ok(())
            }
            // A partition is marked as deleted before its folder is removed.
            Err(_) if self.is_deleted() => Err(ReadError::Deleted),
            // Retention may have removed the file during the read.
            Err(_) if offset < self.disk_start() => self.check_readable(until(self), offset),
            Err(SegmentError::Io(error)) => Err(ReadError::Io(error.to_string())),
            Err(SegmentError::Damaged(reason)) => Err(self.corrupt(offset, reason)),
        }
    }

    async fn read_segment(&self, segment: &Segment, offset: i64) -> Result<ReadRun, SegmentError> {
        if let Some(position) = self.shared.cache.position_after(self.id(), segment.base_offset(), offset) {
            let start = SearchStart { position, base_offset: Some(offset) };
            return segment.read_run(start, offset, COLD_READ_BYTES).await;
        }
        let start = segment.search_start(offset).await?;
        match segment.read_run(start, offset, COLD_READ_BYTES).await {
            // The index may be wrong, so rebuild it and read again.
            Err(SegmentError::Damaged(_)) if segment.distrust_index().await? => {
                let start = segment.search_start(offset).await?;
                segment.read_run(start, offset, COLD_READ_BYTES).await
            }
            result => result,
        }
    }

    /// Reads all batches after `point`, up to the end of the segments, and calls `see` for each. An error
    /// names the corrupt file.
    pub(crate) async fn check_from(
        &self,
        point: &PartitionPoint,
        see: &mut dyn FnMut(&WalkedEntry),
    ) -> Result<(), (PathBuf, WalkError)> {
        for segment in self.segments().iter().filter(|segment| segment.end_offset() > point.next_offset) {
            let known = point.active.filter(|active| active.base_offset == segment.base_offset());
            let first = (BLOCK_BYTES as u64, segment.base_offset());
            let (position, offset) = known.map_or(first, |active| (active.bytes, point.next_offset));
            let mut unsound = None;
            let mut check = |entry: &WalkedEntry| {
                unsound = unsound.take().or_else(|| entry.damage());
                see(entry);
            };
            let walked = segment.walk(position, offset, &mut check).await;
            let whole = unsound.map_or(walked.map(|_| ()), Err);
            whole.map_err(|error| (segment.path(), error))?;
        }
        Ok(())
    }

    /// All segments, in order.
    pub(crate) fn segments(&self) -> Vec<Rc<Segment>> {
        self.files.segments.borrow().clone()
    }

    fn corrupt(&self, offset: i64, reason: String) -> ReadError {
        self.quarantine_for_now(&format!("at offset {offset}: {reason}"));
        ReadError::Corrupt { offset, reason }
    }

    /// The segment that holds `offset`.
    fn segment_of(&self, offset: i64) -> Option<Rc<Segment>> {
        let segments = self.files.segments.borrow();
        let after = segments.partition_point(|segment| segment.base_offset() <= offset);
        let segment = &segments[after.checked_sub(1)?];
        (offset < segment.end_offset()).then(|| Rc::clone(segment))
    }

    /// Records that a sealed segment is used. If too many are open, it closes the one that was unused for the
    /// longest time.
    pub(super) fn keep_open(&self, segment: &Segment) {
        if !segment.is_sealed() {
            return;
        }
        let mut open = self.files.open_sealed.borrow_mut();
        open.retain(|base| *base != segment.base_offset());
        open.push_back(segment.base_offset());
        if open.len() > OPEN_SEALED_SEGMENTS {
            let oldest = open.pop_front();
            let segments = self.files.segments.borrow();
            segments
                .iter()
                .filter(|segment| Some(segment.base_offset()) == oldest)
                .for_each(|segment| segment.close());
        }
    }

    /// The first readable batch with a timestamp of at least `timestamp_ms`: its base offset and its largest
    /// timestamp. `None` if there is no such batch.
    #[boxed]
    pub async fn offset_for_time(&self, timestamp_ms: i64) -> Result<Option<(i64, i64)>, ReadError> {
        loop {
            let local_start = self.local_start();
            if let Some(found) = self.remote_offset_for_time(timestamp_ms).await? {
                return Ok(Some(found));
            }
            let found = self.local_offset_for_time(timestamp_ms).await;
            // Local retention may have removed records that neither search has seen.
            if self.local_start() == local_start || !self.is_remote(self.start_offset()) {
                return found;
            }
        }
    }

    async fn local_offset_for_time(&self, timestamp_ms: i64) -> Result<Option<(i64, i64)>, ReadError> {
        self.check_readable(self.high_watermark(), self.disk_start()).or_else(|error| match error {
            ReadError::Corrupt { .. } => Ok(()),
            other => Err(other),
        })?;
        let segments = self.segments();
        let start = self.local_start();
        // Direct writes can write more to a segment than may be read.
        let until = self.high_watermark();
        for segment in segments.iter().filter(|segment| segment.end_offset() > start) {
            self.keep_open(segment);
            let found = segment.offset_of_time(timestamp_ms).await;
            if segment.end_offset() <= self.disk_start() {
                continue;
            }
            // If compaction has replaced the segment, its offsets are read from the new segment.
            let found = if segment.is_retired() { Ok(Some(segment.base_offset())) } else { found };
            let found = found.map_err(|error| match error {
                _ if self.is_deleted() => ReadError::Deleted,
                SegmentError::Io(error) => ReadError::Io(error.to_string()),
                SegmentError::Damaged(reason) => self.corrupt(segment.base_offset(), reason),
            })?;
            if let Some(from) = found {
                let until = segment.end_offset().min(until);
                let from = from.max(self.local_start());
                let found = self.scan_for_time(from, until, timestamp_ms).await?;
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        // Batches that arrived after the list of segments was taken are still in memory, or are newer than
        // everything in these segments.
        let from = segments.last().map_or(start, |segment| segment.end_offset().min(until).max(start));
        self.scan_tail_for_time(from, timestamp_ms).await
    }

    async fn scan_tail_for_time(
        &self,
        from: i64,
        timestamp_ms: i64,
    ) -> Result<Option<(i64, i64)>, ReadError> {
        let until = self.high_watermark();
        let in_memory = self.tail.borrow().between(from, until).is_some();
        if in_memory || from >= until {
            return Ok(self.tail.borrow().find_time(from, until, timestamp_ms));
        }
        self.scan_for_time(from, until, timestamp_ms).await
    }

    async fn scan_for_time(
        &self,
        from: i64,
        until: i64,
        timestamp: i64,
    ) -> Result<Option<(i64, i64)>, ReadError> {
        let mut offset = from;
        while offset < until {
            let read = self.read(offset, COLD_READ_BYTES).await?;
            let headers = read.batches.iter().filter_map(|batch| BatchHeader::parse(batch).ok());
            for header in headers.take_while(|header| header.base_offset < until) {
                if header.max_timestamp >= timestamp {
                    // The log may begin inside of the first batch.
                    return Ok(Some((header.base_offset.max(from), header.max_timestamp)));
                }
            }
            if read.next_offset == offset {
                return Ok(None);
            }
            offset = read.next_offset;
        }
        Ok(None)
    }
}

/// If the first batch is empty and begins before `offset`, shortens it to begin at `offset`. Compaction can
/// replace several batches with one empty batch, and a replica may already have some of them.
fn begun_at(offset: i64, mut read: ReadBatches) -> ReadBatches {
    let first = read.batches.first().and_then(|batch| BatchHeader::parse(batch).ok());
    if let Some(first) = first.filter(|first| first.base_offset < offset && first.record_count == 0) {
        reached("empty batch divided for a replica");
        read.batches[0] = empty(offset, first.next_offset(), first.leader_epoch);
    }
    read
}
