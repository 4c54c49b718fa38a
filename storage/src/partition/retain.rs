//! Finds the segments that are old enough to be removed. Only whole segments are removed, oldest first.
//!
//! Invariants:
//! - Only committed records are removed, because a new leader may not have the others. On a follower, the
//!   leader decides what is removed.
//! - Only sealed segments are removed, and the last one stays, because a checkpoint must name an active
//!   segment.
//! - A segment that the next checkpoint would name stays. So the active segment is synced first.
//! - Local retention removes only what the object store has, and the whole log still begins where it did.
//! - The start offset moves first, and a checkpoint has it before a file is removed. After a crash between
//!   the two steps, files below the start remain; the next round removes them.
//! - A record's own timestamp counts, but within limits. Times before 1970 are ignored, and no time is later
//!   than the last write to the segment. So one record with a wrong timestamp cannot keep the others.
//! - With `retention.ms`, records stay in the journal alone, and a segment takes new records, at most for one
//!   grain ([`grain_ms`]) and one round. A segment is removed as a whole, so this limits how long a record
//!   stays after it has expired. With compaction, the time is at most `segment_ms`.

use std::path::PathBuf;
use std::rc::Rc;

use ringlog_reactor::marks::{mutant, reached};

use super::{Partition, Role};
use crate::error::StoreError;
use crate::files::layout;
use crate::limits::{EAGER_FLUSH_BYTES, MIN_RETENTION_GRAIN_MS, RETENTION_GRAINS, RETENTION_RETRY_MS};
use crate::partition::agenda::NEVER;
use crate::segment::{FlushEntry, Segment, SegmentError};

/// The grain: how long a segment accepts new records, if records are kept for `keep_ms`.
fn grain_ms(keep_ms: i64) -> i64 {
    (keep_ms / RETENTION_GRAINS).max(MIN_RETENTION_GRAIN_MS)
}

fn span_ms(keep_ms: u64) -> i64 {
    i64::try_from(keep_ms).unwrap_or(NEVER)
}

/// The oldest segments of a partition, which may be removed.
#[derive(Default)]
struct Expired {
    segments: Vec<Rc<Segment>>,
    /// The start of the whole log after the removal. The removed segments from here on stay in the object
    /// store.
    start: i64,
    /// The newest timestamp of the records that only the object store has after the removal, if there are
    /// any.
    remote_ms: Option<i64>,
}

impl Partition {
    /// The limits of local retention, in milliseconds and in bytes. They apply only to a log that has a
    /// remote part and is not compacted.
    fn local_limits(&self) -> (Option<u64>, Option<u64>) {
        let config = self.config();
        let holds = self.remote_part().is_some() && config.compaction.is_none();
        if holds { (config.local_retention_ms, config.local_retention_bytes) } else { (None, None) }
    }

    pub(crate) fn has_local_retention(&self) -> bool {
        self.local_limits() != (None, None)
    }

    /// How long records are kept on the disk, in milliseconds.
    fn keep_ms(&self) -> Option<i64> {
        self.config().retention_ms.into_iter().chain(self.local_limits().0).min().map(span_ms)
    }

    /// How many bytes are kept on the disk.
    pub(super) fn keep_bytes(&self) -> Option<u64> {
        self.config().retention_bytes.into_iter().chain(self.local_limits().1).min()
    }

    /// How long a segment takes new records, in milliseconds. `None`: until it is full.
    fn segment_ms(&self) -> Option<i64> {
        let config = self.config();
        let until_compacted = config.compaction.as_ref().map(|rules| rules.segment_ms);
        let until_compacted = until_compacted.map(|ms| ms.max(MIN_RETENTION_GRAIN_MS));
        until_compacted.into_iter().chain(self.keep_ms().map(grain_ms)).min()
    }

