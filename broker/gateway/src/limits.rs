//! The limits that the clients of all gateways have.

use std::time::Duration;

use ringlog_protocol::limits::MAX_BATCH_BYTES;

/// The bytes that a client may send before it is authenticated.
pub const MAX_HANDSHAKE_BYTES: usize = 128 << 10;

/// A new cluster gets its feature level in its first seconds. A client waits at most this long for the level.
pub const LEVEL_AWAITED_FOR: Duration = Duration::from_secs(5);

/// The largest body of a message for a queue. The rest of a batch is left for the message's headers.
pub const MAX_MESSAGE_BYTES: usize = MAX_BATCH_BYTES - (512 << 10);

/// The bytes of one connection's messages that are not stored yet. Above this limit, its socket is not read.
pub const SENDING_BYTES: usize = 4 << 20;

/// The most bytes for one topic that are not stored yet, from all connections of a core. So a blocked topic
/// leaves room for the others.
pub const SENDING_BYTES_OF_TOPIC: usize = 8 << 20;

/// The most bytes that are not stored yet, from all connections of a core.
pub const SENDING_BYTES_OF_CORE: usize = 128 << 20;

/// The bytes that each message adds to its size for the `SENDING_BYTES` limits.
pub const MESSAGE_OVERHEAD_BYTES: usize = 256;

/// The messages that a consumer may hold if it sets no prefetch.
pub const DEFAULT_PREFETCH: usize = 2_000;

/// The messages of a queue that all its consumers together can hold.
pub const MAX_UNACKNOWLEDGED: usize = 10_000;

/// The most consumers of one connection.
pub const MAX_CONSUMERS: usize = 2_000;

/// The largest binding with its arguments, in bytes.
pub const MAX_BINDING_BYTES: usize = 8 << 10;

/// Prefetched messages go to other consumers if the client has read nothing for this long.
pub const UNREAD_FOR: Duration = Duration::from_millis(100);

/// A request for a queue waits at most this long for a leader.
pub const LEADER_AWAITED_FOR: Duration = Duration::from_secs(20);

/// How long the length of a queue with `reject-publish` is cached before the leader is asked again.
pub const LENGTH_TRUSTED_FOR: Duration = Duration::from_millis(100);

/// A client that connects again may be faster than the deletion of its old exclusive queue. The client waits
/// at most this long for the deletion.
pub const OLD_OWNER_AWAITED_FOR: Duration = Duration::from_millis(500);

/// How often a node looks for queues and sessions that have ended.
pub const MAINTENANCE_EVERY: Duration = Duration::from_secs(1);

/// If the node of its last consumer has failed, an auto-delete queue stays for this long. Consumers on other
/// nodes need a part of that time to find a new leader.
pub const ABANDONED_AFTER: Duration = Duration::from_secs(30);

/// The pause before a task of a gateway tries again.
pub const RETRY_AFTER: Duration = Duration::from_millis(250);

/// After an error, the broker reads and discards the client's bytes for this long. Otherwise a reset could
/// overtake the error.
pub const LINGER_FOR: Duration = Duration::from_millis(250);

const _: () = assert!(SENDING_BYTES_OF_CORE >= 8 * SENDING_BYTES_OF_TOPIC, "several topics may hang");
