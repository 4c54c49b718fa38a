//! The connections to the brokers. There is one connection for each shard in use, and more when that one
//! serves its maximum of partitions.
//!
//! Invariants:
//! - At most one connection attempt runs for a slot. All callers that need the slot wait for that attempt,
//!   and none of them can cancel it.
//! - The back-off separates two attempts, even if connections break as soon as they are made.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use litemap::LiteMap;
use ringlog_protocol::messages::{PartitionMetadata, TopicMetadata};

use super::backoff::Backoff;
use super::config::DriverConfig;
use super::connection::{Connection, End};
use super::known_topic::{KnownTopic, LookUp, metadata_of};
use super::lock::Lock;
use super::node_shard::NodeShard;
use super::race::first_success;
use super::runtime::Runtime;
use super::shared::Shared;
use crate::error::{AdminError, ConnectError, ErrorCode};
use crate::limits::{BACKOFF_MAX, NEXT_BROKER_AFTER, SILENT_AFTER};
use crate::platform::marks::reached;
use crate::platform::{Instant, now, oneshot, threads};

pub(crate) struct Pool {
    pub runtime: Arc<Runtime>,
    pub(super) config: DriverConfig,
    slots: Lock<LiteMap<SlotKey, Slot>>,
    /// The address that answered last; it is tried first.
    preferred: Lock<Option<Arc<str>>>,
    /// How often metadata was requested.
    pub(super) asked: AtomicUsize,
    pub(super) nodes: Lock<LiteMap<u32, Node>>,
    /// When the client last asked which nodes there are.
    pub(super) nodes_asked_at: Lock<Option<Instant>>,
    pub(super) topics: Lock<BTreeMap<Arc<str>, KnownTopic>>,
    pub(super) look_ups: Lock<LiteMap<Arc<str>, Arc<LookUp>>>,
    /// The last node that had the newest state of the cluster, and when.
    pub(super) current: Lock<Option<(Arc<Connection>, Instant)>>,
}

/// The shard (`None`: any shard), and the number of the connection to it.
type SlotKey = (Option<NodeShard>, u32);

/// What is known of a node.
#[derive(Default)]
pub(super) struct Node {
    /// The address of the last successful connection.
    pub reached: Option<Arc<str>>,
    /// The address from the cluster's metadata.
    pub advertised: Option<Arc<str>>,
    /// When the node last refused as a leader, or did not answer.
    pub distrusted_at: Option<Instant>,
}

/// The result of connecting.
type Attempt = Shared<Result<Arc<Connection>, ConnectError>>;

#[derive(Default)]
struct Slot {
    connection: Option<Arc<Connection>>,
    attempt: Option<Arc<Attempt>>,
    backoff: Backoff,
    not_before: Option<Instant>,
    connected_at: Option<Instant>,
}

/// A place for one partition on a connection; dropping it frees the place.
pub(crate) struct Seat {
    connection: Arc<Connection>,
}

impl Seat {
    fn take(connection: &Arc<Connection>) -> Option<Self> {
        connection.take_seat().then(|| Self { connection: Arc::clone(connection) })
    }

    pub fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.connection.leave_seat();
    }
}

impl Pool {
    pub fn new(runtime: Arc<Runtime>, config: DriverConfig) -> Arc<Self> {
        Arc::new(Self {
            runtime,
            config,
            slots: Lock::default(),
            preferred: Lock::default(),
            asked: AtomicUsize::new(0),
            nodes: Lock::default(),
            nodes_asked_at: Lock::default(),
            topics: Lock::default(),
            look_ups: Lock::default(),
            current: Lock::default(),
        })
    }

    /// The client's name for itself.
    pub fn client_id(&self) -> &str {
        &self.config.client_id
    }

    /// Returns a connection to a shard, or to any shard, and connects if there is none. It makes one attempt;
    /// a caller that tries again waits for the back-off.
    pub async fn connection(
        self: &Arc<Self>,
        shard: Option<NodeShard>,
    ) -> Result<Arc<Connection>, ConnectError> {
        self.connection_at((shard, 0)).await
    }

