//! The producers and consumers of a driver: opens them, answers their rings, and ends them.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ringlog_protocol::messages::{TransactionAction, TransactionReply, TransactionRequest};

use super::config::DriverConfig;
use super::consumers::ConsumerEntry;
use super::coordinators::IsWanted;
use super::doorbell::{Bell, Doorbell, EndpointId};
use super::lock::Lock;
use super::next_leader::{NextLeader, is_temporary};
use super::notify::Notify;
use super::partition_sender::PartitionSender;
use super::pool::Pool;
use super::runtime::{Runtime, Task};
use super::takeovers::Takeovers;
use super::{consumers, coordinators, members, named, queues};
use crate::consumer::inbox::Inbox;
use crate::consumer::plan::{ConsumerPlan, MemberPlan};
use crate::error::{AdminError, ErrorCode, OpenError, Refusal};
use crate::group::membership::Joined;
use crate::limits;
use crate::producer::accumulator::{Accumulator, ProducerSettings};
use crate::producer::topic_rules::{BatchLimits, TopicRules};
use crate::statistics::Counters;

/// The state of a driver. Each command gets it.
pub(crate) struct Engine {
    pub(super) runtime: Arc<Runtime>,
    pub pool: Arc<Pool>,
    counters: Counters,
    pub(super) endpoints: Lock<BTreeMap<EndpointId, EndpointEntry>>,
    last_endpoint: AtomicU64,
    doorbell: Arc<Doorbell>,
    /// A buffer for the changed partitions. It is empty between calls, and kept to reuse its memory.
    dirty: Lock<Vec<u32>>,
    /// Notified when an endpoint is removed.
    removed: Notify,
    takeovers: Takeovers,
}

/// A new producer or consumer, and the state that it shares with the application.
pub(crate) type Opened<S> = (EndpointId, Arc<S>);

pub(super) enum EndpointEntry {
    Producer(ProducerEntry),
    Consumer(ConsumerEntry),
}

pub(super) struct ProducerEntry {
    pub shared: Arc<Accumulator>,
    bell: Bell,
    /// The sender of each partition. Each is created when it is first needed.
    pub senders: Vec<Option<(Arc<PartitionSender>, Task)>>,
    retiring: bool,
    /// The largest batch of any topic.
    pub broker_limit: usize,
}

impl Engine {
    pub(super) fn new(runtime: &Arc<Runtime>, config: DriverConfig, doorbell: &Arc<Doorbell>) -> Arc<Self> {
        Arc::new(Self {
            runtime: Arc::clone(runtime),
            counters: config.counters.clone(),
            pool: Pool::new(Arc::clone(runtime), config),
            endpoints: Lock::default(),
            last_endpoint: AtomicU64::new(0),
            doorbell: Arc::clone(doorbell),
            dirty: Lock::default(),
            removed: Notify::new(),
            takeovers: Takeovers::default(),
        })
    }

    /// Ends the driver's work, when all remaining batches are sent or given up.
    pub(super) async fn finish(self: &Arc<Self>) {
        // Endpoints that were dropped have rung; nothing else reads those rings now.
        self.answer_all(&mut Vec::new());
        self.shut_down();
        loop {
            let removed = self.removed.notified();
            if self.endpoints.lock().is_empty() {
                break;
            }
            removed.await;
        }
        self.pool.close();
    }

    /// Sends a request to the coordinator of a transactional id.
    pub async fn transact(
        &self,
        ask: &TransactionRequest,
        is_wanted: &IsWanted<'_>,
    ) -> Result<TransactionReply, AdminError> {
        match ask.action {
            TransactionAction::Begin { .. } => {
                self.takeovers
                    .in_turn(ask.id.clone(), coordinators::transact(&self.pool, ask, is_wanted))
                    .await
            }
            _ => coordinators::transact(&self.pool, ask, &|| true).await,
        }
    }

