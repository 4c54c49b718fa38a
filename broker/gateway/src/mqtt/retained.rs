//! The retained messages of the cluster: a copy of their compacted topic.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;

use ringlog_client::ConsumedRecord;

use crate::filters::mqtt_matches;
use crate::mqtt::limits::{MAX_RETAINED_BYTES, RETAINED_IN_ONE_TURN};
use crate::mqtt::log::Log;
use crate::mqtt::message::{Message, topic_of};

/// What a message takes in the table besides its contents.
const OVERHEAD_BYTES: usize = 256;

pub struct Retained {
    pub log: Log,
    by_topic: RefCell<BTreeMap<String, Rc<Message>>>,
    bytes: Cell<usize>,
}

/// The result of one step of a search for retained messages.
pub enum Found {
    Message(Rc<Message>),
    /// No message matches up to this topic.
    Nothing(String),
    End,
}

fn bytes_of(message: &Message) -> usize {
    message.bytes() + message.topic.len() + OVERHEAD_BYTES
}

/// The part of a filter before its first wildcard.
pub fn fixed_beginning(filter: &str) -> &str {
    &filter[..filter.find(['+', '#']).unwrap_or(filter.len())]
}

impl Retained {
    pub fn new(log: Log) -> Retained {
        Retained { log, by_topic: RefCell::default(), bytes: Cell::new(0) }
    }

    pub fn apply(&self, record: &ConsumedRecord) {
        let Some(topic) = topic_of(record) else { return };
        let mut all = self.by_topic.borrow_mut();
        all.remove(topic).inspect(|old| self.bytes.update(|bytes| bytes - bytes_of(old)));
        if let Some(message) =
            record.value.as_ref().map(|_| Message::of(record, topic)).filter(|new| !new.has_expired())
        {
            self.bytes.update(|bytes| bytes + bytes_of(&message));
            all.insert(topic.to_owned(), Rc::new(message));
        }
    }

    pub fn get(&self, topic: &str) -> Option<Rc<Message>> {
        self.by_topic.borrow().get(topic).cloned()
    }

    /// Whether a message fits, if it replaces the retained message of its topic.
    pub fn has_room_for(&self, message: &Message) -> bool {
        let more = bytes_of(message).saturating_sub(self.get(&message.topic).map_or(0, |old| bytes_of(&old)));
        message.payload.is_empty() || more == 0 || self.bytes.get() + more <= MAX_RETAINED_BYTES
    }

    /// Frees the memory of expired messages, if more than half of the limit is used.
    pub fn make_room(&self) {
        if self.bytes.get() > MAX_RETAINED_BYTES / 2 {
            let mut all = self.by_topic.borrow_mut();
            all.extract_if(.., |_, message| message.has_expired())
                .for_each(|(_, old)| self.bytes.update(|bytes| bytes - bytes_of(&old)));
        }
    }

    /// The first message for a filter, after the topic `after` if there is one.
    pub fn find(&self, filter: &str, after: Option<&str>) -> Found {
        // `a/#` also matches `a`.
        let all = self.by_topic.borrow();
        let first = fixed_beginning(filter).trim_end_matches('/');
        let later =
            all.range::<str, _>((after.map_or(Bound::Included(first), Bound::Excluded), Bound::Unbounded));
        for (count, (topic, message)) in later.take_while(|(topic, _)| topic.starts_with(first)).enumerate() {
            if mqtt_matches(filter, topic) {
                return Found::Message(Rc::clone(message));
            }
            if fixed_beginning(filter) == filter && topic.as_str() > filter {
                break;
            }
            if count == RETAINED_IN_ONE_TURN {
                return Found::Nothing(topic.clone());
            }
        }
        Found::End
    }
}
