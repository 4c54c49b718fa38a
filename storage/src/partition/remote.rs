//! The state of a partition's copy in the object store.
//!
//! Invariants:
//! - The object store has every offset from the start of the whole log up to the start on the disk. One
//!   checkpoint has both starts, so that also holds after a crash.
//! - A leader's remote part ends within its log. So the object store has no other records at its offsets.

use std::cell::Ref;
use std::rc::Rc;

use ringlog_reactor::marks::{mutant, reached};

use super::{Partition, Role};
use crate::error::ReadError;
use crate::format::producer;
use crate::remote::{RemotePart, RemoteRead, RemoteReader};
use crate::types::ReadBatches;

impl Partition {
    /// The first offset that may be read.
    #[inline]
    pub fn start_offset(&self) -> i64 {
        self.local_start().min(self.remote.start.get())
    }

    /// The first offset that is read from this replica, and not from the object store.
    #[inline]
    pub fn local_start(&self) -> i64 {
        self.disk_start().max(self.remote.restored_end())
    }

    /// Whether only the object store has this offset of the log.
    pub fn is_remote(&self, offset: i64) -> bool {
        (self.start_offset()..self.local_start()).contains(&offset)
    }

    /// The part of the log that the object store has.
    pub fn remote_part(&self) -> Option<Ref<'_, RemotePart>> {
        Ref::filter_map(self.remote.part.borrow(), Option::as_deref).ok()
    }

    /// A number that changes with the remote part. It is 0 until there is one.
    #[inline]
    pub fn remote_version(&self) -> u32 {
        self.remote.version.get()
    }

    /// Replaces the remote part. With `None`, the log begins at its first offset on the local disk.
    ///
    /// # Panics
    /// If the part is invalid, or ends before the log on the disk begins.
    pub fn set_remote_part(&self, part: Option<RemotePart>) {
        if self.remote_part().as_deref() == part.as_ref() {
            return;
        }
        if let Some(part) = &part {
            assert!(part.is_sane() && self.disk_start() <= part.end, "{self:?} cannot have {part:?}");
        }
        let start = self.start_offset();
        self.remote.set(part.map(Box::new));
        self.shared.remote.changes.update(|count| count + 1);
        self.note_compactable();
        if self.has_local_retention() {
            self.shared.agenda.schedule_soon(self.id(), &self.upkeep.retention_due);
        }
        if start != self.start_offset() {
            self.readers.notify_all();
        }
    }

    /// Gives the copy up if the settings say so. A checkpoint from before that change still has the remote
    /// part.
    pub(crate) fn drop_unwanted_remote_part(&self) {
        if !self.config().is_copied {
            self.set_remote_part(None);
        }
    }

    /// Changes the remote part, if there is one.
    pub fn change_remote_part(&self, change: impl FnOnce(&mut RemotePart)) {
        let known = self.remote_part().map(|part| part.clone());
        if let Some(mut part) = known {
            change(&mut part);
            self.set_remote_part(Some(part));
        }
    }

    /// Adopts the leader's remote part, which may end after this replica's log.
    pub fn follow_remote_part(&self, new: RemotePart) {
        if new.end < self.disk_start() {
            // An earlier leader has uploaded more than the current leader knows.
            reached("follower keeps its remote part");
            self.change_remote_part(|own| own.end_at(self.disk_start()));
        } else {
            let known = self.remote_part().map(|own| own.last_branch());
            let is_urgent = known.map_or(new.restored_end > 0, |known| known != new.last_branch());
            self.set_remote_part(Some(new));
            if !is_urgent {
                return;
            }
        }
        self.shared.remote.urgent.set(self.shared.remote.changes.get());
    }

    /// Limits the remote part to the local log when this node becomes the leader. After an unclean election,
    /// the object store may have records that the log lacks.
    pub(super) fn end_remote_part_in_log(&self) {
        if self.role() != Role::Follows && !self.config().is_restoring && !mutant("cut-keeps-remote-end") {
            let (end, committed) = (self.log_end(), self.high_watermark());
            self.change_remote_part(|part| {
                if part.end > end {
                    part.end_at(committed);
                    // Restore points have the old records at these offsets.
                    part.fork(part.last_branch().renewed(self.leader_epoch()));
                }
            });
        }
    }

    /// Sets the start offset on the local disk. If the object store lacks records before this offset, it also
    /// becomes the start of the whole log.
    pub(super) fn set_disk_start(&self, start: i64) {
        if self.remote_part().is_some_and(|part| part.end < start) {
            self.change_remote_part(|part| part.begin_at(start));
        }
        self.ends.start.set(start);
    }

    /// The offset up to which compaction may change the log. If the log is uploaded, compaction waits for the
    /// upload, so that the object store gets every record and tombstone.
    pub(crate) fn compactable_end(&self) -> i64 {
        match self.remote_part() {
            Some(part) => part.end,
            None if self.config().is_copied && self.shared.remote.has_uploads.get() => 0,
            None => i64::MAX,
        }
    }

    /// About how many bytes the log has from this offset on, and whether some of them are in a sealed
    /// segment.
    pub fn bytes_from(&self, offset: i64) -> (u64, bool) {
        let segments = self.files.segments.borrow();
        let later = &segments[segments.partition_point(|segment| segment.end_offset() <= offset)..];
        let share = |from: i64, end: i64| (end - offset.max(from)).max(0) as f64 / (end - from).max(1) as f64;
        let written =
            later.iter().map(|one| one.written() as f64 * share(one.base_offset(), one.end_offset()));
        let unflushed = self.unflushed_bytes() as f64 * share(self.flushed_end(), self.log_end());
        ((written.sum::<f64>() + unflushed) as u64, later.len() > 1)
    }

    /// The producers with batches before `offset`, for [`Partition::learn_producers`] at another replica.
    pub fn encode_producers(&self, offset: i64, is_wanted: impl Fn(i64) -> bool) -> Vec<u8> {
        let (producers, mut out) = (self.shared.producers.borrow(), Vec::new());
        for (id, state) in producers.of_partition(self.id(), offset) {
            if is_wanted(id) && !state.batches.is_empty() {
                producer::encode_into(&mut out, id, &state);
            }
        }
        out
    }

    /// Remembers the producers that this replica does not know, because only the object store has their
    /// batches.
    pub fn learn_producers(&self, mut encoded: &[u8]) {
        let mut producers = self.shared.producers.borrow_mut();
        while let Ok((id, state)) = producer::take(&mut encoded, self.local_start()) {
            if producers.get(self.id(), id).is_none() && !mutant("reset-without-producers") {
                producers.restore(self.id(), vec![(id, state)]);
                // No journal has this producer's batches, so only a checkpoint can store its state.
                let remote = &self.shared.remote;
                remote.changes.update(|count| count + 1);
                remote.urgent.set(remote.changes.get());
            }
        }
    }

    pub(super) fn remote_reader(&self) -> Result<(Rc<dyn RemoteReader>, RemotePart), ReadError> {
        let reader = self.shared.remote.reader.borrow().clone();
        let found = reader.zip(self.remote_part().map(|part| part.clone()));
        found.ok_or_else(|| ReadError::Unavailable("this broker does not know its address yet".to_owned()))
    }

    /// Reads from an offset for which [`Partition::is_remote`] holds. The result has no local batches.
    pub fn read_remote(&self, offset: i64, max_bytes: usize) -> RemoteRead<ReadBatches> {
        reached("read from the object store");
        match self.remote_reader() {
            Ok((reader, part)) => reader.read(self.id(), part, offset..self.local_start(), max_bytes),
            Err(error) => Box::pin(std::future::ready(Err(error))),
        }
    }

    /// Searches by time in the offsets that only the object store has. No request is sent if all these
    /// records are older than `time_ms`.
    pub(super) async fn remote_offset_for_time(&self, time_ms: i64) -> Result<Option<(i64, i64)>, ReadError> {
        if !self.is_remote(self.start_offset())
            || self.remote_part().is_some_and(|part| part.newest_ms < time_ms)
        {
            return Ok(None);
        }
        let (reader, part) = self.remote_reader()?;
        reader.find_time(self.id(), part, self.local_start(), time_ms).await
    }
}
