//! What must be replayed, and the contents of a frame.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::journals::FrameAt;
use crate::format::cut::CutRecord;
use crate::format::entry::Entry;
use crate::format::frame::{FrameError, FrameStep};
use crate::format::identity::JournalIdentity;
use crate::format::segment_commit::SegmentCommit;
use crate::types::PartitionId;

/// The frames to replay: for each journal, in order.
pub(crate) struct Plan {
    pub(crate) frames: Vec<Vec<FrameAt>>,
    /// The incomplete ends of the journals.
    pub(crate) torn: Vec<TornTail>,
    /// The end of each partition's log after the replay.
    pub(crate) ends: BTreeMap<PartitionId, i64>,
    /// The frame with the last cut record of each partition. Earlier entries are not replayed.
    pub(crate) cuts: BTreeMap<PartitionId, u64>,
    /// The cuts of each partition since its checkpoint, in order.
    pub(crate) followed_cuts: BTreeMap<PartitionId, Vec<FollowedCut>>,
    /// The partitions in the frames that no checkpoint names, and that this shard does not have.
    pub(crate) foreign: BTreeSet<PartitionId>,
}

/// A cut record after the checkpoint.
pub(crate) struct FollowedCut {
    /// The frame with the partition's cut before this one; 0: none.
    pub(crate) previous: u64,
    /// The end of the log after the cut.
    pub(crate) end: i64,
}

/// The incomplete end of a journal. Nothing in it was acknowledged.
pub(crate) struct TornTail {
    pub(crate) path: PathBuf,
    pub(crate) offset: u64,
    pub(crate) sequence: u64,
    pub(crate) bytes: u64,
}

/// An entry of a complete frame.
pub(super) struct FrameEntry {
    /// The position in the frame.
    pub(super) at: usize,
    pub(super) entry: Entry,
    pub(super) sound: bool,
}

/// An item of a frame.
pub(super) enum FrameItem {
    Entry(FrameEntry),
    SegmentCommit(SegmentCommit),
    Cut(CutRecord),
}

impl FrameItem {
    /// Whether the item passes its own checks.
    pub(super) fn is_sound(&self) -> bool {
        match self {
            FrameItem::Entry(entry) => entry.sound,
            FrameItem::SegmentCommit(_) | FrameItem::Cut(_) => true,
        }
    }

    /// The partition.
    pub(super) fn id(&self) -> PartitionId {
        match self {
            FrameItem::Entry(entry) => entry.entry.id(),
            FrameItem::SegmentCommit(commit) => commit.id,
            FrameItem::Cut(cut) => cut.id,
        }
    }

    pub(super) fn into_entry(self) -> Option<FrameEntry> {
        match self {
            FrameItem::Entry(entry) => Some(entry),
            FrameItem::SegmentCommit(_) | FrameItem::Cut(_) => None,
        }
    }
}

/// Reads the frame at the front of `bytes`. It succeeds only if the frame is complete.
pub(super) fn read_frame(
    journal: JournalIdentity,
    bytes: &[u8],
    sequence: u64,
) -> Result<Vec<FrameItem>, FrameError> {
    let mut walk = journal.walk(bytes, sequence);
    let mut items = Vec::new();
    loop {
        match walk.step()? {
            FrameStep::Entry { at, entry, sound } => {
                items.push(FrameItem::Entry(FrameEntry { at, entry, sound }))
            }
            FrameStep::SegmentCommit(commit) => items.push(FrameItem::SegmentCommit(commit)),
            FrameStep::Cut(cut) => items.push(FrameItem::Cut(cut)),
            FrameStep::End { .. } => return Ok(items),
        }
    }
}
