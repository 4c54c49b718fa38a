//! Sends the messages of one subscription, and keeps those that its client has not settled.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::security::typed_acls::EXCHANGE_PREFIX;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_client::{ConsumeError, ConsumedRecord};
use ringlog_reactor::{Task, spawn};

use crate::limits::{DEFAULT_PREFETCH, MAX_UNACKNOWLEDGED};
use crate::permit::Permit;
use crate::refusal::{Cause, Refusal};
use crate::routing::consuming::{Consumer, Role, Unacknowledged, Verdict};
use crate::routing::entries::{self, Binding, Options, Queue};
use crate::routing::maintenance::remove_exclusive;
use crate::stomp::codec::{Frame, Version};
use crate::stomp::content::add_record;
use crate::stomp::destination::{Destination, provide_queue, provide_topic};
use crate::stomp::limits::TOPIC_PREFETCH_BYTES;
use crate::stomp::session::Session;
use crate::user::Rate;

/// What an ACK settles.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// The messages need no ACK.
    Auto,
    /// An ACK settles its message and all earlier ones.
    Client,
    Individual,
}

pub struct Subscription {
    session: Rc<Session>,
    /// The ids of the subscription's messages begin with this number.
    pub number: u64,
    id: String,
    destination: String,
    mode: Mode,
    /// `None` for a topic, whose messages need no settling.
    consumer: Option<Consumer>,
    /// The full name of the exchange to which the subscription's own queue is bound.
    exchange: Option<String>,
    sent: Cell<u64>,
    /// The messages that the client has not settled, by the second part of their ids.
    unacknowledged: RefCell<BTreeMap<u64, Unacknowledged>>,
    task: Cell<Option<Task<()>>>,
}

/// A queue that only this connection reads.
pub async fn own_queue(session: &Session) -> Result<Rc<Queue>, Refusal> {
    let (queue, _) = Box::pin(session.routing().declare_queue("", Options::default(), true)).await?;
    session.own_queues.borrow_mut().push(Rc::clone(&queue));
    Ok(queue)
}

impl Subscription {
    /// Subscribes as a frame says, or else to `reply_queue`. The subscription gets all that is sent after
    /// this has returned.
    pub async fn begin(
        session: &Rc<Session>,
        (number, id): (u64, &str),
        frame: &Frame,
        reply_queue: Option<Rc<Queue>>,
    ) -> Result<Rc<Subscription>, Refusal> {
        let routing = session.routing();
        let (mode, prefetch) = terms(frame)?;
        let mut topic = None;
        let mut binding = None;
        let queue = match reply_queue {
            Some(queue) => Some(queue),
            None => match Destination::of(frame)? {
                Destination::Queue(name) => Some(provide_queue::<to::Consume>(routing, &name, frame).await?),
                Destination::KnownQueue(name) | Destination::ReplyQueue(name) => {
                    Some(routing.queue::<to::Consume>(&name).await?)
                }
                _ if ["durable", "persistent"].iter().any(|name| frame.flag(name) == Some(true)) => {
                    return Err(Cause::Conflict.because(
                        "a durable subscription is /queue/NAME, which reads the topic NAME or is bound with AMQP",
                    ));
                }
                Destination::Exchange(exchange, key) => {
                    routing.exchange::<to::Consume>(&exchange).await?;
                    let queue = own_queue(session).await?;
                    let to = entries::Destination::Queue(queue.name.clone());
                    binding =
                        Some(Binding { from: session.vhost.full(&exchange), to, key, arguments: [].into() });
                    Some(queue)
                }
                Destination::Topic(name) => {
                    topic = Some(
                        read_topic(session, &provide_topic::<to::Consume>(routing, &name).await?).await?,
                    );
                    None
                }
            },
        };
        let join = async |queue: &Rc<Queue>| {
            if let Some(binding) = &binding {
                routing.bind(binding).await?;
            }
            let permit = session.wire.user.permit_consumer(Rc::clone(queue))?;
            Consumer::join(&session.wire, permit, Role::Consumer).await
        };
        let consumer = match &queue {
            Some(queue) => Some(join(queue).await.inspect(|consumer| consumer.set_prefetch(prefetch))?),
            None => None,
        };
        let destination = frame.get("destination").unwrap_or_default().to_owned();
        let session = Rc::clone(session);
        let id = id.to_owned();
        let this = Rc::new(Subscription {
            session,
            number,
            id,
            destination,
            mode,
            consumer,
            exchange: binding.map(|binding| binding.from),
            sent: Default::default(),
            unacknowledged: Default::default(),
            task: Default::default(),
        });
        this.task.set(Some(spawn(Rc::clone(&this).deliver(topic))));
        Ok(this)
    }