    /// Records that the partition has unflushed entries from now on.
    pub(crate) fn note_unflushed(&self) {
        self.upkeep.unflushed_since.set(self.shared.agenda.wall_ms());
        if let Some(segment_ms) = self.segment_ms() {
            self.schedule_retention(self.shared.agenda.age_ms().saturating_add(segment_ms));
        }
    }

    /// Records that a segment was created, and the one before it sealed.
    pub(super) fn note_rolled(&self) {
        self.note_compactable();
        if self.keep_bytes().is_some() || self.config().retention_consumed {
            self.shared.agenda.schedule_soon(self.id(), &self.upkeep.retention_due);
        }
    }

    /// Schedules the partition for the next round of retention, if any of its records can expire, or its last
    /// segment has to be sealed for compaction.
    pub(crate) fn note_recovered(&self) {
        self.note_compactable();
        let is_timed = self.segment_ms().is_some() || self.keep_bytes().is_some();
        if is_timed && !self.files.segments.borrow().is_empty() {
            self.schedule_retention(i64::MIN);
        }
    }

    fn schedule_retention(&self, at_ms: i64) {
        self.shared.agenda.schedule(self.id(), &self.upkeep.retention_due, at_ms);
    }

    /// Records that the partition was taken from the agenda.
    pub(crate) fn taken_from_agenda(&self) {
        self.upkeep.retention_due.set(NEVER);
    }

    /// Whether the unflushed entries must be flushed, because they may expire soon.
    pub(crate) fn is_unflushed_for_long(&self, now_ms: i64) -> bool {
        let since = self.aged(self.upkeep.unflushed_since.get());
        let flush = |segment_ms: i64| since.saturating_add(segment_ms) <= now_ms;
        self.has_unflushed() && !self.is_written_directly() && self.segment_ms().is_some_and(flush)
    }

    /// Converts a time of the wall clock to the age clock.
    fn aged(&self, wall_ms: i64) -> i64 {
        self.shared.agenda.clock().convert(wall_ms)
    }

    /// Whether the active segment has taken new records for long enough.
    pub(crate) fn is_too_old(&self, active: &Segment) -> bool {
        active.holds_records() && self.is_over(active, self.shared.agenda.age_ms())
    }

    /// Whether an entry must begin a new segment because of its time. Recovery can write entries of several
    /// hours at once, and they are separated as they would have been before.
    pub(super) fn is_apart(&self, active: &Segment, entry: &FlushEntry) -> bool {
        if self.is_replayed.get() {
            active.holds_records() && self.is_over(active, self.aged(self.replayed_ms(entry)))
        } else {
            self.is_too_old(active)
        }
    }

    /// The time at which a replayed entry arrived, estimated from its timestamp. It is not later than now.
    /// Entries that have expired long ago can share a segment, so there are few segments, whatever the
    /// timestamps are.
    pub(super) fn replayed_ms(&self, entry: &FlushEntry) -> i64 {
        let now_ms = self.shared.agenda.wall_ms();
        let kept_ms = self.keep_ms().map_or(0, |keep_ms| keep_ms.saturating_add(grain_ms(keep_ms)));
        entry.max_timestamp.clamp(now_ms.saturating_sub(kept_ms), now_ms)
    }

    /// Whether the time in which a segment takes new records is over.
    fn is_over(&self, active: &Segment, age_ms: i64) -> bool {
        let Some(segment_ms) = self.segment_ms() else { return false };
        active.begun_ms().is_some_and(|begun| self.aged(begun).saturating_add(segment_ms) <= age_ms)
    }

    /// Finds the age of an active segment that an earlier start has created. Without it, old and new records
    /// would share a segment, and the old ones would stay too long.
    pub(super) async fn learn_age(&self) {
        if self.segment_ms().is_none() {
            return;
        }
        let unknown = |active: &Rc<Segment>| active.begun_ms().is_none() && !active.is_sealed();
        if let Some(active) = self.active_segment().filter(unknown)
            && let Err(error) = active.last_write_ms().await
        {
            tracing::debug!(partition = %self.id(), %error, "the age of a segment is not known yet");
        }
    }

