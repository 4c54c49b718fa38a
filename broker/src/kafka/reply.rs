//! What a handler gives its client.

use std::pin::Pin;

use bytes::Bytes;
use ringlog_kafka::messages::ApiKey;

use crate::meters::{Listener, RequestKind};
use crate::net::outbox::Reservation;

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

impl RequestKind for ApiKey {
    const LISTENER: Listener = Listener::Kafka;

    fn number(self) -> u8 {
        self as u8
    }
}