    async fn deliver(self: Rc<Self>, mut topic: Option<ringlog_client::Consumer>) {
        let Session { wire, verdicts, .. } = &*self.session;
        // The receipt of the SUBSCRIBE comes first.
        self.session.sending.drained().await;
        let mut deliver_one = async || {
            if let Some(consumer) = &self.consumer {
                let (record, message) = consumer.next().await?;
                if let Some(exchange) = &self.exchange {
                    wire.user.check::<to::Consume>((EXCHANGE_PREFIX, exchange))?;
                }
                let number = self.send(record, message.is_redelivered());
                match self.mode {
                    Mode::Auto if !wire.outbox.is_closed() => verdicts.send(message, Verdict::Done),
                    _ => drop(self.unacknowledged.borrow_mut().insert(number, message)),
                }
                return Ok(());
            }
            let reader = topic.as_mut().expect("it has a queue or a topic");
            let record =
                reader.next().await.expect("an error has ended it before").map_err(|error| match error {
                    ConsumeError::OffsetOutOfRange { .. } => {
                        Cause::NotFound.because("retention has removed messages that it has not read")
                    }
                    other => Cause::Unavailable.because(other),
                })?;
            wire.user.take(Rate::Consume, record.value.as_ref().map_or(0, |value| value.len())).await;
            wire.outbox.wait_for_room().await;
            wire.user.check::<to::Consume>(("", &record.topic))?;
            self.send(record, false);
            Ok::<_, Refusal>(())
        };
        loop {
            if let Err(Refusal { cause, message }) = deliver_one().await {
                return self.session.fail(
                    &cause.because(format!("the subscription '{}' has ended: {message}", self.id)),
                    None,
                );
            }
        }
    }

    /// Sends a MESSAGE, and returns its number.
    fn send(&self, record: ConsumedRecord, is_redelivered: bool) -> u64 {
        self.sent.update(|count| count + 1);
        let id = format!("{}-{}", self.number, self.sent.get());
        let key = record.key.as_deref().and_then(|key| str::from_utf8(key).ok());
        let exchange = self.destination.strip_prefix("/exchange/").and_then(|rest| rest.split('/').next());
        let with_key = exchange
            .zip(key.filter(|key| !key.is_empty()))
            .map(|(exchange, key)| format!("/exchange/{exchange}/{key}"));
        let headers = [
            ("subscription", self.id.as_str()),
            ("destination", with_key.as_ref().unwrap_or(&self.destination)),
            ("message-id", &id),
            ("redelivered", if is_redelivered { "true" } else { "false" }),
        ];
        let ack = (self.mode != Mode::Auto && self.session.version == Version::V1_2)
            .then_some(("ack", id.as_str()));
        let mut frame = Frame::new("MESSAGE", headers.into_iter().chain(ack));
        add_record(&mut frame, record);
        self.session.send(&frame);
        self.sent.get()
    }

    /// Settles the message with this number. False: the client does not have it.
    pub fn settle(&self, number: u64, verdict: Verdict) -> bool {
        let mut all = self.unacknowledged.borrow_mut();
        if !all.contains_key(&number) {
            // With `client`, the ACK of a later message has settled this one.
            return (self.consumer.is_none() || self.mode != Mode::Individual) && number <= self.sent.get();
        }
        let first = if self.mode == Mode::Client { 0 } else { number };
        all.extract_if(first..=number, |_, _| true)
            .for_each(|(_, message)| self.session.verdicts.send(message, verdict));
        true
    }

    /// Stops the delivery of messages.
    pub fn stop(&self) {
        self.task.take();
    }

    /// Ends the subscription. The messages that its client has not settled return to their queue.
    pub async fn end(&self) {
        self.stop();
        let Some(consumer) = &self.consumer else { return };
        consumer.leave().await;
        self.unacknowledged
            .take()
            .into_values()
            .for_each(|message| self.session.verdicts.send(message, Verdict::Requeue));
        let own = Vec::from_iter(
            self.session
                .own_queues
                .borrow_mut()
                .extract_if(.., |own| own.topic_id == consumer.queue.topic_id),
        );
        remove_exclusive(&self.session.wire.gateway, own).await;
    }
}

/// The ack mode and the prefetch that a SUBSCRIBE asks for.
fn terms(frame: &Frame) -> Result<(Mode, usize), Refusal> {
    let mode = match frame.get("ack").unwrap_or("auto") {
        "auto" => Mode::Auto,
        "client" => Mode::Client,
        "client-individual" => Mode::Individual,
        _ => return Err(Cause::Conflict.because("`ack` is auto, client or client-individual")),
    };
    if frame.get("selector").is_some_and(|selector| !selector.is_empty()) {
        return Err(Cause::Conflict.because("Ringlog has no selectors; subscribe to /exchange/NAME/KEY"));
    }
    let prefetch = frame
        .get("prefetch-count")
        .or(frame.get("activemq.prefetchSize"))
        .map_or(Ok(0), |text| text.trim().parse());
    match prefetch.map_err(|_| Cause::Conflict.because("`prefetch-count` is no number"))? {
        0 => Ok((mode, DEFAULT_PREFETCH)),
        messages => Ok((mode, MAX_UNACKNOWLEDGED.min(messages))),
    }
}

async fn read_topic(
    session: &Session,
    topic: &Permit<to::Consume, String>,
) -> Result<ringlog_client::Consumer, Refusal> {
    let reader =
        session.wire.gateway.client().await?.consumer(topic.as_str()).prefetch_bytes(TOPIC_PREFETCH_BYTES);
    Box::pin(reader.build()).await.map_err(|error| Cause::Unavailable.because(error))
}
