//! The topics of MQTT as this core reads and writes them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use futures_util::future::{join_all, try_join_all};
use ringlog_broker_engine::ops::owners::named;
use ringlog_client::Record;
use ringlog_protocol::internal_topics::{MQTT_RETAINED_TOPIC, MQTT_SESSIONS_TOPIC};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{Notify, Task, spawn, timeout};

use crate::mqtt::codec::{Fault, Reason};
use crate::mqtt::entry::Will;
use crate::mqtt::feed::Feed;
use crate::mqtt::limits::END_AWAITED_FOR;
use crate::mqtt::log::Log;
use crate::mqtt::message::Message;
use crate::mqtt::replay;
use crate::mqtt::retained::Retained;
use crate::mqtt::sessions::Sessions;
use crate::refusal::Refusal;
use crate::state::{DEFAULT_MQTT_TOPIC, Gateway};

/// The partitions of a new topic for messages.
const PARTITIONS: u32 = 8;
/// A packet of the largest size fits, also if it consists of properties that become longer headers.
const LARGEST_BATCH: (&str, &str) = ("max.message.bytes", "4194304");

/// The readers of MQTT's topics. A hub is replaced when one of the topics is deleted or gets more partitions.
pub struct Hub {
    pub gateway: Rc<Gateway>,
    pub sessions: Sessions,
    pub retained: Retained,
    pub feed: Feed,
    /// How many rounds of [`Hub::catch_up`] have begun, and how many have ended.
    rounds: Cell<(u64, u64)>,
    round_ended: Notify,
    tasks: RefCell<Vec<Task<()>>>,
    has_stopped: Notify,
}

impl Hub {
    /// Creates the topics that are missing, and reads the sessions and the retained messages.
    pub async fn start(gateway: &Rc<Gateway>) -> Result<Rc<Hub>, Refusal> {
        let table = async |name, keeps_tombstones_ms| {
            let settings = [
                ("cleanup.policy", "compact"),
                ("segment.bytes", "16777216"),
                ("delete.retention.ms", keeps_tombstones_ms),
                LARGEST_BATCH,
            ];
            gateway.provide_topic(name, 1, &settings).await.map(|topic| Log::new(name, topic.id, 0))
        };
        let sessions = Sessions::new(table(MQTT_SESSIONS_TOPIC, "3600000").await?);
        let retained = Retained::new(table(MQTT_RETAINED_TOPIC, "86400000").await?);
        let mapped = gateway
            .shard
            .security()
            .node()
            .config
            .gateways
            .mqtt_map
            .iter()
            .flatten()
            .map(|(_, topic)| topic.as_str());
        let mut logs = Vec::new();
        for name in mapped.chain([DEFAULT_MQTT_TOPIC]).collect_cold::<BTreeSet<_>>() {
            let topic = gateway
                .provide_topic(name, PARTITIONS, &[("retention.ms", "86400000"), LARGEST_BATCH])
                .await?;
            logs.extend((0..topic.partitions).map(|partition| Log::new(name, topic.id, partition)));
        }
        try_join_all(logs.iter().map(async |log| log.end(gateway).await.map(|end| log.next.set(end))))
            .await?;
        let feed = Feed::new(gateway, logs);
        let hub = Rc::new(Hub {
            gateway: Rc::clone(gateway),
            sessions,
            retained,
            feed,
            rounds: Default::default(),
            round_ended: Default::default(),
            tasks: Default::default(),
            has_stopped: Default::default(),
        });
        hub.run(async |hub| {
            hub.sessions.log.follow(&hub.gateway, |record| _ = hub.sessions.apply(record)).await
        });
        hub.run(async |hub| hub.retained.log.follow(&hub.gateway, |record| hub.retained.apply(record)).await);
        for lane in 0..hub.feed.lanes.len() {
            hub.run(async move |hub| {
                hub.feed.lanes[lane]
                    .log
                    .follow(&hub.gateway, |record| hub.feed.pass(lane, record, true))
                    .await
            });
            hub.run(async move |hub| replay::run(&hub.gateway, &hub.feed, lane).await);
        }
        let tables = [&hub.sessions.log, &hub.retained.log].map(|log| log.catch_up(gateway));
        try_join_all(tables).await.inspect_err(|_| hub.stop())?;
        Ok(hub)
    }

    fn run<F: Future<Output = ()> + 'static>(self: &Rc<Self>, task: impl FnOnce(Rc<Hub>) -> F) {
        self.tasks.borrow_mut().push(spawn(task(Rc::clone(self))));
    }

    /// Stops all readers.
    pub fn stop(&self) {
        self.tasks.take();
        self.has_stopped.notify_all();
    }

    /// Waits for [`Hub::stop`]. The clients must then reconnect.
    pub async fn stopped(&self) -> Fault {
        while !self.tasks.borrow().is_empty() {
            self.has_stopped.notified().await;
        }
        Reason::Unspecified.because("the topics of MQTT have changed; connect again")
    }

    /// Whether a topic was deleted, or has got more partitions.
    pub fn is_outdated(&self) -> bool {
        let lanes = self.feed.lanes.chunk_by(|one, next| one.log.topic_id == next.log.topic_id);
        let partitions = |log: &Log| {
            named(&self.gateway.shard, &log.topic)
                .filter(|topic| topic.id == log.topic_id)
                .map(|topic| topic.partitions as usize)
        };
        lanes.into_iter().any(|all| partitions(&all[0].log) != Some(all.len()))
            || [&self.sessions.log, &self.retained.log].into_iter().any(|log| partitions(log).is_none())
    }

    /// Waits until this core has read the messages and the retained messages that are stored now. Callers
    /// share the requests to the leaders.
    pub async fn catch_up(self: &Rc<Self>) {
        let wanted = self.rounds.get().0 + 1;
        while let (begun, ended) = self.rounds.get()
            && ended < wanted
        {
            if begun == ended {
                self.rounds.set((begun + 1, ended));
                spawn(Rc::clone(self).round()).detach();
            }
            self.round_ended.notified().await;
        }
    }

    async fn round(self: Rc<Self>) {
        let logs = self.feed.lanes.iter().map(|lane| &lane.log).chain([&self.retained.log]);
        let _ = timeout(END_AWAITED_FOR, join_all(logs.map(|log| log.catch_up(&self.gateway)))).await;
        self.rounds.update(|(begun, _)| (begun, begun));
        self.round_ended.notify_all();
    }

    /// Stores a message as the retained message of its topic. Call this before the message is published: a
    /// new subscription that misses the live message then gets the retained one.
    pub async fn retain(&self, message: &Message) -> Result<(), Refusal> {
        let record = if message.payload.is_empty() {
            Record::tombstone(message.topic.clone())
        } else {
            message.to_record()
        };
        self.gateway.store_as_node(MQTT_RETAINED_TOPIC, record.partition(0)).await?.await.map(drop)
    }

    pub async fn publish_will(&self, will: &Will, client: &str) -> Result<(), Refusal> {
        let Some(message) = will.publish().map(|publish| Message::new(publish, client)) else {
            return Ok(());
        };
        if message.retain && self.retained.has_room_for(&message) {
            self.retain(&message).await?;
        }
        let topic = self.gateway.topic_for_mqtt(&message.topic);
        self.gateway.store_as_node(topic, message.to_record()).await?.await.map(drop)
    }
}
