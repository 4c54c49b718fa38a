//! The topic `_schemas`: every node follows it from its start, and any node appends to it.
//!
//! Invariants:
//! - The records of a decision are appended only directly after those that it has seen. So no id is given
//!   twice, although the registry has no leader.
//! - A change is answered only when its records are on stable storage.
//!
//! Tested by `three_nodes_register_at_once_and_give_no_id_twice` and
//! `what_was_registered_is_there_after_a_kill`.

use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use ringlog_broker_base::limits::{REGISTRY_APPEND_WITHIN, REGISTRY_CHANGE_WITHIN, REGISTRY_READ_WITHIN};
use ringlog_broker_base::security::registry_link::{Answer, RegistryLink};
use ringlog_client::{
    AdminError, Client, ConsumerEvent, DeliveryError, ErrorCode, Position, Producer, Record, TopicInfo,
};
use ringlog_protocol::internal_topics::SCHEMAS_TOPIC;
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_schemas::registry::{self, Code, Plan, Refusal, State};
use serde_json::Value;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep, timeout};

use crate::describe::problem::Problem;
use crate::users::User;

/// The id of the registry's inner client, in quotas and audit records.
const CLIENT_ID: &str = "ringlog-registry";
/// The pause before the topic is looked for again.
const FOLLOW_AGAIN_AFTER: Duration = Duration::from_millis(250);
/// A problem that lasts this long gets a line in the log. Shorter ones are usual while a cluster starts.
const WARN_AFTER: Duration = Duration::from_secs(10);
/// The pause before a change is decided again, if the leader has not answered.
const APPEND_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Decides a request in a state of the registry. The answer is JSON, so all kinds of changes share the code
/// that stores them.
pub type Decide = Box<dyn Fn(&State) -> Result<Plan<Value>, Refusal> + Send + Sync>;

/// The state after a part of the topic.
#[derive(Default)]
pub struct View {
    pub state: State,
    /// The id of the topic. `None`: no topic was read.
    topic_id: Option<u64>,
    /// The offset after the part that was read. That part may end with markers or compacted records.
    next: i64,
}

/// The topic, as this node knows it.
pub struct Log {
    /// `false` with `--registry read-only`.
    pub is_writable: bool,
    /// The link through which the cores ask the registry.
    pub link: RegistryLink,
    client: OnceLock<Client>,
    view: RwLock<View>,
    /// Notified when the view has changed, or the client has connected.
    moved: Notify,
    /// Why the end of the topic could not be read for a core, until that works again.
    outage: RwLock<Option<String>>,
    /// The lock allows one change of this node at a time, because concurrent changes would only conflict.
    producer: Mutex<Option<Producer>>,
}

/// Why records were not appended.
enum Failure {
    /// Another writer's record has got the expected offset.
    Overtaken,
    /// A temporary error.
    Passing(String),
    Lasting(Refusal),
}

fn unavailable(why: impl std::fmt::Display) -> Refusal {
    Code::STORE_FAILED.because(format!("the topic {SCHEMAS_TOPIC} is not available: {why}"))
}

impl Log {
    pub fn new(is_writable: bool, link: RegistryLink) -> Log {
        Log {
            is_writable,
            link,
            client: Default::default(),
            view: Default::default(),
            moved: Default::default(),
            outage: Default::default(),
            producer: Default::default(),
        }
    }

