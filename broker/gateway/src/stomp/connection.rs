//! Handles the frames of a client, one at a time.

use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::select;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_reactor::{now, sleep, spawn};

use crate::limits::MAX_CONSUMERS;
use crate::refusal::{Cause, Refusal};
use crate::routing::consuming::Verdict;
use crate::routing::headers::EXCHANGE;
use crate::routing::maintenance::remove_exclusive;
use crate::routing::replies;
use crate::stomp::codec::{Decoder, Frame};
use crate::stomp::content::message_of;
use crate::stomp::destination::{Destination, REPLY_QUEUE, TEMP_QUEUE, provide_queue, provide_topic};
use crate::stomp::limits::MAX_TRANSACTION_BYTES;
use crate::stomp::session::{Command, Handled, Session};
use crate::stomp::subscription::{Subscription, own_queue};
use crate::user::Rate;
use crate::wire::{Ended, Reader};

struct Connection {
    session: Rc<Session>,
    /// The subscriptions, by the ids that the client has given them.
    subscriptions: BTreeMap<String, Rc<Subscription>>,
    /// The ids of the subscriptions, by their numbers.
    ids: BTreeMap<u64, String>,
    last_number: u64,
    /// The queues for `reply-to:/temp-queue/…`, by that header.
    reply_queues: BTreeMap<String, String>,
    /// The frames that wait for their COMMIT, after the BEGIN.
    transactions: BTreeMap<String, Vec<Frame>>,
    transaction_bytes: usize,
}

/// Serves a client after its CONNECT. The client gets a heartbeat in each interval of `heartbeat`, unless
/// that is zero.
pub async fn run(session: Session, mut reader: Reader, heartbeat: Duration) {
    let session = Rc::new(session);
    let mut connection = Connection {
        session: Rc::clone(&session),
        subscriptions: Default::default(),
        ids: Default::default(),
        last_number: Default::default(),
        reply_queues: Default::default(),
        transactions: Default::default(),
        transaction_bytes: Default::default(),
    };
    let beating = Rc::clone(&session);
    let confirming = Rc::clone(&session);
    let _heartbeats = spawn(async move {
        while !heartbeat.is_zero() {
            sleep(heartbeat).await;
            (!beating.wire.outbox.is_full()).then(|| beating.wire.send_text(b"\n"));
        }
    });
    let receipts = spawn(async move { confirming.send_receipts().await });
    let last_receipt = connection.receive(&mut reader).await;
    connection.subscriptions.values().for_each(|subscription| subscription.stop());
    select(pin!(session.sending.drained()), receipts).await;
    for subscription in connection.subscriptions.values() {
        subscription.end().await;
    }
    remove_exclusive(&session.wire.gateway, session.own_queues.take()).await;
    session.verdicts.answered().await;
    let error = session.take_error();
    error
        .or(last_receipt.map(|id| Frame::new("RECEIPT", [("receipt-id", id.as_str())])))
        .inspect(|last| session.send(last));
    reader.linger().await;
}

fn required<'a>(frame: &'a Frame, names: &[&str]) -> Result<&'a str, Refusal> {
    let found = names.iter().find_map(|name| frame.get(name));
    found.ok_or_else(|| Cause::Conflict.because(format!("{} lacks the header `{}`", frame.command, names[0])))
}

impl Connection {
    /// Handles frames until the connection ends. Returns the receipt that its DISCONNECT wants.
    async fn receive(&mut self, reader: &mut Reader) -> Option<String> {
        let session = Rc::clone(&self.session);
        let mut decoder = Decoder::default();
        let meters = session.wire.gateway.shard.meters();
        loop {
            // No further frame is handled after a message was not stored.
            let frame = session.unless_failed(next_frame(&session, reader, &mut decoder)).await??;
            let receipt = frame.get("receipt").map(str::to_owned);
            let arrived = now();
            let Some(command) = Command::of(&frame) else {
                let command = &frame.command[..frame.command.floor_char_boundary(20)];
                session.fail(
                    &Cause::Conflict.because(format!("`{command}` is no command of a connected client")),
                    receipt.as_deref(),
                );
                return None;
            };
            meters.requested(command);
            if command == Command::Disconnect {
                return receipt;
            }
            let handling = async {
                session.sending.room().await;
                if receipt.is_some() {
                    session.wire.outbox.wait_for_room().await;
                }
                Box::pin(self.handle(command, frame)).await
            };
            if let Err(refusal) = session.unless_failed(handling).await? {
                meters.failed(command, refusal.cause);
                session.fail(&refusal, receipt.as_deref());
                return None;
            }
            let may_settle = matches!(command, Command::Ack | Command::Nack | Command::Commit);
            if receipt.is_some() && may_settle && !session.verdicts.answered().await {
                let why = "the queue has another leader now, so a message that was settled may come again";
                session.fail(&Cause::Unavailable.because(why), receipt.as_deref());
                return None;
            }
            session.sending.mark(Some(Handled { command, receipt, arrived }));
        }
    }

