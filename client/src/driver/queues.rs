//! Asks about queues, and keeps a worker linked to all partitions of its topic.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::select;
use ringlog_protocol::Kind;
use ringlog_protocol::batch::split_batches;
use ringlog_protocol::frame::{GUEST, SOLE};
use ringlog_protocol::messages::{Jobs, QueueAction, QueueReply, QueueRequest, Work};

use super::backoff::Backoff;
use super::connection::{BatchReceiver, Connection, RequestError, unexpected_reply};
use super::control::{self, too_old};
use super::lock::Lock;
use super::notify::Notify;
use super::pool::Pool;
use super::worker::{Worker, WorkerEnd};
use super::worker_link::Link;
use crate::consumer::event::TopicPartition;
use crate::consumer::inbox::{Received, Round, Taken};
use crate::consumer::plan::{Role, WorkerPlan};
use crate::consumer::unpack::unpack;
use crate::error::{AdminError, ConsumeError, Refusal};
use crate::limits::{LASTING_ERROR_PAUSE, NEXT_LEADER_WITHIN, TOPICS_CHECKED_EVERY};
use crate::record::ConsumedRecord;
use crate::session::Reply;

/// Asks about the queues of a group, or changes them.
pub(crate) async fn ask(pool: &Arc<Pool>, request: &QueueRequest) -> Result<QueueReply, AdminError> {
    let send = |connection: &Connection| {
        if !connection.has_queues() {
            return Err(too_old("the broker is of an earlier release, which has no queues"));
        }
        connection.send(Kind::Queue, 0, request)
    };
    // A redrive that one partition has refused may be done in others, and their jobs would run once more.
    let is_redrive = matches!(request.action, QueueAction::Redrive { .. });
    let patience = if is_redrive { Duration::ZERO } else { NEXT_LEADER_WITHIN };
    match control::ask_within(pool, &send, patience).await? {
        Reply::Queue(reply) => Ok(reply),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Enables scheduled records for a topic.
pub(super) async fn add_schedule(pool: &Arc<Pool>, topic: &str) -> Result<(), AdminError> {
    let action = QueueAction::Schedule { topic: topic.to_owned() };
    ask(pool, &QueueRequest { group: String::new(), action }).await.map(drop)
}

/// Creates the queue if it is new, and starts a worker. `keep_alive` keeps the driver running until the
/// broker has the worker's last outcomes.
pub(crate) async fn open(
    pool: &Arc<Pool>,
    plan: WorkerPlan,
    keep_alive: impl Send + 'static,
) -> Result<WorkerEnd, AdminError> {
    let topic = pool.fresh_topic(&plan.topic).await?;
    if plan.steering.is_none() {
        let action = QueueAction::Create { topic: topic.name.clone(), from: plan.from };
        ask(pool, &QueueRequest { group: plan.group.clone(), action }).await?;
    }
    let worker = Worker::new(&plan, topic.partitions.len());
    let source =
        Arc::new(Source { pool: Arc::clone(pool), worker: Arc::clone(&worker), topic_id: topic.id, plan });
    pool.runtime.spawn(async move {
        source.link_all(topic.partitions.len() as u32).await;
        drop(keep_alive);
    });
    Ok(WorkerEnd(worker))
}

/// A worker and its queue.
struct Source {
    pool: Arc<Pool>,
    worker: Arc<Worker>,
    topic_id: u64,
    plan: WorkerPlan,
}

/// Takes what the broker pushes for one link.
struct Receiver {
    worker: Arc<Worker>,
    name: TopicPartition,
    /// Why the broker has ended the worker.
    refusal: Lock<Option<Refusal>>,
    changed: Notify,
}

impl Source {
    /// Links the worker to each partition, also to later ones, until it has ended.
    async fn link_all(self: Arc<Self>, mut partitions: u32) {
        let (runtime, mut linked) = (&self.pool.runtime, 0);
        loop {
            (linked..partitions)
                .for_each(|partition| runtime.spawn(Arc::clone(&self).stay_linked(partition)));
            linked = linked.max(partitions);
            if runtime.timeout(TOPICS_CHECKED_EVERY, self.worker.ended()).await.is_ok() {
                return;
            }
            let topic =
                self.pool.fresh_topic(&self.plan.topic).await.ok().filter(|topic| topic.id == self.topic_id);
            partitions = topic.map_or(0, |topic| topic.partitions.len() as u32);
        }
    }

    async fn stay_linked(self: Arc<Self>, partition: u32) {
        let mut backoff = Backoff::default();
        while !self.worker.is_finished() {
            let Err(error) = self.link(partition, &mut backoff).await else { continue };
            self.pool.distrust_leader(&self.plan.topic, partition);
            self.pool.forget_name(&self.plan.topic);
            let pause = match &error {
                AdminError::Connect(error) if !error.is_about_identity() => backoff.next_pause(),
                AdminError::OutcomeUnknown | AdminError::UnknownPartition { .. } => backoff.next_pause(),
                // The metadata says next whether the topic is gone.
                AdminError::Refused(refusal) if refusal.retryable || refusal.invalidates_handle() => {
                    backoff.next_pause()
                }
                _ => {
                    self.worker.report(error.into());
                    LASTING_ERROR_PAUSE
                }
            };
            self.pool.runtime.sleep(pause).await;
        }
    }

    /// Opens the partition, and receives its jobs until the link ends.
    async fn link(&self, partition: u32, backoff: &mut Backoff) -> Result<(), AdminError> {
        let (topic, worker) = (&self.plan.topic, &self.worker);
        let (_, seat) = self.pool.seat(topic, partition).await?;
        if !worker.opening() {
            return Ok(());
        }
        let connection = seat.connection();
        let work = async {
            let (handle, opened) = connection.open_partition(topic, partition).await?;
            let ended = if opened.topic_id == self.topic_id {
                self.work(connection, (partition, handle), backoff).await.map_err(AdminError::from)
            } else {
                Err(AdminError::TopicRecreated { topic: Arc::clone(topic) })
            };
            // With its reply, the broker has handled all that was sent before.
            let _ = connection.ask(Kind::Close, handle, &()).await;
            ended
        };
        let ended = work.await;
        worker.closed(partition);
        ended
    }

    async fn work(
        &self,
        connection: &Arc<Connection>,
        (partition, handle): (u32, u32),
        backoff: &mut Backoff,
    ) -> Result<(), RequestError> {
        let name = TopicPartition::new(Arc::clone(&self.plan.topic), partition);
        let receiver = Arc::new(Receiver {
            worker: Arc::clone(&self.worker),
            name,
            refusal: Lock::default(),
            changed: Notify::new(),
        });
        let work = Work { group: self.plan.group.clone(), lock_ms: self.plan.lock_ms };
        let flags = match self.plan.steering.map(|steering| steering.role) {
            Some(Role::Sole) if !self.worker.is_retired() => SOLE,
            None | Some(Role::Consumer) if !self.worker.is_retired() => 0,
            _ => GUEST,
        };
        let (id, answer) = connection.work(handle, (&work, flags), receiver.clone())?;
        let ended = match answer.recv_async().await.unwrap_or(Err(RequestError::Lost { sent: true })) {
            Ok(Reply::Working(working)) => {
                backoff.reset();
                let (connection, lock) =
                    (Arc::clone(connection), Duration::from_millis(working.lock_ms.max(1).into()));
                let link = Arc::new(Link { connection, partition, handle, id, lock, is_ended: false.into() });
                self.worker.linked(&link);
                let ended = self.keep(&link, &receiver).await;
                link.is_ended.store(true, Ordering::Relaxed);
                ended
            }
            Ok(other) => Err(unexpected_reply(&other)),
            Err(error) => Err(error),
        };
        connection.unsubscribe(id);
        ended
    }

    /// Extends the job locks of a link until it ends, or the worker is finished.
    async fn keep(&self, link: &Arc<Link>, receiver: &Receiver) -> Result<(), RequestError> {
        loop {
            let (changed, ending) = (pin!(receiver.changed.notified()), pin!(self.worker.ending.notified()));
            if let Some(refusal) = receiver.refusal.lock().take() {
                return Err(RequestError::Refused(refusal));
            }
            if link.has_ended() || self.worker.is_finished() {
                return Ok(());
            }
            if self.pool.runtime.timeout(link.lock / 4, select(changed, ending)).await.is_err() {
                self.worker.keep_locks(link).await;
            }
        }
    }
}

impl Receiver {
    /// Unpacks the records of a push, each with the leader epoch of its batch.
    fn records(&self, jobs: &Jobs, payload: &Bytes) -> Result<Vec<(ConsumedRecord, i32)>, ConsumeError> {
        let (mut records, wanted) = (Vec::new(), jobs.ranges.first().map_or(0, |range| range.first));
        for batch in split_batches(payload) {
            let (header, bytes) = batch.map_err(|error| ConsumeError::BadBatch {
                partition: self.name.partition,
                offset: wanted,
                last_offset: None,
                reason: error.to_string().into(),
            })?;
            let epoch = header.leader_epoch;
            let received = Received { header, bytes: payload.slice_ref(bytes) };
            let taken = Taken {
                round: Round::default(),
                name: self.name.clone(),
                received,
                wanted,
                not_before_ms: None,
            };
            records.extend(unpack(true, &taken)?.records.into_iter().map(|record| (record, epoch)));
        }
        Ok(records)
    }
}

impl BatchReceiver for Receiver {
    fn deliver(&self, _: &Bytes, _: i64) {
        unreachable!("the session passes a worker only jobs");
    }

    fn take_jobs(&self, jobs: &Jobs, payload: &Bytes) {
        let records = self.records(jobs, payload).map_err(|error| self.worker.report(error.into()));
        self.worker.receive(self.name.partition, jobs, records.ok());
    }

    fn refuse(&self, refusal: Refusal) {
        *self.refusal.lock() = Some(refusal);
        self.changed.notify_all();
    }

    fn wake(&self) {
        self.changed.notify_all();
    }
}
