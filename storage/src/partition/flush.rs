//! Writes entries from memory to segments.
//!
//! Invariants:
//! - A partition has at most one flush at a time, because the caller holds the shard's flush lock. The holder
//!   may flush several partitions at the same time.
//! - Only durable entries are flushed.
//! - A sync covers only what was written before it began. Later writes wait for the next sync.

use std::rc::Rc;

use ringlog_reactor::marks::reached;

use super::{Partition, RECOVERED_CHUNK};
use crate::error::StoreError;
use crate::flush::partition_folders;
use crate::limits::FLUSH_WRITE_BYTES;
use crate::segment::{FlushEntry, Segment};
use crate::stats::count;

impl Partition {
    /// Writes all durable entries to segments.
    pub(crate) async fn flush(&self) -> Result<(), StoreError> {
        self.flush_up_to(self.ends.durable_end.get()).await
    }

    /// Writes the entries before `until` to segments. All of them must be durable, and `until` must be
    /// between two batches.
    pub(super) async fn flush_up_to(&self, until: i64) -> Result<(), StoreError> {
        let Some(_working) = self.activity.enter() else { return Ok(()) };
        self.learn_age().await;
        while self.ends.flushed_end.get() < until && !self.is_deleted() {
            self.flush_once(until).await?;
        }
        Ok(())
    }

    /// Whether the next flush needs a new segment.
    pub(crate) fn must_roll(&self) -> bool {
        let first = self.next_entries(self.ends.durable_end.get(), None).pop();
        first.is_some_and(|first| self.segment_with_room(&first).is_none())
    }

    /// Creates the segment that the next flush needs. The caller holds the flush lock.
    pub(crate) async fn roll_for_flush(&self) -> Result<(), StoreError> {
        let Some(_working) = self.activity.enter() else { return Ok(()) };
        if self.is_deleted() || !self.must_roll() {
            return Ok(());
        }
        self.roll().await.map(drop)
    }

    async fn flush_once(&self, until: i64) -> Result<(), StoreError> {
        let Some(first) = self.next_entries(until, None).pop() else { return Ok(()) };
        let segment = self.segment_for(&first).await?;
        let entries = self.next_entries(until, Some(&segment));
        let Some(last) = entries.last() else { return Ok(()) };
        let next_offset = last.last_offset + 1;
        segment.append(&entries).await?;
        if self.is_deleted() {
            return Ok(());
        }
        self.tail.borrow_mut().flushed(entries.len());
        if self.is_replayed.get() && self.has_flushed_chunk(RECOVERED_CHUNK) {
            self.is_replayed.set(false);
        }
        self.ends.flushed_end.set(next_offset);
        self.files.unsynced.set(true);
        self.grown.set(true);
        self.upkeep.unflushed_since.set(self.shared.agenda.wall_ms());
        self.check();
        Ok(())
    }

    /// The entries of the next write. They are limited by the size of one write and the room in `segment`,
    /// but there is always at least one. Without a segment there is only one.
    fn next_entries(&self, until: i64, segment: Option<&Segment>) -> Vec<FlushEntry> {
        let segment_bytes = self.segment_bytes();
        let is_replayed = self.is_replayed.get();
        let from = segment.map_or(0, Segment::written);
        let mut position = from;
        self.tail.borrow().to_flush(until, |entry| {
            let first = position == from;
            let room = segment.is_some_and(|segment| {
                ((position - from) as usize) < FLUSH_WRITE_BYTES
                    && !(is_replayed && self.is_apart(segment, entry))
                    && segment.has_room(position, entry, segment_bytes)
            });
            // The padding between entries is ignored here. The size of a segment is not an exact limit.
            position += entry.bytes.len() as u64;
            first || room
        })
    }

    /// The segment for an entry: the active one, or a new one if that is full.
    async fn segment_for(&self, entry: &FlushEntry) -> Result<Rc<Segment>, StoreError> {
        match self.segment_with_room(entry) {
            Some(active) => Ok(active),
            None => self.roll().await,
        }
    }

    fn segment_with_room(&self, entry: &FlushEntry) -> Option<Rc<Segment>> {
        let has_room = |active: &Rc<Segment>| {
            !active.is_sealed()
                && !self.is_apart(active, entry)
                && active.has_room(active.written(), entry, self.segment_bytes())
        };
        self.active_segment().filter(has_room)
    }

    /// Seals the active segment, if there is one, and creates the next one at the flushed end.
    pub(super) async fn roll(&self) -> Result<Rc<Segment>, StoreError> {
        let active = self.active_segment();
        let is_next = active.as_ref().is_none_or(|active| active.base_offset() < self.ends.flushed_end.get());
        assert!(is_next, "an empty segment is used, and not created again in its own file");
        if let Some(active) = active.filter(|active| !active.is_sealed()) {
            reached("segment rolled");
            active.seal().await?;
            count(&self.shared.counters.rolls);
            self.keep_open(&active);
        }
        partition_folders::make(&self.shared, std::iter::once(self)).await?;
        let durable_end = (!self.is_replayed.get()).then(|| self.ends.durable_end.get());
        let base_offset = self.ends.flushed_end.get();
        let segment = Rc::new(Segment::create(self.segment_context(), base_offset, durable_end).await?);
        if self.has_unflushed() {
            let first = self.next_entries(self.ends.durable_end.get(), None).pop();
            let replayed = first.filter(|_| self.is_replayed.get());
            let begun = replayed.map_or(self.upkeep.unflushed_since.get(), |first| self.replayed_ms(&first));
            segment.begun_at(begun);
        }
        self.files.segments.borrow_mut().push(Rc::clone(&segment));
        self.files.unsynced.set(true);
        self.note_rolled();
        Ok(segment)
    }

    /// Creates a new segment. Its header is on stable storage when this returns. The caller holds the flush
    /// lock.
    pub(crate) async fn roll_for_direct_write(&self) -> Result<(), StoreError> {
        self.roll().await?;
        self.sync().await
    }

    /// Whether a sync would move the synced end that a checkpoint can name.
    pub(crate) fn is_unsynced(&self) -> bool {
        self.files.unsynced.get() && !self.is_deleted()
    }

    /// Waits until everything that is flushed now is on stable storage.
    pub(crate) async fn sync(&self) -> Result<(), StoreError> {
        let Some(_working) = self.activity.enter() else { return Ok(()) };
        let Some(active) = self.active_segment() else { return Ok(()) };
        let point = (self.ends.flushed_end.get(), Some(active.point()));
        active.sync().await?;
        // Direct writes may have continued meanwhile, with their own syncs.
        if self.files.synced.get().0 <= point.0 {
            self.files.synced.set(point);
        }
        self.files.unsynced.set(false);
        self.check();
        Ok(())
    }

    /// Whether anything was flushed since the broker started.
    pub(crate) fn has_grown(&self) -> bool {
        self.grown.get()
    }

    /// Writes the index of the active segment, so that the next start does not have to build it.
    pub(crate) async fn save_index(&self) {
        let active = self.active_segment();
        if let Some(active) = active.filter(|active| !active.is_sealed()) {
            active.save_index().await;
        }
    }

    /// Removes from memory the entries that recovery has flushed.
    pub(crate) fn drop_flushed_tail(&self) {
        self.tail.borrow_mut().evict_chunk(RECOVERED_CHUNK);
    }
}
