//! Creates, changes, resets and deletes the queues of a group. Any core may call this.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::metadata::group::{Group, Logs, QueueEntry, QueueStart};
use ringlog_broker_base::metadata::group_config::{self, DEAD_LETTER_TOPIC, GroupConfig};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::SettingChange;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, is_internal};
use ringlog_reactor::{boxed, random_u64};
use ringlog_security::access::{Rate, Resource};
use ringlog_storage::PartitionId;

use super::error::QueueError;
use super::requests::{self, Done, Task, everywhere, unless_offline};
use crate::coordinators::registry::is_valid;
use crate::ops::access::{Allowed, check};
use crate::ops::entries::catch_up;
use crate::ops::error::{ErrorKind, TopicError};
use crate::ops::owners::{log_of, named};
use crate::ops::permissions::{Action, to};
use crate::ops::restored::{check_restored, is_restoring};
use crate::shard::state::Shard;

/// Gives a group a queue on a topic, unless it has one. When this returns, its start in each partition is on
/// stable storage, unless that partition has no leader.
#[boxed]
pub async fn create(
    shard: &Shard,
    caller: &Arc<Caller>,
    group: Allowed<to::UseGroup, &str>,
    topic: Allowed<to::Consume, &str>,
    from: QueueStart,
) -> Result<(), QueueError> {
    let topic = topic_of_user(shard, *topic, "queue").await?;
    let (id, partitions) = (topic.id, topic.partitions);
    let is_new = !topics_of(shard, *group).contains(&id);
    if is_new {
        check_name(*group)?;
        // The restore may be about to add this queue, with the settings of its group.
        check_restored(shard, &topic.name)?;
        refuse_consumer_group(shard, group).await?;
        Throttle::new(shard.security(), Arc::clone(caller)).take(Rate::Mutations, 1).await;
        change(shard, *group, move |home, group| {
            if named(home, &topic.name).is_none_or(|now| now.id != id) {
                return Err(TopicError::Unknown(topic.name.clone()).into());
            }
            group.queues.entry(id).or_insert_with(|| QueueEntry { id: random_u64(), partitions, from });
            check_dead_letters(home, group)
        })
        .await?;
        shard.security().audit.changed(caller, "create", Resource::group(*group));
    }
    let outcomes = requests::run(shard, *group, &everywhere(shard, &[id], &Task::Begin)).await;
    // One partition that cannot be written must not block a worker in the other partitions.
    let is_final = |error: &QueueError| is_new || error.0 == ErrorKind::UnknownGroup;
    outcomes.into_iter().filter_map(Result::err).find(is_final).map_or(Ok(()), Err)
}

/// Enables scheduled records for a topic.
#[boxed]
pub async fn add_schedule(shard: &Shard, topic: Allowed<to::Produce, &str>) -> Result<(), QueueError> {
    add_schedule_logs(ByBroker, shard, topic_of_user(shard, *topic, "scheduled records").await?.id).await
}

/// Gives each partition of the topic with this id a schedule log, unless it has one.
#[boxed]
pub async fn add_schedule_logs(_: ByBroker, shard: &Shard, id: u64) -> Result<(), QueueError> {
    let add = async move |home: Rc<Shard>| home.decider().add_logs(id, Logs::WithSchedule).await;
    Ok(shard.cores().call(HOME_SHARD, add).await.ok_or(ErrorKind::ShuttingDown)??)
}

async fn topic_of_user(shard: &Shard, name: &str, wanted: &str) -> Result<Arc<Topic>, QueueError> {
    if is_internal(name) {
        return Err(QueueError::invalid(format!("`{name}` belongs to the broker, and can have no {wanted}")));
    }
    catch_up(shard).await;
    Ok(named(shard, name).ok_or_else(|| TopicError::Unknown(name.to_owned()))?)
}

pub(super) fn check_name(group: &str) -> Result<(), QueueError> {
    if is_valid(group) { Ok(()) } else { Err(QueueError::invalid(ErrorKind::InvalidGroupId.to_string())) }
}

/// Refuses the name of a consumer group: one name cannot be used for both a consumer group and queues.
pub async fn refuse_consumer_group<A: Action>(
    shard: &Shard,
    group: Allowed<A, &str>,
) -> Result<(), QueueError> {
    check_no_consumer_group(shard, *group).await
}

