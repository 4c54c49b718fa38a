//! The queues that a mirror copies. Any core may call the functions that take a shard.
//!
//! The leader of a partition keeps the *copied start* of each such queue: the start that a mirror has last
//! given it. If the queue starts later than that, its workers have moved here.
//!
//! Invariant: each job from the copied start on is done here, or is still to be handed out here. So a queue
//! may stay as it is while the start at the source is between its copied start and its own. Tested by
//! `a_queue_that_has_moved_is_left_alone_unless_the_source_has_other_jobs`.

use std::collections::BTreeMap;

use ringlog_broker_base::metadata::group::{QueueEntry, QueueStart};
use ringlog_broker_base::metadata::group_config::GroupConfig;
use ringlog_broker_control::inside::ByBroker;
use ringlog_reactor::{boxed, random_u64};
use ringlog_storage::PartitionId;

use super::administration::{
    change, check_dead_letters, check_name, check_no_consumer_group, in_partitions, known, topics_of,
};
use super::error::QueueError;
use super::partition::PartitionQueues;
use super::requests::{Done, Outcome, Task};
use crate::ops::error::ErrorKind;
use crate::shard::state::Shard;

/// Gives a group a queue on each of these topics, unless it has one. The queue begins at the oldest record,
/// so it skips no job if its start is never copied.
#[boxed]
pub async fn create(_: ByBroker, shard: &Shard, group: &str, mut topics: Vec<u64>) -> Result<(), QueueError> {
    let present = topics_of(shard, group);
    topics.retain(|topic| !present.contains(topic));
    if topics.is_empty() {
        return Ok(());
    }
    check_name(group)?;
    check_no_consumer_group(shard, group).await?;
    change(shard, group, move |home, group| {
        for id in &topics {
            let partitions = home.topics().borrow().find(*id).ok_or(ErrorKind::UnknownTopic)?.partitions;
            let new = || QueueEntry { id: random_u64(), partitions, from: QueueStart::Begin };
            group.queues.entry(*id).or_insert_with(new);
        }
        check_dead_letters(home, group)
    })
    .await
}

/// Replaces the settings of a group. Those that this broker does not have, or not with that value, are left
/// out.
#[boxed]
pub async fn configure(
    _: ByBroker,
    shard: &Shard,
    group: &str,
    mut settings: BTreeMap<String, String>,
) -> Result<(), QueueError> {
    settings.retain(|key, value| GroupConfig::read(&[(key.clone(), value.clone())].into()).is_ok());
    if known(shard, group)?.config == settings {
        return Ok(());
    }
    change(shard, group, move |home, group| {
        group.config.clone_from(&settings);
        check_dead_letters(home, group)
    })
    .await
}

/// Gives the leaders the starts that the queues of a group have at the source. Returns whether the workers
/// of the group have moved here.
pub async fn copy_starts(
    _: ByBroker,
    shard: &Shard,
    group: &str,
    starts: impl Iterator<Item = (PartitionId, i64)>,
) -> Result<bool, QueueError> {
    let tasks = Vec::from_iter(starts.map(|(id, start)| (id, Task::CopyStart(start))));
    in_partitions(shard, group, &tasks).await?.into_iter().try_fold(false, |any, done| match done {
        Done::Copied { has_moved } => Ok(any || has_moved),
        _ => Err(QueueError::invalid("the leader of a partition has an earlier release; upgrade it")),
    })
}

/// Lets the queue of a group start where it does at the source, unless its workers have moved here.
pub(super) async fn copy_start(partition: &PartitionQueues, group: &str, at_source: i64) -> Outcome {
    let queue = partition.queue(group).await?;
    let (log, start) = (queue.records.log(), queue.change(|machine, _| machine.start()));
    if queue.workers.get() > 0 || !log.config().is_imported {
        return Ok(Done::Copied { has_moved: true });
    }
    // A queue that a client has created at the end, or at a time, may have left out jobs of the source.
    let has_all = partition.entry_of(group).is_some_and(|(entry, _)| entry.from == QueueStart::Begin);
    let copied = partition.copied_starts.borrow().get(&queue.id).copied().or(has_all.then_some(0));
    let wanted = at_source.max(log.start_offset());
    let copied = copied.filter(|copied| (*copied..=start).contains(&wanted));
    if let Some(copied) = copied {
        return Ok(Done::Copied { has_moved: start > copied.max(log.start_offset()) });
    }
    let queue = partition.reset(group, wanted).await?;
    // The first update of the queue is not written yet, so both are stored in one batch.
    partition.copied_starts.borrow_mut().insert(queue.id, queue.machine().start());
    queue.stored().await?;
    Ok(Done::Copied { has_moved: false })
}