    /// Moves the start offset after the expired segments, and removes these from the partition. Returns their
    /// files, which may be removed when a checkpoint has the new start offset. That checkpoint needs no
    /// flush. The caller holds the flush lock.
    pub(crate) async fn retain(&self, now_ms: i64, is_disk_full: bool) -> Result<Vec<PathBuf>, StoreError> {
        let Some(_working) = self.activity.enter() else { return Ok(Vec::new()) };
        if self.quarantined().is_some() {
            return Ok(Vec::new());
        }
        if let Some(start) = self.upkeep.unsynced_start.take() {
            self.sync().await?;
            self.advance_disk_start(start);
        }
        let version = self.remote_version();
        let Expired { segments: expired, start, remote_ms } = self.expired(now_ms, is_disk_full).await;
        let Some(last) = expired.last() else { return Ok(Vec::new()) };
        let named = self.files.synced.get().1.map_or(0, |active| active.base_offset);
        if named < last.end_offset() {
            // The next checkpoint must name a segment that stays.
            self.sync().await?;
        }
        if self.remote_version() != version {
            // The remote part has changed since the expired segments were chosen, so check again.
            self.schedule_retention(i64::MIN);
            return Ok(Vec::new());
        }
        reached("retention let segments go");
        if self.retains_by_itself() {
            self.change_remote_part(|part| {
                part.begin_at(start);
                part.newest_ms = remote_ms.unwrap_or(i64::MIN);
            });
        }
        self.set_disk_start(last.end_offset().max(self.ends.start.get()));
        self.files.segments.borrow_mut().drain(..expired.len());
        assert!(self.active_segment().is_some(), "a checkpoint has an active segment to name");
        self.check();
        self.readers.notify_all();
        let files = expired
            .iter()
            .flat_map(|segment| [segment.path(), layout::index_file(&self.dir(), segment.base_offset())]);
        Ok(files.collect())
    }

    /// Whether the unflushed entries must be written to a segment soon. Retention by size removes only
    /// segments, so with that setting the entries must not wait for a checkpoint.
    pub(crate) fn is_to_flush(&self) -> bool {
        let unflushed = self.unflushed_bytes();
        unflushed >= EAGER_FLUSH_BYTES
            || unflushed > 0 && (self.keep_bytes().is_some() || self.config().retention_consumed) && {
                let written = self.active_segment().map_or(0, |active| active.written());
                written + unflushed as u64 >= self.segment_bytes()
            }
    }

    /// The bytes of all records that are kept.
    pub fn stored_bytes(&self) -> u64 {
        let segments = self.files.segments.borrow().iter().map(|segment| segment.written()).sum::<u64>();
        segments + self.unflushed_bytes() as u64
    }

    /// The oldest segments, as far as they are expired. On a full disk, local retention expires every sealed
    /// segment that the object store has.
    async fn expired(&self, now_ms: i64, is_disk_full: bool) -> Expired {
        let segments = self.segments();
        // Entries that are only in the journal do not count, because a crash may lose the last of them.
        let mut kept_bytes: u64 = segments.iter().map(|segment| segment.written()).sum();
        let remote_ms = self.remote_part().map(|part| part.newest_ms);
        let mut expired = Expired {
            remote_ms: remote_ms.filter(|_| self.is_remote(self.start_offset())),
            ..Expired::default()
        };
        for segment in segments.iter().take(segments.len().saturating_sub(1)) {
            kept_bytes -= segment.written();
            // Direct writes may have written more than is durable.
            if segment.end_offset() > self.ends.durable_end.get().min(self.ends.high_watermark.get()) {
                break;
            }
            if segment.end_offset() <= self.ends.start.get() {
                // The log on the disk begins after this segment already.
            } else if self.is_over_total(segment, (kept_bytes, now_ms), expired.remote_ms).await {
                (expired.start, expired.remote_ms) = (segment.end_offset(), None);
            } else if self.is_over_local(segment, (kept_bytes, now_ms), is_disk_full).await {
                let Ok(newest) = segment.newest_timestamp().await else { break };
                reached("local retention let a segment go");
                expired.remote_ms = expired.remote_ms.max(newest.or(Some(i64::MIN)));
            } else {
                break;
            }
            expired.segments.push(Rc::clone(segment));
        }
        expired
    }

