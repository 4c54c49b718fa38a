//! The role of this node for a partition. It decides whose batches are accepted, their leader epoch, and who
//! moves the high watermark.
//!
//! Invariants:
//! - Leader epochs never decrease in a log: a leader's epoch is at least that of the last batch.
//! - What an earlier leader has reported about the replicas is forgotten when the role changes. It is not
//!   true for batches that are appended later.
//!
//! Tested by `a_batch_that_does_not_continue_the_log_is_refused_with_a_reason`.

use ringlog_protocol::batch::BatchHeader;

use super::{Partition, Role};
use crate::error::{AppendError, StaleEpoch};
use crate::format::watermark::Watermark;
use crate::partition::epochs::EpochStart;

impl Partition {
    /// Records that all in-sync replicas have the log up to `end`. Returns whether the high watermark has
    /// moved.
    pub(crate) fn replicated(&self, end: i64) -> bool {
        let before = self.ends.high_watermark.get();
        self.ends.replicated_end.set(self.ends.replicated_end.get().max(end));
        self.advance_high_watermark();
        self.ends.high_watermark.get() > before
    }

    /// Whether the replicas have reported more of the log than `offset`.
    pub(crate) fn is_replicated_beyond(&self, offset: i64) -> bool {
        (offset + 1..i64::MAX).contains(&self.ends.replicated_end.get())
    }

    /// The high watermark to store. It is limited to the part of the log that is on stable storage.
    pub(crate) fn watermark(&self) -> Watermark {
        let (id, offset) = (self.id(), self.high_watermark().min(self.durable_end()));
        Watermark {
            id,
            offset,
            leader_epoch: self.epoch_before(offset),
            last_cut: self.last_cut.get() as u32,
        }
    }

    /// Whether the log has the last record below a stored high watermark.
    pub(crate) fn has_record_before(&self, watermark: &Watermark) -> bool {
        watermark.offset <= self.log_end() && self.epoch_before(watermark.offset) == watermark.leader_epoch
    }

    /// The leader epoch of the record before `offset`; -1 if it is not known.
    fn epoch_before(&self, offset: i64) -> i32 {
        let epochs = self.epochs.borrow();
        epochs
            .starts()
            .iter()
            .rfind(|start| start.first_offset < offset)
            .map_or(-1, |start| start.leader_epoch)
    }

    /// The role of this node for the partition.
    pub fn role(&self) -> Role {
        self.role.get()
    }

    /// Changes the role of this node, beginning with the next batch. The high watermark stays. If the node
    /// now leads alone, the high watermark then follows its own log.
    ///
    /// # Errors
    /// When the log has batches of a later epoch than the new one. Nothing has changed then.
    pub fn set_role(&self, role: Role) -> Result<(), StaleEpoch> {
        let last = self.last_epoch.get();
        if let Some(found) = role.leader_epoch().filter(|epoch| *epoch < last) {
            return Err(StaleEpoch { last, found });
        }
        self.role.set(role);
        self.end_remote_part_in_log();
        self.upkeep.held_from.set(0);
        let committed = self.ends.high_watermark.get();
        let is_alone = matches!(role, Role::LeadsAlone { .. });
        // What the earlier leader reported is not true for batches that are appended now.
        self.ends.replicated_end.set(if is_alone { i64::MAX } else { committed });
        self.advance_high_watermark();
        assert!(is_alone || self.ends.high_watermark.get() == committed, "a new role commits nothing");
        self.readers.notify_all();
        // A follower does not remove old segments by itself, so some may be expired now.
        self.note_recovered();
        Ok(())
    }

    /// The leader epoch of new batches. On a follower, the epoch of the last batch.
    pub fn leader_epoch(&self) -> i32 {
        self.role.get().leader_epoch().unwrap_or(self.last_epoch.get().max(0))
    }

    /// The leader epoch for a producer's batch.
    pub(crate) fn epoch_to_append(&self) -> Result<i32, AppendError> {
        self.role.get().leader_epoch().ok_or(AppendError::NotLeader)
    }

    /// Whether a leader's batch is the next batch of the log.
    pub(crate) fn check_follows(&self, header: &BatchHeader) -> Result<(), AppendError> {
        let (log_end, last) = (self.ends.log_end.get(), self.last_epoch.get().max(0));
        if self.role.get() != Role::Follows {
            return Err(AppendError::NotFollower);
        }
        if header.base_offset != log_end {
            return Err(AppendError::Gap { log_end, found: header.base_offset });
        }
        if header.leader_epoch < last {
            return Err(StaleEpoch { last, found: header.leader_epoch }.into());
        }
        Ok(())
    }

    /// The leader epochs of the log and the offset where each begins, oldest first. There are at most
    /// [`MAX_EPOCHS`](crate::limits::MAX_EPOCHS). Batches before the first one have an earlier epoch that is
    /// not known.
    pub fn epochs(&self) -> Vec<EpochStart> {
        self.epochs.borrow().starts().to_vec()
    }

    pub(super) fn note_epoch(&self, leader_epoch: i32, base_offset: i64) {
        let mut epochs = self.epochs.borrow_mut();
        epochs.add_batch(leader_epoch, base_offset);
        self.last_epoch.set(epochs.last().unwrap_or(-1));
    }

    /// Forgets the epochs, the transactions and the producers' batches from `end` on, because they are not in
    /// the log any more.
    pub(super) fn forget_batches_from(&self, end: i64) {
        self.shared.producers.borrow_mut().cut(self.id(), end);
        self.cut_transactions(end);
        let mut epochs = self.epochs.borrow_mut();
        epochs.cut(end);
        self.last_epoch.set(epochs.last().unwrap_or(-1));
    }
}
