//! What the tasks of a connection share, and its receipts.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{Either, select};
use ringlog_broker_base::config::STOMP;
use ringlog_broker_base::meters::{Listener, RequestKind};
use ringlog_reactor::{Instant, Notify, now};

use crate::refusal::{Cause, Refusal};
use crate::routing::consuming::Verdicts;
use crate::routing::entries::Queue;
use crate::routing::names::Vhost;
use crate::routing::queues::RoutingContext;
use crate::sending::Sending;
use crate::stomp::codec::{Frame, Version};
use crate::wire::Wire;

pub const LISTENER: Listener = Listener::named(STOMP.name);

/// What a client can send after CONNECT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    Send,
    Subscribe,
    Unsubscribe,
    Ack,
    Nack,
    Begin,
    Commit,
    Abort,
    Disconnect,
}

impl Command {
    pub fn of(frame: &Frame) -> Option<Command> {
        use Command::*;
        let names =
            ["SEND", "SUBSCRIBE", "UNSUBSCRIBE", "ACK", "NACK", "BEGIN", "COMMIT", "ABORT", "DISCONNECT"];
        let all = [Send, Subscribe, Unsubscribe, Ack, Nack, Begin, Commit, Abort, Disconnect];
        names.into_iter().zip(all).find(|(name, _)| *name == frame.command).map(|(_, command)| command)
    }
}

impl RequestKind<Session> for Command {
    const LISTENER: Listener = LISTENER;

    fn number(self) -> u8 {
        self as u8
    }
}

/// A frame whose records may still be on their way.
pub struct Handled {
    pub command: Command,
    pub receipt: Option<String>,
    pub arrived: Instant,
}

pub struct Session {
    pub wire: Rc<Wire>,
    pub version: Version,
    pub vhost: Vhost,
    /// A mark without a frame is in the middle of a COMMIT.
    pub sending: Sending<Option<Handled>>,
    pub verdicts: Verdicts,
    /// The exclusive queues of the connection's subscriptions.
    pub own_queues: RefCell<Vec<Rc<Queue>>>,
    /// Bytes have arrived since this node last caught up with the metadata for this connection.
    pub may_lag: Cell<bool>,
    /// The ERROR that ends the connection.
    error: RefCell<Option<Frame>>,
    failed: Notify,
}

/// An ERROR. Its header has the whole reason, because many libraries show only that.
pub fn error_frame(refusal: &Refusal, receipt: Option<&str>) -> Frame {
    let line = refusal.message.replace(['\n', '\r'], " ");
    let length = refusal.message.len().to_string();
    let headers = [("message", line.as_str()), ("content-type", "text/plain"), ("content-length", &length)];
    let frame = Frame::new("ERROR", headers.into_iter().chain(receipt.map(|id| ("receipt-id", id))));
    Frame { body: refusal.message.clone().into(), ..frame }
}

impl Session {
    pub fn new(wire: Rc<Wire>, version: Version, vhost: Vhost) -> Session {
        let sending = Sending::new(&wire.gateway);
        Session {
            wire,
            version,
            vhost,
            sending,
            verdicts: Default::default(),
            own_queues: Default::default(),
            may_lag: true.into(),
            error: Default::default(),
            failed: Default::default(),
        }
    }

    pub fn routing(&self) -> RoutingContext<'_> {
        RoutingContext { gateway: &self.wire.gateway, user: &self.wire.user, vhost: &self.vhost }
    }

    pub fn send(&self, frame: &Frame) {
        self.wire.send_text(&frame.encode(self.version));
    }

    /// Ends the connection with an ERROR.
    pub fn fail(&self, refusal: &Refusal, receipt: Option<&str>) {
        self.wire.note(&refusal.message);
        self.error.borrow_mut().get_or_insert_with(|| error_frame(refusal, receipt));
        self.failed.notify_all();
    }

    /// Awaits `work`. `None`: the work was dropped, because the connection has failed.
    pub async fn unless_failed<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        if self.error.borrow().is_some() {
            return None;
        }
        match select(self.failed.notified(), pin!(work)).await {
            Either::Left(_) => None,
            Either::Right((done, _)) => Some(done),
        }
    }

    /// Waits until the messages that were sent so far are stored.
    pub async fn all_stored(&self) -> Result<(), Refusal> {
        self.sending.mark(None);
        self.unless_failed(self.sending.drained())
            .await
            .ok_or_else(|| Cause::Unavailable.because("a message may not be stored"))
    }

    pub fn take_error(&self) -> Option<Frame> {
        self.error.take()
    }

    /// Sends the receipts in the order of their frames, until a message is not stored.
    pub async fn send_receipts(&self) {
        let meters = self.wire.gateway.shard.meters();
        loop {
            let (handled, stored) = self.sending.next().await;
            let Handled { command, receipt, arrived } = match handled {
                None if stored.is_ok() => continue,
                _ => handled.unwrap_or(Handled { command: Command::Commit, receipt: None, arrived: now() }),
            };
            meters.replied(command, now() - arrived);
            if let Err(Refusal { cause, message }) = stored {
                meters.failed(command, cause);
                let doubt = if cause == Cause::Full { "is not stored" } else { "may not be stored" };
                return self
                    .fail(&cause.because(format!("a message {doubt}: {message}")), receipt.as_deref());
            }
            receipt.inspect(|id| self.send(&Frame::new("RECEIPT", [("receipt-id", id.as_str())])));
        }
    }
}
