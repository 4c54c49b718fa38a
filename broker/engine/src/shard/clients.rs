//! The clients of a core, whatever protocol they speak.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::cores::ConnectionId;
use ringlog_broker_base::limits::{DRAIN_WITHIN, SENT_AWAY_WITHIN};
use ringlog_broker_base::meters::{Listener, Transferred};
use ringlog_broker_base::net::client::Client;
use ringlog_reactor::{boxed, now, sleep, spawn, timeout};

use crate::shard::state::Shard;

/// The clients of a core, whatever protocol they speak.
pub struct Clients {
    shard: Rc<Shard>,
    next: Cell<u64>,
    connected: RefCell<BTreeMap<u64, Rc<dyn Client>>>,
    /// The bytes of the clients that have disconnected, by listener.
    departed: RefCell<[Transferred; Listener::COUNT]>,
    is_sending_away: Cell<bool>,
}

impl Clients {
    /// Creates an empty set of clients.
    pub fn new(shard: &Rc<Shard>) -> Rc<Clients> {
        Rc::new(Clients {
            shard: Rc::clone(shard),
            next: Cell::new(0),
            connected: RefCell::default(),
            departed: RefCell::default(),
            is_sending_away: Cell::new(false),
        })
    }

    /// Serves a client until it has disconnected. `begin` returns the client and the future that serves it.
    /// `version` is as in [`ConnectionId`].
    pub fn serve<F: Future<Output = ()> + 'static>(
        self: &Rc<Self>,
        version: u16,
        begin: impl FnOnce(ConnectionId) -> (Rc<dyn Client>, F),
    ) {
        let number = self.next.replace(self.next.get() + 1);
        let (client, serving) = begin(ConnectionId { home: self.shard.index(), number, version });
        self.connected.borrow_mut().insert(number, client);
        // Without the box, the task would have memory for the future twice.
        let (this, serving) = (Rc::clone(self), Box::pin(serving));
        spawn(async move {
            serving.await;
            let client = this.connected.borrow_mut().remove(&number).expect("it was inserted");
            this.departed.borrow_mut()[client.listener().index()] += client.stream().transferred();
            this.shard.cores().connections().remove();
        })
        .detach();
    }

    /// A client of this core, if it is still connected.
    pub fn get<C: Client>(&self, id: ConnectionId) -> Option<Rc<C>> {
        let client: Rc<dyn Any> = self.connected.borrow().get(&id.number)?.clone();
        client.downcast().ok()
    }

    /// The shard of this core.
    pub fn shard(&self) -> &Shard {
        &self.shard
    }

    /// The clients that are connected now.
    pub fn connected(&self) -> Vec<Rc<dyn Client>> {
        self.connected.borrow().values().cloned().collect()
    }

    /// The bytes of the clients that have disconnected, by listener.
    pub fn departed(&self) -> [Transferred; Listener::COUNT] {
        *self.departed.borrow()
    }

    /// Disconnects the clients that need a running node to close: those of gateways, whose sessions are
    /// records.
    #[boxed]
    pub async fn send_away(&self) {
        self.is_sending_away.set(true);
        let until = now() + SENT_AWAY_WITHIN;
        while self.connected().iter().filter(|client| client.send_away()).count() > 0 && now() < until {
            sleep(SENT_AWAY_WITHIN / 100).await;
        }
    }

    /// Whether [`Clients::send_away`] has begun.
    pub fn is_sending_away(&self) -> bool {
        self.is_sending_away.get()
    }

    /// Sends the replies that are due, and disconnects all clients.
    #[boxed]
    pub async fn disconnect(&self) {
        let clients = self.connected();
        let drained = async {
            for client in &clients {
                client.outbox().drained().await;
            }
        };
        let _ = timeout(DRAIN_WITHIN, drained).await;
        clients.iter().for_each(|client| client.close());
    }
}