    /// Whether retention may move the start of the whole log past `segment`. That also removes the earlier
    /// records in the object store; `remote_ms` is the time of the newest of them.
    async fn is_over_total(
        &self,
        segment: &Segment,
        (kept_bytes, now_ms): (u64, i64),
        remote_ms: Option<i64>,
    ) -> bool {
        let (keep_ms, keep_bytes) = (self.config().retention_ms.map(span_ms), self.config().retention_bytes);
        let is_limit = |limit| kept_bytes >= limit || mutant("retention-ignores-size");
        let too_many = self.retains_by_itself() && keep_bytes.is_some_and(is_limit);
        let is_done = segment.end_offset() <= self.upkeep.held_from.get();
        let is_held = !is_done && !self.config().retention_queues.is_empty();
        let is_consumed = is_done && self.config().retention_consumed;
        let is_kept = |(newest, keep_ms): (i64, i64)| {
            self.aged(newest.clamp(0, self.shared.agenda.wall_ms().max(0))).saturating_add(keep_ms) >= now_ms
        };
        let keeps_remote = remote_ms.zip(keep_ms).is_some_and(is_kept);
        is_consumed
            || !is_held && (too_many || !keeps_remote && self.is_expired(segment, keep_ms, now_ms).await)
    }

    /// Whether local retention may remove `segment` from the disk. The object store must have it.
    async fn is_over_local(
        &self,
        segment: &Segment,
        (kept_bytes, now_ms): (u64, i64),
        is_disk_full: bool,
    ) -> bool {
        let (keep_ms, keep_bytes) = self.local_limits();
        let is_copied = self.remote_part().is_some_and(|part| segment.end_offset() <= part.end);
        let too_many =
            keep_bytes.is_some_and(|limit| kept_bytes >= limit) || is_disk_full && self.has_local_retention();
        (is_copied || mutant("local-past-remote"))
            && self.retains_by_itself()
            && (too_many || self.is_expired(segment, keep_ms.map(span_ms), now_ms).await)
    }

    /// The offset up to which the queues of `retention.queues` let retention remove records.
    pub fn retention_end(&self) -> i64 {
        if self.config().retention_queues.is_empty() { i64::MAX } else { self.upkeep.held_from.get() }
    }

    /// Records that the queues of [`retention_queues`](crate::PartitionConfig::retention_queues) have durably
    /// finished all records before this offset, so retention may remove those. A new role or new settings
    /// reset the offset to 0.
    pub fn hold_from(&self, offset: i64) {
        let before = self.upkeep.held_from.replace(offset);
        let is_freed = |segment: &Rc<Segment>| (before + 1..=offset).contains(&segment.end_offset());
        if self
            .files
            .segments
            .borrow()
            .iter()
            .take_while(|segment| segment.base_offset() < offset)
            .any(is_freed)
        {
            self.shared.agenda.schedule_soon(self.id(), &self.upkeep.retention_due);
        }
    }

    /// Whether this node decides what retention removes. A follower leaves that to its leader.
    fn retains_by_itself(&self) -> bool {
        self.role.get() != Role::Follows || mutant("follower-retains-by-itself")
    }

    /// Moves the start offset to the leader's, limited by what is committed and flushed on this node. Call it
    /// again with each start offset that the leader sends. Returns the new start offset. Readers below it get
    /// an error, and segments below it are removed soon. On a follower, this is only the start on the disk.
    pub fn advance_start(&self, to: i64) -> i64 {
        if self.role.get() != Role::Follows {
            self.change_remote_part(|part| part.begin_at(to.min(self.high_watermark())));
        }
        self.advance_disk_start(to)
    }