    /// What this node has read so far.
    pub fn view(&self) -> RwLockReadGuard<'_, View> {
        self.view.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, change: impl FnOnce(&mut View)) {
        change(&mut self.view.write().unwrap_or_else(PoisonError::into_inner));
        self.link.note_change();
        self.moved.notify_waiters();
    }

    async fn wait_for<T>(&self, found: impl Fn() -> Option<T>) -> T {
        loop {
            let moved = self.moved.notified();
            match found() {
                Some(found) => return found,
                None => moved.await,
            }
        }
    }

    /// Follows the topic as this user, forever.
    pub async fn follow(&self, user: User) {
        let (mut failing_since, mut logged) = (Instant::now(), String::new());
        loop {
            let began = Instant::now();
            let problem = self.follow_once(&user).await.err().map(|problem| problem.reason);
            if problem.is_none() || began.elapsed() > 6 * WARN_AFTER {
                failing_since = Instant::now();
            }
            if let Some(why) = problem.filter(|why| *why != logged && failing_since.elapsed() > WARN_AFTER) {
                tracing::warn!("the schema registry cannot read the topic {SCHEMAS_TOPIC}: {why}");
                logged = why;
            }
            // A failed attempt may read the whole topic. The pause grows with it, so other work gets time.
            sleep(began.elapsed().clamp(FOLLOW_AGAIN_AFTER, REGISTRY_READ_WITHIN / 2)).await;
        }
    }

    /// Reads from the start until there is a problem. Returns `Ok` if there is no topic to read yet.
    async fn follow_once(&self, user: &User) -> Result<(), Problem> {
        if self.client.get().is_none() {
            let client = Client::builder().client_id(CLIENT_ID).dial(user.dialer.clone(), user.node).await?;
            self.client.get_or_init(|| client);
            self.moved.notify_waiters();
        }
        let client = self.client.get().expect("it was set");
        let topic = match client.admin().topic(SCHEMAS_TOPIC).await {
            Err(AdminError::UnknownTopic { .. }) if self.is_writable => create_topic(client).await?,
            Err(AdminError::UnknownTopic { .. }) => {
                self.update(|view| *view = View::default());
                return Ok(());
            }
            found => found?,
        };
        let consumer =
            client.consumer(SCHEMAS_TOPIC).topic_id(topic.id).partitions([0]).from(Position::Begin);
        let mut consumer = consumer.read_committed().end_events().build().await?;
        // Known ids are served from the old view until the new one is complete.
        let mut loading = Some(View { topic_id: Some(topic.id), ..View::default() });
        while let Some(event) = consumer.next_event().await {
            let event = event?;
            match loading.as_mut() {
                Some(view) => view.take(&event),
                None => self.update(|view| view.take(&event)),
            }
            if let Some(loaded) = loading.take_if(|_| matches!(event, ConsumerEvent::End { .. })) {
                self.update(|view| *view = loaded);
            }
        }
        Err(Problem::unavailable("the inner client has ended"))
    }

    /// Waits until the view has all changes that any node has answered before this call.
    pub async fn catch_up(&self) -> Result<(), Refusal> {
        let reading = async {
            let admin = self.wait_for(|| self.client.get()).await.admin();
            loop {
                match admin.offsets(SCHEMAS_TOPIC, 0, Position::End).await {
                    Ok(end) => break self.reach(end.topic_id, end.high_watermark).await,
                    Err(AdminError::UnknownTopic { .. }) if !self.is_writable => break,
                    Err(AdminError::UnknownTopic { .. } | AdminError::TopicRecreated { .. }) => {}
                    Err(error) => return Err(unavailable(error)),
                }
                sleep(APPEND_AGAIN_AFTER).await;
            }
            Ok(())
        };
        let late = |_| Err(unavailable("it has no leader, or this broker is still reading it; try again"));
        timeout(REGISTRY_READ_WITHIN, reading).await.unwrap_or_else(late)
    }

    /// The ids among `ids` that no version of the subject has. Soft-deleted versions count, because consumers
    /// can decode their records.
    pub async fn unknown_ids(self: &Arc<Self>, subject: &str, mut ids: Vec<u32>) -> Answer {
        let mut any_is_unknown = || {
            let state = &self.view().state;
            ids.retain(|id| !state.has_id(subject, *id));
            !ids.is_empty()
        };
        if any_is_unknown() {
            self.catch_up_unless_down().await?;
            any_is_unknown();
        }
        Ok(ids)
    }

    /// As [`Log::catch_up`], but fails at once during a known outage, because each waiting batch blocks its
    /// connection.
    async fn catch_up_unless_down(self: &Arc<Self>) -> Result<(), String> {
        if let Some(why) = self.outage.read().unwrap_or_else(PoisonError::into_inner).clone() {
            return Err(why);
        }
        let Err(Refusal { message, .. }) = self.catch_up().await else { return Ok(()) };
        if self.outage.write().unwrap_or_else(PoisonError::into_inner).replace(message.clone()).is_none() {
            let log = Arc::clone(self);
            tokio::spawn(async move {
                while log.catch_up().await.is_err() {
                    sleep(FOLLOW_AGAIN_AFTER).await;
                }
                log.outage.write().unwrap_or_else(PoisonError::into_inner).take();
            });
        }
        Err(message)
    }

    async fn reach(&self, topic_id: u64, offset: i64) {
        let is_there = |view: &View| view.topic_id == Some(topic_id) && view.next >= offset;
        self.wait_for(|| is_there(&self.view()).then_some(())).await;
    }

    /// Decides a request and stores its records. Returns the answer, and whether anything was written.
    pub async fn change(&self, decide: Decide) -> Result<(Value, bool), Refusal> {
        let deadline = Instant::now() + REGISTRY_CHANGE_WITHIN;
        // Most requests change nothing, and need not wait for other changes.
        self.catch_up().await?;
        let first = decide(&self.view().state)?;
        if first.records.is_empty() {
            return Ok((first.answer, false));
        }
        if !self.is_writable {
            return Err(Code::NOT_PERMITTED.because("this broker has --registry read-only"));
        }
        let mut producer = self.producer.lock().await;
        // The last plan whose records may be partly or fully stored.
        let mut begun: Option<Plan<Value>> = None;
        let mut cause = "other changes have come first".to_owned();
        while Instant::now() < deadline {
            if let Err(refusal) = self.catch_up().await {
                cause = refusal.message;
                sleep(APPEND_AGAIN_AFTER).await;
                continue;
            }
            let (decided, end) = {
                let view = self.view();
                (decide(&view.state), (view.topic_id.unwrap_or_default(), view.next))
            };
            let plan = match decided {
                Ok(plan) => plan,
                // What this request deletes is gone, because an earlier attempt has succeeded.
                Err(refusal) => begun
                    .take_if(|_| refusal.code.status() == 404)
                    .map(|plan| Plan { records: Vec::new(), ..plan })
                    .ok_or(refusal)?,
            };
            let mut has_begun = false;
            match self.append(&mut producer, &plan, end, &mut has_begun).await {
                Ok(()) => return Ok((plan.answer, has_begun || begun.is_some())),
                Err(Failure::Overtaken) => {}
                Err(Failure::Passing(why)) => {
                    (*producer, cause) = (None, why);
                    sleep(APPEND_AGAIN_AFTER).await;
                }
                Err(Failure::Lasting(refusal)) => return Err(refusal),
            }
            begun = Some(plan).filter(|_| has_begun).or(begun);
        }
        let outcome = if begun.is_some() { "may have been made or not" } else { "was not made" };
        Err(Code::TIMED_OUT.because(format!("the change {outcome}: {cause}; send it again")))
    }

    /// Appends one record after the other: if two were sent together, the second could follow the record of
    /// another writer.
    async fn append(
        &self,
        producer: &mut Option<Producer>,
        plan: &Plan<Value>,
        (topic_id, end): (u64, i64),
        has_begun: &mut bool,
    ) -> Result<(), Failure> {
        let producer = match producer.take().filter(|producer| producer.topic_id() == topic_id) {
            Some(known) => producer.insert(known),
            None => producer.insert(self.open(topic_id).await?),
        };
        let conditional = (end..).zip(&plan.records).map(|(offset, record)| to_send(record).offset(offset));
        let mut next = end;
        for record in Vec::from_iter(conditional.chain(plan.cleanup.iter().map(to_send))) {
            let delivery =
                producer.send(record).await.map_err(|error| Failure::Lasting(unavailable(error)))?;
            let acked = delivery.await;
            *has_begun |= acked.as_ref().err().is_none_or(DeliveryError::is_outcome_unknown);
            next = 1 + acked.map_err(failure)?.offset;
        }
        // The change is stored. The wait only keeps this node from answering with what it knew before.
        let _ = timeout(REGISTRY_READ_WITHIN, self.reach(topic_id, next)).await;
        Ok(())
    }

    async fn open(&self, topic_id: u64) -> Result<Producer, Failure> {
        let passing = |error: &dyn std::error::Error| Failure::Passing(error.to_string());
        let client = self.client.get().expect("the view was read with it");
        let topic = client.admin().topic(SCHEMAS_TOPIC).await.map_err(|error| passing(&error))?;
        check_topic(&topic).map_err(Failure::Lasting)?;
        let producer = client.producer(SCHEMAS_TOPIC).delivery_timeout(REGISTRY_APPEND_WITHIN);
        let producer = producer.build().await.map_err(|error| passing(&error))?;
        match producer.topic_id() == topic_id {
            true => Ok(producer),
            false => Err(Failure::Passing("the topic was created again".to_owned())),
        }
    }
}

