//! Sends tasks to the cores that lead their partitions, on this node or on others, and collects the results.
//! `docs/wire.md` describes their JSON. Each task may be done more than once.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::join_all;
use ringlog_broker_base::cores::{CoreMessage, HOME_SHARD};
use ringlog_broker_base::limits::{DECIDED_WITHIN, PEER_RETRY_AFTER};
use ringlog_broker_base::metadata::topic::owner;
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::{boxed, now, oneshot, sleep};
use ringlog_replication::queue_request::QueueRequest;
use ringlog_storage::PartitionId;
use serde::{Deserialize, Serialize};

use super::error::QueueError;
use crate::ops::error::ErrorKind;
use crate::shard::state::Shard;

/// The most tasks of one request.
const TASKS_TOGETHER: usize = 1_000;

/// The errors of tasks, by their numbers in a result. Any other error is sent as the first one.
const KINDS: [ErrorKind; 12] = [
    ErrorKind::Internal,
    ErrorKind::NotLeader,
    ErrorKind::UnknownTopic,
    ErrorKind::UnknownGroup,
    ErrorKind::InvalidConfig,
    ErrorKind::Undecided,
    ErrorKind::Quarantined,
    ErrorKind::DiskFull,
    ErrorKind::StorageFailed,
    ErrorKind::NotEnoughReplicas,
    ErrorKind::CorruptBatch,
    ErrorKind::BatchTooLarge,
];

/// What to do for a group in one partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Task {
    /// Wait until the start of its queue is on stable storage.
    Begin,
    /// Counts the workers. The queue has the newest settings afterwards.
    CountWorkers,
    Describe,
    Reset(i64),
    Redrive(Vec<i64>),
    Discard(Vec<i64>),
    /// Append the batch of the request: a dead letter.
    Append,
    /// Count 1 if the group is a consumer group. The partition is the log of the group's coordinator.
    FindConsumerGroup,
    /// Measure the queue. With `true`, that also resets its idle time.
    Measure(bool),
    Purge,
    /// The queue has this start at the source of a mirror. It is sent as `Begin`, with [`Tasks::starts`].
    #[serde(skip)]
    CopyStart(i64),
}

/// The result of a task.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Done {
    Count(u32),
    Described(Described),
    Measured(Measure),
    /// The offsets of the records that could not be redriven or discarded.
    LeftOut(Vec<i64>),
    /// The result of `CopyStart`. An earlier release has only begun the queue, and gives a count.
    Copied {
        has_moved: bool,
    },
    /// The partition has no leader, so nothing was done.
    Offline,
}

/// A queue in one partition.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Described {
    pub topic: String,
    pub partition: u32,
    pub leader_epoch: i32,
    /// All records before this offset are done. -1 if the partition cannot be asked.
    pub start: i64,
    /// The offsets that are not done.
    pub lag: u64,
    pub out: u64,
    pub delayed: u64,
    pub dead: u64,
    pub lost: u64,
    pub workers: u32,
    /// The timestamp of the oldest batch that is not done.
    pub oldest_ms: Option<i64>,
    /// A message for operators that explains what blocks the queue. Empty if nothing does.
    pub trouble: String,
}

/// What the client of a gateway learns about a queue.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Measure {
    /// The records that wait for a worker.
    pub waiting: u64,
    pub consumers: u32,
    /// For how long the queue has had no consumer, and no other use. A new leader begins at 0.
    pub idle_ms: u64,
}

/// The tasks of a request.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Tasks {
    /// The sender has applied the metadata log up to this offset, and the receiver waits for the same.
    pub applied: Option<i64>,
    pub group: String,
    /// The tasks, each with its topic id and its partition.
    all: Vec<(u64, u32, Task)>,
    /// The start of each `CopyStart`, by its place in `all`. Earlier releases ignore an unknown field, but
    /// would not read a request with an unknown task.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    starts: BTreeMap<usize, i64>,
}

impl Tasks {
    fn push(&mut self, id: PartitionId, mut task: Task) {
        if let Task::CopyStart(start) = task {
            self.starts.insert(self.all.len(), start);
            task = Task::Begin;
        }
        self.all.push((id.topic, id.partition, task));
    }

    /// The tasks as the sender created them, with each `CopyStart` restored from `starts`.
    pub fn iter(&self) -> impl Iterator<Item = (PartitionId, Task)> {
        self.all.iter().enumerate().map(|(at, (topic, partition, task))| {
            let task = self.starts.get(&at).map_or_else(|| task.clone(), |start| Task::CopyStart(*start));
            (PartitionId { topic: *topic, partition: *partition }, task)
        })
    }
}

pub(super) type Outcome = Result<Done, QueueError>;

/// The results of a request, as they are sent.
pub(super) fn encode(outcomes: Vec<Outcome>) -> String {
    let number = |error: &QueueError| {
        let kind = if error.is_passing() { ErrorKind::NotLeader } else { error.0 };
        KINDS.iter().position(|known| *known == kind).unwrap_or(0)
    };
    let all = outcomes.into_iter().map(|outcome| outcome.map_err(|error| (number(&error), error.1)));
    serde_json::to_string(&Vec::from_iter(all)).expect("it is plain data")
}