    async fn handle(&mut self, command: Command, frame: Frame) -> Result<(), Refusal> {
        let unknown = || Cause::Conflict.because("there is no such transaction");
        match (command, frame.get("transaction")) {
            (Command::Begin | Command::Commit | Command::Abort, None) => {
                required(&frame, &["transaction"]).map(drop)
            }
            (Command::Begin, Some(name)) if self.transactions.contains_key(name) => {
                Err(Cause::Conflict.because("that transaction has begun already"))
            }
            (Command::Begin | Command::Send | Command::Ack | Command::Nack, Some(name)) => {
                self.transaction_bytes += frame.bytes();
                if self.transaction_bytes > MAX_TRANSACTION_BYTES {
                    return Err(Cause::Conflict
                        .because(format!("open transactions have at most {MAX_TRANSACTION_BYTES} bytes")));
                }
                if command == Command::Begin {
                    self.transactions.insert(name.to_owned(), Vec::new());
                }
                self.transactions.get_mut(name).ok_or_else(unknown)?.push(frame);
                Ok(())
            }
            (Command::Commit | Command::Abort, Some(name)) => {
                let frames = self.transactions.remove(name).ok_or_else(unknown)?;
                self.transaction_bytes -= frames.iter().map(Frame::bytes).sum::<usize>();
                if command == Command::Commit { self.commit(frames).await } else { Ok(()) }
            }
            _ => self.execute(command, frame).await,
        }
    }

    /// Executes a transaction. Its ACKs and NACKs are sent only after all its messages are stored. So a
    /// failure repeats a job, and loses none.
    async fn commit(&mut self, frames: Vec<Frame>) -> Result<(), Refusal> {
        let (sends, verdicts): (Vec<_>, _) =
            frames.into_iter().skip(1).partition(|frame| frame.command == "SEND");
        for frame in sends {
            self.send(frame).await?;
        }
        if !verdicts.is_empty() {
            self.session.all_stored().await?;
        }
        for frame in verdicts {
            self.execute(Command::of(&frame).expect("it was checked"), frame).await?;
        }
        Ok(())
    }

    async fn execute(&mut self, command: Command, frame: Frame) -> Result<(), Refusal> {
        // In version 1.0, a subscription needs no id.
        let id = || required(&frame, &["id", "destination"]);
        match command {
            Command::Send => self.send(frame).await,
            Command::Subscribe => self.subscribe(id()?, &frame, false).await.map(drop),
            Command::Unsubscribe => {
                let subscription = self
                    .subscriptions
                    .remove(id()?)
                    .ok_or_else(|| Cause::NotFound.because("there is no such subscription"))?;
                self.ids.remove(&subscription.number);
                subscription.end().await;
                Ok(())
            }
            Command::Ack => self.settle(&frame, Verdict::Done),
            _ => self.settle(
                &frame,
                if frame.flag("requeue") == Some(false) { Verdict::Reject } else { Verdict::Requeue },
            ),
        }
    }

    /// With `is_for_replies`, the subscription gets a new queue, and this returns its name.
    async fn subscribe(&mut self, id: &str, frame: &Frame, is_for_replies: bool) -> Result<String, Refusal> {
        if self.subscriptions.contains_key(id) {
            return Err(Cause::Conflict.because("a subscription with that id exists already"));
        }
        if self.subscriptions.len() >= MAX_CONSUMERS || id.len() > 1024 {
            return Err(Cause::Conflict.because(format!(
                "a connection has at most {MAX_CONSUMERS} subscriptions, with ids of 1024 bytes"
            )));
        }
        // A subscription to a topic begins after what the client has sent.
        self.session.sending.drained().await;
        let queue = if is_for_replies { Some(own_queue(&self.session).await?) } else { None };
        let name = queue.as_ref().map_or(String::new(), |queue| queue.local_name().to_owned());
        let for_replies = Frame::new("", [("destination", format!("{REPLY_QUEUE}{name}").as_str())]);
        self.last_number += 1;
        let frame = if is_for_replies { &for_replies } else { frame };
        let subscription = Subscription::begin(&self.session, (self.last_number, id), frame, queue).await?;
        self.ids.insert(subscription.number, id.to_owned());
        self.subscriptions.insert(id.to_owned(), subscription);
        Ok(name)
    }

