//! Small types that all parts of the storage use.

use std::sync::Arc;

use bytes::Bytes;

use crate::partition::transactions::AbortedTransaction;

/// Identifies a partition forever: a topic's id is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId {
    /// The topic's id.
    pub topic: u64,
    /// The partition's number in its topic. Its two highest bits name the log: see
    /// [`PartitionId::state_log`].
    pub partition: u32,
}

/// The two highest bits of a partition's number are the number of its log.
const LOG_SHIFT: u32 = 30;
const NUMBER: u32 = (1 << LOG_SHIFT) - 1;

/// What each log adds to the name of its partition.
const SUFFIXES: [&str; 3] = ["", "-state", "-schedule"];

impl PartitionId {
    fn with_log(self, log: u32) -> PartitionId {
        PartitionId { partition: self.partition & NUMBER | log << LOG_SHIFT, ..self }
    }

    /// The log with the records of this partition.
    pub fn records(self) -> PartitionId {
        self.with_log(0)
    }

    /// The log with the state of this partition's queues. The storage handles it like any partition.
    pub fn state_log(self) -> PartitionId {
        self.with_log(1)
    }

    /// The log with the records of this partition that are not due yet.
    pub fn schedule_log(self) -> PartitionId {
        self.with_log(2)
    }

    /// The first `count` logs of this partition: records, state, schedule.
    pub fn logs(self, count: u32) -> impl Iterator<Item = PartitionId> + Clone {
        (0..count).map(move |log| self.with_log(log))
    }

    /// Whether this is the log of [records](PartitionId::records).
    pub fn is_records(self) -> bool {
        self.partition <= NUMBER
    }

    /// Whether this is a [state log](PartitionId::state_log).
    pub fn is_state_log(self) -> bool {
        self == self.state_log()
    }

    /// The log's name within its topic, for folder names and messages: `3`, `3-state` or `3-schedule`.
    pub fn label(self) -> String {
        match SUFFIXES.get((self.partition >> LOG_SHIFT) as usize) {
            Some(suffix) => format!("{}{suffix}", self.records().partition),
            None => self.partition.to_string(),
        }
    }

    /// The log with this [label](PartitionId::label).
    pub fn with_label(topic: u64, label: &str) -> Option<PartitionId> {
        let (number, suffix) = label.split_at(label.find('-').unwrap_or(label.len()));
        let id = PartitionId { topic, partition: number.parse().ok()? };
        match SUFFIXES.iter().position(|known| *known == suffix)? {
            0 => Some(id),
            log => Some(id.with_log(log as u32)),
        }
    }
}

impl std::fmt::Display for PartitionId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "topic id {} partition {}", self.topic, self.label())
    }
}

/// The sequence number of a commit. The first commit has number 1; 0 means "before the first".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct CommitSeq(pub(crate) u64);

/// The result of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the first record.
    pub base_offset: i64,
    /// The offset of the last record.
    pub last_offset: i64,
    /// The batch is on stable storage when [`Store::durable`](crate::Store::durable) has reached this commit.
    /// It is `None` for a direct write: the batch is then on stable storage when the partition's
    /// [`durable_end`](crate::Partition::durable_end) is greater than `last_offset`. On a full disk such a
    /// batch can be removed from the log before that: see
    /// [`Partition::take_refused`](crate::Partition::take_refused).
    pub commit: Option<CommitSeq>,
}

/// Complete batches, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadBatches {
    /// The batches. The first one may begin before the requested offset.
    pub batches: Vec<Bytes>,
    /// The total size of the batches.
    pub bytes: usize,
    /// The offset of the next read: the offset after the last batch, or the requested one if there is no
    /// batch.
    pub next_offset: i64,
    /// For batches from the object store: the aborted transactions of their segment. The partition does not
    /// know those.
    pub aborted: Option<Arc<Vec<AbortedTransaction>>>,
}

impl ReadBatches {
    pub(crate) fn empty(offset: i64) -> ReadBatches {
        ReadBatches { next_offset: offset, ..ReadBatches::default() }
    }

    /// Whether the result has batches, and compaction has removed all their records.
    #[inline]
    pub fn has_only_empty_batches(&self) -> bool {
        self.bytes > 0 && self.bytes == self.batches.len() * ringlog_protocol::batch::HEADER_BYTES
    }

    /// Adds the next batch.
    pub fn push(&mut self, batch: Bytes, next_offset: i64) {
        self.bytes += batch.len();
        self.batches.push(batch);
        self.next_offset = next_offset;
    }
}