    fn advance_disk_start(&self, to: i64) -> i64 {
        let (flushed, synced) = (
            to.min(self.ends.high_watermark.get()).min(self.ends.flushed_end.get()),
            self.files.synced.get().0,
        );
        if flushed > synced {
            self.upkeep.unsynced_start.set(Some(flushed));
            self.shared.agenda.schedule_soon(self.id(), &self.upkeep.retention_due);
        }
        let to = flushed.min(synced);
        if to > self.ends.start.get() {
            self.set_disk_start(to);
            self.check();
            self.readers.notify_all();
            self.shared.agenda.schedule_soon(self.id(), &self.upkeep.retention_due);
        }
        self.ends.start.get()
    }

    /// Whether all records of a segment are expired. A segment that cannot be read stays.
    async fn is_expired(&self, segment: &Segment, keep_ms: Option<i64>, now_ms: i64) -> bool {
        self.expiry(segment, keep_ms).await.is_ok_and(|expiry| expiry < now_ms)
    }

    /// The time after which a segment may be removed; [`NEVER`] while it must stay.
    async fn expiry(&self, segment: &Segment, keep_ms: Option<i64>) -> Result<i64, SegmentError> {
        let Some(keep_ms) = keep_ms.filter(|_| self.retains_by_itself()) else { return Ok(NEVER) };

        self.keep_open(segment);
        let Some(newest) = segment.newest_timestamp().await? else { return Ok(NEVER) };
        let written = segment.last_write_ms().await?;
        let newest = match newest {
            ..0 => written,
            _ if segment.is_undated() => written,
            newest => newest.min(written),
        };
        Ok(self.aged(newest).saturating_add(keep_ms))
    }

    /// Schedules the next check of the partition, when its oldest segment may expire.
    pub(crate) async fn plan_retention(&self, now_ms: i64) {
        let Some(segment_ms) = self.segment_ms() else { return };
        if self.quarantined().is_some() || self.is_deleted() {
            return;
        }
        let mut next = NEVER;
        if self.has_unflushed() || self.is_written_directly() {
            next = self.aged(self.upkeep.unflushed_since.get()).saturating_add(segment_ms);
        }
        let active = self.active_segment().filter(|active| active.holds_records());
        if let Some(begun) = active.and_then(|active| active.begun_ms())
            && self.config().compaction.is_some()
        {
            next = next.min(self.aged(begun).saturating_add(segment_ms));
        }
        let oldest = self.segments().into_iter().find(|segment| segment.end_offset() > segment.base_offset());
        if let Some(oldest) = oldest {
            // If the file cannot be read now, it is checked again. A corrupt segment stays.
            let expiry = self.expiry(&oldest, self.keep_ms()).await.unwrap_or(now_ms);
            next = next.min(expiry.saturating_add(1));
        }
        self.schedule_retention(next.max(now_ms.saturating_add(RETENTION_RETRY_MS)));
    }

    /// Creates a new segment if all records in the active one are expired, or it has to be compacted.
    /// Otherwise a partition without new records would keep its last ones forever.
    pub(crate) async fn roll_if_expired(&self, now_ms: i64) -> Result<(), StoreError> {
        let Some(_working) = self.activity.enter() else { return Ok(()) };
        if self.quarantined().is_some() {
            return Ok(());
        }
        let last = self.files.segments.borrow().last().cloned();
        match last {
            Some(last) if last.holds_records() && !self.is_written_directly() => {
                self.learn_age().await;
                if !self.has_unflushed() && self.is_expired(&last, self.keep_ms(), now_ms).await {
                    reached("last segment expired");
                    self.roll().await?;
                } else if self.config().compaction.is_some() && self.is_over(&last, now_ms) {
                    reached("last segment sealed for compaction");
                    self.roll().await?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
