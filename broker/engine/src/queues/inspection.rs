//! Lists and describes the queues of groups. Any core may call this.

use std::sync::Arc;

use ringlog_broker_base::metadata::group_config;
use ringlog_broker_base::metadata::topic_config;
use ringlog_broker_base::security::caller::Caller;
use ringlog_queue::{Counts, Totals};

use super::administration::{in_partitions, known, topics_of};
use super::error::QueueError;
use super::live::LiveQueue;
use super::records::header_of;
use super::registry::Queues;
use crate::ops::access::{Allowed, may};
use crate::ops::permissions::to;
use crate::shard::state::Shard;

/// A queue in one partition.
pub struct Described {
    pub group: Arc<str>,
    pub topic: String,
    pub partition: u32,
    pub leader_epoch: i32,
    /// All records before this offset are done.
    pub start: i64,
    /// The offsets that are not done.
    pub lag: u64,
    pub counts: Counts,
    pub totals: Totals,
    pub workers: u32,
    /// The timestamp of the oldest batch that is not done.
    pub oldest_ms: Option<i64>,
    /// Why dead letters cannot be stored. Empty if they can.
    pub trouble: String,
}

/// All settings of a group, and their values.
pub fn settings(
    shard: &Shard,
    group: Allowed<to::DescribeGroupConfigs, &str>,
) -> Vec<topic_config::Described> {
    let group = known(shard, *group).unwrap_or_default();
    group_config::with_defaults(&group.config)
        .map(|(key, value)| topic_config::Described {
            key,
            value: value.to_owned(),
            is_set: group.config.contains_key(key),
        })
        .collect()
}

/// The groups with queues or settings that the client may see.
pub fn list(shard: &Shard, caller: &Caller) -> Vec<String> {
    let groups = shard.groups().borrow();
    groups
        .iter()
        .map(|(name, _)| name.to_string())
        .filter(|name| may::<to::ListGroup>(shard, caller, name))
        .collect()
}

/// The queues of a group in the partitions of the topics that the client may see.
pub async fn describe(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DescribeGroup, &str>,
) -> Result<Vec<Described>, QueueError> {
    known(shard, *group)?;
    let look =
        async |queues: &Queues, id, group: &str| Ok(with_oldest(&*queues.queue(id, group).await?).await);
    let mut all = in_partitions(shard, *group, topics_of(shard, *group), look).await?;
    all.retain(|one| may::<to::DescribeTopic>(shard, caller, &one.topic));
    all.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    Ok(all)
}

/// All queues of a core, without the age of their records. It is for the operator's metrics.
pub fn of_core(queues: &Queues) -> impl Iterator<Item = Described> {
    queues.running().into_iter().flat_map(|partition| partition.all()).map(|queue| described(&queue))
}

fn described(queue: &LiveQueue) -> Described {
    let log = queue.records.log();
    queue.change(|machine, _| Described {
        group: Arc::clone(&queue.group),
        topic: log.topic_name().to_string(),
        partition: log.id().partition,
        leader_epoch: log.leader_epoch(),
        start: machine.start(),
        lag: machine.lag(queue.records.end()),
        counts: machine.counts(),
        totals: machine.totals(),
        workers: queue.workers.get(),
        oldest_ms: None,
        trouble: queue.trouble.borrow().clone(),
    })
}

async fn with_oldest(queue: &LiveQueue) -> Described {
    let described = described(queue);
    let oldest = match described.lag {
        0 => Vec::new(),
        _ => queue.records.batches(described.start..described.start + 1).await.unwrap_or_default(),
    };
    Described {
        oldest_ms: oldest.first().map(|batch| header_of(batch).max_timestamp).filter(|ms| *ms >= 0),
        ..described
    }
}
