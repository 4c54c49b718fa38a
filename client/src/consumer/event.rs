//! What a consumer can return besides records.

use std::fmt;
use std::sync::Arc;

use crate::record::{ConsumedBatch, ConsumedRecord};

/// A partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The number of the partition.
    pub partition: u32,
}

impl TopicPartition {
    /// The partition with this number.
    pub fn new(topic: impl Into<Arc<str>>, partition: u32) -> TopicPartition {
        TopicPartition { topic: topic.into(), partition }
    }
}

impl From<&ConsumedRecord> for TopicPartition {
    fn from(record: &ConsumedRecord) -> TopicPartition {
        TopicPartition::new(Arc::clone(&record.topic), record.partition)
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {} of topic `{}`", self.partition, self.topic)
    }
}

/// What `next_event` returns. Only the members of a group get and lose partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConsumerEvent {
    /// The next record.
    Record(ConsumedRecord),
    /// The next batch. It comes instead of records from the `next_event` of `batches()`.
    Batch(ConsumedBatch),
    /// The consumer has returned all records that the partition had a moment ago. This comes only with
    /// `end_events()` in the builder, and again each time that the consumer catches up.
    End {
        /// The partition.
        partition: TopicPartition,
        /// The offset of its next record.
        offset: i64,
    },
    /// The member has got these partitions, in addition to its others. This comes before their first record,
    /// unless `next` was used. Use this event to load their state, or to seek, pause or split them.
    Assigned(Vec<TopicPartition>),
    /// The member must give these partitions to others, and returns no more of their records. It keeps them
    /// until it is asked for the next event, so finish their records and commit now.
    Revoked(Vec<TopicPartition>),
    /// Other members already have these partitions, because the group got no heartbeat from this member in
    /// time. Their offsets cannot be committed, and the other members begin at the last commit.
    Lost(Vec<TopicPartition>),
}