pub(super) async fn check_no_consumer_group(shard: &Shard, group: &str) -> Result<(), QueueError> {
    let Ok((_, log)) = log_of(shard, GROUPS_TOPIC, group) else { return Ok(()) };
    if let [Done::Count(1)] = in_partitions(shard, group, &[(log, Task::FindConsumerGroup)]).await?[..] {
        let name = group.escape_debug();
        let words = format!(
            "`{name}` is a consumer group; choose another name, or remove it with `ringlog group delete`"
        );
        return Err(QueueError(ErrorKind::GroupInUse, words));
    }
    Ok(())
}

/// Refuses a group that would get its own dead letters as new records.
pub(super) fn check_dead_letters(shard: &Shard, group: &Group) -> Result<(), QueueError> {
    let target = group.config.get(DEAD_LETTER_TOPIC).and_then(|name| named(shard, name));
    match target.filter(|target| group.queues.contains_key(&target.id)) {
        Some(target) => Err(QueueError::invalid(format!(
            "a group cannot have both its queue and its dead letters in `{}`",
            target.name
        ))),
        None => Ok(()),
    }
}

/// Checks changes of the settings of a group, and makes none.
pub fn check_changes(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::AlterGroupConfigs, &str>,
    changes: &[SettingChange],
) -> Result<(), QueueError> {
    check_name(*group)?;
    let only_these = group_config::change(&mut Default::default(), changes).map_err(QueueError::invalid)?;
    if let Some(target) = &only_these.dead_letter_topic {
        // The broker copies records there with its own permissions.
        check::<to::Produce, _>(shard, caller, target.as_str())?;
        for topic in
            topics_of(shard, *group).into_iter().filter_map(|id| shard.topics().borrow().find(id).cloned())
        {
            check::<to::Consume, _>(shard, caller, topic)?;
        }
    }
    Ok(())
}

/// Changes settings of a group. Its queues use the new settings when this returns.
#[boxed]
pub async fn alter(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::AlterGroupConfigs, &str>,
    changes: Vec<SettingChange>,
) -> Result<(), QueueError> {
    catch_up(shard).await;
    check_changes(shard, caller, group, &changes)?;
    if known(shard, *group).is_err() && changes.iter().any(|(_, value)| value.is_some()) {
        refuse_consumer_group(shard, group).await?;
    }
    change(shard, *group, move |home, group| {
        let _: GroupConfig =
            group_config::change(&mut group.config, &changes).map_err(QueueError::invalid)?;
        check_dead_letters(home, group)
    })
    .await?;
    shard.security().audit.changed(caller, "alter-configs", Resource::group(*group));
    // A leader that does not answer applies the change when it gets it with the metadata.
    requests::run(shard, *group, &everywhere(shard, &topics_of(shard, *group), &Task::CountWorkers)).await;
    Ok(())
}

/// The settings of a group, for a client that is one of its workers.
pub fn config_of(shard: &Shard, group: Allowed<to::UseGroup, &str>) -> GroupConfig {
    GroupConfig::of(&known(shard, *group).unwrap_or_default())
}

/// Lets a queue without workers start at these offsets, by partition, as if it were new. An offset outside of
/// the log means its nearer end.
#[boxed]
pub async fn reset(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::UseGroup, &str>,
    topic: Allowed<to::Consume, &str>,
    starts: BTreeMap<u32, i64>,
) -> Result<(), QueueError> {
    if let Some(start) = starts.values().find(|start| **start < 0) {
        return Err(QueueError::invalid(format!("a queue cannot start at the negative offset {start}")));
    }
    let topic = topic_with_queue(shard, *group, *topic).await?;
    refuse_workers(shard, *group, &[topic.id]).await?;
    let starts = starts.into_iter().filter(|(partition, _)| *partition < topic.partitions);
    let tasks =
        starts.map(|(partition, start)| (PartitionId { topic: topic.id, partition }, Task::Reset(start)));
    in_partitions(shard, *group, &Vec::from_iter(tasks)).await?;
    shard.security().audit.changed(caller, "reset", Resource::group(*group));
    Ok(())
}

