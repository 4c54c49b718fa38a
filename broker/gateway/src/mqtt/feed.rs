//! Passes the records of the topics to the inboxes whose filters match. A *lane* is one of their partitions.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::config::MQTT;
use ringlog_broker_base::meters::{Listener, RequestKind};
use ringlog_client::ConsumedRecord;
use ringlog_reactor::Notify;

use crate::filters::{Filters, Syntax};
use crate::mqtt::codec::{Kind, Reason};
use crate::mqtt::entry::{Positions, Source, Subscription};
use crate::mqtt::inbox::{Inbox, Pending, Place};
use crate::mqtt::log::Log;
use crate::mqtt::message::{Message, topic_of};
use crate::state::Gateway;

pub const LISTENER: Listener = Listener::named(MQTT.name);

impl RequestKind<Feed> for Kind {
    const LISTENER: Listener = LISTENER;

    fn number(self) -> u8 {
        self as u8
    }
}

pub struct Lane {
    pub log: Log,
    /// The inboxes that wait for a replay, by their offsets and numbers.
    pub waiting: RefCell<BTreeMap<(i64, u64), Rc<Inbox>>>,
    pub has_waiting: Notify,
}

impl Lane {
    /// The offset that these positions have for this lane.
    pub fn offset_in(&self, positions: &Positions) -> Option<i64> {
        // A partition or a topic that was added later has only later records, so it is read from offset 0.
        match positions.get(&self.log.topic_id) {
            Some(all) => Some(all.get(self.log.partition as usize).copied().unwrap_or(0)),
            None => positions.last_key_value().filter(|(newest, _)| **newest < self.log.topic_id).map(|_| 0),
        }
    }
}

/// An inbox, and one of its subscriptions.
type Subscriber = (Rc<Inbox>, Rc<Subscription>);

pub struct Feed {
    gateway: Rc<Gateway>,
    pub lanes: Vec<Lane>,
    /// The subscriptions of all clients, by filter and by the number of the inbox.
    filters: RefCell<Filters<u64, Subscriber>>,
    /// How many inboxes are in the replay that runs now.
    pub replaying: Cell<usize>,
}

impl Feed {
    pub fn new(gateway: &Rc<Gateway>, logs: Vec<Log>) -> Feed {
        let lanes = logs
            .into_iter()
            .map(|log| Lane { log, waiting: RefCell::default(), has_waiting: Notify::new() })
            .collect();
        Feed {
            gateway: Rc::clone(gateway),
            lanes,
            filters: RefCell::new(Filters::new(Syntax::Mqtt)),
            replaying: Cell::new(0),
        }
    }

    /// One offset for each lane, as a session stores them.
    pub fn positions(&self, offsets: impl IntoIterator<Item = i64>) -> Positions {
        let mut all = Positions::new();
        self.lanes
            .iter()
            .zip(offsets)
            .for_each(|(lane, offset)| all.entry(lane.log.topic_id).or_default().push(offset));
        all
    }

    /// For each lane, the next record for the inboxes that are live.
    pub fn live(&self) -> impl Iterator<Item = i64> {
        self.lanes.iter().map(|lane| lane.log.next.get())
    }

    pub fn subscribe(&self, filter: &str, inbox: &Rc<Inbox>, subscription: Rc<Subscription>) {
        self.filters.borrow_mut().insert(filter, inbox.number, (Rc::clone(inbox), subscription));
    }

    pub fn unsubscribe(&self, filter: &str, inbox: &Inbox) {
        self.filters.borrow_mut().remove(filter, &inbox.number);
    }

    /// Resumes an inbox at an offset of a lane: live if the offset is at the end, otherwise with a replay.
    pub fn place(&self, lane: usize, inbox: &Rc<Inbox>, offset: i64) {
        let Lane { log, waiting, has_waiting } = &self.lanes[lane];
        if offset >= log.next.get() {
            inbox.places[lane].set(Place::Live);
            return inbox.changed.notify_all();
        }
        inbox.places[lane].set(Place::Waiting(offset));
        waiting.borrow_mut().insert((offset, inbox.number), Rc::clone(inbox));
        has_waiting.notify_all();
    }