    /// Opens a producer. With a `name`, it continues the sequence numbers of the last producer with that
    /// name.
    pub async fn open_producer(
        &self,
        topic: Arc<str>,
        mut settings: ProducerSettings,
        name: Option<Arc<str>>,
    ) -> Result<Opened<Accumulator>, OpenError> {
        if let Some(name) = name {
            let key = format!("{topic}/{name}");
            settings.identity = self.takeovers.in_turn(key, named::begin(&self.pool, &topic, name)).await?;
        }
        // A transaction opens its producers in `send`, so it waits for a broker as long as a commit does. A
        // `MultiProducer` opens them in `send` too, and waits for the delivery time-out.
        let limit = settings
            .budget
            .as_ref()
            .map(|_| settings.delivery_timeout.min(Duration::from_secs(u32::MAX.into())));
        let is_transaction = settings.identity.transaction().is_some();
        let patience = if is_transaction { limits::COORDINATOR_WITHIN } else { limit.unwrap_or_default() };
        let finding = async {
            let mut next_leader = NextLeader::within(patience);
            loop {
                let found = async {
                    let known = self.pool.fresh_topic(&topic).await?;
                    Ok((known, self.pool.connection(None).await?.max_batch_bytes()))
                };
                match found.await {
                    Err(error)
                        if is_temporary(&self.pool, &error) && next_leader.wait(&self.pool, &topic).await => {
                    }
                    found => break found,
                }
            }
        };
        let (known, broker_limit) = match limit {
            None => finding.await?,
            Some(limit) => self.runtime.timeout(limit, finding).await.unwrap_or_else(|_| {
                let reason = format!("no broker has described topic `{topic}` within the delivery time-out");
                Err(Refusal { retryable: true, ..Refusal::by_client(ErrorCode::NotLeader, reason) }.into())
            })?,
        };
        if settings.is_scheduled {
            queues::add_schedule(&self.pool, &topic).await?;
        }
        let limits = BatchLimits::of(&known, broker_limit);
        settings.rules = TopicRules::of(&known);
        // The topic may have got more partitions since the identity was made.
        let most = settings.identity.most_partitions().unwrap_or(u32::MAX);
        let partitions = most.min(known.partitions.len() as u32);
        let sticky = (crate::platform::random_u64() % u64::from(partitions.max(1))) as u32;
        let counters = self.counters.clone();
        let shared = Accumulator::new(topic, known.id, partitions, settings, limits, sticky, counters);
        let senders = (0..partitions).map(|_| None).collect();
        let producer = |id| ProducerEntry {
            shared: Arc::clone(&shared),
            bell: Bell { id, doorbell: Arc::clone(&self.doorbell) },
            senders,
            broker_limit,
            retiring: false,
        };
        let id =
            self.register(shared.settings.budget.is_none(), |id| EndpointEntry::Producer(producer(id)))?;
        Ok((id, shared))
    }

    /// Opens a consumer. Also returns the id of the topic.
    pub async fn open_consumer(
        &self,
        topic: Arc<str>,
        plan: ConsumerPlan,
    ) -> Result<(Opened<Inbox>, u64), OpenError> {
        let checked = consumers::Checked::of(&self.pool, topic, plan).await?;
        let endpoint = self.register_consumer(checked.entry())?;
        Ok((endpoint, checked.start(&self.pool).await))
    }

    /// Joins a consumer group.
    pub async fn join(&self, plan: MemberPlan) -> Result<(Opened<Inbox>, Joined), AdminError> {
        let joined = members::enter(&self.pool, plan).await?;
        let entry = ConsumerEntry { inbox: Arc::clone(&joined.0.inbox), next: None };
        let endpoint = self
            .register_consumer(entry)
            .map_err(|error| Refusal::by_client(ErrorCode::Overloaded, error))?;
        Ok((endpoint, joined))
    }

    fn register_consumer(&self, entry: ConsumerEntry) -> Result<Opened<Inbox>, OpenError> {
        let shared = Arc::clone(&entry.inbox);
        Ok((self.register(true, |_| EndpointEntry::Consumer(entry))?, shared))
    }

