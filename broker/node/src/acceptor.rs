//! Accepts connections on shard 0, and passes each client to its core after the handshake.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::config::{ListenerConfig, Mode};
use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::limits::{
    HANDSHAKE_WITHIN, INNER_CONNECTIONS_KEPT, MAX_CONNECTIONS, MAX_CONNECTIONS_PER_ADDRESS,
    MAX_FURTHER_HANDSHAKES, REFUSED_WITHIN, connections_for,
};
use ringlog_broker_base::meters;
use ringlog_broker_base::net::ports::{identify, secure_client};
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_gateway::handshake::Accepted;
use ringlog_broker_native::{handshake, login, serve};
use ringlog_protocol::ErrorCode;
use ringlog_reactor::{Task, spawn, timeout};

use super::handshakes::Handshakes;
use super::listeners::OpenPort;
use super::protocols::{Row, row_of};
use crate::descriptors::Share;

/// What the ports for clients share.
pub(crate) struct Acceptor {
    /// The number of this node.
    node: u32,
    /// The cores.
    cores: Cores,
    /// The handshakes of all ports.
    handshakes: Handshakes,

    /// The security state of shard 0.
    security: Rc<Security>,
    /// The core for the next client whose protocol does not choose a core.
    next_core: Cell<u32>,
}

impl Acceptor {
    /// Creates an acceptor whose limits for clients follow from the share of descriptors.
    pub fn new(node: u32, cores: &Cores, share: Share, security: &Rc<Security>) -> Rc<Acceptor> {
        let connections = Arc::clone(cores.connections());
        connections.allow(share.connections);
        let handshakes =
            Handshakes::new(move || share.handshakes + connections.unused().min(MAX_FURTHER_HANDSHAKES));
        let (cores, security) = (cores.clone(), Rc::clone(security));
        Rc::new(Acceptor { node, cores, handshakes, security, next_core: Cell::new(0) })
    }

    /// Accepts clients on all ports, until the tasks are dropped.
    pub fn accept(self: &Rc<Self>, ports: &Rc<[OpenPort]>) -> Vec<Task<()>> {
        let accept = |at: usize| {
            let (this, ports) = (Rc::clone(self), Rc::clone(ports));
            spawn(async move {
                let OpenPort { socket, listener } = &ports[at];
                let introduce = |stream| Rc::clone(&this).introduce(Arc::clone(listener), stream);
                this.handshakes.accept_each(socket, introduce).await;
            })
        };
        (0..ports.len()).map(accept).collect()
    }

    async fn introduce(self: Rc<Self>, listener: Arc<ListenerConfig>, mut stream: Stream) {
        let Some(caller) = identify(&mut stream, &listener, &self.security).await else { return };
        match (self.count_address(&caller, &mut stream), row_of(listener.protocol)) {
            (Ok(()), None) => self.introduce_native(caller, stream).await,
            (Ok(()), Some(row)) => self.introduce_other(row, caller, stream).await,
            (Err(why), None) => {
                let refusing =
                    handshake::turn_away(stream, caller, &self.security, (ErrorCode::Overloaded, why));
                let _ = timeout(REFUSED_WITHIN, refusing).await;
            }
            (Err(_), Some(_)) => {}
        }
    }

    /// The protocol may have no error for a client that is refused. The client tries again when its
    /// connection is closed.
    async fn introduce_other(&self, row: &'static Row, caller: Caller, mut stream: Stream) {
        let (security, cores) = (&*self.security, &self.cores);
        let next = self.next_core.replace((self.next_core.get() + 1) % cores.count());
        let Ok(caller) = secure_client(&mut stream, caller, security).await else { return };
        let accepted = timeout(HANDSHAKE_WITHIN, (row.accept)(&stream, security, cores, caller)).await;
        let Ok(Some(Accepted { caller, serve })) = accepted else { return };
        if self.count_client(&caller, row.has_inner_client).is_ok() {
            let core = row.core.map_or(next, |choose| choose(cores.count()));
            cores.pass_on(core, stream, move |offers, stream| serve(offers, stream, caller));
        }
    }

    async fn introduce_native(&self, caller: Caller, mut stream: Stream) {
        let Some(introduced) =
            handshake::receive(&mut stream, caller, self.cores.count(), &self.security).await
        else {
            return;
        };
        let welcome = handshake::welcome(&introduced, self.node, introduced.shard, self.cores.count());
        let Some(introduced) = login::admit(&stream, &self.security, introduced, welcome).await else {
            return;
        };
        match self.count_client(&introduced.caller, false) {
            Ok(()) => self
                .cores
                .pass_on(introduced.shard, stream, move |offers, stream| serve(offers, stream, &introduced)),
            Err(why) => handshake::refuse(&stream, introduced.request, (ErrorCode::Overloaded, why)).await,
        }
    }

    fn for_all_shards(&self, limit: usize) -> usize {
        connections_for(limit, self.cores.count() as usize)
    }

    /// Counts a connection for its address from its first moment, so that unauthenticated connections count
    /// too.
    fn count_address(&self, caller: &Caller, stream: &mut Stream) -> Result<(), String> {
        let usual = (caller.listener.authentication != Mode::Off)
            .then(|| self.for_all_shards(MAX_CONNECTIONS_PER_ADDRESS));
        let most = self.security.config().max_connections_per_address.map(usize::from).or(usual);
        let Some(most) = most.filter(|_| !caller.is_local) else { return Ok(()) };
        stream.counted = self.security.node().addresses.connect(caller.address, most);
        match stream.counted {
            Some(_) => Ok(()),
            None => self.refuse(
                caller,
                format!("one address may have {most} connections (--max-connections-per-address)"),
            ),
        }
    }

    /// Counts a client before it moves to its core, because it already uses a descriptor during the move.
    fn count_client(&self, caller: &Caller, has_inner_client: bool) -> Result<(), String> {
        let (connections, cores) = (self.cores.connections(), self.cores.count() as usize);
        let most = connections.most();
        // Clients of gateways leave connections free for the inner clients, from each core to each core.
        let kept = if has_inner_client { (INNER_CONNECTIONS_KEPT * cores * cores).min(most / 4) } else { 0 };
        if connections.unused() > kept && connections.add() {
            return Ok(());
        }
        let wanted = self.security.node().config.max_connections.map(|wanted| wanted.get() as usize);
        let because = if most == wanted.unwrap_or(self.for_all_shards(MAX_CONNECTIONS)) {
            " (--max-connections)"
        } else {
            ", because of its limit of open files"
        };
        self.refuse(
            caller,
            format!("this broker serves {most} connections at a time{because}; try again later"),
        )
    }

    fn refuse(&self, caller: &Caller, why: String) -> Result<(), String> {
        let listener = row_of(caller.listener.protocol)
            .map_or(meters::Listener::NATIVE, |row| meters::Listener::named(row.name));
        self.security.counts.borrow_mut().refused[listener.index()] += 1;
        self.security.unserved.note("a client", caller.address, &why);
        self.security.audit.tried(caller, "connect", caller.listener.key(), Some(&why));
        Err(why)
    }
}
