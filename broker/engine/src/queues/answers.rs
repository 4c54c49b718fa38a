//! Does the tasks of a request, on the core that leads their partitions.

use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::join_all;
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::limits::DECIDED_WITHIN;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_queue::Holdup;
use ringlog_reactor::{boxed, timeout};
use ringlog_replication::queue_request::QueueRequest;
use ringlog_storage::PartitionId;

use super::copied::copy_start;
use super::error::QueueError;
use super::live::LiveQueue;
use super::registry::Queues;
use super::requests::{Described, Done, Measure, Outcome, Task, Tasks, encode};
use crate::coordinators::groups::coordinator::GroupCoordinator;
use crate::coordinators::registry::Coordinators;
use crate::ops::append::{acknowledged, append_own};
use crate::ops::error::ErrorKind;
use crate::ops::owners::led;
use crate::shard::state::Shard;

/// The results of a request. It is empty if nothing was done.
#[boxed]
pub async fn answer(_: ByBroker, queues: Rc<Queues>, request: QueueRequest) -> String {
    let Ok(tasks) = serde_json::from_str::<Tasks>(&request.tasks) else { return String::new() };
    if let Some(offset) = tasks.applied {
        let has_applied =
            async move |home: Rc<Shard>| timeout(DECIDED_WITHIN, home.quorum()?.applied(offset)).await.ok();
        if queues.shard().cores().call(HOME_SHARD, has_applied).await.flatten().is_none() {
            return String::new();
        }
    }
    let batch = Bytes::from(request.batch);
    encode(join_all(tasks.iter().map(|(id, task)| run(&queues, id, &tasks.group, task, &batch))).await)
}

async fn run(queues: &Queues, id: PartitionId, group: &str, task: Task, batch: &Bytes) -> Outcome {
    let (shard, queue) = (queues.shard(), queues.queue(id, group));
    match task {
        Task::Begin => {
            let queue = queue.await?;
            if !queue.machine().has_begun() {
                queue.stored().await?;
            }
        }
        Task::CountWorkers => return Ok(Done::Count(queue.await?.workers.get())),
        Task::Describe => return Ok(Done::Described(describe(&*queue.await?).await)),
        Task::Reset(start) => queues.partition(id).await?.reset(group, start).await?.stored().await?,
        Task::CopyStart(start) => {
            queue.await?;
            return copy_start(&*queues.partition(id).await?, group, start).await;
        }
        Task::Redrive(offsets) => return Ok(Done::LeftOut(redrive(&*queue.await?, offsets).await?)),
        Task::Discard(offsets) => {
            let queue = queue.await?;
            let mut alive = Vec::new();
            for offset in offsets {
                alive.extend((!queue.change(|machine, _| machine.discard(offset))?).then_some(offset));
            }
            queue.stored().await?;
            return Ok(Done::LeftOut(alive));
        }
        Task::Measure(is_use) => return Ok(Done::Measured(measure(&*queue.await?, is_use).await?)),
        Task::Purge => {
            let queue = queue.await?;
            let purged = queue.change_and_wake(|machine, _| machine.purge(queue.records.end()));
            queue.stored().await?;
            return Ok(Done::Count(purged.try_into().unwrap_or(u32::MAX)));
        }
        Task::Append => _ = acknowledged(append_own(shard, &led(ByBroker, shard, id)?, batch).await?).await?,
        Task::FindConsumerGroup => {
            let all = shard.service::<Coordinators<GroupCoordinator>>().ok_or(ErrorKind::ShuttingDown)?;
            return Ok(Done::Count(all.at(id).await?.look(group, |_| 1).unwrap_or(0)));
        }
    }
    Ok(Done::Count(0))
}

async fn measure(queue: &LiveQueue, is_use: bool) -> Result<Measure, QueueError> {
    if is_use {
        queue.consumers.touch();
    }
    queue.shed().await?;
    let waiting = queue.change(|machine, _| machine.waiting(queue.records.end()));
    Ok(Measure {
        waiting,
        consumers: queue.consumers.count(),
        idle_ms: queue.consumers.idle().as_millis() as u64,
    })
}

async fn describe(queue: &LiveQueue) -> Described {
    let log = queue.records.log();
    let (start, lag) = queue.change(|machine, _| (machine.start(), machine.lag(queue.records.end())));
    let (counts, totals) = (queue.machine().counts(), queue.machine().totals());
    let record = |offset| {
        format!("the record at offset {offset} of partition {} of `{}`", log.id().partition, log.topic_name())
    };
    let trouble = match queue.machine().holdup() {
        _ if !queue.trouble.borrow().is_empty() => queue.trouble.borrow().clone(),
        Some(Holdup::Parked(offset)) => format!(
            "{} is dead, and its key waits for `ringlog queue redrive` or `ringlog queue discard`",
            record(offset)
        ),
        Some(Holdup::Key(offset)) => {
            format!("records with the key of {} fill the window, so later keys wait too", record(offset))
        }
        None => String::new(),
    };
    Described {
        topic: log.topic_name().to_string(),
        partition: log.id().partition,
        leader_epoch: log.leader_epoch(),
        start,
        lag,
        out: counts.out as u64,
        delayed: counts.delayed as u64,
        dead: totals.dead,
        lost: totals.lost,
        workers: queue.workers.get(),
        oldest_ms: queue.oldest_ms().await,
        trouble,
    }
}

/// Makes records ready again. Returns the offsets at which the log has no record for workers.
async fn redrive(queue: &LiveQueue, offsets: Vec<i64>) -> Result<Vec<i64>, QueueError> {
    let mut is_found = Vec::new();
    for offset in &offsets {
        let found = queue.records.find(*offset).await?;
        queue.check_running()?;
        found.map_or(Ok(()), |found| queue.change(|machine, _| machine.revive(found)))?;
        is_found.push(found.is_some());
    }
    queue.stored().await?;
    // Retention may have removed these records before the redrive was stored.
    let start = queue.records.log().start_offset();
    Ok(offsets
        .into_iter()
        .zip(is_found)
        .filter(|(offset, is_found)| !is_found || *offset < start)
        .map(|(offset, _)| offset)
        .collect())
}
