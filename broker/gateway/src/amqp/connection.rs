//! Reads the frames of a connection, and passes each to its channel. One frame is handled at a time.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::security::caller::Proof;
use ringlog_reactor::{now, sleep, spawn};

use crate::amqp::channel::Channel;
use crate::amqp::codec::{self, FRAME_OVERHEAD, Frame, Malformed, Method, MethodKind};
use crate::amqp::exception::{Code, Exception};
use crate::amqp::limits::EXCLUSIVE_CHECKED_EVERY;
use crate::amqp::publishing::{self, Incoming};
use crate::amqp::replies::Replies;
use crate::amqp::session::{Session, Terms};
use crate::amqp::{declaring, delivering};
use crate::handshake::{TOKEN_USER, authenticate};
use crate::routing::maintenance::remove_exclusive;
use crate::wire::{Ended, Reader, Wire};

struct Connection {
    session: Rc<Session>,
    replies: Rc<Replies>,
    channels: BTreeMap<u16, Rc<Channel>>,
    incoming: Incoming,
}

/// Serves a client after its handshake.
pub async fn run(wire: Rc<Wire>, mut reader: Reader, terms: Terms, replies: Rc<Replies>) {
    let heartbeat = Duration::from_secs(terms.heartbeat_seconds.into());
    // Clients send a heartbeat in each interval, and some of them late.
    reader.expect_within(heartbeat * 5 / 2);
    let session = Rc::new(Session::new(wire, terms));
    session.outlet.send(&Method::ConnectionOpenOk { unused: String::new() });
    let confirming = Rc::clone(&session);
    let _confirms = spawn(async move { confirming.confirm().await });
    let maintenance = (
        spawn(beat(Rc::clone(&session.wire), heartbeat / 2)),
        spawn(watch_exclusive_queues(Rc::clone(&session))),
    );
    let mut connection = Connection {
        session: Rc::clone(&session),
        replies,
        channels: BTreeMap::new(),
        incoming: Incoming::default(),
    };
    let is_orderly = connection.receive(&mut reader).await;
    drop(maintenance);
    if is_orderly {
        session.settled().await;
    }
    connection.channels.values().for_each(|channel| channel.stop());
    for channel in connection.channels.values() {
        channel.release().await;
    }
    remove_exclusive(&session.wire.gateway, session.exclusive_queues.take()).await;
    if is_orderly {
        session.wire.send(|to| codec::put_method(to, 0, &Method::ConnectionCloseOk {}));
    }
}

async fn beat(wire: Rc<Wire>, every: Duration) {
    while !every.is_zero() {
        sleep(every).await;
        if !wire.outbox.is_full() {
            wire.send(codec::put_heartbeat);
        }
    }
}

/// Closes the connection if one of its exclusive queues is gone, so that the client declares it again. Other
/// nodes delete these queues if they cannot reach this node.
async fn watch_exclusive_queues(session: Rc<Session>) {
    let gateway = &session.wire.gateway;
    let mut missing = None;
    loop {
        sleep(EXCLUSIVE_CHECKED_EVERY).await;
        let gone = session.exclusive_queues.borrow().iter().find(|queue| !gateway.has_queue(queue)).cloned();
        // The queue must be missing twice: the first time, the connection itself may be deleting it.
        if let Some(queue) =
            std::mem::replace(&mut missing, gone.clone()).filter(|earlier| Some(earlier) == gone.as_ref())
        {
            let message = format!("exclusive queue '{}' was deleted", queue.local_name());
            return session.fail(&Code::ConnectionForced.because(message), (0, 0));
        }
    }
}

impl Connection {
    /// Handles frames until the connection ends. Returns whether the client has asked to close it.
    async fn receive(&mut self, reader: &mut Reader) -> bool {
        let session = Rc::clone(&self.session);
        loop {
            let before = reader.input.bytes.len();
            match Frame::take(&mut reader.input.bytes, session.terms.frame_max) {
                Ok(Some((0, Frame::Method(Method::ConnectionClose { .. })))) => return true,
                Ok(Some((0, Frame::Method(Method::ConnectionCloseOk {})))) if session.is_closing() => {
                    return false;
                }
                Ok(Some(_)) if session.is_closing() => {}
                Ok(Some((number, frame))) => {
                    self.handle(number, frame, before - reader.input.bytes.len()).await
                }
                Ok(None) => {
                    let whole = self.incoming.announced() + session.terms.frame_max + FRAME_OVERHEAD;
                    match reader.fill(self.incoming.received(), whole).await {
                        Ok(()) => session.may_lag.set(true),
                        Err(Ended::Closed) => return false,
                        Err(Ended::SentAway) => {
                            session.settled().await;
                            session.fail(&Code::ConnectionForced.because("the broker stops"), (0, 0));
                            reader.linger().await;
                            return false;
                        }
                        Err(Ended::Silent) => {
                            session.wire.note("it has missed two heartbeats");
                            return false;
                        }
                    }
                }
                Err(error) => {
                    let has_lost_its_place = matches!(error, Malformed::Frame(_));
                    session.fail(&error.into(), (0, 0));
                    if has_lost_its_place {
                        reader.linger().await;
                        return false;
                    }
                }
            }
        }
    }