    /// Makes the client's first connection. After the first attempt, it tries again until `patience` is over.
    pub async fn first_connection(self: &Arc<Self>, patience: Duration) -> Result<(), ConnectError> {
        let until = now() + patience;
        let mut result = self.connection(None).await;
        while result.as_ref().is_err_and(ConnectError::is_retryable) && now() < until {
            result = self.runtime.timeout(until - now(), self.connection(None)).await.unwrap_or(result);
        }
        result.map(drop)
    }

    async fn connection_at(self: &Arc<Self>, key: SlotKey) -> Result<Arc<Connection>, ConnectError> {
        match self.live(key) {
            Some(connection) => Ok(connection),
            None => self.attempt(key).wait().await,
        }
    }

    /// The shards with a connection.
    pub fn connected_shards(&self) -> Vec<NodeShard> {
        let slots = self.slots.lock();
        let live = slots.values().filter_map(|slot| slot.connection.as_ref()).filter(|one| !one.has_ended());
        live.map(|connection| connection.shard()).collect()
    }

    /// Ends all connections.
    pub fn close(&self) {
        let slots = std::mem::take(&mut *self.slots.lock());
        slots
            .into_iter()
            .filter_map(|(_, slot)| slot.connection)
            .for_each(|connection| connection.end(End::Unwanted));
    }

    pub(super) fn live(&self, key: SlotKey) -> Option<Arc<Connection>> {
        let slots = self.slots.lock();
        let alive = |slot: &Slot| slot.connection.clone().filter(|connection| !connection.has_ended());
        match key {
            (Some(_), _) => slots.get(&key).and_then(alive),
            (None, _) => {
                let nodes = self.nodes.lock();
                slots.values().filter_map(alive).min_by_key(|connection| {
                    let node = nodes.get(&connection.shard().node);
                    (connection.is_silent(now()), node.and_then(|node| node.distrusted_at))
                })
            }
        }
    }

    fn attempt(self: &Arc<Self>, key: SlotKey) -> Arc<Attempt> {
        let mut slots = self.slots.lock();
        let slot = slots.entry(key).or_default();
        if let Some(attempt) = &slot.attempt {
            return Arc::clone(attempt);
        }
        if slot.connected_at.is_some_and(|at| now() - at > BACKOFF_MAX) {
            slot.backoff.reset();
        }
        let attempt = Arc::new(Attempt::default());
        slot.attempt = Some(Arc::clone(&attempt));
        let (pool, not_before, running) = (Arc::clone(self), slot.not_before, Arc::clone(&attempt));
        self.runtime.spawn(async move {
            if let Some(at) = not_before {
                pool.runtime.sleep_until(at).await;
            }
            let result = pool.connect(key.0).await;
            if let Err(
                error @ (ConnectError::Refused { address, .. } | ConnectError::NotABroker { address, .. }),
            ) = &result
                && error.is_about_identity()
            {
                pool.config.connections.refused(address, error);
            }
            pool.attempted(key, &result);
            if let Ok(connection) = &result {
                pool.runtime.spawn(Arc::clone(&pool).notice_silence(Arc::clone(connection)));
            }
            running.complete(result);
        });
        attempt
    }

    fn attempted(&self, key: SlotKey, result: &Result<Arc<Connection>, ConnectError>) {
        let mut slots = self.slots.lock();
        let slot = slots.entry(key).or_default();
        let attempt = slot.attempt.take();
        assert!(attempt.is_some(), "only one attempt runs for a slot, and only its end removes it");
        slot.not_before = Some(now() + slot.backoff.next_pause());
        let Ok(connection) = result else { return };
        self.config.connections.made(connection.name());
        slot.connected_at = Some(now());
        slot.connection = Some(Arc::clone(connection));
        // A connection to any shard also serves as the one to the shard it reached.
        let there = slots.entry((Some(connection.shard()), key.1)).or_default();
        if there.connection.as_ref().is_none_or(|old| old.has_ended()) {
            there.connection = Some(Arc::clone(connection));
        }
    }

