//! The messages that wait for one client, and its place in each partition.
//!
//! Invariant: a record that does not fit is not dropped. The client stays at its offset, and gets it from the
//! log later. Tested by `a_slow_subscriber_gets_all_messages_in_their_order`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use ringlog_client::Job;
use ringlog_reactor::Notify;

use crate::mqtt::entry::Source;
use crate::mqtt::limits::{MAX_WAITING, MAX_WAITING_BYTES};
use crate::mqtt::message::Message;

/// Where a client is in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The client gets records as they arrive.
    Live,
    /// The inbox had no room for the record at this offset.
    Parked(i64),
    /// The client waits for a replay from this offset on.
    Waiting(i64),
    /// The client is in the replay that runs now, from this offset on.
    Replaying(i64),
}

/// A message that waits for one client.
pub struct Pending {
    pub message: Rc<Message>,
    pub source: Source,
    pub qos: u8,
    pub retain: bool,
    pub subscription_ids: Vec<u32>,
    /// The packet id with which an earlier connection has sent the message.
    pub sent_as: Option<u16>,
    /// The job, if the message comes from a shared subscription.
    pub job: Option<Job>,
}

/// What an inbox knows of the earlier connection, until it has caught up.
pub struct Resumed {
    /// For each lane, the first record that was not sent.
    pub next: Vec<i64>,
    /// For each lane, the first record after the client has reconnected.
    pub returned_at: Vec<i64>,
    /// The packet ids of the earlier records that the client has not acknowledged.
    pub open: BTreeMap<Source, u16>,
}

pub struct Inbox {
    /// The number of the client's connection.
    pub number: u64,
    pub client: Rc<str>,
    /// The client's position in each lane, by the number of the lane.
    pub places: Box<[Cell<Place>]>,
    pub resumed: RefCell<Option<Box<Resumed>>>,
    messages: RefCell<VecDeque<Pending>>,
    bytes: Cell<usize>,
    /// Notified when the client may have something to get.
    pub changed: Notify,
}

impl Inbox {
    pub fn new(number: u64, client: Rc<str>, lanes: usize) -> Rc<Inbox> {
        let places = vec![Cell::new(Place::Live); lanes].into();
        Rc::new(Inbox {
            number,
            client,
            places,
            resumed: Default::default(),
            messages: Default::default(),
            bytes: Default::default(),
            changed: Default::default(),
        })
    }

    pub fn is_full(&self) -> bool {
        self.messages.borrow().len() >= MAX_WAITING || self.bytes.get() >= MAX_WAITING_BYTES
    }

    /// Whether a replay for this inbox is worth its cost.
    pub fn is_half_empty(&self) -> bool {
        self.messages.borrow().len() <= MAX_WAITING / 2 && self.bytes.get() <= MAX_WAITING_BYTES / 2
    }

    pub fn is_live(&self) -> bool {
        self.places.iter().all(|place| place.get() == Place::Live)
    }

    pub fn push(&self, pending: Pending) {
        self.bytes.update(|bytes| bytes + pending.message.bytes());
        self.messages.borrow_mut().push_back(pending);
        self.changed.notify_all();
    }

    /// The first pending message, if the client can take it.
    pub fn pop_if(&self, can_take: impl FnOnce(&Pending) -> bool) -> Option<Pending> {
        let mut messages = self.messages.borrow_mut();
        if messages.is_empty() {
            // An idle client frees the memory of its list.
            messages.shrink_to_fit();
        }
        messages
            .pop_front_if(|first| can_take(first))
            .inspect(|pending| self.bytes.update(|bytes| bytes - pending.message.bytes()))
    }

    pub fn is_empty(&self) -> bool {
        self.messages.borrow().is_empty()
    }

    /// Visits the pending messages, the last one first.
    pub fn visit(&self, visit: impl FnMut(&Pending)) {
        self.messages.borrow().iter().rev().for_each(visit);
    }

    pub fn clear(&self) {
        self.messages.take();
        self.bytes.set(0);
    }
}
