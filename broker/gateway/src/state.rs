//! What the connections of one core share. A node without such listeners has none of it, and the inner client
//! connects with its first use.

use std::cell::{Cell, OnceCell, Ref, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::cores::connections::Reserved;
use ringlog_broker_base::metadata::topic::{NewTopic, Topic};
use ringlog_broker_base::net::reassembly_budget::ReassemblyBudget;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_engine::ops::access::{Allowed, Subject, allows};
use ringlog_broker_engine::ops::permissions::Action;
use ringlog_broker_engine::ops::{gateways, inner_client, topics};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_client::dialer::Dialer;
use ringlog_client::dialer::on_core::Duplex;
use ringlog_client::{Client, Producer};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::net::RecvBuf;
use ringlog_reactor::{Instant, Notify};
use ringlog_security::access::Principal;

use crate::filters::mqtt_matches;
use crate::limits::SENDING_BYTES_OF_TOPIC;
use crate::refusal::{Cause, Refusal};
use crate::routing::catalog::Catalog;

/// The name of inner clients in logs. Their permissions come from [`Proof::Gateway`].
const NAME: &str = "ringlog-gateway";
/// The topic for the messages that `--mqtt-map` sends to no other.
pub const DEFAULT_MQTT_TOPIC: &str = "mqtt";

pub struct Gateway {
    pub shard: Rc<Shard>,
    node: Caller,
    client: OnceCell<Client>,
    producers: RefCell<BTreeMap<String, Producer>>,
    /// When `producers` reaches this size, the producers of deleted topics are removed.
    swept_at: Cell<usize>,
    catalog: RefCell<Catalog>,
    /// The bytes of all connections that are not stored yet.
    pub(crate) sending_bytes: Cell<usize>,
    pub(crate) has_sent: Notify,
    /// For each queue with `reject-publish`, by topic id: how many more messages fit, and when its leader
    /// reported that.
    pub(crate) room_in_queues: RefCell<BTreeMap<u64, (u64, Instant)>>,
    /// The budget for incomplete messages. It is separate from the shard's budget, which a message needs
    /// again on its way to the leader.
    pub(crate) reassembly: Rc<ReassemblyBudget>,
}

impl Gateway {
    pub fn new(shard: &Rc<Shard>) -> Rc<Gateway> {
        let stranger = Caller::new(
            shard.security().node().config.admin_listener().into(),
            Ipv4Addr::LOCALHOST.into(),
            false,
        );
        let node = Caller { principal: Principal::user(NAME), proof: Proof::Gateway, ..stranger };
        let shard = Rc::clone(shard);
        Rc::new(Gateway {
            shard,
            node,
            client: Default::default(),
            producers: Default::default(),
            swept_at: Default::default(),
            catalog: Default::default(),
            sending_bytes: Default::default(),
            has_sent: Default::default(),
            room_in_queues: Default::default(),
            reassembly: Default::default(),
        })
    }

    /// A proof for the node itself. The caller must check the client's permission first.
    pub fn as_node<A: Action, T: Subject>(&self, subject: T) -> Allowed<A, T> {
        allows(&self.shard, &self.node, subject).expect("a gateway has all permissions")
    }

    /// The inner client.
    pub async fn client(&self) -> Result<&Client, Refusal> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }
        let cores = self.shard.cores().clone();
        let own = self.shard.node().number;
        let caller = self.node.clone();
        let dialer =
            Dialer::Core(Arc::new(move |node| Box::pin(dial(cores.clone(), (own, node), caller.clone()))));
        let client = Box::pin(Client::builder().client_id(NAME).dial(dialer, own)).await;
        let client = client.map_err(|error| Cause::Unavailable.because(error))?;
        Ok(self.client.get_or_init(|| client))
    }

    /// The exchanges, queues and bindings, as this core knows them now.
    pub fn catalog(&self) -> Ref<'_, Catalog> {
        if self.catalog.borrow().is_outdated(&self.shard) {
            self.catalog.borrow_mut().follow(&self.shard);
        }
        self.catalog.borrow()
    }

    /// The topic of Ringlog that stores the messages with this topic of MQTT.
    pub fn topic_for_mqtt(&self, topic: &str) -> &str {
        let map = &self.shard.security().node().config.gateways.mqtt_map;
        let mapped = map.iter().flatten().find(|(filter, _)| mqtt_matches(filter, topic));
        mapped.map_or(DEFAULT_MQTT_TOPIC, |(_, stored)| stored)
    }

    /// Creates a topic unless it exists.
    pub async fn provide_topic(
        &self,
        name: &str,
        partitions: u32,
        settings: &[(&str, &str)],
    ) -> Result<Arc<Topic>, Refusal> {
        let config: BTreeMap<_, _> =
            settings.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect_cold();
        let request = NewTopic { name: name.to_owned(), partitions, config, nodes: Vec::new() };
        Ok(topics::provide(&self.shard, self.as_node(request)).await?)
    }

    /// The producer for the topic that has this name now.
    pub(crate) async fn producer(&self, topic: &str) -> Result<Producer, Refusal> {
        let is_current = |producer: &&Producer| {
            self.shard
                .topics()
                .borrow()
                .get(producer.topic())
                .is_none_or(|known| known.id <= producer.topic_id())
        };
        if let Some(producer) = self.producers.borrow().get(topic).filter(is_current) {
            return Ok(producer.clone());
        }
        let builder = self.client().await?.producer(topic).buffer_bytes(SENDING_BYTES_OF_TOPIC);
        let new = Box::pin(builder.build()).await.map_err(|error| Cause::Unavailable.because(error))?;
        let mut all = self.producers.borrow_mut();
        if all.len() >= self.swept_at.get() {
            all.retain(|_, producer| self.has_topic(producer.topic_id()));
            self.swept_at.set(2 * all.len() + 16);
        }
        // Another connection may have created a producer meanwhile. Two producers could reorder its records.
        let known = all.get(topic).filter(is_current).cloned().unwrap_or(new);
        all.insert(topic.to_owned(), known.clone());
        Ok(known)
    }

    pub(crate) fn has_topic(&self, id: u64) -> bool {
        gateways::has_topic(&self.shard, id)
    }
}

async fn dial(cores: Cores, (own, node): (u32, u32), caller: Caller) -> io::Result<Rc<dyn Duplex>> {
    let _reserved = inner_client::reserve(&cores)?;
    let stream = if node == own {
        inner_client::connect_here(&cores, caller)?
    } else {
        inner_client::connect_to(&cores, node, &caller).await?
    };
    Ok(Rc::new(Inner { stream, _reserved }))
}

/// A connection of the inner client. It counts among the connections of this node.
struct Inner {
    stream: Stream,
    _reserved: Reserved,
}

impl Duplex for Inner {
    fn recv(&self) -> LocalBoxFuture<'_, io::Result<Option<RecvBuf>>> {
        Box::pin(self.stream.recv())
    }

    fn send_from<'a>(&'a self, pieces: &'a mut Vec<Bytes>) -> LocalBoxFuture<'a, io::Result<()>> {
        Box::pin(self.stream.send_from(pieces))
    }

    fn shutdown(&self) {
        self.stream.shutdown();
    }
}
