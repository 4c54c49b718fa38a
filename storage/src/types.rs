//! Small types that all parts of the storage use.

use bytes::Bytes;

/// Identifies a partition forever: a topic's id is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId {
    /// The topic's id.
    pub topic: u64,
    /// The partition's number in its topic. Its two highest bits name the log: see
    /// [`PartitionId::state_log`].
    pub partition: u32,
}

/// The bits of a partition's number that mean its state log.
const STATE_LOG: u32 = 1 << 30;
const STATE_SUFFIX: &str = "-state";

impl PartitionId {
    /// The log with the state of this partition's queues. The storage handles it like any partition.
    pub fn state_log(self) -> PartitionId {
        PartitionId { partition: self.partition | STATE_LOG, ..self }
    }

    /// Whether this is a [state log](PartitionId::state_log).
    pub fn is_state_log(self) -> bool {
        self.partition & STATE_LOG != 0
    }

    /// Its name within its topic, for folders and for people: `3`, or `3-state`.
    pub fn label(self) -> String {
        format!("{}{}", self.partition & !STATE_LOG, if self.is_state_log() { STATE_SUFFIX } else { "" })
    }

    /// The log with this [label](PartitionId::label).
    pub(crate) fn with_label(topic: u64, label: &str) -> Option<PartitionId> {
        let of_state = label.strip_suffix(STATE_SUFFIX);
        let id = PartitionId { topic, partition: of_state.unwrap_or(label).parse().ok()? };
        Some(if of_state.is_some() { id.state_log() } else { id })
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
    /// Their total size.
    pub bytes: usize,
    /// The offset of the next read: the offset after the last batch, or the requested one if there is no
    /// batch.
    pub next_offset: i64,
}

impl ReadBatches {
    pub(crate) fn empty(offset: i64) -> ReadBatches {
        ReadBatches { batches: Vec::new(), bytes: 0, next_offset: offset }
    }

    pub(crate) fn push(&mut self, batch: Bytes, next_offset: i64) {
        self.bytes += batch.len();
        self.batches.push(batch);
        self.next_offset = next_offset;
    }
}
