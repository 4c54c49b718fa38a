//! Takes the messages of a queue for a client.
//!
//! Invariant: a client gets no message after it has lost its permission. Tested by
//! `a_client_of_a_gateway_loses_a_permission_at_once`.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use bytes::Bytes;
use futures_util::FutureExt;
use ringlog_broker_engine::ops::entries::catch_up;
use ringlog_broker_engine::ops::gateways::leader_epoch;
use ringlog_broker_engine::ops::permissions::to;
pub use ringlog_client::steered::Role;
use ringlog_client::steered::{self, Outcome, Steered, Steering};
use ringlog_client::{AdminError, ConsumedRecord, ErrorCode, Job, QueueError};
use ringlog_protocol::headers::EXPIRED;
use ringlog_protocol::messages::JobOutcome;
use ringlog_reactor::{sleep, timeout, wall_clock_ms};

use super::entries::{QUEUE, Queue, json};
use super::headers::{self, EXPIRATION};
use crate::limits::{LEADER_AWAITED_FOR, RETRY_AFTER, UNREAD_FOR};
use crate::permit::Permit;
use crate::refusal::{Cause, Refusal};
use crate::user::Rate;
use crate::wire::Wire;

/// A message that a client holds. Dropping it returns it to its queue.
pub struct Unacknowledged {
    job: Job,
    has_dead_letters: bool,
    /// The message was stored under an earlier leader, so it may have been delivered without a record of
    /// that.
    is_inherited: bool,
}

/// How a client settles a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Done,
    Requeue,
    Reject,
}

impl Unacknowledged {
    /// How often the message was delivered, including this delivery.
    pub fn deliveries(&self) -> u32 {
        self.job.deliveries()
    }

    /// Whether a client may have got the message before.
    pub fn is_redelivered(&self) -> bool {
        self.deliveries() > 1 || self.is_inherited
    }

    fn die(self, reason: &str) -> Outcome {
        let outcome = if self.has_dead_letters {
            JobOutcome::Reject(reason.to_owned())
        } else {
            JobOutcome::Acknowledge
        };
        steered::settle(self.job, outcome)
    }
}

/// The verdicts of one connection that the leaders have not answered yet.
#[derive(Default)]
pub struct Verdicts {
    open: RefCell<VecDeque<Outcome>>,
    /// A leader has refused one of the answered verdicts.
    has_failure: Cell<bool>,
}

impl Verdicts {
    /// Sends a verdict. After a change of leader the verdict has no effect, and the message comes again.
    pub fn send(&self, message: Unacknowledged, verdict: Verdict) {
        let outcome = match verdict {
            Verdict::Done => steered::settle(message.job, JobOutcome::Acknowledge),
            Verdict::Requeue => steered::settle(message.job, JobOutcome::Release),
            Verdict::Reject => message.die(""),
        };
        let mut open = self.open.borrow_mut();
        while let Some(first) = open.pop_front_if(|first| first.is_known()) {
            self.has_failure.update(|earlier| earlier || first.known().now_or_never() != Some(true));
        }
        open.push_back(outcome);
    }

    /// Waits until the verdicts that were sent so far are on stable storage, or have failed. Returns whether
    /// all verdicts since the last call are stored.
    pub async fn answered(&self) -> bool {
        let mut all_count = !self.has_failure.take();
        for outcome in self.open.take() {
            all_count &= outcome.known().await;
        }
        all_count
    }
}

/// A worker of a queue, for one client.
pub struct Consumer {
    wire: Rc<Wire>,
    pub queue: Rc<Queue>,
    worker: Steered,
    prefetch: Cell<usize>,
    /// The client cannot take messages now, so the worker has no prefetch.
    is_paused: Cell<bool>,
}

impl Consumer {
    /// Joins a queue. The consumer gets no message before [`Consumer::set_prefetch`].
    pub async fn join(
        wire: &Rc<Wire>,
        permit: Permit<to::Consume, Rc<Queue>>,
        role: Role,
    ) -> Result<Consumer, Refusal> {
        let gateway = &wire.gateway;
        let queue = permit.into_inner();
        let steering = Steering { role, has_priorities: queue.options.max_priority > 0 };
        let started =
            Steered::start(gateway.client().await?.queue(&queue.topic, &queue.topic), steering).await;
        let worker = match started {
            Ok(worker) => worker,
            Err(error) => return Err(refusal_of(wire, &queue, error.into()).await),
        };
        let consumer = Consumer {
            wire: Rc::clone(wire),
            queue,
            worker,
            prefetch: Default::default(),
            is_paused: Default::default(),
        };
        consumer.within_time(consumer.worker.joined()).await?;
        if role != Role::Guest {
            consumer.mark_used().await?;
        }
        Ok(consumer)
    }

    async fn within_time<T>(&self, work: impl Future<Output = Result<T, QueueError>>) -> Result<T, Refusal> {
        match timeout(LEADER_AWAITED_FOR, work).await {
            Ok(Ok(done)) => Ok(done),
            Ok(Err(error)) => Err(refusal_of(&self.wire, &self.queue, error).await),
            Err(_) => Err(Cause::Unavailable.because(format!(
                "queue '{}' has no leader; see `ringlog cluster status`",
                self.queue.local_name()
            ))),
        }
    }

