//! Requests of a client of this core that are on their way to other cores.
//!
//! Invariant: together they have at most `FORWARD_BYTES`, unless there is only one.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::cores::forwarding::Message;
use ringlog_broker_base::cores::{ConnectionId, Cores};
use ringlog_broker_base::limits::FORWARD_BYTES;
use ringlog_broker_base::net::reassembly_budget::ReassemblyPermit;
use ringlog_broker_base::security::caller::Caller;
use ringlog_reactor::Notify;

/// Requests of a client of this core that are on their way to other cores.
pub struct Forwarding {
    from: ConnectionId,
    caller: Arc<Caller>,
    /// The requests in flight, by number: the size of each, and the memory permit of a large one.
    under_way: RefCell<BTreeMap<u64, (usize, Option<ReassemblyPermit>)>>,
    next: Cell<u64>,
    handled: Notify,
    ended: Cell<bool>,
    /// Cores that have a session for this client.
    linked: RefCell<BTreeSet<u32>>,
}

impl Forwarding {
    /// Creates the state for a client with no requests in flight.
    pub fn new(from: ConnectionId, caller: Arc<Caller>) -> Forwarding {
        Forwarding {
            from,
            caller,
            under_way: RefCell::default(),
            next: Cell::new(0),
            handled: Notify::new(),
            ended: Cell::new(false),
            linked: RefCell::default(),
        }
    }

    /// Sends a request to the core that must handle it. Waits until there is room.
    pub async fn forward(&self, cores: &Cores, to: u32, frame: Bytes, permit: Option<ReassemblyPermit>) {
        self.wait_for_room(frame.len()).await;
        let number = self.next.get();
        self.next.set(number + 1);
        self.under_way.borrow_mut().insert(number, (frame.len(), permit));
        self.linked.borrow_mut().insert(to);
        cores
            .forward(to, Message::Forward { from: self.from, caller: self.caller.clone(), number, frame })
            .await;
    }

    /// Waits until a request of this size may be sent, or the connection has ended.
    pub async fn wait_for_room(&self, bytes: usize) {
        while !self.has_room(bytes) && !self.ended.get() {
            self.handled.notified().await;
        }
    }

    fn has_room(&self, more: usize) -> bool {
        let under_way = self.under_way.borrow();
        let bytes: usize = under_way.values().map(|(bytes, _)| bytes).sum();
        bytes == 0 || bytes + more <= FORWARD_BYTES
    }

    /// Another core has handled a request.
    ///
    /// # Panics
    /// If there is no such request.
    #[inline]
    pub fn handled(&self, number: u64) {
        let handled = self.under_way.borrow_mut().remove(&number);
        assert!(handled.is_some(), "a request is handled once");
        self.handled.notify_all();
    }

    /// The client has disconnected: ends all waiting for room.
    pub fn end(&self) {
        self.ended.set(true);
        self.handled.notify_all();
    }

    /// Ends the client's sessions on other cores.
    pub async fn close_sessions(&self, cores: &Cores) {
        for core in self.linked.take() {
            cores.forward(core, Message::ClientGone(self.from)).await;
        }
    }
}