    fn register(
        &self,
        is_counted: bool,
        endpoint: impl FnOnce(EndpointId) -> EndpointEntry,
    ) -> Result<EndpointId, OpenError> {
        let mut endpoints = self.endpoints.lock();
        let limit = limits::MAX_ENDPOINTS;
        let is_full = endpoints.len() >= limit;
        if is_counted && is_full && endpoints.values().filter(|one| one.is_counted()).count() >= limit {
            return Err(OpenError::TooManyEndpoints { limit });
        }
        let id = self.last_endpoint.fetch_add(1, Ordering::Relaxed) + 1;
        endpoints.insert(id, endpoint(id));
        Ok(id)
    }

    /// Answers the rings of endpoints forever.
    pub(super) async fn answer_doorbell(self: Arc<Self>) {
        let mut rung = Vec::new();
        loop {
            poll_fn(|context| self.doorbell.poll_rung(context)).await;
            self.answer_all(&mut rung);
        }
    }

    fn answer_all(self: &Arc<Self>, rung: &mut Vec<EndpointId>) {
        self.doorbell.take_rung(rung);
        rung.drain(..).for_each(|id| self.answer(id));
    }

    /// The shared state of an endpoint has changed.
    fn answer(self: &Arc<Self>, id: EndpointId) {
        let mut endpoints = self.endpoints.lock();
        match endpoints.get_mut(&id) {
            Some(EndpointEntry::Producer(producer)) => {
                let mut dirty = self.dirty.lock();
                producer.shared.take_dirty(&mut dirty);
                for partition in dirty.drain(..) {
                    producer.wake(partition, &self.runtime, &self.pool);
                }
                if producer.shared.is_orphaned() {
                    self.retire_orphan(id, producer);
                }
            }
            // A consumer rings only when it is dropped.
            Some(EndpointEntry::Consumer(_)) => {
                endpoints.remove(&id);
                self.removed.notify_all();
            }
            // An endpoint that was closed and is then dropped rings once more.
            None => {}
        }
    }

    /// The application has dropped all endpoints. Producers with unsent batches get a limited time to send
    /// them.
    fn shut_down(self: &Arc<Self>) {
        let mut endpoints = self.endpoints.lock();
        endpoints.retain(|_, endpoint| matches!(endpoint, EndpointEntry::Producer(_)));
        for (id, endpoint) in endpoints.iter_mut() {
            if let EndpointEntry::Producer(producer) = endpoint {
                self.retire_orphan(*id, producer);
            }
        }
    }

    fn retire_orphan(self: &Arc<Self>, id: EndpointId, producer: &mut ProducerEntry) {
        if !std::mem::replace(&mut producer.retiring, true) {
            let engine = Arc::clone(self);
            self.runtime.spawn(async move { engine.retire(id, limits::DROP_GRACE).await });
        }
    }

    /// Waits until a closed producer has its last ack. At the deadline it gives up the batches that are left.
    pub async fn retire(&self, id: EndpointId, deadline: Duration) {
        let shared = match self.endpoints.lock().get(&id) {
            Some(EndpointEntry::Producer(producer)) => Arc::clone(&producer.shared),
            _ => return,
        };
        let (mark, _) = shared.begin_flush();
        let _ = self.runtime.timeout(deadline, shared.flushed(mark)).await;
        let removed = self.endpoints.lock().remove(&id);
        drop(removed);
        self.removed.notify_all();
    }
}

impl EndpointEntry {
    /// Whether the endpoint counts for the limit of endpoints. The topics of a `MultiProducer` do not: they
    /// have no budget of their own.
    fn is_counted(&self) -> bool {
        !matches!(self, Self::Producer(producer) if producer.shared.settings.budget.is_some())
    }
}

impl ProducerEntry {
    fn wake(&mut self, partition: u32, runtime: &Runtime, pool: &Arc<Pool>) {
        let (sender, _) = self.senders[partition as usize].get_or_insert_with(|| {
            let sender = PartitionSender::new(Arc::clone(&self.shared), partition, self.bell.clone());
            let task = runtime.spawn_cancellable(Arc::clone(&sender).run(Arc::clone(pool)));
            (sender, task)
        });
        sender.wake();
    }
}

impl Drop for ProducerEntry {
    fn drop(&mut self) {
        self.senders.iter().flatten().for_each(|(sender, _)| sender.abandon());
        self.shared.abandon();
    }
}
