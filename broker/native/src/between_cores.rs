//! What the cores of a node send each other about a client that uses partitions of another core.

use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::cores::call::Offers;
use ringlog_broker_base::cores::{ConnectionId, CoreMessage, Cores};
use ringlog_broker_base::security::caller::Caller;

/// A message about such a client.
pub enum Message {
    /// A request from a client whose socket is on another core.
    Forward {
        from: ConnectionId,
        /// Who it is.
        caller: Arc<Caller>,
        /// The number that the client's core gave the request.
        number: u64,
        /// One whole frame.
        frame: Bytes,
    },
    /// Another core has handled a forwarded request.
    ForwardHandled {
        connection: ConnectionId,
        /// The number of the request.
        number: u64,
    },
    /// Replies to a client of the receiving core. The next ones are sent after [`Message::RepliesTaken`].
    Replies {
        connection: ConnectionId,
        /// The shard that sends them.
        from: u32,
        /// Whole frames, in order.
        pieces: Vec<Bytes>,
    },
    /// The client's core has taken the replies.
    RepliesTaken { connection: ConnectionId, bytes: usize },
    /// A client that has a session on the receiving core has disconnected.
    ClientGone(ConnectionId),
    /// The session of a client of the receiving core has ended with an error: close its connection.
    SessionBroken(ConnectionId),
}

/// What a core offers for these messages. `core.rs` makes it.
pub struct Inbox(pub Box<dyn Fn(Message)>);

/// Sends a message to a core, and waits for room in its mailbox.
pub async fn send(cores: &Cores, to: u32, message: Message) {
    let take = move |offers: &Offers| (offers.get::<Inbox>().0)(message);
    cores.send(to, CoreMessage::Work(Box::new(take))).await;
}