    async fn connect(&self, shard: Option<NodeShard>) -> Result<Arc<Connection>, ConnectError> {
        let connection = match shard {
            Some(shard) => self.connect_to_shard(shard, NEXT_BROKER_AFTER).await?,
            None => self.connect_to_any().await?,
        };
        self.nodes.lock().entry(connection.shard().node).or_default().reached =
            Some(Arc::clone(connection.name()));
        Ok(connection)
    }

    /// Tries every address of the node, beginning with the last one that worked. The next one is tried too if
    /// there is no answer within `patience`.
    pub(super) async fn connect_to_shard(
        &self,
        shard: NodeShard,
        patience: Duration,
    ) -> Result<Arc<Connection>, ConnectError> {
        let attempts = self.addresses_of(shard.node).into_iter().map(|address| async move {
            let connection = self.connect_to(&address, Some(shard.shard)).await?;
            let found = connection.shard().node;
            if found == shard.node {
                return Ok(connection);
            }
            connection.end(End::Unwanted);
            Err(ConnectError::OtherNode { address, found, wanted: shard.node })
        });
        first_success(&self.runtime, patience, attempts).await.map_err(joined)
    }

    fn addresses_of(&self, node: u32) -> Vec<Arc<str>> {
        let nodes = self.nodes.lock();
        let known = nodes.get(&node).into_iter().flat_map(|node| [&node.reached, &node.advertised]).flatten();
        unique(known.chain(&self.config.addresses))
    }

    /// Tries every known address, beginning with the one that answered last. While all brokers start, it
    /// tries them again.
    async fn connect_to_any(&self) -> Result<Arc<Connection>, ConnectError> {
        let until = now() + self.config.connect_timeout;
        loop {
            let attempts = self.all_addresses().into_iter();
            let attempts = attempts.map(|address| async move { self.connect_to(&address, None).await });
            match first_success(&self.runtime, NEXT_BROKER_AFTER, attempts).await {
                Ok(connection) => {
                    *self.preferred.lock() = Some(Arc::clone(connection.name()));
                    return Ok(connection);
                }
                Err(errors) if errors.iter().any(is_starting) && now() < until => {
                    self.runtime.sleep(BACKOFF_MAX).await;
                }
                Err(errors) => return Err(of_cluster(errors)),
            }
        }
    }

    /// The configured addresses, and those that the client has learned: all brokers may have moved, one after
    /// the other.
    fn all_addresses(&self) -> Vec<Arc<str>> {
        let preferred = self.preferred.lock().clone();
        let nodes = self.nodes.lock();
        let learned = nodes.values().flat_map(|node| [&node.reached, &node.advertised]).flatten();
        unique(preferred.iter().chain(&self.config.addresses).chain(learned))
    }

    async fn connect_to(&self, name: &Arc<str>, shard: Option<u32>) -> Result<Arc<Connection>, ConnectError> {
        let limit = self.config.connect_timeout;
        let mut failure = unknown_host(name, "it has no address");
        // A dialer needs only the name.
        let addresses =
            if self.config.dialer.is_some() { vec![([0; 4], 0).into()] } else { resolve(name).await? };
        for address in addresses {
            let open = || Connection::open(&self.runtime, &self.config, name, address, shard);
            #[cfg(feature = "tls")]
            let opening = super::login::after(open, self.config.login.as_ref(), &self.runtime);
            #[cfg(not(feature = "tls"))]
            let opening = open();
            let opened = self.runtime.timeout(limit, opening).await;
            failure = match opened {
                Ok(Ok(connection)) => return Ok(connection),
                Ok(Err(error)) if error.is_about_identity() => return Err(error),
                Ok(Err(error)) => error,
                Err(_) => ConnectError::NoAnswer {
                    address: Arc::clone(name),
                    waited_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
                },
            };
        }
        Err(failure)
    }

