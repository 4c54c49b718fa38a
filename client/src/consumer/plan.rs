//! What a consumer or a member of a group reads, and where it continues if the next offset does not exist.

use std::sync::Arc;
use std::time::Duration;

use regex_lite::Regex;
use ringlog_protocol::messages::Position;

use super::inbox::{Commits, Reading};
use crate::limits::DEFAULT_COMMIT_INTERVAL;

/// Where a consumer continues when its next offset is not in the log (Kafka's `auto.offset.reset`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OffsetReset {
    /// Nowhere: the partition ends with
    /// [`ConsumeError::OffsetOutOfRange`](crate::ConsumeError::OffsetOutOfRange).
    #[default]
    Error,
    /// At the oldest record in the log.
    Earliest,
    /// At the end of the log.
    Latest,
}

/// What a consumer reads.
#[derive(Clone, Debug)]
pub(crate) struct ConsumerPlan {
    /// None means all partitions.
    pub partitions: Option<Vec<u32>>,
    pub from: Position,
    /// The id that the topic must have, if given.
    pub topic_id: Option<u64>,
    pub reset: OffsetReset,
    /// Where individual partitions start, if not at `from`.
    pub offsets: Vec<(u32, i64)>,
    pub reading: Reading,
}

/// What a member of a group reads.
#[derive(Clone, Debug)]
pub(crate) struct MemberPlan {
    pub group: String,
    pub topics: Vec<String>,
    /// The member also reads the topics whose whole names match.
    pub pattern: Option<Regex>,
    /// Where the member starts in partitions without a committed offset.
    pub from: Position,
    pub reset: OffsetReset,
    /// The instance id, which the member keeps over restarts.
    pub instance: Option<String>,
    pub rebalance_timeout: Option<Duration>,
    pub commit_interval: Duration,
    pub reading: Reading,
}

impl MemberPlan {
    /// The defaults.
    pub fn of(group: &str) -> MemberPlan {
        MemberPlan {
            group: group.to_owned(),
            topics: Vec::new(),
            pattern: None,
            from: Position::Begin,
            reset: OffsetReset::Earliest,
            instance: None,
            rebalance_timeout: None,
            commit_interval: DEFAULT_COMMIT_INTERVAL,
            reading: Reading { commits: Some(Commits::default()), ..Reading::default() },
        }
    }

    /// How the member commits.
    pub fn commits(&self) -> Commits {
        self.reading.commits.unwrap_or_default()
    }
}

/// The settings of a worker of a queue.
#[derive(Clone, Debug)]
pub(crate) struct WorkerPlan {
    pub topic: Arc<str>,
    pub group: String,
    /// Where a new queue begins.
    pub from: Position,
    pub prefetch: usize,
    /// The lock duration. 0 means the duration in the group's settings.
    pub lock_ms: u32,
    pub steering: Option<Steering>,
}

/// How a worker inside a broker takes its jobs. It does not create its queue.
#[derive(Clone, Copy, Debug)]
pub struct Steering {
    /// The worker's place among the workers of the queue.
    pub role: Role,
    /// A partition with a higher number has more urgent records.
    pub has_priorities: bool,
}

/// The place of a worker among those of its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The worker shares the records with other consumers.
    Consumer,
    /// The worker is the only consumer.
    Sole,
    /// The worker takes single records, and never waits for one. It does not count as a consumer.
    Guest,
}