    /// Resumes the lanes in which an inbox was parked, if the inbox has room again.
    pub fn unpark(&self, inbox: &Rc<Inbox>) {
        for (lane, place) in inbox.places.iter().enumerate().filter(|_| inbox.is_half_empty()) {
            if let Place::Parked(offset) = place.get() {
                self.place(lane, inbox, offset);
            }
        }
    }

    /// Ends the replays for an inbox.
    pub fn forget(&self, inbox: &Inbox) {
        for (lane, place) in self.lanes.iter().zip(&inbox.places) {
            if let Place::Waiting(offset) = place.get() {
                lane.waiting.borrow_mut().remove(&(offset, inbox.number));
            }
        }
    }

    /// The MQTT topic of a record, if `--mqtt-map` stores that topic where the record is. Otherwise the
    /// permission to write one topic of Ringlog would be enough for all topics of MQTT.
    pub fn topic_of<'a>(&self, record: &'a ConsumedRecord) -> Option<&'a str> {
        topic_of(record).filter(|topic| self.gateway.topic_for_mqtt(topic) == &*record.topic)
    }

    /// Passes a record to the matching inboxes: with `is_live` to the live ones, otherwise to those in the
    /// replay.
    pub fn pass(&self, lane: usize, record: &ConsumedRecord, is_live: bool) {
        let Some(topic) = self.topic_of(record) else {
            if is_live {
                self.gateway.shard.meters().failed(Kind::Publish, Reason::TopicNameInvalid);
            }
            return;
        };
        let is_there = |inbox: &Inbox| match inbox.places[lane].get() {
            Place::Live => is_live,
            Place::Replaying(from) => from <= record.offset,
            Place::Parked(_) | Place::Waiting(_) => false,
        };
        let filters = self.filters.borrow();
        let mut matches = Vec::from_iter(filters.matching(topic).filter(|(_, (inbox, _))| is_there(inbox)));
        if matches.is_empty() {
            return;
        }
        matches.sort_by_key(|(number, _)| *number);
        let message = Rc::new(Message::of(record, topic));
        for of_inbox in matches.chunk_by(|one, next| one.0 == next.0) {
            let inbox = &of_inbox[0].1.0;
            let subscriptions = of_inbox.iter().map(|(_, (_, subscription))| &**subscription);
            let Some(pending) = self.pending((lane, record.offset), &message, inbox, subscriptions) else {
                continue;
            };
            if inbox.is_full() {
                inbox.places[lane].set(Place::Parked(record.offset));
                self.replaying.update(|count| count - usize::from(!is_live));
            } else {
                inbox.push(pending);
            }
        }
    }

    /// One pending message for all matching subscriptions of a client, with their highest QoS. `None`: the
    /// client does not get this record.
    fn pending<'a>(
        &self,
        (lane, offset): (usize, i64),
        message: &Rc<Message>,
        inbox: &Inbox,
        subscriptions: impl Iterator<Item = &'a Subscription>,
    ) -> Option<Pending> {
        let own = &self.lanes[lane];
        let mut qos = None;
        let mut retain = false;
        let mut subscription_ids = Vec::new();
        for subscription in subscriptions {
            let is_local = subscription.is_no_local() && message.publisher == *inbox.client;
            if !is_local && own.offset_in(&subscription.since).is_none_or(|since| since <= offset) {
                qos = qos.max(Some(subscription.qos().min(message.qos)));
                retain |= subscription.keeps_retain() && message.retain;
                subscription_ids.extend(subscription.id);
            }
        }
        let qos = qos?;
        let source = Source::Log(own.log.topic_id, own.log.partition, offset);
        let sent_as = match &*inbox.resumed.borrow() {
            Some(resumed) if qos == 0 && offset < resumed.returned_at[lane] => return None,
            Some(resumed) if offset < resumed.next[lane] => Some(*resumed.open.get(&source)?),
            _ => None,
        };
        Some(Pending {
            message: Rc::clone(message),
            source,
            qos,
            retain,
            subscription_ids,
            sent_as,
            job: None,
        })
    }
}