    /// Version 1.2 names the message by `id`, the others by `message-id`, and libraries mix them.
    fn settle(&self, frame: &Frame, verdict: Verdict) -> Result<(), Refusal> {
        let numbers = |id: &str| {
            id.split_once('-').and_then(|(first, second)| first.parse::<u64>().ok().zip(second.parse().ok()))
        };
        let id = required(frame, &["id", "message-id"])?;
        let is_known = numbers(id).or_else(|| numbers(frame.get("message-id")?)).is_some_and(
            |(subscription, message)| match self.ids.get(&subscription) {
                Some(id) => self.subscriptions[id].settle(message, verdict),
                // The message has returned to its queue with the UNSUBSCRIBE.
                None => subscription <= self.last_number,
            },
        );
        is_known.then_some(()).ok_or_else(|| {
            Cause::NotFound
                .because(format!("this connection has no message '{}'", &id[..id.floor_char_boundary(100)]))
        })
    }

    async fn send(&mut self, mut frame: Frame) -> Result<(), Refusal> {
        let session = Rc::clone(&self.session);
        let destination = Destination::of(&frame)?;
        if let Some(own) = frame.get("reply-to").filter(|to| to.starts_with(TEMP_QUEUE)).map(str::to_owned) {
            if !self.reply_queues.contains_key(&own) {
                let queue = self.subscribe(&own, &frame, true).await?;
                self.reply_queues.insert(own.clone(), queue);
            }
            frame.headers.insert(0, ("reply-to".to_owned(), self.reply_queues[&own].clone()));
        }
        let routing = session.routing();
        routing.user.take(Rate::Produce, frame.body.len()).await;
        let (exchange, key) = match &destination {
            Destination::Topic(name) => {
                let topic = provide_topic::<to::Produce>(routing, name).await?;
                let message = message_of(frame, None);
                let bytes = message.bytes();
                session.sending.send(topic.target(), message.into_record(), bytes).await;
                return Ok(());
            }
            Destination::Queue(name) => {
                provide_queue::<to::Produce>(routing, name, &frame).await.map(|_| ("", name))?
            }
            Destination::KnownQueue(name) => routing.queue::<to::Produce>(name).await.map(|_| ("", name))?,
            Destination::ReplyQueue(name) => ("", name),
            Destination::Exchange(exchange, key) => (exchange.as_str(), key),
        };
        let mut message = message_of(frame, Some(key));
        if !exchange.is_empty() {
            message.add(EXCHANGE, exchange.to_owned());
        }
        if let Some(partition) = replies::partition_of(exchange, key) {
            session.sending.reply(partition, message).await;
            return Ok(());
        }
        let queues =
            routing.route(exchange, (&[key], &message.headers), || session.may_lag.replace(false)).await?;
        session.sending.publish(&queues, message).await;
        Ok(())
    }
}

/// Receives the next frame. `None`: the connection has ended.
async fn next_frame(session: &Session, reader: &mut Reader, decoder: &mut Decoder) -> Option<Frame> {
    loop {
        match decoder.take(&mut reader.input.bytes, session.version) {
            Ok(Some(frame)) => return Some(frame),
            Ok(None) => {}
            Err(why) => {
                session.fail(&Cause::Conflict.because(why), None);
                return None;
            }
        }
        match reader.fill(0, decoder.whole()).await {
            Ok(()) => session.may_lag.set(true),
            Err(Ended::Closed) => return None,
            Err(Ended::SentAway) => {
                session.sending.drained().await;
                session.fail(&Cause::Unavailable.because("the broker stops; connect again"), None);
                return None;
            }
            Err(Ended::Silent) => {
                session.fail(&Cause::Conflict.because("the client has missed two heartbeats"), None);
                return None;
            }
        }
    }
}
