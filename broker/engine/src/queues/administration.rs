//! Creates, changes, describes and deletes the queues of a group. Any core may call this.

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
use ringlog_queue::{Counts, Totals};
use ringlog_reactor::{mailbox, random_u64};
use ringlog_security::access::{Rate, Resource};
use ringlog_storage::PartitionId;

use super::agenda::SettleSink;
use super::error::QueueError;
use super::live::LiveQueue;
use super::records::header_of;
use super::registry::Queues;
use crate::coordinators::groups::coordinator::GroupCoordinator;
use crate::coordinators::registry::{ask, is_valid};
use crate::ops::access::{Allowed, check, may};
use crate::ops::error::{ErrorKind, TopicError};
use crate::ops::owners::named;
use crate::ops::permissions::to;
use crate::shard::state::Shard;

/// A queue in one partition.
pub struct Described {
    pub group: Arc<str>,
    pub topic: String,
    pub partition: u32,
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
        let (queue, (done, stored)) = (queues.queue(id, group).await?, mailbox::channel(1));
        if queue.machine().has_begun() {
            return Ok(());
        }
        queue.when_stored(Box::new(done));
        stored.recv().await.ok_or(ErrorKind::ShuttingDown)?
    };
    in_partitions(shard, *group, vec![id], begin).await.map(drop)
}

impl SettleSink for mailbox::Sender<Result<(), QueueError>> {
    fn stored(self: Box<Self>, result: Result<(), &QueueError>) {
        let _ = self.try_send(result.map_err(QueueError::clone));
    }
}

fn check_name(shard: &Shard, group: &str) -> Result<(), QueueError> {
    if shard.replicas().is_some() {
        return Err(QueueError(
            ErrorKind::LevelTooLow,
            "only a broker without a cluster has queues so far".to_owned(),
        ));
    }
    if is_valid(group) { Ok(()) } else { Err(QueueError::invalid(ErrorKind::InvalidGroupId.to_string())) }
}

/// A name is that of a consumer group, or that of queues.
async fn refuse_consumer_group(shard: &Shard, group: Allowed<to::UseGroup, &str>) -> Result<(), QueueError> {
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

/// Changes settings of a group. Its queues follow them when this returns.
pub async fn alter(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::AlterGroupConfigs, &str>,
    changes: Vec<SettingChange>,
) -> Result<(), QueueError> {
    check_name(shard, *group)?;
    let only_these = group_config::change(&mut Default::default(), &changes).map_err(QueueError::invalid)?;
    if let Some(target) = &only_these.dead_letter_topic {
        // The broker copies records there with its own permissions.
        check::<to::Produce, _>(shard, caller, target.as_str())?;
        for topic in
            topics_of(shard, *group).into_iter().filter_map(|id| shard.topics().borrow().find(id).cloned())
        {
            check::<to::Consume, _>(shard, caller, topic)?;
        }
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

/// All settings of a group, and their values.
pub fn settings(shard: &Shard, group: Allowed<to::DescribeGroupConfigs, &str>) -> Vec<(String, String)> {
    let group = known(shard, *group).unwrap_or_default();
    group_config::with_defaults(&group.config)
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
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

/// Deletes the queues and the settings of a group that has no workers.
pub async fn delete(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DeleteGroup, &str>,
) -> Result<(), QueueError> {
    let (entries, topics) = (known(shard, *group)?, topics_of(shard, *group));
    // A queue whose state cannot be read has no workers, and can be deleted.
    let count = async |queues: &Queues, id, group: &str| {
        Ok(queues.queue(id, group).await.map_or(0, |queue| queue.workers.get()))
    };
    if in_partitions(shard, *group, topics.clone(), count).await?.iter().any(|workers| *workers > 0) {
        return Err(QueueError(
            ErrorKind::GroupInUse,
            format!("queue `{}` has workers; stop them first", group.escape_debug()),
        ));
    }
    change(shard, *group, |_, group| {
        *group = Group::default();
        Ok(())
    })
    .await?;
    shard.security().audit.changed(caller, "delete", Resource::group(*group));
    let remove = async move |queues: &Queues, id: PartitionId, _: &str| {
        if let Ok(partition) = queues.partition(id).await {
            partition.remove(entries.queues[&id.topic].id);
        }
        Ok(())
    };
    in_partitions(shard, *group, topics, remove).await.map(drop)
}

fn known(shard: &Shard, group: &str) -> Result<Arc<Group>, QueueError> {
    shard.groups().borrow().get(group).cloned().ok_or_else(|| QueueError::unknown(group))
}

fn topics_of(shard: &Shard, group: &str) -> Vec<u64> {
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
async fn in_partitions<T: Send + 'static>(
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