fn decode(results: &str) -> Option<Vec<Outcome>> {
    let all: Vec<Result<Done, (usize, String)>> = serde_json::from_str(results).ok()?;
    let error = |(number, words)| QueueError(KINDS.get(number).copied().unwrap_or(KINDS[0]), words);
    Some(all.into_iter().map(|outcome| outcome.map_err(error)).collect())
}

/// The same task for all partitions of these topics.
pub(super) fn everywhere(shard: &Shard, topics: &[u64], task: &Task) -> Vec<(PartitionId, Task)> {
    let count = |topic| match shard.replicas() {
        Some(replicas) => replicas.cluster().partitions_of(topic).count() as u32,
        None => shard.topics().borrow().find(topic).map_or(0, |known| known.partitions),
    };
    let ids = topics
        .iter()
        .flat_map(|&topic| (0..count(topic)).map(move |partition| PartitionId { topic, partition }));
    ids.map(|id| (id, task.clone())).collect()
}

/// Runs tasks for a group, and follows changes of leaders. Returns the results in their order.
pub(super) async fn run(shard: &Shard, group: &str, tasks: &[(PartitionId, Task)]) -> Vec<Outcome> {
    let last_applied = async |home: Rc<Shard>| home.quorum().map(|quorum| quorum.last_applied());
    let applied = shard.cores().call(HOME_SHARD, last_applied).await.flatten();
    Sender { shard, applied, group, batch: &[] }.run(tasks).await
}

/// Appends a batch to a partition, and waits until it is on stable storage.
#[boxed]
pub(super) async fn append(shard: &Shard, id: PartitionId, batch: &[u8]) -> Outcome {
    Sender { shard, applied: None, group: "", batch }.run(&[(id, Task::Append)]).await.remove(0)
}

struct Sender<'a> {
    shard: &'a Shard,
    applied: Option<i64>,
    group: &'a str,
    batch: &'a [u8],
}

impl Sender<'_> {
    async fn run(&self, tasks: &[(PartitionId, Task)]) -> Vec<Outcome> {
        let until = now() + DECIDED_WITHIN / 2;
        let (mut outcomes, mut open) = (vec![Ok(Done::Offline); tasks.len()], Vec::from_iter(0..tasks.len()));
        loop {
            let mut by_leader: BTreeMap<(u32, u32), Vec<usize>> = BTreeMap::new();
            for &at in &open {
                match self.leader_of(tasks[at].0) {
                    Some(leader) => by_leader.entry(leader).or_default().push(at),
                    None => outcomes[at] = Ok(Done::Offline),
                }
            }
            let chunks = by_leader
                .iter()
                .flat_map(|(leader, all)| all.chunks(TASKS_TOGETHER).map(|some| (*leader, some)));
            let send = async |(leader, some)| (some, self.send(leader, tasks, some).await);
            for (some, results) in join_all(chunks.map(send)).await {
                let silent =
                    || Err(QueueError(ErrorKind::NotLeader, "its leader does not answer".to_owned()));
                let mut results = results.into_iter().flatten();
                some.iter().for_each(|at| outcomes[*at] = results.next().unwrap_or_else(silent));
            }
            open.retain(|at| outcomes[*at].as_ref().is_err_and(QueueError::is_passing));
            if open.is_empty() || now() > until || self.shard.is_stopping() {
                return outcomes;
            }
            sleep(PEER_RETRY_AFTER).await;
        }
    }

    /// The node that leads a partition, and its core there.
    fn leader_of(&self, id: PartitionId) -> Option<(u32, u32)> {
        let Some(replicas) = self.shard.replicas() else {
            return Some((
                self.shard.node().number,
                owner(id.topic, id.partition, self.shard.cores().count()),
            ));
        };
        replicas.leader_of(id).and_then(|node| Some((node, replicas.shard_of(node, id)?)))
    }

    async fn send(
        &self,
        (node, core): (u32, u32),
        tasks: &[(PartitionId, Task)],
        some: &[usize],
    ) -> Option<Vec<Outcome>> {
        let replicas = self.shard.replicas().filter(|_| node != self.shard.node().number);
        let mut all =
            Tasks { applied: replicas.and(self.applied), group: self.group.to_owned(), ..Tasks::default() };
        some.iter().map(|at| &tasks[*at]).for_each(|(id, task)| all.push(*id, task.clone()));
        let request = QueueRequest {
            tasks: serde_json::to_string(&all).expect("it is plain data"),
            batch: self.batch.to_vec(),
        };
        decode(&match replicas {
            Some(replicas) => replicas.send_queue_request(tasks[some[0]].0, request).await?,
            None => {
                let (done, results) = oneshot::channel();
                self.shard.cores().send(core, CoreMessage::QueueRequest { request, done }).await;
                results.await?
            }
        })
    }
}

/// Turns the result `Offline` into an error, for a task that needs a leader.
pub(super) fn unless_offline(shard: &Shard, id: PartitionId, outcome: Outcome) -> Outcome {
    let Ok(Done::Offline) = outcome else { return outcome };
    let topic = shard.topics().borrow().find(id.topic).map(|topic| topic.name.clone()).unwrap_or_default();
    let words =
        format!("partition {} of `{topic}` has no leader; see `ringlog cluster status`", id.partition);
    Err(QueueError(ErrorKind::NotLeader, words))
}
