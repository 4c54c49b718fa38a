//! Makes dead records of a queue ready again, or discards them to unblock their keys. Any core may call this.

use std::collections::BTreeMap;

use ringlog_broker_base::security::caller::Caller;
use ringlog_reactor::boxed;
use ringlog_security::access::Resource;
use ringlog_storage::PartitionId;

use super::administration::{in_partitions, topic_with_queue};
use super::error::QueueError;
use super::requests::{Done, Task};
use crate::ops::access::Allowed;
use crate::ops::permissions::to;
use crate::shard::state::Shard;

/// What to do with dead records.
#[derive(Clone, Copy, PartialEq)]
pub enum Fate {
    /// The records become ready again, as if they had never been delivered.
    Redrive,
    /// The records are marked as done.
    Discard,
}

/// Redrives or discards records, given by partition and offset. Returns those that are left out: for a
/// redrive, because their logs do not have them, and for a discard, because they are not dead.
#[boxed]
pub async fn decide(
    shard: &Shard,
    caller: &Caller,
    (group, topic): (Allowed<to::UseGroup, &str>, Allowed<to::Consume, &str>),
    records: Vec<(u32, i64)>,
    fate: Fate,
) -> Result<Vec<(u32, i64)>, QueueError> {
    let topic = topic_with_queue(shard, *group, *topic).await?;
    let mut by_partition: BTreeMap<u32, Vec<i64>> = BTreeMap::new();
    records
        .into_iter()
        .for_each(|(partition, offset)| by_partition.entry(partition).or_default().push(offset));
    if let Some(partition) = by_partition.keys().find(|partition| **partition >= topic.partitions) {
        return Err(QueueError::invalid(format!("`{}` has no partition {partition}", topic.name)));
    }
    let task = if fate == Fate::Redrive { Task::Redrive } else { Task::Discard };
    let tasks = Vec::from_iter(
        by_partition
            .into_iter()
            .map(|(partition, offsets)| (PartitionId { topic: topic.id, partition }, task(offsets))),
    );
    let mut left_out = Vec::new();
    for ((id, _), done) in tasks.iter().zip(in_partitions(shard, *group, &tasks).await?) {
        if let Done::LeftOut(offsets) = done {
            left_out.extend(offsets.into_iter().map(|offset| (id.partition, offset)));
        }
    }
    let action = if fate == Fate::Redrive { "redrive" } else { "discard" };
    shard.security().audit.changed(caller, action, Resource::group(*group));
    Ok(left_out)
}
