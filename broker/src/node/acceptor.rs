//! Accepts connections on shard 0, and passes each client to its core after the handshake.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ringlog_broker_base::config::{ListenerConfig, Mode};
use ringlog_broker_base::cores::call::Offers;
use ringlog_broker_base::cores::{CoreMessage, Cores};
use ringlog_broker_base::limits::{HANDSHAKE_WITHIN, MAX_CONNECTIONS, MAX_CONNECTIONS_PER_ADDRESS};
use ringlog_broker_base::meters;
use ringlog_broker_base::net::ports::secure_client;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_native::{handshake, login, serve};
use ringlog_protocol::ErrorCode;
use ringlog_reactor::net::Listener;
use ringlog_reactor::{Task, sleep, spawn, timeout, yield_now};

use super::listeners::OpenPort;
use super::protocols::{Row, row_of};
use crate::node::descriptors::Share;

/// Pause after a failed accept.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// What the ports for clients share.
pub(super) struct Acceptor {
    /// The number of this node.
    node: u32,
    /// The cores.
    cores: Cores,
    /// Those of all ports.
    handshakes: Handshakes,
    /// The most clients after their handshake.
    most: usize,
    /// That of shard 0.
    security: Rc<Security>,
    /// Gets the next client whose protocol chooses no core.
    next_core: Cell<u32>,
}

impl Acceptor {
    /// For as many clients as there are descriptors.
    pub fn new(node: u32, cores: &Cores, share: Share, security: &Rc<Security>) -> Rc<Acceptor> {
        let (cores, security, handshakes) =
            (cores.clone(), Rc::clone(security), Handshakes::new(share.handshakes));
        Rc::new(Acceptor {
            node,
            cores,
            handshakes,
            most: share.connections,
            security,
            next_core: Cell::new(0),
        })
    }

    /// Accepts clients on all ports, until the tasks are dropped.
    pub fn accept(self: &Rc<Self>, ports: &Rc<[OpenPort]>) -> Vec<Task<()>> {
        let accept = |at: usize| {
            let (this, ports) = (Rc::clone(self), Rc::clone(ports));
            spawn(async move {
                let OpenPort { socket, listener } = &ports[at];
                let introduce = |stream| Rc::clone(&this).introduce(Arc::clone(listener), stream);
                accept_each(socket, &this.handshakes, introduce).await;
            })
        };
        (0..ports.len()).map(accept).collect()
    }

    async fn introduce(self: Rc<Self>, listener: Arc<ListenerConfig>, stream: Stream) {
        match row_of(listener.protocol) {
            None => self.introduce_native(&listener, stream).await,
            Some(row) => self.introduce_other(row, &listener, stream).await,
        }
    }

    /// The protocol may have no error for a client that is refused. It tries again when its connection is
    /// closed.
    async fn introduce_other(&self, row: &'static Row, listener: &Arc<ListenerConfig>, mut stream: Stream) {
        let (security, core) = (&self.security, self.next_core.get());
        self.next_core.set((core + 1) % self.cores.count());
        let Ok(mut caller) = secure_client(&mut stream, listener, security).await else { return };
        if caller.needs_login() {
            let Ok(Some(known)) = timeout(HANDSHAKE_WITHIN, (row.log_in)(&stream, security, caller)).await
            else {
                return;
            };
            caller = known;
        }
        if let Err(why) = self.count_client(meters::Listener::named(row.name), &caller, &mut stream) {
            return security.unserved.note("a client", caller.address, &why);
        }
        self.pass_on(core, stream, move |offers, stream| (row.serve)(offers, stream, caller));
    }

    async fn introduce_native(&self, listener: &Arc<ListenerConfig>, mut stream: Stream) {
        let Some(introduced) =
            handshake::receive(&mut stream, listener, self.cores.count(), &self.security).await
        else {
            return;
        };
        let welcome = handshake::welcome(&introduced, self.node, introduced.shard, self.cores.count());
        let Some(introduced) = login::admit(&stream, &self.security, introduced, welcome).await else {
            return;
        };
        match self.count_client(meters::Listener::NATIVE, &introduced.caller, &mut stream) {
            Ok(()) => self
                .pass_on(introduced.shard, stream, move |offers, stream| serve(offers, stream, &introduced)),
            Err(why) => handshake::refuse(&stream, introduced.request, (ErrorCode::Overloaded, why)).await,
        }
    }