    /// Handles a frame whose size was `bytes`.
    async fn handle(&mut self, number: u16, frame: Frame, bytes: usize) {
        let kind = match &frame {
            Frame::Heartbeat => return,
            Frame::Method(method) => method.kind(),
            Frame::Header(..) | Frame::Body(_) => MethodKind::BasicPublish,
        };
        if matches!(frame, Frame::Method(_)) {
            self.session.meters().requested(kind);
        }
        let began = now();
        let Err(exception) = self.dispatch(number, frame, bytes).await else {
            if kind != MethodKind::BasicPublish {
                self.session.meters().replied(kind, now() - began);
            }
            return;
        };
        self.session.meters().failed(kind, exception.code);
        self.incoming.forget(number);
        // The confirms of earlier messages come first.
        self.session.sending.drained().await;
        match self.channels.get(&number).filter(|_| !exception.ends_connection()) {
            Some(channel) => {
                channel.fail(&exception, kind.ids());
                Box::pin(channel.release()).await;
            }
            None => self.session.fail(&exception, kind.ids()),
        }
    }

    async fn dispatch(&mut self, number: u16, frame: Frame, bytes: usize) -> Result<(), Exception> {
        let channel = match (self.channels.get(&number), frame) {
            (Some(channel), frame) if channel.outlet.is_open.get() => (Rc::clone(channel), frame),
            (_, frame) => return Box::pin(self.without_channel(number, frame)).await,
        };
        match channel {
            (channel, frame)
                if self.incoming.has(number)
                    || matches!(frame, Frame::Method(Method::BasicPublish { .. })) =>
            {
                match self.incoming.add(number, frame, bytes)? {
                    Some(publication) => publishing::publish(&channel, publication).await,
                    None => Ok(()),
                }
            }
            (channel, Frame::Method(method)) if delivering::settles(&method) => {
                delivering::settle(&channel, &method)
            }
            (channel, Frame::Method(method)) => Box::pin(self.request(number, &channel, method)).await,
            _ => Err(Code::UnexpectedFrame.because("content without basic.publish")),
        }
    }

    /// Handles a method that may have a reply.
    async fn request(&mut self, number: u16, channel: &Rc<Channel>, method: Method) -> Result<(), Exception> {
        self.session.wire.outbox.wait_for_room().await;
        let reply = match method {
            Method::ChannelOpen { .. } => {
                return Err(Code::ChannelError.because("second 'channel.open' seen"));
            }
            Method::ChannelClose { .. } => {
                self.session.sending.drained().await;
                self.close_channel(number).await;
                self.session.outlet_for(number).send(&Method::ChannelCloseOk {});
                None
            }
            Method::AccessRequest { .. } => Some(Method::AccessRequestOk { unused: 1 }),
            Method::ConfirmSelect { no_wait } => {
                channel.published.set(channel.published.get().or(Some(0)));
                (!no_wait).then_some(Method::ConfirmSelectOk {})
            }
            Method::TxSelect {} => {
                return Err(Code::NotImplemented
                    .because("Ringlog has no transactions in AMQP; use publisher confirms"));
            }
            Method::TxCommit {} | Method::TxRollback {} => {
                return Err(Code::PreconditionFailed.because("channel is not transactional"));
            }
            method if [40, 50].contains(&method.kind().ids().0) => declaring::handle(channel, method).await?,
            method => delivering::handle(channel, method).await?,
        };
        reply.inspect(|reply| channel.outlet.send(reply));
        Ok(())
    }

    async fn close_channel(&mut self, number: u16) {
        self.incoming.forget(number);
        if let Some(channel) = self.channels.remove(&number) {
            channel.release().await;
        }
    }

    /// Handles a frame for the connection, or for a channel that is not open.
    async fn without_channel(&mut self, number: u16, frame: Frame) -> Result<(), Exception> {
        let session = Rc::clone(&self.session);
        let is_closing = self.channels.contains_key(&number);
        session.wire.outbox.wait_for_room().await;
        match (number, frame) {
            (0, Frame::Method(Method::ConnectionUpdateSecret { secret, .. })) => {
                return self.renew(secret).await;
            }
            (0, _) => return Err(Code::CommandInvalid.because("that frame does not belong on channel 0")),
            // Both sides have closed the channel at the same time.
            (_, Frame::Method(Method::ChannelClose { .. })) if is_closing => {
                session.outlet_for(number).send(&Method::ChannelCloseOk {})
            }
            (_, Frame::Method(Method::ChannelCloseOk {})) => self.close_channel(number).await,
            _ if is_closing => {}
            (_, Frame::Method(Method::ChannelOpen { .. })) if number > session.terms.channel_max => {
                return Err(Code::NotAllowed.because(format!("channel_max is {}", session.terms.channel_max)));
            }
            (_, Frame::Method(Method::ChannelOpen { .. })) => {
                let channel = Rc::new(Channel::new(&session, &self.replies, number));
                channel.outlet.send(&Method::ChannelOpenOk { unused: Bytes::new() });
                self.channels.insert(number, channel);
            }
            _ => return Err(Code::ChannelError.because("expected 'channel.open'")),
        }
        Ok(())
    }

    /// Authenticates the client again, with a new token or password.
    async fn renew(&self, secret: Bytes) -> Result<(), Exception> {
        let wire = &self.session.wire;
        let caller = wire.user.caller();
        if let Proof::Login(mechanism) = caller.proof {
            let user = if mechanism.name() == "PLAIN" { &caller.principal.user } else { TOKEN_USER };
            let renewed = authenticate(wire.gateway.shard.security(), &caller, Some((user, &secret))).await;
            wire.renew(renewed.map_err(|refusal| Code::NotAllowed.because(refusal))?);
        }
        self.session.outlet.send(&Method::ConnectionUpdateSecretOk {});
        Ok(())
    }
}
