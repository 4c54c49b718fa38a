//! Creates, changes, resets and deletes the queues of a group. Any core may call this.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::join_all;
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::metadata::group::{Group, QueueEntry, QueueStart};
use ringlog_broker_base::metadata::group_config::{self, DEAD_LETTER_TOPIC, GroupConfig};
use ringlog_broker_base::metadata::topic_config::SettingChange;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_cluster::inside::Inside;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, is_internal};
use ringlog_reactor::{mailbox, random_u64};
use ringlog_security::access::{Rate, Resource};
use ringlog_storage::PartitionId;

use super::agenda::SettleSink;
use super::error::QueueError;
use super::live::LiveQueue;
use super::registry::Queues;
use crate::coordinators::groups::coordinator::GroupCoordinator;
use crate::coordinators::registry::{ask, is_valid};
use crate::ops::access::{Allowed, check};
use crate::ops::error::{ErrorKind, TopicError};
use crate::ops::owners::named;
use crate::ops::permissions::{Action, to};
use crate::shard::state::Shard;

/// Gives a group a queue on a topic, unless it has one. When this returns, its start in each partition is on
/// stable storage.
pub async fn create(
    shard: &Shard,
    caller: &Arc<Caller>,
    group: Allowed<to::UseGroup, &str>,
    topic: Allowed<to::Consume, &str>,
    from: QueueStart,
) -> Result<(), QueueError> {
    let topic = named(shard, *topic).ok_or_else(|| TopicError::Unknown(topic.to_string()))?;
    let id = topic.id;
    if !known(shard, *group).is_ok_and(|known| known.queues.contains_key(&id)) {
        if is_internal(&topic.name) {
            return Err(QueueError::invalid(format!(
                "`{}` belongs to the broker, and can have no queue",
                topic.name
            )));
        }
        check_name(shard, *group)?;
        refuse_consumer_group(shard, group).await?;
        Throttle::new(shard.security(), Arc::clone(caller)).take(Rate::Mutations, 1).await;
        change(shard, *group, move |home, group| {
            let topic = home.topics().borrow().find(id).cloned().ok_or(ErrorKind::UnknownTopic)?;
            group.queues.entry(id).or_insert_with(|| QueueEntry {
                id: random_u64(),
                partitions: topic.partitions,
                from,
            });
            check_dead_letters(home, group)
        })
        .await?;
        shard.security().audit.changed(caller, "create", Resource::group(*group));
    }
    let begin = async |queues: &Queues, id, group: &str| {
        let queue = queues.queue(id, group).await?;
        if queue.machine().has_begun() { Ok(()) } else { stored(&queue).await }
    };
    in_partitions(shard, *group, vec![id], begin).await.map(drop)
}

/// Waits until all changes of a queue are on stable storage.
async fn stored(queue: &LiveQueue) -> Result<(), QueueError> {
    let (done, stored) = mailbox::channel(1);
    queue.when_stored(Box::new(done));
    stored.recv().await.ok_or(ErrorKind::ShuttingDown)?
}

impl SettleSink for mailbox::Sender<Result<(), QueueError>> {
    fn stored(self: Box<Self>, result: Result<(), &QueueError>) {
        let _ = self.try_send(result.map_err(QueueError::clone));
    }
}

fn check_name(shard: &Shard, group: &str) -> Result<(), QueueError> {
    if !shard.has_queues() {
        return Err(QueueError(
            ErrorKind::LevelTooLow,
            "only a broker without a cluster has queues so far".to_owned(),
        ));
    }
    if is_valid(group) { Ok(()) } else { Err(QueueError::invalid(ErrorKind::InvalidGroupId.to_string())) }
}

/// A name is that of a consumer group, or that of queues.
pub async fn refuse_consumer_group<A: Action>(
    shard: &Shard,
    group: Allowed<A, &str>,
) -> Result<(), QueueError> {
    let exists = async |groups: Rc<GroupCoordinator>, name: Allowed<_, String>| {
        Ok(groups.look(&name, |_| ()).is_some())
    };
    if named(shard, GROUPS_TOPIC).is_some() && ask(shard, group, exists).await? {
        let name = group.escape_debug();
        let words = format!(
            "`{name}` is a consumer group; choose another name, or remove it with `ringlog group delete`"
        );
        return Err(QueueError(ErrorKind::GroupInUse, words));
    }
    Ok(())
}