    /// Counts a client before it moves to its core, because it has a descriptor on its way too.
    fn count_client(
        &self,
        listener: meters::Listener,
        caller: &Caller,
        stream: &mut Stream,
    ) -> Result<(), String> {
        self.make_room(caller, stream)
            .inspect_err(|_| self.security.counts.borrow_mut().refused[listener.index()] += 1)
    }

    fn make_room(&self, caller: &Caller, stream: &mut Stream) -> Result<(), String> {
        let (config, address) = (self.security.config(), caller.address);
        let usual = (caller.listener.authentication != Mode::Off).then_some(MAX_CONNECTIONS_PER_ADDRESS);
        if let Some(most) = config.max_connections_per_address.map(usize::from).or(usual)
            && !address.is_loopback()
        {
            let too_many =
                || format!("one address may have {most} connections (--max-connections-per-address)");
            stream.counted =
                Some(self.security.node().addresses.connect(address, most).ok_or_else(too_many)?);
        }
        let most = self.most;
        if self.cores.connections().fetch_add(1, Ordering::Relaxed) < most {
            return Ok(());
        }
        self.cores.connections().fetch_sub(1, Ordering::Relaxed);
        let because = if most == MAX_CONNECTIONS { "" } else { ", because of its limit of open files" };
        Err(format!("this broker serves {most} connections at a time{because}; try again later"))
    }

    /// Ends a handshake. From now on the client is not dropped for a newer one.
    fn pass_on(&self, core: u32, stream: Stream, serve: impl FnOnce(&Offers, Stream) + Send + 'static) {
        let (cores, parts) = (self.cores.clone(), stream.into_parts());
        let client = CoreMessage::Work(Box::new(move |offers| serve(offers, Stream::from_parts(parts))));
        spawn(async move { cores.send(core, client).await }).detach();
    }
}

/// The handshakes of some ports. If there are too many, the oldest one is dropped for a new one, so
/// connections that send nothing cannot keep out others.
pub struct Handshakes {
    running: RefCell<VecDeque<Task<()>>>,
    most: usize,
}

impl Handshakes {
    /// At most so many at a time.
    pub fn new(most: usize) -> Handshakes {
        Handshakes { running: RefCell::default(), most }
    }

    async fn begin(&self, handshake: impl Future<Output = ()> + 'static) {
        if self.running.borrow().len() >= self.most {
            // Those that wait for nothing end in their first turn.
            yield_now().await;
            self.running.borrow_mut().retain(|handshake| !handshake.is_finished());
        }
        let mut running = self.running.borrow_mut();
        if running.len() >= self.most {
            running.pop_front();
        }
        // In a box, because a finished task keeps the memory of its future.
        running.push_back(spawn(Box::pin(handshake)));
    }
}

impl Drop for Handshakes {
    /// Those that have begun still get their answer.
    fn drop(&mut self) {
        self.running.take().into_iter().for_each(Task::detach);
    }
}

/// Accepts connections forever, and begins a handshake for each.
pub async fn accept_each<F: Future<Output = ()> + 'static>(
    listener: &Listener,
    handshakes: &Handshakes,
    mut handshake: impl FnMut(Stream) -> F,
) {
    let mut complained = false;
    loop {
        match listener.accept().await {
            Ok((socket, _)) => {
                complained = false;
                handshakes.begin(handshake(socket.into())).await;
            }
            // The listener skips connections that failed themselves. Other errors last: descriptors or memory
            // are exhausted, or a firewall rule forbids it.
            Err(error) => {
                if !complained {
                    tracing::warn!(
                        %error,
                        "cannot accept a connection; it is tried again (for `Too many open files`, raise that limit)"
                    );
                    complained = true;
                }
                sleep(ACCEPT_AGAIN_AFTER).await;
            }
        }
    }
}
