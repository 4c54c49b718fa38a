//! The connection of a client on its core, for all gateways.
//!
//! Invariant: only the time in which the socket is read counts as the client's silence. So a pause for a
//! quota or a full disk ends no connection. Tested by `a_publisher_waits_on_a_full_disk_and_loses_nothing`.

use std::cell::Cell;
use std::future::pending;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::{Either, select};
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::limits::{REASSEMBLY_FREE_BYTES, STALLED_AFTER};
use ringlog_broker_base::meters::Listener;
use ringlog_broker_base::net::client::Client;
use ringlog_broker_base::net::holder::Holder;
use ringlog_broker_base::net::outbox::Outbox;
use ringlog_broker_base::net::reassembly_budget::ReassemblyPermit;
use ringlog_broker_base::net::sending::send_all;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::shard::clients::Clients;
use ringlog_reactor::net::RecvBuf;
use ringlog_reactor::{Notify, Watchdog, now, spawn, timeout};

use crate::input::Input;
use crate::limits::LINGER_FOR;
use crate::state::Gateway;
use crate::user::User;
use crate::websocket::{self, BINARY, NORMAL, TEXT};

/// A shorter body is copied, because sending it as a separate buffer costs more.
const SHARED_FROM_BYTES: usize = 2 << 10;

pub struct Wire {
    pub gateway: Rc<Gateway>,
    pub user: User,
    listener: Listener,
    stream: Stream,
    pub outbox: Rc<Outbox>,
    is_websocket: bool,
    /// The WebSocket was closed, so no frame may follow.
    has_sent_close: Cell<bool>,
    renewed: Notify,
    is_sent_away: Cell<bool>,
    sent_away: Notify,
}

/// Serves a client until `run` has ended, and its last packets are sent.
pub fn serve<F: Future<Output = ()> + 'static>(
    services: &Services,
    listener: Listener,
    (stream, caller, input): (Stream, Caller, Input),
    run: impl FnOnce(Rc<Wire>, Reader) -> F,
) {
    let clients: Rc<Clients> = services.get();
    let gateway: Rc<Gateway> = services.get();
    let user = User::new(&gateway.shard, caller);
    let is_websocket = input.websocket.is_some();
    let wire = Rc::new(Wire {
        gateway,
        user,
        listener,
        stream,
        outbox: Default::default(),
        is_websocket,
        has_sent_close: Default::default(),
        renewed: Default::default(),
        is_sent_away: Default::default(),
        sent_away: Default::default(),
    });
    let reader = Reader { wire: Rc::clone(&wire), input, silence: None, memory: None };
    // Without the box, the task would reserve memory for this future twice.
    let running = Box::pin(run(Rc::clone(&wire), reader));
    let is_welcome = !clients.is_sending_away();
    clients.serve(0, |id| {
        let sending = Rc::clone(&wire);
        let client = Rc::clone(&wire);
        let serving = async move {
            let _sender = spawn(async move {
                select(
                    pin!(send_all(&sending.outbox, &sending.stream, id.number)),
                    pin!(sending.login_expired()),
                )
                .await;
                sending.close();
            });
            if is_welcome {
                running.await;
            }
            wire.finish().await;
        };
        (client as Rc<dyn Client>, serving)
    });
}

impl Wire {
    /// Sends the packet that `encode` writes.
    pub fn send(&self, encode: impl FnOnce(&mut BytesMut)) {
        self.send_with(encode, &Bytes::new());
    }

    /// Sends what `encode` writes, and then `body`.
    pub fn send_with(&self, encode: impl FnOnce(&mut BytesMut), body: &Bytes) {
        if self.has_sent_close.get() {
            return;
        }
        let is_shared = body.len() >= SHARED_FROM_BYTES;
        self.outbox.push_small(|to| {
            if self.is_websocket {
                let mut head = BytesMut::new();
                encode(&mut head);
                websocket::put_header(to, BINARY, head.len() + body.len());
                to.extend_from_slice(&head);
            } else {
                encode(to);
            }
            to.extend_from_slice(if is_shared { &[] } else { body });
        });
        if is_shared {
            self.outbox.push_pieces([body.clone()]);
        }
    }

    /// Sends a packet. A WebSocket sends it as a text message if it is UTF-8, because scripts in browsers
    /// expect that.
    pub fn send_text(&self, packet: &[u8]) {
        if self.has_sent_close.get() {
            return;
        }
        self.outbox.push_small(|to| {
            if self.is_websocket {
                websocket::put_header(
                    to,
                    if str::from_utf8(packet).is_ok() { TEXT } else { BINARY },
                    packet.len(),
                );
            }
            to.extend_from_slice(packet);
        });
    }

