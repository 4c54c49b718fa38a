//! The replies that a client waits for, in the order of its requests.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::pin::Pin;

use bytes::Bytes;
use ringlog_kafka::messages::ApiKey;
use ringlog_reactor::{Instant, Notify};

use crate::meters::{Listener, RequestKind};
use crate::net::outbox::Reservation;

/// The most requests of a client that wait for their replies.
const MOST: usize = 64;

/// The reply to a request.
pub enum Reply {
    /// A whole reply, in slices.
    Frame {
        /// The slices.
        pieces: Vec<Bytes>,
        /// Room in the outbox that was reserved for them.
        room: Option<Reservation>,
    },
    /// The client wants no reply.
    None,
    /// Kafka's way to say that a request without a reply has failed: the connection ends.
    Close(String),
}

impl From<Bytes> for Reply {
    fn from(frame: Bytes) -> Reply {
        Reply::Frame { pieces: vec![frame], room: None }
    }
}

/// What gives the reply to a request.
pub type Answer = Pin<Box<dyn Future<Output = Reply>>>;

/// The kind of a request and when it has arrived, for metrics. The steps of a login have none.
pub type Arrival = (ApiKey, Instant);

impl RequestKind for ApiKey {
    const LISTENER: Listener = Listener::Kafka;

    fn number(self) -> u8 {
        self as u8
    }
}

/// See the head of this file.
#[derive(Default)]
pub struct ReplyQueue {
    queue: RefCell<VecDeque<(Answer, Option<Arrival>)>>,
    /// Those in the queue, and the one that is worked on.
    waiting: Cell<usize>,
    is_last: Cell<bool>,
    changed: Notify,
}

impl ReplyQueue {
    /// Adds an answer, and waits while there are too many.
    pub async fn add(&self, answer: Answer, arrival: Option<Arrival>) {
        self.queue.borrow_mut().push_back((answer, arrival));
        self.waiting.set(self.waiting.get() + 1);
        self.changed.notify_all();
        while self.waiting.get() >= MOST {
            self.changed.notified().await;
        }
    }

    /// The client sends no more requests.
    pub fn end(&self) {
        self.is_last.set(true);
        self.changed.notify_all();
    }

    /// The next answer. `None` after the last one.
    pub async fn next(&self) -> Option<(Answer, Option<Arrival>)> {
        loop {
            let changed = self.changed.notified();
            let next = self.queue.borrow_mut().pop_front();
            if next.is_some() || self.is_last.get() {
                return next;
            }
            changed.await;
        }
    }

    /// The answer that [`ReplyQueue::next`] has returned is sent.
    pub fn done(&self) {
        self.waiting.set(self.waiting.get() - 1);
        self.changed.notify_all();
    }
}