    /// A connection to the shard of a partition, with a place for that partition, and the topic metadata that
    /// was used. The caller keeps the place as long as it keeps the `Seat`.
    pub async fn seat(
        self: &Arc<Self>,
        name: &Arc<str>,
        partition: u32,
    ) -> Result<(Arc<TopicMetadata>, Seat), AdminError> {
        let (topic, connection) = self.route(name, partition).await?;
        let seat = self.seat_at(connection).await?;
        self.note_route(seat.connection(), &topic, partition);
        Ok((topic, seat))
    }

    /// A place on this connection, or on a further one to its shard.
    pub(super) async fn seat_at(
        self: &Arc<Self>,
        mut connection: Arc<Connection>,
    ) -> Result<Seat, ConnectError> {
        let (shard, mut number) = (connection.shard(), 0);
        loop {
            if let Some(seat) = Seat::take(&connection) {
                return Ok(seat);
            }
            reached("another connection to a shard");
            number += 1;
            connection = self.connection_at((Some(shard), number)).await?;
        }
    }

    /// Finds out why a partition that was open before is missing: a topic that was deleted and created again
    /// may have fewer partitions.
    pub async fn explain_missing(
        self: &Arc<Self>,
        error: AdminError,
        name: &Arc<str>,
        topic_id: u64,
    ) -> AdminError {
        let is_missing = match &error {
            AdminError::UnknownPartition { .. } => true,
            AdminError::Refused(refusal) => refusal.code == ErrorCode::UnknownPartition,
            _ => false,
        };
        if !is_missing {
            return error;
        }
        match self.fresh_topic(name).await {
            Ok(topic) if topic.id != topic_id => AdminError::TopicRecreated { topic: Arc::clone(name) },
            _ => error,
        }
    }

    /// A connection to the shard of a partition, and the topic metadata that was used. If the partition has
    /// no leader, this is a connection to any broker, which can say why.
    pub async fn route(
        self: &Arc<Self>,
        name: &Arc<str>,
        partition: u32,
    ) -> Result<(Arc<TopicMetadata>, Arc<Connection>), AdminError> {
        loop {
            let topic = self.topic(name).await?;
            let partitions = topic.partitions.len() as u32;
            let Some(known) = metadata_of(&topic, partition).copied() else {
                self.forget(&topic);
                return Err(AdminError::UnknownPartition { topic: Arc::clone(name), partition, partitions });
            };
            match self.connection_to_leader(name, &known).await {
                Some(Ok(connection)) => {
                    self.note_route(&connection, &topic, partition);
                    return Ok((topic, connection));
                }
                Some(Err(error)) => {
                    // The broker may have another number of shards when it is back.
                    self.distrust(&topic, partition);
                    return Err(error.into());
                }
                None => {}
            }
        }
    }

    /// Connects to the leader of a partition. `None` if that takes long, and another node leads now.
    async fn connection_to_leader(
        self: &Arc<Self>,
        topic: &Arc<str>,
        known: &PartitionMetadata,
    ) -> Option<Result<Arc<Connection>, ConnectError>> {
        let mut connecting = pin!(self.connection(self.is_known(known.leader).then_some(leader_of(known))));
        loop {
            let connected = self.runtime.timeout(NEXT_BROKER_AFTER, connecting.as_mut()).await;
            if let Ok(connected) = connected {
                return Some(connected);
            }
            if self.is_cluster() {
                self.forget_name(topic);
                self.distrust_node(known.leader);
                // The leader's machine may be gone.
                let _ = self.runtime.timeout(SILENT_AFTER, self.topic(topic)).await;
                let leader = self.cached(topic, known.partition).as_ref().map(leader_of);
                if leader != Some(leader_of(known)) {
                    return None;
                }
            }
        }
    }

