//! What a core counts for metrics while it serves clients. Only its own thread uses the counters; the admin
//! port gets copies.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::AddAssign;
use std::time::Duration;

use ringlog_protocol::Ack;
use ringlog_reactor::Latencies;

use crate::config::PROTOCOLS;

/// A port for clients: for Ringlog's own protocol, or for one in [`PROTOCOLS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listener(usize);

impl Listener {
    /// The listener of Ringlog's own protocol.
    pub const NATIVE: Listener = Listener(0);
    /// The number of listeners.
    pub const COUNT: usize = 1 + PROTOCOLS.len();

    /// All listeners, in the order of their indexes.
    pub fn all() -> [Listener; Listener::COUNT] {
        std::array::from_fn(Listener)
    }

    /// The listener of the protocol with this name.
    pub const fn named(name: &str) -> Listener {
        let mut row = 0;
        while !PROTOCOLS[row].name.eq_ignore_ascii_case(name) {
            row += 1;
        }
        Listener(1 + row)
    }

    /// The listener's index in a table.
    #[inline]
    pub fn index(self) -> usize {
        self.0
    }

    /// The listener's name in labels.
    pub fn name(self) -> &'static str {
        self.0.checked_sub(1).map_or("native", |row| PROTOCOLS[row].name)
    }
}

/// A kind of request in one protocol. `Protocol` is a type of that protocol's crate, which may thus implement
/// this for the kinds of another crate.
pub trait RequestKind<Protocol>: Copy + Debug {
    /// Where the request kind arrives.
    const LISTENER: Listener;
    /// The request kind's number in the protocol.
    fn number(self) -> u8;
}

/// The requests of one kind.
#[derive(Clone, Debug, Default)]
pub struct Requests {
    /// The name of the kind.
    pub name: String,
    /// How many have arrived.
    pub count: u64,
    /// The times from the arrival of a request to its reply.
    pub latencies: Latencies,
    /// The number of failures, by the protocol's name for the error.
    pub errors: BTreeMap<String, u64>,
}

/// What clients have written to a topic and read from it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    pub appended_records: u64,
    pub appended_bytes: u64,
    pub read_bytes: u64,
}

/// The bytes of requests and replies, without those of TLS.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transferred {
    pub received: u64,
    pub sent: u64,
}

impl AddAssign for Transferred {
    #[inline]
    fn add_assign(&mut self, more: Transferred) {
        (self.received, self.sent) = (self.received + more.received, self.sent + more.sent);
    }
}

/// What a core counts for metrics while it serves clients.
#[derive(Debug, Default)]
pub struct Meters {
    /// The requests, by listener and by the number of their kind.
    requests: RefCell<[Vec<Option<Box<Requests>>>; Listener::COUNT]>,
    /// The traffic, by topic id.
    topics: RefCell<BTreeMap<u64, Traffic>>,
    /// The latencies from an append to its commit in memory, and to its commit on disk.
    acks: RefCell<[Latencies; 2]>,
}

impl Meters {
    #[inline]
    fn of<P, K: RequestKind<P>>(&self, kind: K, change: impl FnOnce(&mut Requests)) {
        let (all, number) =
            (&mut self.requests.borrow_mut()[K::LISTENER.index()], usize::from(kind.number()));
        if all.len() <= number {
            all.resize_with(number + 1, || None);
        }
        let new = || Box::new(Requests { name: format!("{kind:?}"), ..Requests::default() });
        change(all[number].get_or_insert_with(new));
    }

    /// Counts a request that has arrived.
    pub fn requested<P>(&self, kind: impl RequestKind<P>) {
        self.of(kind, |requests| requests.count += 1);
    }

    /// Records the latency of a request whose reply is in the outbox.
    #[inline]
    pub fn replied<P>(&self, kind: impl RequestKind<P>, after: Duration) {
        self.of(kind, |requests| requests.latencies.record(after));
    }

    /// Counts the refusal of a request, or of one partition in it.
    pub fn failed<P>(&self, kind: impl RequestKind<P>, error: impl Debug) {
        self.of(kind, |requests| *requests.errors.entry(format!("{error:?}")).or_default() += 1);
    }

    /// Counts a batch that this node has appended as the leader.
    #[inline]
    pub fn appended(&self, topic: u64, records: u64, bytes: usize) {
        let mut topics = self.topics.borrow_mut();
        let traffic = topics.entry(topic).or_default();
        traffic.appended_records += records;
        traffic.appended_bytes += bytes as u64;
    }

    /// Counts batches that are sent to a client.
    #[inline]
    pub fn read(&self, topic: u64, bytes: usize) {
        self.topics.borrow_mut().entry(topic).or_default().read_bytes += bytes as u64;
    }

    /// Records the latency of a batch that is committed at its ack level.
    #[inline]
    pub fn acked(&self, ack: Ack, after: Duration) {
        self.acks.borrow_mut()[usize::from(ack == Ack::Disk)].record(after);
    }

    /// The requests of each kind that has arrived.
    pub fn requests(&self, listener: Listener) -> Vec<Requests> {
        self.requests.borrow()[listener.index()].iter().flatten().map(|one| Requests::clone(one)).collect()
    }

    /// The latencies of commits in memory and on disk.
    pub fn acks(&self) -> [Latencies; 2] {
        *self.acks.borrow()
    }

    /// The traffic by the id of the topic.
    pub fn traffic(&self) -> BTreeMap<u64, Traffic> {
        self.topics.borrow().clone()
    }

    /// Removes the counters of a deleted topic.
    pub fn forget(&self, topic: u64) {
        self.topics.borrow_mut().remove(&topic);
    }
}
