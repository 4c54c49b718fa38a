//! The session of a client that is connected to this node.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_client::Job;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{Instant, Notify, Task};

use crate::mqtt::codec::{Fault, Kind, Packet, Version};
use crate::mqtt::entry::{Entry, Source, State, Subscription};
use crate::mqtt::hub::Hub;
use crate::mqtt::inbox::{Inbox, Place};
use crate::mqtt::sessions::Hold;
use crate::sending::Sending;
use crate::state::Gateway;
use crate::wire::Wire;

/// The state of MQTT on its core.
pub struct Server {
    pub gateway: Rc<Gateway>,
    /// `None` until the topics are read.
    pub hub: RefCell<Option<Rc<Hub>>>,
    pub has_hub: Notify,
    /// The sessions of the connected clients, by connection number.
    pub connected: RefCell<BTreeMap<u64, Rc<Session>>>,
}

impl Server {
    pub fn new(gateway: Rc<Gateway>) -> Rc<Server> {
        Rc::new(Server {
            gateway,
            hub: RefCell::default(),
            has_hub: Notify::new(),
            connected: RefCell::default(),
        })
    }

    pub async fn hub(&self) -> Rc<Hub> {
        loop {
            if let Some(hub) = self.hub.borrow().clone() {
                return hub;
            }
            self.has_hub.notified().await;
        }
    }
}

/// A message that the client has not acknowledged.
pub struct Open {
    pub source: Source,
    /// The QoS with which this connection has sent the message. 0: only an earlier connection has sent it.
    pub qos: u8,
    pub job: Option<Box<Job>>,
}

/// A packet whose answer waits for stable storage, or for earlier answers.
pub struct Due {
    /// The kind of the answer, or [`Kind::Publish`] for none.
    pub answer: Kind,
    pub id: u16,
    pub code: u8,
    pub arrived: Instant,
}

/// The retained messages that a new subscription has still to get.
pub struct Search {
    pub filter: String,
    pub subscription: Rc<Subscription>,
    /// The last topic that was compared with the filter.
    pub after: Option<String>,
}

/// What a client accepts.
#[derive(Clone, Copy)]
pub struct Terms {
    pub version: Version,
    pub most_open: usize,
    pub most_bytes: usize,
}

pub struct Session {
    pub hub: Rc<Hub>,
    pub wire: Rc<Wire>,
    pub terms: Terms,
    pub hold: Rc<Hold>,
    pub inbox: Rc<Inbox>,
    /// The entry without its state, which is in the other fields.
    pub entry: RefCell<Entry>,
    /// The subscriptions by filter. A shared subscription also has its workers.
    pub subscriptions: RefCell<BTreeMap<String, Subscribed>>,
    pub searches: RefCell<Vec<Search>>,
    /// The unacknowledged messages, by packet id.
    pub open: RefCell<BTreeMap<u16, Open>>,
    /// How many of the open messages this connection has sent.
    pub in_flight: Cell<usize>,
    /// The packet ids of the client's messages with QoS 2 that it has not released, and whether each is
    /// stored.
    pub received: RefCell<BTreeMap<u16, bool>>,
    pub sending: Sending<Due>,
    /// The client gets no messages now, because a SUBACK must come first.
    pub is_paused: Cell<bool>,
    /// The client has got or acknowledged messages since the session was stored.
    pub has_moved: Cell<bool>,
}

pub struct Subscribed {
    pub subscription: Rc<Subscription>,
    #[expect(dead_code, reason = "they end when they are dropped")]
    pub workers: Vec<Task<()>>,
}

impl Session {
    pub fn send(&self, packet: &Packet) {
        self.wire.send(|to| packet.write(to, self.terms.version));
    }

    /// Whether the session stays after its connection.
    pub fn is_persistent(&self) -> bool {
        self.entry.borrow().expiry_seconds > 0
    }

    /// Whether no record with a QoS above 0 waits for the client, or for its acknowledgement.
    pub fn is_idle(&self) -> bool {
        let mut is_idle = self.inbox.is_live()
            && self.searches.borrow().is_empty()
            && self.open.borrow().values().all(|open| open.source == Source::Share);
        self.inbox.visit(|pending| is_idle &= pending.qos == 0 || pending.source == Source::Share);
        is_idle
    }

    /// For each lane, the first record that was not sent.
    fn next(&self) -> Vec<i64> {
        let feed = &self.hub.feed;
        let offset = |(place, live): (&Cell<Place>, i64)| match place.get() {
            Place::Live => live,
            Place::Parked(offset) | Place::Waiting(offset) | Place::Replaying(offset) => offset,
        };
        let mut next = Vec::from_iter(self.inbox.places.iter().zip(feed.live()).map(offset));
        self.inbox.visit(|pending| {
            if let Source::Log(topic, partition, offset) = pending.source {
                let lane = feed
                    .lanes
                    .iter()
                    .position(|lane| (lane.log.topic_id, lane.log.partition) == (topic, partition));
                next[lane.expect("its pending messages are from this feed")] = offset;
            }
        });
        // A replay of the open messages begins earlier, and must not move these offsets back.
        let earlier = self.inbox.resumed.borrow();
        next.iter_mut()
            .zip(earlier.iter().flat_map(|resumed| &resumed.next))
            .for_each(|(own, earlier)| *own = *earlier.max(own));
        next
    }

    /// The entry of the session as it is now. If the session ends with its connection, other nodes need only
    /// its filters.
    pub fn snapshot(&self) -> Entry {
        let subscriptions: BTreeMap<_, _> = self
            .subscriptions
            .borrow()
            .iter()
            .map(|(filter, one)| (filter.clone(), Subscription::clone(&one.subscription)))
            .collect_cold();
        let mut state = State { subscriptions, ..State::default() };
        if self.is_persistent() {
            let open = self.open.borrow();
            state.open = open
                .iter()
                .filter(|(_, open)| open.source != Source::Share)
                .map(|(id, open)| (*id, open.source.clone()))
                .collect_cold();
            state.received = self
                .received
                .borrow()
                .iter()
                .filter(|(_, is_stored)| **is_stored)
                .map(|(id, _)| *id)
                .collect();
            state.searches = self
                .searches
                .borrow()
                .iter()
                .map(|search| (search.filter.clone(), search.after.clone()))
                .collect_cold();
            (state.next, state.is_idle) = (self.hub.feed.positions(self.next()), self.is_idle());
        }
        Entry { epoch: self.hold.epoch.get(), state: Some(state), ..self.entry.borrow().clone() }
    }

    /// Stores the session as it is now. It fails if another connection has taken the session.
    pub async fn store(&self) -> Result<(), Fault> {
        let entry = Box::new(self.snapshot());
        self.has_moved.set(false);
        let stored = self.hub.sessions.store(&self.hub.gateway, &self.hold, &entry).await;
        stored.inspect_err(|_| self.has_moved.set(true))
    }
}
