//! Queues that the clients of gateways declare: a topic, and a group with the same name. Any core may call
//! this.
//!
//! Invariant: a topic is deleted with its queue only if it was created for that queue. Tested by
//! `a_queue_on_an_existing_topic_never_touches_its_records`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::metadata::group::{Group, QueueEntry, QueueStart};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::QUEUE_NAME;
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{boxed, random_u64};

use super::administration::{change, in_partitions, refuse_consumer_group, topics_of};
use super::error::QueueError;
pub use super::requests::Measure;
use super::requests::{Done, Task, everywhere};
use crate::ops::access::Allowed;
use crate::ops::error::{ErrorKind, TopicError};
use crate::ops::owners::named;
use crate::ops::permissions::to;
use crate::ops::restored::check_restored;
use crate::shard::state::Shard;

/// Whether the topic with this name and id has the queue of the group with that name.
pub fn exists(shard: &Shard, name: &str, topic: u64) -> bool {
    shard.groups().borrow().get(name).is_some_and(|group| group.queues.contains_key(&topic))
        && named(shard, name).is_some_and(|known| known.id == topic)
}

/// Gives a topic a queue from its first record on, with the settings `wanted` and `usual`. If it has one
/// already, that must have the `wanted` ones.
#[boxed]
pub async fn create(
    shard: &Shard,
    group: Allowed<to::UseGroup, Arc<Topic>>,
    wanted: BTreeMap<String, String>,
    usual: BTreeMap<String, String>,
) -> Result<(), QueueError> {
    let topic = Arc::clone(&group);
    if !topics_of(shard, &topic.name).contains(&topic.id) {
        check_restored(shard, &topic.name)?;
        refuse_consumer_group(shard, group.by_name()).await?;
    }
    change(shard, &group.name, move |home, group| {
        let name = &topic.name;
        if named(home, name).is_none_or(|now| now.id != topic.id) {
            return Err(TopicError::Unknown(name.clone()).into());
        }
        if group.queues.contains_key(&topic.id) {
            let other = wanted.iter().find(|(key, value)| group.config.get(*key) != Some(value));
            return other.map_or(Ok(()), |(key, value)| {
                Err(QueueError::invalid(format!(
                    "the group `{name}` has a queue already, whose `{key}` is not `{value}`"
                )))
            });
        }
        if !group.queues.is_empty() {
            return Err(QueueError(
                ErrorKind::GroupInUse,
                format!("the group `{name}` has a queue on another topic"),
            ));
        }
        // The settings may be left from a queue whose topic an operator has deleted.
        let earlier = std::mem::replace(&mut group.config, usual.clone());
        group.config.extend(
            earlier.into_iter().filter(|_| !topic.config.contains_key(QUEUE_NAME)).chain(wanted.clone()),
        );
        let entry = QueueEntry { id: random_u64(), partitions: topic.partitions, from: QueueStart::Begin };
        group.queues.insert(topic.id, entry);
        Ok(())
    })
    .await
}

/// Removes the queue on the topic with this id, also if it has workers.
#[boxed]
pub async fn delete(
    shard: &Shard,
    group: Allowed<to::DeleteGroup, &str>,
    topic: u64,
) -> Result<(), QueueError> {
    let name = group.to_string();
    let delete_topic = async move |home: Rc<Shard>| {
        let is_own = |known: Arc<Topic>| {
            known.id == topic
                && (known.config.contains_key(QUEUE_NAME) || mutant("delete-takes-foreign-topic"))
        };
        // No task runs between these checks and the deletion by name, so it cannot hit a newer topic.
        let is_current = home.quorum().is_none_or(|quorum| quorum.cluster().topics.contains_key(&topic));
        match is_current && named(&home, &name).is_some_and(is_own) {
            true => home.decider().delete_topics(&[name]).await.remove(0),
            false => Ok(()),
        }
    };
    match shard.cores().call(HOME_SHARD, delete_topic).await.ok_or(ErrorKind::ShuttingDown)? {
        Ok(()) | Err(TopicError::Unknown(_)) => {}
        Err(error) => return Err(error.into()),
    }
    change(shard, *group, move |_, group| {
        group.queues.remove(&topic);
        if group.queues.is_empty() {
            *group = Group::default();
        }
        Ok(())
    })
    .await
}

/// The figures of a queue, over all its partitions. With `is_use`, its idle time is reset.
#[boxed]
pub async fn measure(
    shard: &Shard,
    group: Allowed<to::DescribeGroup, &str>,
    topic: u64,
    is_use: bool,
) -> Result<Measure, QueueError> {
    let all = in_partitions(shard, *group, &everywhere(shard, &[topic], &Task::Measure(is_use))).await?;
    let all =
        all.into_iter().filter_map(|done| if let Done::Measured(one) = done { Some(one) } else { None });
    let add = |one: Measure, other: Measure| Measure {
        waiting: one.waiting + other.waiting,
        consumers: one.consumers.max(other.consumers),
        idle_ms: one.idle_ms.min(other.idle_ms),
    };
    all.reduce(add).ok_or_else(|| QueueError::unknown(*group))
}

/// Marks all records that no worker holds as done, and returns their number.
#[boxed]
pub async fn purge(shard: &Shard, group: Allowed<to::UseGroup, &str>, topic: u64) -> Result<u64, QueueError> {
    let all = in_partitions(shard, *group, &everywhere(shard, &[topic], &Task::Purge)).await?;
    Ok(all.into_iter().map(|done| if let Done::Count(count) = done { count.into() } else { 0 }).sum())
}
