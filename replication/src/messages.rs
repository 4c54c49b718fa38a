//! The messages between the leader of a partition and its followers, as values. `packet.rs` has
//! their bytes.

#![expect(missing_docs, reason = "rkyv makes a field without documentation for each enum")]

use rkyv::{Archive, Deserialize, Serialize};

use crate::epochs::{EpochStart, is_history};

/// The ack level of a topic: when a record is committed and may be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// When the record is on stable storage at every in-sync replica.
    Disk,
    /// When the record is in the memory of every in-sync replica.
    Memory,
}

/// The end offsets of a replica's log, in memory and on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Ends {
    /// The offset after the last record in memory.
    pub log_end: i64,
    /// The offset after the last record on stable storage.
    pub durable_end: i64,
}

impl Ends {
    /// The ends of a replica that has not reported yet.
    pub(crate) const UNKNOWN: Ends = Ends { log_end: i64::MIN, durable_end: i64::MIN };

    /// The end that counts at this ack level.
    pub fn at(self, level: Level) -> i64 {
        match level {
            Level::Disk => self.durable_end,
            Level::Memory => self.log_end,
        }
    }
}

/// One attachment of a follower to a leader. A later one is greater.
///
/// A broken connection may still deliver frames after the follower has attached again on a new one. Both
/// sides ignore frames that do not belong to the current attachment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub struct Attachment {
    /// The number of the start of the follower's node. It grows at every start.
    pub incarnation: u64,
    /// Counts the attachments of this incarnation.
    pub number: u64,
}

/// The state of a replica's log.
#[derive(Debug, Clone, Copy)]
pub struct Log<'a> {
    /// The first offset that may be read.
    pub start: i64,
    /// The replica's own high watermark, or a smaller offset.
    pub high_watermark: i64,
    /// The ends of the log.
    pub ends: Ends,
    /// The first offsets of its leader epochs. The first epoch begins at `start`.
    pub epochs: &'a [EpochStart],
}

impl Log<'_> {
    /// Whether this state of a log is valid. It may come from another node.
    pub fn is_sane(&self) -> bool {
        let Ends { log_end, durable_end } = self.ends;
        let offsets = [0, self.start, self.high_watermark, log_end];
        let durable = self.start <= durable_end && durable_end <= log_end;
        offsets.is_sorted() && durable && is_history(self.epochs, self.start, log_end)
    }
}

/// A follower's request to get the log from its own end on.
#[derive(Debug, Clone, Copy)]
pub struct Attach<'a> {
    /// The follower's node.
    pub node: u32,
    /// Identifies the answer.
    pub attachment: Attachment,
    /// The leader epoch that the follower knows.
    pub leader_epoch: i32,
    /// The follower's log.
    pub log: Log<'a>,
}

/// The leader's answer to [`Attach`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum Answer {
    /// The follower is attached. The leader sends batches from this offset on.
    From(i64),
    /// The follower's log differs from this offset on. The follower must cut it there, and attach again.
    CutTo(i64),
    /// The follower's log ends before the leader's begins, or the two have nothing in common. The follower
    /// must empty its log, begin at this offset, and attach again.
    ResetAt(i64),
    /// This node does not lead in that epoch. The follower attaches again after a pause, or when the metadata
    /// has changed.
    NotLeader {
        /// The epoch in which this node leads.
        leader_epoch: i32,
    },
    /// This replica has attached again since, or the node has no replica of the partition.
    Fenced,
}
