//! The ports for clients that do not speak Ringlog's own protocol. Each protocol of
//! `config/protocols.rs` has a row.

use std::any::Any;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;

use ringlog_broker_base::config::{BrokerConfig, KAFKA, Protocol};
use ringlog_broker_base::cores::call::Offers;
use ringlog_broker_base::limits::HANDSHAKE_WITHIN;
use ringlog_broker_base::meters;
use ringlog_broker_base::net::ports::secure_client;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_kafka as kafka;
use ringlog_reactor::net::Listener;
use ringlog_reactor::{Task, spawn, timeout};

use super::acceptor::{Acceptor, accept_each};
use super::errors::StartError;
use super::listen::listen;

type LoggingIn<'a> = Pin<Box<dyn Future<Output = Option<Caller>> + 'a>>;

/// A protocol.
struct Row {
    /// The name of its [`Protocol`].
    name: &'static str,
    /// Authenticates a client on shard 0, if the port requires it. Returns `None` if that fails.
    log_in: for<'a> fn(&'a Stream, &'a Security, Caller) -> LoggingIn<'a>,
    /// Creates the protocol's state for one core. Handlers look it up by its type.
    state: fn(&Offers, &BrokerConfig) -> Rc<dyn Any>,
    /// Serves a client on its core.
    serve: fn(&Offers, Stream, Caller),
}

const ROWS: &[Row] =
    &[Row { name: KAFKA.name, log_in: kafka::log_in, state: kafka::state, serve: kafka::serve }];

/// Adds the state of each protocol to what a core offers.
pub(super) fn add_state(offers: &mut Offers, config: &BrokerConfig) {
    ringlog_broker_native::add_state(offers);
    ROWS.iter().for_each(|row| offers.add((row.state)(offers, config)));
}

/// The open ports.
pub(super) struct Listeners(Vec<(&'static Protocol, Rc<Listener>)>);

impl Listeners {
    /// Listens for the clients of all protocols.
    pub async fn open(config: &BrokerConfig) -> Result<Listeners, StartError> {
        let mut all = Vec::new();
        for port in config.ports() {
            let (address, &Protocol { name, title, flag, .. }) = (port.address, port.protocol);
            match listen(address).await {
                Ok(listener) => all.push((port.protocol, Rc::new(listener))),
                Err(source) if port.is_optional => tracing::warn!(
                    "no port for clients of {title}: {address} is not free ({}); choose one with --{flag} HOST:PORT",
                    // The kind says "address in use". Scripts that wait for "ready" would find it in
                    // "already".
                    source.kind()
                ),
                Err(source) if name == KAFKA.name => {
                    return Err(StartError::ListenForKafka { address, source });
                }
                Err(source) => return Err(StartError::ListenForClients { port, source }),
            }
        }
        Ok(Listeners(all))
    }

    /// All ports.
    pub fn all(&self) -> impl Iterator<Item = &Rc<Listener>> {
        self.0.iter().map(|(_, listener)| listener)
    }

    /// The protocols that have a port, and its address.
    pub fn addresses(&self) -> impl Iterator<Item = (&'static Protocol, SocketAddr)> {
        self.0.iter().map(|(protocol, listener)| (*protocol, listener.local_addr()))
    }

    /// Accepts clients until the tasks are dropped, and distributes them over the cores.
    pub fn accept(&self, acceptor: &Rc<Acceptor>) -> Vec<Task<()>> {
        let accept = |(protocol, listener): (&'static Protocol, Rc<Listener>)| {
            let row = ROWS.iter().find(|row| row.name == protocol.name).expect("each protocol has a row");
            let mut turns = (0..acceptor.cores.count()).cycle();
            let (acceptor, shared) = (Rc::clone(acceptor), Rc::clone(acceptor));
            let introduce = move |stream| {
                let core = turns.next().expect("a node has a shard");
                row.introduce(protocol, stream, core, Rc::clone(&acceptor))
            };
            spawn(async move { accept_each(&listener, &shared.handshakes, introduce).await })
        };
        self.0.iter().cloned().map(accept).collect()
    }
}

impl Row {
    /// The protocol may have no error for a client that is refused. It tries again when its connection is
    /// closed.
    async fn introduce(
        &'static self,
        protocol: &Protocol,
        mut stream: Stream,
        core: u32,
        acceptor: Rc<Acceptor>,
    ) {
        let security = &acceptor.security;
        let Ok(mut caller) = secure_client(&mut stream, (protocol.tls)(security.config()), security).await
        else {
            return;
        };
        if security.needs_login(&caller) {
            let Ok(Some(known)) = timeout(HANDSHAKE_WITHIN, (self.log_in)(&stream, security, caller)).await
            else {
                return;
            };
            caller = known;
        }
        if let Err(why) = acceptor.count_client(meters::Listener::named(self.name), &mut stream) {
            return security.unserved.note("a client", stream.peer_addr().ip(), &why);
        }
        acceptor.pass_on(core, stream, move |offers, stream| (self.serve)(offers, stream, caller));
    }
}
