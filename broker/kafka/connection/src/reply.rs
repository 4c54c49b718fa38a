//! What a handler gives its client.

use std::pin::Pin;

use bytes::Bytes;
use ringlog_broker_base::config::KAFKA;
use ringlog_broker_base::meters::{Listener, RequestKind};
use ringlog_kafka::messages::ApiKey;

/// The port of Kafka's clients.
pub const LISTENER: Listener = Listener::named(KAFKA.name);

/// The reply to a request.
pub enum Reply {
    /// A whole reply.
    Frame(Bytes),
    /// The handler has put the reply into the outbox.
    Sent,
    /// The client wants no reply.
    None,
    /// Closes the connection, which is how Kafka reports the failure of a request that has no reply.
    Close(String),
}

impl From<Bytes> for Reply {
    fn from(frame: Bytes) -> Reply {
        Reply::Frame(frame)
    }
}

/// A future that gives the reply to a request.
pub type Answer = Pin<Box<dyn Future<Output = Reply>>>;

/// Identifies this protocol in the metrics of requests.
pub struct Kafka;

impl RequestKind<Kafka> for ApiKey {
    const LISTENER: Listener = LISTENER;

    fn number(self) -> u8 {
        self as u8
    }
}