/// Refuses a group that would get its own dead letters as new records.
fn check_dead_letters(shard: &Shard, group: &Group) -> Result<(), QueueError> {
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
    check_name(shard, *group)?;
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

/// Changes settings of a group. Its queues follow them when this returns.
pub async fn alter(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::AlterGroupConfigs, &str>,
    changes: Vec<SettingChange>,
) -> Result<(), QueueError> {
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
    let follow = async |queues: &Queues, id, group: &str| queues.queue(id, group).await.map(drop);
    in_partitions(shard, *group, topics_of(shard, *group), follow).await.map(drop)
}

/// The settings of a group, for a client that is one of its workers.
pub fn config_of(shard: &Shard, group: Allowed<to::UseGroup, &str>) -> GroupConfig {
    GroupConfig::of(&known(shard, *group).unwrap_or_default())
}

/// Lets a queue without workers start at these offsets, by partition, as if it were new. An offset outside of
/// the log means its nearer end.
pub async fn reset(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::UseGroup, &str>,
    topic: Allowed<to::Consume, &str>,
    starts: BTreeMap<u32, i64>,
) -> Result<(), QueueError> {
    let (topics, starts) = (vec![topic_with_queue(shard, *group, *topic)?], Arc::new(starts));
    refuse_workers(shard, *group, topics.clone()).await?;
    let reset = async move |queues: &Queues, id: PartitionId, group: &str| {
        let Some(start) = starts.get(&id.partition) else { return Ok(()) };
        stored(&*queues.partition(id).await?.reset(group, *start)?).await
    };
    in_partitions(shard, *group, topics, reset).await?;
    shard.security().audit.changed(caller, "reset", Resource::group(*group));
    Ok(())
}

/// Deletes the queues and the settings of a group that has no workers.
pub async fn delete(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DeleteGroup, &str>,
) -> Result<(), QueueError> {
    remove(shard, caller, *group, None).await
}

/// Deletes the queue of a group on one topic, if it has no workers.
pub async fn delete_queue(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DeleteGroup, &str>,
    topic: Allowed<to::Consume, &str>,
) -> Result<(), QueueError> {
    remove(shard, caller, *group, Some(topic_with_queue(shard, *group, *topic)?)).await
}

/// Removes the queue on a topic, or else the whole group.
async fn remove(shard: &Shard, caller: &Caller, group: &str, topic: Option<u64>) -> Result<(), QueueError> {
    let entries = known(shard, group)?;
    let topics = topic.map_or_else(|| topics_of(shard, group), |topic| vec![topic]);
    refuse_workers(shard, group, topics.clone()).await?;
    change(shard, group, move |_, group| {
        match topic {
            Some(topic) => _ = group.queues.remove(&topic),
            None => *group = Group::default(),
        }
        Ok(())
    })
    .await?;
    shard.security().audit.changed(caller, "delete", Resource::group(group));
    let remove = async move |queues: &Queues, id: PartitionId, _: &str| {
        if let Ok(partition) = queues.partition(id).await {
            partition.remove(entries.queues[&id.topic].id);
        }
        Ok(())
    };
    in_partitions(shard, group, topics, remove).await.map(drop)
}

async fn refuse_workers(shard: &Shard, group: &str, topics: Vec<u64>) -> Result<(), QueueError> {
    // A queue whose state cannot be read has no workers, and can be deleted.
    let count = async |queues: &Queues, id, group: &str| {
        Ok(queues.queue(id, group).await.map_or(0, |queue| queue.workers.get()))
    };
    if in_partitions(shard, group, topics, count).await?.iter().all(|workers| *workers == 0) {
        return Ok(());
    }
    Err(QueueError(
        ErrorKind::GroupInUse,
        format!("queue `{}` has workers; stop them first", group.escape_debug()),
    ))
}

fn topic_with_queue(shard: &Shard, group: &str, topic: &str) -> Result<u64, QueueError> {
    let id = named(shard, topic).map(|topic| topic.id).filter(|id| topics_of(shard, group).contains(id));
    let words = || format!("`{}` has no queue on `{}`", group.escape_debug(), topic.escape_debug());
    id.ok_or_else(|| QueueError(ErrorKind::UnknownTopic, words()))
}

pub(super) fn known(shard: &Shard, group: &str) -> Result<Arc<Group>, QueueError> {
    shard.groups().borrow().get(group).cloned().ok_or_else(|| QueueError::unknown(group))
}

pub(super) fn topics_of(shard: &Shard, group: &str) -> Vec<u64> {
    known(shard, group).map(|group| group.queues.keys().copied().collect()).unwrap_or_default()
}

/// Changes the entry of a group, on the controller's core.
async fn change(
    shard: &Shard,
    name: &str,
    change: impl FnOnce(&Shard, &mut Group) -> Result<(), QueueError> + Send + 'static,
) -> Result<(), QueueError> {
    let name = name.to_owned();
    let there = async move |home: Rc<Shard>| {
        home.controller().change_group(&name, |group| change(&home, group)).await
    };
    shard.cores().call(HOME_SHARD, there).await.ok_or(ErrorKind::ShuttingDown)?
}

/// Does some work in each partition of these topics, on its core.
pub(super) async fn in_partitions<T: Send + 'static>(
    shard: &Shard,
    group: &str,
    topics: Vec<u64>,
    work: impl AsyncFn(&Queues, PartitionId, &str) -> Result<T, QueueError> + Clone + Send + 'static,
) -> Result<Vec<T>, QueueError> {
    let mut started = Vec::new();
    for core in 0..shard.cores().count() {
        let (group, topics, work) = (group.to_owned(), topics.clone(), work.clone());
        let there = async move |queues: Rc<Queues>| {
            let ids = topics.iter().flat_map(|topic| queues.own_partitions(*topic));
            join_all(ids.map(|id| work(&queues, id, &group))).await
        };
        started.push(shard.cores().start(core, there).await);
    }
    let mut results = Vec::new();
    for of_core in started {
        results.extend(of_core.recv().await.ok_or(ErrorKind::ShuttingDown)?);
    }
    results.into_iter().collect()
}
