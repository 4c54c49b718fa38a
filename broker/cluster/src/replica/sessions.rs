//! The sessions of one shard with other nodes, and the shards that it must connect to.

use std::cell::{Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::limits::HELD_BACK_FOR;
use ringlog_reactor::{Notified, Notify};
use ringlog_replication::quorum::voter::NodeId;

use super::session::Session;

/// Another node, and one of its shards.
type PeerShard = (NodeId, u32);

/// The sessions of one shard, in both directions.
#[derive(Default)]
pub(super) struct Sessions {
    /// The sessions that this shard has opened.
    outbound: RefCell<BTreeMap<PeerShard, Rc<Session>>>,
    /// The sessions that other nodes have opened, the oldest first.
    inbound: RefCell<Vec<Rc<Session>>>,
    /// The shards that this one has followed or asked. The dialer connects to them again after a failure.
    needed: RefCell<BTreeSet<PeerShard>>,
    more_needed: Notify,
    /// The duration of the shortest handshake with each node.
    round_trips: RefCell<BTreeMap<NodeId, Duration>>,
}

impl Sessions {
    /// The session that this shard has opened to another one, unless it has ended.
    #[inline]
    pub(super) fn to(&self, shard: PeerShard) -> Option<Rc<Session>> {
        self.outbound.borrow().get(&shard).filter(|session| !session.has_ended()).cloned()
    }

    pub(super) fn add_outbound(&self, to: PeerShard, session: &Rc<Session>) {
        self.outbound.borrow_mut().insert(to, Rc::clone(session));
    }

    pub(super) fn add_inbound(&self, session: &Rc<Session>) {
        self.inbound.borrow_mut().push(Rc::clone(session));
    }

    /// Removes a session of either direction. If this shard has opened it, returns the shard at its other
    /// end.
    pub(super) fn remove(&self, session: &Rc<Session>) -> Option<PeerShard> {
        let opened = self.outbound.borrow_mut().extract_if(.., |_, known| Rc::ptr_eq(known, session)).next();
        self.inbound.borrow_mut().retain(|known| !Rc::ptr_eq(known, session));
        opened.map(|(to, _)| to)
    }

    /// The sessions that other nodes have opened, the oldest first.
    pub(super) fn inbound(&self) -> Ref<'_, Vec<Rc<Session>>> {
        self.inbound.borrow()
    }

    /// Ends some of the sessions that other nodes have opened. The task that serves a session removes it.
    pub(super) fn end_inbound(&self, must_end: impl Fn(&Session) -> bool) {
        self.inbound.borrow().iter().filter(|session| must_end(session)).for_each(|session| session.end());
    }

    /// The other node of each session.
    pub(super) fn peers(&self) -> Vec<NodeId> {
        let outbound = self.outbound.borrow();
        let inbound = self.inbound.borrow();
        outbound.values().chain(&*inbound).map(|session| session.peer.node).collect()
    }

    /// Adds a shard to connect to. A new one wakes the dialer, because producers wait until the followers of
    /// a new leader are attached.
    pub(super) fn need(&self, shard: PeerShard) {
        if self.needed.borrow_mut().insert(shard) {
            self.more_needed.notify_all();
        }
    }

    /// Notified when there is one more shard to connect to.
    pub(super) fn more_needed(&self) -> Notified {
        self.more_needed.notified()
    }

    /// Forgets the needed shards that do not exist any more, and returns the others.
    pub(super) fn retain_needed(&self, exists: impl Fn(&PeerShard) -> bool) -> Vec<PeerShard> {
        let mut needed = self.needed.borrow_mut();
        needed.retain(exists);
        needed.iter().copied().collect()
    }

    /// Notes the duration of a handshake. The shortest one counts, and at most [`HELD_BACK_FOR`].
    pub(super) fn note_round_trip(&self, node: NodeId, took: Duration) {
        let mut known = self.round_trips.borrow_mut();
        let shortest = known.entry(node).or_insert(took);
        *shortest = took.min(*shortest).min(HELD_BACK_FOR);
    }

    /// The round trip to the farthest node that this shard has connected to.
    pub(super) fn longest_round_trip(&self) -> Duration {
        self.round_trips.borrow().values().copied().max().unwrap_or_default()
    }
}
