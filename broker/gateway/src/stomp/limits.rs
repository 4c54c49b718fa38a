//! The limits of STOMP's clients, besides those of all gateways.

use std::time::Duration;

/// The bytes of the command and the headers of a frame.
pub const MAX_HEAD_BYTES: usize = 64 << 10;

/// The bytes of the frames of all open transactions of a connection.
pub const MAX_TRANSACTION_BYTES: usize = 1 << 20;

/// The bytes of the name of a queue or an exchange, and of a routing key, as in AMQP.
pub const MAX_NAME_BYTES: usize = 255;

/// The shortest time between two heartbeats.
pub const LEAST_HEARTBEAT: Duration = Duration::from_secs(1);

/// The bytes that a subscription to a topic reads ahead.
pub const TOPIC_PREFETCH_BYTES: usize = 128 << 10;
