//! The state of one channel: its consumers, and the messages that its client holds.
//!
//! Invariant: consumers hold at most the messages that `basic.qos` allows, each and together. Tested by
//! `a_prefetch_holds_for_each_consumer_or_for_all_and_changes_at_once`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_reactor::Task;

use crate::amqp::exception::Exception;
use crate::amqp::replies::{Address, Replies};
use crate::amqp::session::{Outlet, Session};
use crate::limits::{DEFAULT_PREFETCH, MAX_UNACKNOWLEDGED};
use crate::routing::consuming::{Consumer, Unacknowledged, Verdict};

/// A consumer with its tag.
pub struct Subscription {
    pub tag: String,
    pub consumer: Consumer,
    /// The consumer's messages count as acknowledged when they are sent.
    pub no_ack: bool,
    /// The prefetch of this consumer. 0: it has no limit of its own.
    pub prefetch: Cell<u16>,
    pub unacknowledged: Cell<usize>,
    /// The delivery tag of the consumer's last message.
    pub last_served: Cell<u64>,
    /// The task that sends the consumer's messages.
    pub task: Cell<Option<Task<()>>>,
}

/// A message that the client holds, with its consumer unless it came by `basic.get`.
type Held = (Unacknowledged, Option<Rc<Subscription>>);

pub struct Channel {
    pub session: Rc<Session>,
    pub replies: Rc<Replies>,
    pub outlet: Rc<Outlet>,
    /// How many messages the client has published on the channel since `confirm.select`.
    pub published: Cell<Option<u64>>,
    /// The queue that the channel has declared last. An empty queue name means this queue.
    pub last_queue: RefCell<String>,
    pub subscriptions: RefCell<BTreeMap<String, Rc<Subscription>>>,
    /// The worker of the last `basic.get`.
    pub guest: RefCell<Option<Rc<Consumer>>>,
    /// The address at which the channel gets direct replies.
    pub reply_address: RefCell<Option<Address>>,
    /// The last delivery tag.
    pub delivered: Rc<Cell<u64>>,
    /// The messages that the client has not acknowledged, by delivery tag.
    pub unacknowledged: RefCell<BTreeMap<u64, Held>>,
    /// The prefetch of each new consumer, and the prefetch of all consumers together. 0: no limit.
    pub prefetch: Cell<[u16; 2]>,
    /// The client has stopped the deliveries with `channel.flow`.
    pub is_paused: Cell<bool>,
}

impl Channel {
    pub fn new(session: &Rc<Session>, replies: &Rc<Replies>, number: u16) -> Channel {
        let outlet = session.outlet_for(number);
        let session = Rc::clone(session);
        let replies = Rc::clone(replies);
        Channel {
            session,
            replies,
            outlet,
            published: Default::default(),
            last_queue: Default::default(),
            subscriptions: Default::default(),
            guest: Default::default(),
            reply_address: Default::default(),
            delivered: Default::default(),
            unacknowledged: Default::default(),
            prefetch: Default::default(),
            is_paused: Default::default(),
        }
    }

    /// Gives each consumer the prefetch that it may have now.
    pub fn steer(&self) {
        let all = usize::from(self.prefetch.get()[1]);
        let free = if all == 0 {
            MAX_UNACKNOWLEDGED
        } else {
            all.saturating_sub(self.unacknowledged.borrow().len())
        };
        let mut subscriptions = Vec::from_iter(self.subscriptions.borrow().values().cloned());
        // If the consumers compete for the channel's prefetch, the one that has waited longest asks first.
        subscriptions.sort_by_key(|one| one.last_served.get());
        for one in subscriptions {
            let own = match one.prefetch.get() {
                0 => DEFAULT_PREFETCH,
                own => MAX_UNACKNOWLEDGED.min(own.into()),
            };
            one.consumer.set_prefetch(match one.no_ack {
                _ if self.is_paused.get() => 0,
                true => DEFAULT_PREFETCH,
                false => own.min(one.unacknowledged.get() + free),
            });
        }
    }

    /// Divides a prefetch of the whole channel again, after the client has got or settled messages.
    pub fn steer_if_shared(&self) {
        if self.prefetch.get()[1] > 0 {
            self.steer();
        }
    }

    /// Sends a verdict for messages that the caller has removed from the unacknowledged ones.
    pub fn settle(&self, messages: impl IntoIterator<Item = Held>, verdict: Verdict) {
        for (message, subscription) in messages {
            subscription.inspect(|one| one.unacknowledged.update(|count| count - 1));
            self.session.verdicts.send(message, verdict);
        }
        self.steer_if_shared();
    }

    /// Ends a consumer. Its messages can still be settled.
    pub async fn cancel(&self, tag: &str) {
        let Some(subscription) = self.subscriptions.borrow_mut().remove(tag) else { return };
        subscription.task.take();
        self.session.consumers.update(|count| count - 1);
        let Subscription { consumer, .. } = &*subscription;
        consumer.leave().await;
        if !self.session.wire.gateway.has_queue(&consumer.queue) && consumer.queue.options.auto_delete {
            self.session.exclusive_queues.borrow_mut().retain(|own| own.topic_id != consumer.queue.topic_id);
        }
    }

    /// Closes the channel, because of the method with this class and number.
    pub fn fail(&self, exception: &Exception, ids: (u16, u16)) {
        self.outlet.send(&exception.of_channel(ids));
        self.stop();
    }

    /// Stops the channel: it sends no more frames, and takes no more messages.
    pub fn stop(&self) {
        self.outlet.is_open.set(false);
        self.is_paused.set(true);
        self.steer();
    }

    /// Ends the channel's consumers, and returns their messages to their queues.
    pub async fn release(&self) {
        self.stop();
        self.reply_address.take();
        self.guest.take();
        let tags = Vec::from_iter(self.subscriptions.borrow().keys().cloned());
        for tag in tags {
            self.cancel(&tag).await;
        }
        self.settle(self.unacknowledged.take().into_values(), Verdict::Requeue);
        self.session.verdicts.answered().await;
    }
}