impl View {
    fn take(&mut self, event: &ConsumerEvent) {
        match event {
            ConsumerEvent::Record(record) => {
                self.state.apply(record.key.as_deref().unwrap_or_default(), record.value.as_deref());
                self.next = record.offset + 1;
            }
            // The last offset may be the marker of a transaction, or compaction may have removed its record.
            ConsumerEvent::End { offset, .. } => self.next = self.next.max(*offset),
            _ => {}
        }
    }
}

fn to_send(record: &registry::Record) -> Record {
    match &record.value {
        Some(value) => Record::new(value.clone()).key(record.key.clone()),
        None => Record::tombstone(record.key.clone()),
    }
}

fn failure(error: DeliveryError) -> Failure {
    match &error {
        DeliveryError::Refused(refusal) if refusal.code == ErrorCode::OtherLogEnd => Failure::Overtaken,
        DeliveryError::TooLarge { .. } => Failure::Lasting(Code::TOO_LARGE.because(error)),
        DeliveryError::Refused(_) if !error.is_outcome_unknown() => Failure::Lasting(unavailable(error)),
        _ => Failure::Passing(error.to_string()),
    }
}

/// Creates `_schemas`. If another node creates it at the same time, the next attempt finds it.
async fn create_topic(client: &Client) -> Result<TopicInfo, AdminError> {
    let topic = client.admin().create_topic(SCHEMAS_TOPIC).config("cleanup.policy", "compact");
    topic.config("max.message.bytes", MAX_BATCH_BYTES.to_string()).send().await
}

/// Refuses to write to an operator's topic if its settings could lose or reorder schemas.
fn check_topic(topic: &TopicInfo) -> Result<(), Refusal> {
    let setting = |name| topic.config.iter().find(|(key, _)| key == name).map(|(_, value)| value.trim());
    let is_fit = topic.partitions.len() == 1
        && setting("cleanup.policy").is_some_and(|policy| policy.eq_ignore_ascii_case("compact"))
        && setting("ack").is_none_or(|ack| ack.eq_ignore_ascii_case("disk"));
    is_fit.then_some(()).ok_or_else(|| {
        unavailable("it needs one partition, cleanup.policy=compact and ack=disk; correct it with --registry read-only")
    })
}
