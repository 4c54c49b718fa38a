//! What the channels of a connection share, and the confirms of their messages.
//!
//! Invariant: a message that is not stored gets a `nack`, or closes the connection if its channel has no
//! confirms. Tested by `a_message_that_is_not_stored_is_never_dropped_silently`.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_util::FutureExt;
use ringlog_broker_base::config::AMQP;
use ringlog_broker_base::meters::{Listener, Meters, RequestKind};
use ringlog_broker_base::net::client::Client;
use ringlog_reactor::{Instant, Notify, Watchdog, now, sleep, spawn};

use crate::amqp::codec::{self, Method, MethodKind, Properties};
use crate::amqp::exception::{Code, Exception};
use crate::amqp::limits::{BLOCKED_AFTER, CLOSED_WITHIN};
use crate::refusal::{Cause, Refusal};
use crate::routing::consuming::Verdicts;
use crate::routing::entries::Queue;
use crate::routing::names::Vhost;
use crate::routing::queues::RoutingContext;
use crate::sending::Sending;
use crate::wire::Wire;

pub const LISTENER: Listener = Listener::named(AMQP.name);

impl RequestKind<Session> for MethodKind {
    const LISTENER: Listener = LISTENER;

    fn number(self) -> u8 {
        self as u8
    }
}

/// What the handshake has negotiated.
#[derive(Clone, Debug)]
pub struct Terms {
    pub vhost: Vhost,
    pub channel_max: u16,
    pub frame_max: usize,
    pub heartbeat_seconds: u16,
    /// The client understands `connection.blocked`.
    pub knows_blocked: bool,
    /// The client understands that the broker cancels a consumer.
    pub knows_cancel: bool,
    /// The client's `basic.qos` without `global` is also meant for running consumers. Celery's library sends
    /// that to all brokers but RabbitMQ, when a task with an ETA waits.
    pub changes_consumers: bool,
}

/// Sends the frames of one channel, until the channel is closed.
pub struct Outlet {
    wire: Rc<Wire>,
    number: u16,
    frame_max: usize,
    pub is_open: Cell<bool>,
    /// The connection is closing. All its outlets share this flag.
    is_closing: Rc<Cell<bool>>,
}

impl Outlet {
    pub fn may_send(&self) -> bool {
        self.is_open.get() && !self.is_closing.get() && !self.wire.outbox.is_closed()
    }

    pub fn send(&self, method: &Method) {
        if self.may_send() {
            self.wire.send(|to| codec::put_method(to, self.number, method));
        }
    }

    /// Sends a method with content. No other frame gets in between.
    pub fn send_content(&self, method: &Method, properties: &Properties, body: &[u8]) {
        if self.may_send() {
            self.wire.send(|to| {
                codec::put_method(to, self.number, method);
                codec::put_content(to, (self.number, self.frame_max), properties, body);
            });
        }
    }
}

/// A message that waits for its result.
pub struct Published {
    pub outlet: Rc<Outlet>,
    /// The number of the message, if its channel has confirms.
    pub number: Option<u64>,
    pub arrived: Instant,
}

pub struct Session {
    pub wire: Rc<Wire>,
    pub terms: Terms,
    /// Channel 0.
    pub outlet: Rc<Outlet>,
    pub sending: Sending<Published>,
    pub verdicts: Verdicts,
    pub exclusive_queues: RefCell<Vec<Rc<Queue>>>,
    /// The number of consumers on all channels.
    pub consumers: Cell<usize>,
    /// Bytes have arrived since this node last caught up with the metadata for this connection.
    pub may_lag: Cell<bool>,
    /// A `queue.delete` is under way. Its reply comes before the `basic.cancel` for consumers of that queue.
    pub is_deleting: Cell<bool>,
    pub has_deleted: Notify,
}

impl Session {
    pub fn new(wire: Rc<Wire>, terms: Terms) -> Session {
        let frame_max = terms.frame_max;
        let sending = Sending::new(&wire.gateway);
        let outlet = Rc::new(Outlet {
            wire: Rc::clone(&wire),
            number: 0,
            frame_max,
            is_open: true.into(),
            is_closing: Rc::default(),
        });
        Session {
            wire,
            terms,
            outlet,
            sending,
            verdicts: Default::default(),
            exclusive_queues: Default::default(),
            consumers: Default::default(),
            may_lag: true.into(),
            is_deleting: Default::default(),
            has_deleted: Default::default(),
        }
    }