/// Deletes the queues and the settings of a group that has no workers.
#[boxed]
pub async fn delete(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DeleteGroup, &str>,
) -> Result<(), QueueError> {
    catch_up(shard).await;
    remove(shard, caller, *group, None).await
}

/// Deletes the queue of a group on one topic, if it has no workers.
#[boxed]
pub async fn delete_queue(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DeleteGroup, &str>,
    topic: Allowed<to::Consume, &str>,
) -> Result<(), QueueError> {
    remove(shard, caller, *group, Some(topic_with_queue(shard, *group, *topic).await?.id)).await
}

/// Removes the queue on a topic, or else the whole group.
async fn remove(shard: &Shard, caller: &Caller, group: &str, topic: Option<u64>) -> Result<(), QueueError> {
    known(shard, group)?;
    let topics = topic.map_or_else(|| topics_of(shard, group), |topic| vec![topic]);
    refuse_restoring(shard, &topics)?;
    refuse_workers(shard, group, &topics).await?;
    change(shard, group, move |_, group| {
        match topic {
            Some(topic) => _ = group.queues.remove(&topic),
            None => *group = Group::default(),
        }
        Ok(())
    })
    .await?;
    shard.security().audit.changed(caller, "delete", Resource::group(group));
    Ok(())
}

/// Refuses the topics with these ids if one of them is being restored.
pub(super) fn refuse_restoring(shard: &Shard, topics: &[u64]) -> Result<(), ErrorKind> {
    let table = shard.topics().borrow();
    let is_closed = topics.iter().filter_map(|id| table.find(*id)).any(|topic| is_restoring(topic));
    if is_closed { Err(ErrorKind::Restoring) } else { Ok(()) }
}

async fn refuse_workers(shard: &Shard, group: &str, topics: &[u64]) -> Result<(), QueueError> {
    // A queue whose state cannot be read has no workers, and can be deleted.
    let counts = requests::run(shard, group, &everywhere(shard, topics, &Task::CountWorkers)).await;
    match counts.iter().any(|count| matches!(count, Ok(Done::Count(1..)))) {
        true => Err(QueueError(
            ErrorKind::GroupInUse,
            format!("queue `{}` has workers; stop them first", group.escape_debug()),
        )),
        false => Ok(()),
    }
}

pub(super) async fn topic_with_queue(
    shard: &Shard,
    group: &str,
    topic: &str,
) -> Result<Arc<Topic>, QueueError> {
    catch_up(shard).await;
    check_restored(shard, topic)?;
    let found = named(shard, topic).filter(|topic| topics_of(shard, group).contains(&topic.id));
    let words = || format!("`{}` has no queue on `{}`", group.escape_debug(), topic.escape_debug());
    found.ok_or_else(|| QueueError(ErrorKind::UnknownTopic, words()))
}

pub(super) fn known(shard: &Shard, group: &str) -> Result<Arc<Group>, QueueError> {
    shard.groups().borrow().get(group).cloned().ok_or_else(|| QueueError::unknown(group))
}

pub(super) fn topics_of(shard: &Shard, group: &str) -> Vec<u64> {
    known(shard, group).map(|group| group.queues.keys().copied().collect()).unwrap_or_default()
}

/// Changes the entry of a group, on the controller's core.
pub(super) async fn change(
    shard: &Shard,
    name: &str,
    change: impl Fn(&Shard, &mut Group) -> Result<(), QueueError> + Send + 'static,
) -> Result<(), QueueError> {
    let name = name.to_owned();
    let there =
        async move |home: Rc<Shard>| home.decider().change_group(&name, &|group| change(&home, group)).await;
    shard.cores().call(HOME_SHARD, there).await.ok_or(ErrorKind::ShuttingDown)?
}

/// Runs tasks that must all succeed.
pub(super) async fn in_partitions(
    shard: &Shard,
    group: &str,
    tasks: &[(PartitionId, Task)],
) -> Result<Vec<Done>, QueueError> {
    let outcomes = requests::run(shard, group, tasks).await;
    tasks.iter().zip(outcomes).map(|((id, _), outcome)| unless_offline(shard, *id, outcome)).collect()
}
