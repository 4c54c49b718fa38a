//! Examines partitions again that an earlier start has quarantined.
//!
//! Rules:
//! - A file that was missing or unreadable then may be intact now: it had the wrong owner, or its disk was
//!   not mounted. If the segments have everything up to the end that the checkpoint names, no record is lost
//!   and no offset was given twice. So the quarantine ends.
//! - If the journal had records after that end, they are lost, and the quarantine stays. Older releases did
//!   not store this. The loss can be seen from journals that were kept as corrupt, and from old frames in the
//!   journal files.

use std::collections::BTreeMap;

use ringlog_reactor::fs::OpenOptions;

use super::journals::Journals;
use super::partition_state::{PartitionState, PartitionStates};
use super::summary::RecoverySummary;
use crate::config::StoreConfig;
use crate::error::RecoveryError;
use crate::files::folders::list;
use crate::files::layout;
use crate::files::reading::open_file;
use crate::format::checkpoint::PartitionPoint;
use crate::format::frame::{self, FrameStep};
use crate::limits::{BLOCK_BYTES, DIRECT_WRITE_CHECKPOINT_BYTES, MAX_JOURNAL_FILE_BYTES};
use crate::partition::Shared;
use crate::types::PartitionId;

use bytes::BytesMut;

impl PartitionState {
    fn may_be_whole(&self) -> bool {
        self.was_quarantined && !self.point.lacks_end && self.damage.is_none()
    }

    /// Reads the last part of the segments: at least as much as direct writes may have added since a
    /// checkpoint. A start reads that only once.
    pub(super) async fn check_last_part(
        &mut self,
        end: i64,
        shared: &Shared,
        summary: &mut RecoverySummary,
    ) -> Result<(), RecoveryError> {
        if !self.may_be_whole() {
            return Ok(());
        }
        let (mut bytes, mut first) = (0, self.point.active.map_or(0, |active| active.base_offset));
        for (base_offset, length) in self.sealed.iter().rev() {
            if bytes >= DIRECT_WRITE_CHECKPOINT_BYTES {
                break;
            }
            (bytes, first) = (bytes + length, *base_offset);
        }
        let from = PartitionPoint { next_offset: first, ..PartitionPoint::new(self.spec.id) };
        self.check_after(&from, &mut |_| (), end, shared, summary).await?;
        if self.damage.is_none() {
            self.is_whole_again = true;
        }
        Ok(())
    }
}

/// Ends the quarantine of partitions that may be intact, until a check finds corruption. Call it when the
/// journals were verified, and before the segments are.
pub(super) async fn examine(
    config: &StoreConfig,
    journals: &Journals,
    states: &mut PartitionStates,
) -> Result<(), RecoveryError> {
    for state in states.values_mut() {
        // A reset in the journal may have ended the quarantine already.
        state.was_quarantined = state.point.quarantined;
        // All corruption that was found so far is in the journals, so the end of the log is lost.
        state.point.lacks_end |= state.damage.is_some();
    }
    if !states.values().any(PartitionState::may_be_whole) {
        return Ok(());
    }
    let journals_dir = list(&layout::journals_dir(&config.data_dir)).await?;
    let has_damaged = journals_dir.iter().any(|(_, entry)| entry.name.ends_with(layout::DAMAGED_JOURNALS));
    let seen = ends_of_old_frames(journals).await?;
    for (id, state) in states.iter_mut().filter(|(_, state)| state.may_be_whole()) {
        let was_longer = seen.get(id).is_some_and(|end| *end > state.point.next_offset);
        (state.point.lacks_end, state.point.quarantined) = match has_damaged || was_longer {
            true => (true, true),
            false => (false, false),
        };
    }
    Ok(())
}

/// The end of each partition's log, as far as frames of earlier generations show it. Journal files are used
/// again, so these frames stay until others overwrite them.
async fn ends_of_old_frames(journals: &Journals) -> Result<BTreeMap<PartitionId, i64>, RecoveryError> {
    let mut ends = BTreeMap::new();
    for journal in &journals.journals {
        for (path, entry) in list(&journal.dir).await? {
            if layout::journal_file_number(&entry.name).is_none() {
                continue;
            }
            let len = entry.len.min(MAX_JOURNAL_FILE_BYTES) as usize;
            // Skip a file that cannot be opened: it proves nothing.
            let Ok(file) = open_file(&path, &OpenOptions::new().read(true)).await else { continue };
            let Ok(bytes) = file.read_at(BytesMut::with_capacity(len), 0, len).await else { continue };
            let frames = (0..bytes.len()).step_by(BLOCK_BYTES).map(|at| &bytes[at..]);
            for frame in frames.filter(|frame| frame::begins(frame)) {
                // Only the end marker depends on the journal. The items have checksums of their own.
                let mut walk = journal.checkpoint.journal.walk(frame, 0);
                while let Ok(step) = walk.step() {
                    let (id, next_offset) = match step {
                        FrameStep::Entry { entry, .. } => (entry.id(), entry.header.next_offset()),
                        FrameStep::SegmentCommit(commit) => (commit.id, commit.next_offset),
                        FrameStep::Cut(_) => continue,
                        FrameStep::End { .. } => break,
                    };
                    let end = ends.entry(id).or_insert(0);
                    *end = next_offset.max(*end);
                }
            }
        }
    }
    Ok(ends)
}