    fn note_route(&self, connection: &Connection, topic: &TopicMetadata, partition: u32) {
        if let Some(known) = metadata_of(topic, partition) {
            connection.note_route(&topic.name, partition, known.leader_epoch);
        }
    }

    /// Whether there is a node with this number. Without one, a partition has no leader.
    pub fn is_known(&self, node: u32) -> bool {
        let nodes = self.nodes.lock();
        nodes.is_empty() || nodes.contains_key(&node)
    }
}

fn leader_of(partition: &PartitionMetadata) -> NodeShard {
    NodeShard { node: partition.leader, shard: partition.shard }
}

/// Each address once, in this order.
fn unique<'a>(addresses: impl Iterator<Item = &'a Arc<str>>) -> Vec<Arc<str>> {
    let mut known: Vec<Arc<str>> = Vec::new();
    for address in addresses {
        if !known.contains(address) {
            known.push(Arc::clone(address));
        }
    }
    known
}

/// Whether a broker recovers, or waits for its cluster.
fn is_starting(error: &ConnectError) -> bool {
    matches!(error, ConnectError::Refused { refusal, .. } if refusal.code == ErrorCode::NoQuorum)
}

/// The error when no broker of a cluster accepts the client. A broker that waits for its cluster explains
/// more than an address without an answer, in any order of the addresses.
fn of_cluster(errors: Vec<ConnectError>) -> ConnectError {
    let starting = errors.iter().rfind(|error| is_starting(error)).cloned();
    let error = joined(errors);
    starting.filter(|_| error.is_retryable()).unwrap_or(error)
}

/// Merges the errors of several addresses: if there was no broker, the message names all of them.
fn joined(errors: Vec<ConnectError>) -> ConnectError {
    let merge = |before, error| match (before, error) {
        (
            ConnectError::NoBroker { address: first, reason: old },
            ConnectError::NoBroker { address: second, reason },
        ) => {
            let reason = if old == reason { reason } else { format!("{old}; {reason}").into() };
            ConnectError::NoBroker { address: format!("{first}, {second}").into(), reason }
        }
        // A refusal of credentials or certificates explains more than a missing broker.
        (
            error,
            ConnectError::NoBroker { .. } | ConnectError::NoAnswer { .. } | ConnectError::OtherNode { .. },
        ) if error.is_about_identity() => error,
        (_, error) => error,
    };
    errors.into_iter().reduce(merge).unwrap_or(ConnectError::NoAddress)
}

/// Looks up the addresses of `HOST:PORT`. The system's resolver can block for seconds, so it runs on a thread
/// of its own.
async fn resolve(name: &Arc<str>) -> Result<Vec<SocketAddr>, ConnectError> {
    if let Ok(address) = name.parse() {
        return Ok(vec![address]);
    }
    // No host name has a slash, and the resolver's own message would not explain that.
    if name.contains('/') {
        let reason = "it has letters that no host has".into();
        return Err(ConnectError::BadAddress { address: Arc::clone(name), reason });
    }
    let (sender, found) = oneshot::channel();
    let host = Arc::clone(name);
    let look_up = move || sender.send(host.to_socket_addrs().map(Vec::from_iter));
    let found = match threads::start("ringlog-resolver", look_up) {
        Ok(()) => found.await.unwrap_or_else(|| Err(io::ErrorKind::Other.into())),
        Err(error) => Err(error),
    };
    found.map_err(|error| match error.kind() {
        // The text is not of the form HOST:PORT.
        io::ErrorKind::InvalidInput => {
            ConnectError::BadAddress { address: Arc::clone(name), reason: error.to_string().into() }
        }
        _ => unknown_host(name, &error.to_string()),
    })
}

fn unknown_host(name: &Arc<str>, reason: &str) -> ConnectError {
    ConnectError::UnknownHost { address: Arc::clone(name), reason: Arc::from(reason) }
}
