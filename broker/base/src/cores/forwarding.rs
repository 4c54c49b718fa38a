//! What the cores of a node send each other about a client that uses partitions of another core.
//!
//! These messages are on the path of a record. So they are values, and no boxed
//! [`Work`](super::services::Work).

use std::sync::Arc;

use bytes::Bytes;

use super::connection_id::ConnectionId;
use crate::security::caller::Caller;

/// A message about a client that uses partitions of another core.
pub enum Message {
    /// A request from a client whose socket is on another core.
    Forward {
        from: ConnectionId,
        /// Who the client is.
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

/// What a core does with these messages. The crate of Ringlog's own protocol adds it to the core's services.
pub struct Inbox(pub Box<dyn Fn(Message)>);