    /// Stores that an auto-delete queue has had a consumer, so that it is also deleted if this node fails. An
    /// exclusive queue is deleted then anyway.
    async fn mark_used(&self) -> Result<(), Refusal> {
        let gateway = &self.wire.gateway;
        let is_new = |now: &Rc<Queue>| now.options.auto_delete && now.owner.is_none() && !now.used;
        let Some(now) = gateway.queue(&self.queue.name)?.filter(is_new) else { return Ok(()) };
        let seen = gateway.catalog().seen(format!("{QUEUE}{}", now.name));
        let change = (seen.0.clone(), Some(json(&Queue { used: true, ..Queue::clone(&now) })));
        gateway.replace(vec![seen], vec![change]).await.map(drop)
    }

    /// Sets how many messages the client may hold at a time.
    pub fn set_prefetch(&self, messages: usize) {
        if self.prefetch.replace(messages) != messages && !self.is_paused.get() {
            self.worker.set_prefetch(messages);
        }
    }

    /// Waits a moment for the first messages of a queue with priorities. Applications expect these messages
    /// to arrive together, as in other queues.
    pub async fn filled(&self) {
        if self.queue.options.max_priority > 0 {
            let _ = timeout(UNREAD_FOR, self.worker.filled()).await;
        }
    }

    /// Waits until the client can take a message, and then for the next message. Fails if the queue is
    /// deleted, or the client has lost its permission.
    pub async fn next(&self) -> Result<(ConsumedRecord, Unacknowledged), Refusal> {
        loop {
            if self.wire.outbox.is_full() || self.wire.user.is_paused(Rate::Consume) {
                Box::pin(self.pause()).await;
            }
            let error = match self.worker.next().await {
                Ok(job) if self.wire.outbox.is_full() => {
                    job.give_back();
                    continue;
                }
                Ok(job) => match self.hand_out(job)? {
                    Some(message) => return Ok(message),
                    None => continue,
                },
                Err(error) => Box::pin(refusal_of(&self.wire, &self.queue, error)).await,
            };
            if error.cause != Cause::Unavailable {
                return Err(error);
            }
            self.wire.note(&format!("its consumer of `{}` waits: {error}", self.queue.topic));
            sleep(RETRY_AFTER).await;
        }
    }

    /// Waits for room and for the quota. If that takes a while, other consumers get what was prefetched.
    async fn pause(&self) {
        let ready = async || {
            self.wire.user.take(Rate::Consume, 0).await;
            self.wire.outbox.wait_for_room().await;
        };
        if timeout(UNREAD_FOR, ready()).await.is_err() {
            self.is_paused.set(true);
            self.worker.set_prefetch(0);
            ready().await;
            self.is_paused.set(false);
            self.worker.set_prefetch(self.prefetch.get());
        }
        if self.wire.outbox.is_closed() {
            std::future::pending().await
        }
    }

    /// For a [`Role::Guest`]: the next message, if the queue has one now.
    pub async fn next_if_any(&self) -> Result<Option<(ConsumedRecord, Unacknowledged)>, Refusal> {
        self.wire.user.take(Rate::Consume, 0).await;
        while let Some(job) = self.within_time(self.worker.next_if_any()).await? {
            if let Some(message) = self.hand_out(job)? {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Turns a job into a message for the client. Returns `None` if the message has expired: the leader
    /// checks only the oldest one.
    fn hand_out(&self, mut job: Job) -> Result<Option<(ConsumedRecord, Unacknowledged)>, Refusal> {
        let Wire { gateway, user, .. } = &*self.wire;
        let queue = &self.queue;
        if let Err(refusal) = user.check_reader(queue) {
            job.give_back();
            return Err(refusal);
        }
        let record = steered::take_record(&mut job);
        let is_inherited = Some(steered::leader_epoch(&job))
            != leader_epoch(&gateway.shard, queue.topic_id, record.partition);
        let message = Unacknowledged {
            job,
            has_dead_letters: queue.options.dead_letter_exchange.is_some(),
            is_inherited,
        };
        // With a TTL of 0, only a waiting consumer gets the message.
        let ttl_ms = headers::number(record.header(EXPIRATION)).into_iter().chain(queue.options.ttl_ms).min();
        if ttl_ms
            .is_some_and(|ms| ms > 0 && record.timestamp_ms.saturating_add_unsigned(ms) < wall_clock_ms())
        {
            message.die(EXPIRED);
            return Ok(None);
        }
        user.charge(Rate::Consume, record.value.as_ref().map_or(0, Bytes::len));
        Ok(Some((record, message)))
    }

    /// Ends the consumer. An auto-delete queue is deleted with its last consumer.
    pub async fn leave(&self) {
        let gateway = &self.wire.gateway;
        let queue = &self.queue;
        self.worker.retire().await;
        if queue.options.auto_delete
            && gateway.has_queue(queue)
            && gateway.measure(queue, false).await.is_ok_and(|measure| measure.consumers == 0)
        {
            // After a failure, the maintenance task deletes the queue.
            let _ = gateway.remove_queue(queue).await;
        }
    }
}

async fn refusal_of(wire: &Wire, queue: &Queue, error: QueueError) -> Refusal {
    let name = queue.local_name();
    let vhost = &queue.vhost;
    catch_up(&wire.gateway.shard).await;
    match error {
        _ if !wire.gateway.has_queue(queue) => {
            Cause::NotFound.because(format!("no queue '{name}' in vhost '{vhost}'"))
        }
        QueueError::Admin(AdminError::Refused(refusal)) if refusal.code == ErrorCode::GroupInUse => {
            Cause::Denied.because(format!("queue '{name}' in vhost '{vhost}' in exclusive use"))
        }
        other => Cause::Unavailable.because(other),
    }
}
