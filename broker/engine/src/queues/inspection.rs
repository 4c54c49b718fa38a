//! Lists and describes the queues of groups. Any core may call this.

use std::sync::Arc;

use ringlog_broker_base::metadata::group_config;
use ringlog_broker_base::metadata::topic_config;
use ringlog_broker_base::security::caller::Caller;
use ringlog_queue::{Counts, Totals};
use ringlog_reactor::boxed;
use ringlog_reactor::cold::ColdSort;

use super::administration::{known, refuse_restoring, topics_of};
use super::error::QueueError;
use super::registry::Queues;
pub use super::requests::Described;
use super::requests::{self, Done, Task, everywhere, unless_offline};
use crate::ops::access::{Allowed, may};
use crate::ops::entries::catch_up;
use crate::ops::error::ErrorKind;
use crate::ops::permissions::to;
use crate::ops::restored::check_restored;
use crate::shard::state::Shard;

/// A queue in one partition, for metrics.
pub struct Figures {
    pub group: Arc<str>,
    pub topic: String,
    /// The offsets that are not done.
    pub lag: u64,
    pub counts: Counts,
    pub totals: Totals,
    pub workers: u32,
    /// The timestamp of the oldest batch that is not done.
    pub oldest_ms: Option<i64>,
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

/// Refuses these topics, or else those with a queue of the group, while one of them is being restored. This
/// is for protocols that cannot say why a queue has no start.
#[boxed]
pub async fn check_starts(
    shard: &Shard,
    group: Allowed<to::DescribeGroup, &str>,
    topics: Option<Vec<Allowed<to::DescribeTopic, String>>>,
) -> Result<(), ErrorKind> {
    catch_up(shard).await;
    match topics {
        Some(topics) => topics.iter().try_for_each(|topic| check_restored(shard, topic)),
        None => refuse_restoring(shard, &topics_of(shard, *group)),
    }
}

/// The queues of a group in the partitions of the topics that the client may see.
#[boxed]
pub async fn describe(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DescribeGroup, &str>,
) -> Result<Vec<Described>, QueueError> {
    catch_up(shard).await;
    known(shard, *group)?;
    let tasks = everywhere(shard, &topics_of(shard, *group), &Task::Describe);
    let mut all = Vec::new();
    for ((id, _), outcome) in tasks.iter().zip(requests::run(shard, *group, &tasks).await) {
        let Some(topic) = shard.topics().borrow().find(id.topic).map(|topic| topic.name.clone()) else {
            continue;
        };
        let trouble = match unless_offline(shard, *id, outcome) {
            Ok(Done::Described(described)) => {
                all.push(described);
                continue;
            }
            other => other.err().map(|error| error.1).unwrap_or_default(),
        };
        all.push(Described {
            topic,
            partition: id.partition,
            leader_epoch: -1,
            start: -1,
            trouble,
            ..Described::default()
        });
    }
    all.retain(|one| may::<to::DescribeTopic>(shard, caller, &one.topic));
    all.sort_cold_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    Ok(all)
}

/// All queues of a core, for the operator's metrics.
pub fn of_core(queues: &Queues) -> impl Iterator<Item = impl Future<Output = Figures>> {
    queues.running().into_iter().flat_map(|partition| partition.all()).map(async |queue| {
        let oldest_ms = queue.oldest_ms().await;
        queue.change(|machine, _| Figures {
            group: Arc::clone(&queue.group),
            topic: queue.records.log().topic_name().to_string(),
            lag: machine.lag(queue.records.end()),
            counts: machine.counts(),
            totals: machine.totals(),
            workers: queue.workers.get(),
            oldest_ms,
        })
    })
}

/// How many records wait for their due time in each partition of a core that has a schedule, with its topic.
pub fn scheduled_on_core(queues: &Queues) -> impl Iterator<Item = (String, usize)> {
    queues.running().into_iter().filter_map(|partition| partition.scheduled())
}