    pub fn outlet_for(&self, number: u16) -> Rc<Outlet> {
        let Outlet { wire, frame_max, is_closing, .. } = &*self.outlet;
        Rc::new(Outlet {
            wire: Rc::clone(wire),
            number,
            frame_max: *frame_max,
            is_open: true.into(),
            is_closing: Rc::clone(is_closing),
        })
    }

    pub fn routing(&self) -> RoutingContext<'_> {
        RoutingContext { gateway: &self.wire.gateway, user: &self.wire.user, vhost: &self.terms.vhost }
    }

    pub fn meters(&self) -> &Meters {
        self.wire.gateway.shard.meters()
    }

    /// Waits until the queues have stored what the client has published and settled, so that the client's
    /// next request sees these changes.
    pub async fn settled(&self) {
        self.sending.drained().await;
        self.verdicts.answered().await;
    }

    /// Whether the broker has sent `connection.close`.
    pub fn is_closing(&self) -> bool {
        self.outlet.is_closing.get()
    }

    /// Closes the connection, because of the method with this class and number.
    pub fn fail(&self, exception: &Exception, ids: (u16, u16)) {
        self.outlet.send(&exception.of_connection(ids));
        if !self.outlet.is_closing.replace(true) {
            self.wire.note(&exception.to_string());
            let wire = Rc::downgrade(&self.wire);
            spawn(async move {
                sleep(CLOSED_WITHIN).await;
                wire.upgrade().inspect(|wire| wire.close());
            })
            .detach();
        }
    }

    /// Answers the published messages as they are stored, for as long as the connection lives.
    pub async fn confirm(&self) {
        let mut watchdog = Watchdog::new(BLOCKED_AFTER);
        loop {
            self.sending.busy().await;
            let first = match watchdog.watch(self.sending.next()).await {
                Ok(first) => first,
                Err(_) => self.next_when_blocked().await,
            };
            let mut stored = None;
            for (message, result) in
                std::iter::successors(Some(first), |_| self.sending.next().now_or_never())
            {
                self.meters().replied(MethodKind::BasicPublish, now() - message.arrived);
                match (stored.take(), result) {
                    (Some((last, _)), Ok(())) if is_same_channel(&last, &message) => {
                        stored = Some((message, true))
                    }
                    (earlier, result) => {
                        acknowledge(earlier);
                        match result {
                            Ok(()) => stored = Some((message, false)),
                            Err(refusal) => self.refuse(&message, &refusal),
                        }
                    }
                }
            }
            acknowledge(stored);
            self.wire.outbox.wait_for_room().await;
        }
    }

    async fn next_when_blocked(&self) -> (Published, Result<(), Refusal>) {
        let say = |method| self.terms.knows_blocked.then(|| self.outlet.send(&method));
        say(Method::ConnectionBlocked {
            reason: "messages wait: a disk is full, or a queue has no leader".to_owned(),
        });
        let next = self.sending.next().await;
        say(Method::ConnectionUnblocked {});
        next
    }

    fn refuse(&self, message: &Published, refusal: &Refusal) {
        self.meters().failed(MethodKind::BasicPublish, refusal.cause);
        let error = format!("a message may not be stored: {refusal}");
        match message.number {
            Some(tag) => message.outlet.send(&Method::BasicNack { tag, multiple: false, requeue: false }),
            // The client has asked for this refusal with `x-overflow`.
            None if refusal.cause == Cause::Full => {}
            None => return self.fail(&Code::InternalError.because(error), MethodKind::BasicPublish.ids()),
        }
        if refusal.cause != Cause::Full {
            self.wire.note(&error);
        }
    }
}

fn is_same_channel(one: &Published, other: &Published) -> bool {
    Rc::ptr_eq(&one.outlet, &other.outlet) && one.number.is_some()
}

/// Sends `basic.ack` for a message. If the flag is true, the ack also confirms all earlier messages.
fn acknowledge(stored: Option<(Published, bool)>) {
    if let Some((Published { outlet, number: Some(tag), .. }, multiple)) = stored {
        outlet.send(&Method::BasicAck { tag, multiple });
    }
}
