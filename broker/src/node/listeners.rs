//! The ports for clients that do not speak Ringlog's own protocol. Each other protocol has a row.

use std::any::Any;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;

use ringlog_reactor::net::Listener;
use ringlog_reactor::{Task, spawn, timeout};

use super::acceptor::{Acceptor, accept_each};
use super::errors::StartError;
use super::listen::listen;
use crate::config::{BrokerConfig, Mode, SecurityConfig};
use crate::kafka;
use crate::kafka::connection::Connection as KafkaConnection;
use crate::limits::HANDSHAKE_WITHIN;
use crate::meters;
use crate::net::ports::secure_client;
use crate::net::stream::Stream;
use crate::peers::PeerMessage;
use crate::peers::call::Offers;
use crate::security::caller::Caller;
use crate::security::state::Security;
use crate::shard::clients::Clients;

type LoggingIn<'a> = Pin<Box<dyn Future<Output = Option<Caller>> + 'a>>;

/// A protocol.
struct Row {
    /// What its clients speak.
    name: &'static str,
    /// Its place in the metrics.
    listener: meters::Listener,
    /// The option with its address.
    option: &'static str,
    /// Where to listen. `None`: nowhere.
    port: fn(&BrokerConfig) -> Option<Port>,
    /// The error if that is not possible.
    failed: fn(SocketAddr, io::Error) -> StartError,
    /// Whether its clients use TLS.
    tls: fn(&SecurityConfig) -> Mode,
    /// The login of a client that must have one, on shard 0. `None`: it has failed.
    log_in: for<'a> fn(&'a Stream, &'a Security, Caller) -> LoggingIn<'a>,
    /// What it needs on each core. Others find that by its type.
    state: fn(&Offers, &BrokerConfig) -> Rc<dyn Any>,
    /// Serves a client on its core.
    serve: fn(&Offers, Stream, Caller),
}

/// Where to listen for the clients of a protocol.
struct Port {
    address: SocketAddr,
    /// Each core has a port of its own, from that of `address` on.
    is_per_core: bool,
    /// If the port is not free, the node starts without it.
    is_optional: bool,
}

const ROWS: &[Row] = &[Row {
    name: KAFKA,
    listener: meters::Listener::Kafka,
    option: "--kafka-listen",
    port: |config| {
        let kafka = config.kafka.as_ref()?;
        let (address, is_per_core) = (kafka.listen, kafka.port_per_core);
        Some(Port { address, is_per_core, is_optional: config.kafka_is_optional })
    },
    failed: |address, source| StartError::ListenForKafka { address, source },
    tls: SecurityConfig::kafka_tls,
    log_in: |stream, security, caller| {
        Box::pin(kafka::login::log_in(stream, security, caller, kafka::table::served()))
    },
    state: |offers, config| kafka::client::Core::new(offers, config, kafka::table::served()),
    serve: |offers, stream, caller| {
        let (clients, core): (Rc<Clients>, Rc<kafka::client::Core>) = (offers.get(), offers.get());
        clients.serve(0, |id| {
            let connection = KafkaConnection::new(id, stream, caller, core);
            (connection.clone(), connection.serve())
        });
    },
}];
const KAFKA: &str = "Kafka";

/// Adds the state of each protocol to what a core offers.
pub(super) fn add_state(offers: &mut Offers, config: &BrokerConfig) {
    ROWS.iter().for_each(|row| offers.add((row.state)(offers, config)));
}

/// The open ports.
pub(super) struct Listeners(Vec<(&'static Row, Vec<Rc<Listener>>)>);

impl Listeners {
    /// Listens for the clients of all protocols.
    pub async fn open(config: &BrokerConfig, cores: usize) -> Result<Listeners, StartError> {
        let mut all = Vec::new();
        for row in ROWS {
            let Some(port) = (row.port)(config) else { continue };
            match listen_on(&port, cores).await {
                Ok(listeners) => all.push((row, listeners)),
                Err((address, source)) if port.is_optional => tracing::warn!(
                    "no port for clients of {}: {address} is not free ({source}); choose one with {} HOST:PORT",
                    row.name,
                    row.option
                ),
                Err((address, source)) => return Err((row.failed)(address, source)),
            }
        }
        Ok(Listeners(all))
    }

    /// All ports.
    pub fn all(&self) -> impl Iterator<Item = &Rc<Listener>> {
        self.0.iter().flat_map(|(_, listeners)| listeners)
    }

    /// The addresses for clients of Kafka. If there are several, each is for one core.
    pub fn of_kafka(&self) -> Vec<SocketAddr> {
        let kafka = self.0.iter().filter(|(row, _)| row.name == KAFKA);
        kafka.flat_map(|(_, listeners)| listeners).map(|listener| listener.local_addr()).collect()
    }

    /// Accepts clients until the tasks are dropped, and distributes them over the cores.
    pub fn accept(&self, acceptor: &Rc<Acceptor>) -> Vec<Task<()>> {
        let mut tasks = Vec::new();
        for (row, listeners) in &self.0 {
            for (core, listener) in (0..).zip(listeners.clone()) {
                let mut cores =
                    if listeners.len() > 1 { core..core + 1 } else { 0..acceptor.peers.count() }.cycle();
                let (row, acceptor, shared) = (*row, Rc::clone(acceptor), Rc::clone(acceptor));
                let introduce = move |stream| {
                    row.introduce(stream, cores.next().expect("a node has a shard"), Rc::clone(&acceptor))
                };
                tasks.push(spawn(async move { accept_each(&listener, &shared.handshakes, introduce).await }));
            }
        }
        tasks
    }
}

impl Row {
    /// The protocol may have no error for a client that is refused. It tries again when its connection is
    /// closed.
    async fn introduce(&'static self, mut stream: Stream, core: u32, acceptor: Rc<Acceptor>) {
        let security = &acceptor.security;
        let Ok(mut caller) = secure_client(&mut stream, (self.tls)(security.config()), security).await else {
            return;
        };
        if security.needs_login(&caller) {
            let Ok(Some(known)) = timeout(HANDSHAKE_WITHIN, (self.log_in)(&stream, security, caller)).await
            else {
                return;
            };
            caller = known;
        }
        if let Err(why) = acceptor.count_client(self.listener, &mut stream) {
            return security.unserved.note("a client", stream.peer_addr().ip(), &why);
        }
        let parts = stream.into_parts();
        acceptor.pass_on(
            core,
            PeerMessage::Work(Box::new(move |offers| {
                (self.serve)(offers, Stream::from_parts(parts), caller)
            })),
        );
    }
}

/// Listens on one port, or on one for each core.
async fn listen_on(port: &Port, cores: usize) -> Result<Vec<Rc<Listener>>, (SocketAddr, io::Error)> {
    let mut listeners: Vec<Rc<Listener>> = Vec::new();
    for core in 0..if port.is_per_core { cores } else { 1 } {
        let mut address = port.address;
        if let Some(first) = listeners.first() {
            let next = u16::try_from(usize::from(first.local_addr().port()) + core);
            let none_left = |_| (address, io::Error::other(format!("there is no port for core {core}")));
            address.set_port(next.map_err(none_left)?);
        }
        listeners.push(Rc::new(listen(address).await.map_err(|error| (address, error))?));
    }
    Ok(listeners)
}
