//! Queues: workers get single records of a partition, and settle each. All of these need version 7.

use rkyv::{Archive, Deserialize, Serialize};

use super::Position;

/// With this bit in its partition, `Open` opens the schedule log. Batches then wait there for their due time.
pub const SCHEDULE_LOG: u32 = 1 << 31;

/// Makes the client a worker of a queue, in the partition whose handle is in the header. The request number
/// becomes the id of the worker, which `Unsubscribe` ends.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Work {
    /// The group that has the queue.
    pub group: String,
    /// How long the worker's locks last, in milliseconds. With 0, the group's setting applies.
    pub lock_ms: u32,
}

/// The reply to `Work`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Working {
    /// How long the locks of this worker last, in milliseconds.
    pub lock_ms: u32,
}

/// Asks for one `Jobs`, for the worker whose id is the request number in the header. It is ignored while an
/// earlier one has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Want {
    /// The most records to deliver.
    pub records: u32,
    /// Whether the broker waits until it has a record. Otherwise `Jobs` may be empty.
    pub waits: bool,
}

/// Records that are locked for the worker whose id is the request number in the header. The payload has
/// batches, which may have other records too. An offset without a record in the payload was removed by
/// compaction, and must be acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Jobs {
    /// The locked records, in the order of their offsets.
    pub ranges: Vec<JobRange>,
    /// The partition probably has more records for workers.
    pub has_more: bool,
}

/// Records with consecutive offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct JobRange {
    /// The first offset.
    pub first: i64,
    /// The number of offsets.
    pub count: u32,
    /// The number of this delivery, from 1.
    pub deliveries: u32,
}

/// Reports the outcome of records. The header has the handle of their partition.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Settle {
    /// The id of the worker.
    pub worker: u32,
    /// Each range is settled completely or not at all, whatever happens to the others.
    pub ranges: Vec<(JobRange, JobOutcome)>,
}

/// The outcome of one delivery of a record.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum JobOutcome {
    /// The record is done.
    Acknowledge,
    /// Deliver the record again.
    Release,
    /// Deliver the record again after this many milliseconds.
    RetryAfter(u64),
    /// The record is dead, for this reason.
    Reject(String),
    /// The worker has not processed the record, so this delivery does not count.
    Unread,
    /// Renews the record's lock.
    Extend,
}

/// The reply to `Settle`, when the outcomes are on stable storage.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Settled {
    /// The index of each range that was refused, and the number of its error code.
    pub refused: Vec<(u32, u16)>,
}

/// Asks about the queues and settings of a group, or changes them.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct QueueRequest {
    /// The group. Empty for [`QueueAction::List`] and [`QueueAction::Schedule`].
    pub group: String,
    /// What to do.
    pub action: QueueAction,
}

/// The action of a request about the queues of a group.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum QueueAction {
    /// Gives the group a queue on a topic, unless it has one. The reply is `Done`.
    Create {
        /// The name of the topic.
        topic: String,
        /// Where the queue begins in each partition. `Position::Offset` is not allowed.
        from: Position,
    },
    /// Changes settings; `None` sets the default. The reply is `Done`.
    Alter(Vec<(String, Option<String>)>),
    /// Asks for the settings of the group. The reply is `Settings`.
    Settings,
    /// Asks for the state of the group's queues. The reply is `Described`.
    Describe,
    /// Deletes the queues and the settings, if there is no worker. The reply is `Done`.
    Delete,
    /// Lists the groups with queues or settings. The reply is `Listed`.
    List,
    /// Restarts a queue without workers at the given offsets. The reply is `Done`.
    Reset {
        /// The name of the topic.
        topic: String,
        /// Partitions, each with its first offset. The others stay as they are.
        starts: Vec<(u32, i64)>,
    },
    /// Makes dead records ready again. The reply is `LeftOut`.
    Redrive {
        /// The name of the topic.
        topic: String,
        /// The partitions and offsets of the records.
        records: Vec<(u32, i64)>,
    },
    /// Discards parked records, which unblocks their keys in strict key order. The reply is `LeftOut`.
    Discard {
        /// The name of the topic.
        topic: String,
        /// The partitions and offsets of the records.
        records: Vec<(u32, i64)>,
    },
    /// Gives a topic schedule logs, unless it has them. The reply is `Done`.
    Schedule {
        /// The name of the topic.
        topic: String,
    },
}

/// The reply to [`QueueRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum QueueReply {
    /// The change is done, on stable storage.
    Done,
    /// All settings of the group, and their values.
    Settings(Vec<(String, String)>),
    /// All partitions of the group's queues.
    Described(Vec<QueuePartition>),
    /// The groups with queues or settings.
    Listed(Vec<String>),
    /// The records that were skipped: for `Redrive`, those that are not in the log; for `Discard`, those that
    /// are not dead. The change of the other records is on stable storage.
    LeftOut(Vec<(u32, i64)>),
}

/// A queue in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct QueuePartition {
    /// The name of the topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: u32,
    /// All records before this offset are done.
    pub start: i64,
    /// The number of offsets that are not done.
    pub lag: u64,
    /// The number of records that are locked for workers.
    pub out: u64,
    /// The number of records that wait for their due time.
    pub delayed: u64,
    /// The number of records that have become dead under this leader.
    pub dead: u64,
    /// The number of offsets that retention has removed under this leader before they were done.
    pub lost: u64,
    /// The number of workers.
    pub workers: u32,
    /// The timestamp of the oldest batch that is not done, in Unix milliseconds.
    pub oldest_ms: Option<i64>,
    /// A human-readable reason why the queue is blocked. Empty if it is not blocked.
    pub trouble: String,
}