    /// Sends the pending packets, and closes the connection.
    pub async fn finish(&self) {
        if self.is_websocket && !self.has_sent_close.replace(true) {
            self.outbox.push_small(|to| websocket::put_close(to, NORMAL));
        }
        let _ = timeout(STALLED_AFTER, self.outbox.drained()).await;
        self.close();
    }

    /// Logs why the broker ends the connection, or refuses something for which the protocol has no error
    /// message.
    pub fn note(&self, why: &str) {
        let who = format!("a client of {}", self.listener.name().to_uppercase());
        self.gateway.shard.security().unserved.note(&who, self.user.caller().address, why);
    }

    /// Replaces the caller after the client has authenticated again.
    pub fn renew(&self, caller: Caller) {
        self.user.renew(caller);
        self.renewed.notify_all();
    }

    async fn receive(&self) -> Result<RecvBuf, Ended> {
        if !self.is_sent_away.get()
            && let Either::Left((received, _)) =
                select(pin!(self.stream.recv()), self.sent_away.notified()).await
        {
            return received.ok().flatten().ok_or(Ended::Closed);
        }
        Err(Ended::SentAway)
    }

    async fn login_expired(&self) {
        while let Some(at) = self.user.caller().expires {
            if timeout(at.saturating_since(now()), self.renewed.notified()).await.is_err() {
                return self.note("its login has expired");
            }
        }
        pending().await
    }
}

impl Client for Wire {
    fn listener(&self) -> Listener {
        self.listener
    }

    fn caller(&self) -> Arc<Caller> {
        self.user.caller()
    }

    fn stream(&self) -> &Stream {
        &self.stream
    }

    fn outbox(&self) -> &Rc<Outbox> {
        &self.outbox
    }

    fn close(&self) {
        self.outbox.close();
        self.stream.shutdown();
    }

    fn send_away(&self) -> bool {
        self.is_sent_away.set(true);
        self.sent_away.notify_all();
        true
    }
}

impl Holder for Wire {
    fn disconnect(&self) {
        self.note("a large message arrived too slowly while others waited for memory");
        self.close();
    }
}

/// Why no more bytes come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    Closed,
    /// The client has sent nothing within the time that it has promised.
    Silent,
    /// The broker stops, and the client must reconnect.
    SentAway,
}

/// The receiving side of a [`Wire`].
pub struct Reader {
    wire: Rc<Wire>,
    pub input: Input,
    silence: Option<Watchdog>,
    memory: Option<ReassemblyPermit>,
}

impl Reader {
    /// The client must send something in each interval of this length. Zero turns the check off.
    pub fn expect_within(&mut self, time: Duration) {
        self.silence = (!time.is_zero()).then(|| Watchdog::new(time));
    }

    /// Receives more bytes. The protocol keeps `held` bytes of incomplete messages besides those of the
    /// input, and all of them together will have at most `whole`.
    pub async fn fill(&mut self, held: usize, whole: usize) -> Result<(), Ended> {
        if self.input.bytes.is_empty() {
            self.input.bytes = BytesMut::new();
        }
        let have = held + self.input.bytes.len();
        if have <= REASSEMBLY_FREE_BYTES {
            self.memory = None;
        } else if self.memory.as_ref().is_none_or(|memory| memory.bytes() < have.min(whole)) {
            let holder: Weak<dyn Holder> = Rc::downgrade(&self.wire) as Weak<Wire>;
            self.memory = Some(self.wire.gateway.reassembly.take_step(have, whole, &holder).await);
        }
        if self.input.has_ended() || self.wire.outbox.is_closed() {
            return Err(Ended::Closed);
        }
        let next = self.wire.receive();
        let received = match &mut self.silence {
            Some(watchdog) => watchdog.watch(next).await.map_err(|_| Ended::Silent)?,
            None => next.await,
        };
        let replies = self.input.add(&received?);
        if held + self.input.bytes.len() >= whole {
            self.memory.iter().for_each(ReassemblyPermit::mark_filled);
        }
        if !replies.is_empty() {
            // A client that sends pings and reads nothing must not fill the memory.
            self.wire.outbox.wait_for_room().await;
            self.wire.outbox.push_pieces([replies.freeze()]);
            self.wire.has_sent_close.set(self.input.has_ended());
        }
        Ok(())
    }

    /// For a short time, discards what the client still sends, if it is in the middle of a packet or was
    /// asked to reconnect.
    pub async fn linger(&mut self) {
        if !std::mem::take(&mut self.input.bytes).is_empty() || self.wire.is_sent_away.get() {
            let _ =
                timeout(LINGER_FOR, async { while let Ok(Some(_)) = self.wire.stream.recv().await {} }).await;
        }
    }
}
