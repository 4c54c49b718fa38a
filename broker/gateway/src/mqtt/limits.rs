//! The limits of MQTT's clients, besides those of all gateways.

use std::time::Duration;

/// The largest packet from a client, in bytes.
pub const MAX_PACKET_BYTES: usize = 1 << 20;

/// The longest client id, in bytes.
pub const MAX_CLIENT_ID_BYTES: usize = 256;

/// The most filters of a session.
pub const MAX_FILTERS: usize = 1_000;

/// The longest filter, in bytes.
pub const MAX_FILTER_BYTES: usize = 1 << 10;

/// The most levels of one filter.
pub const MAX_FILTER_LEVELS: usize = 32;

/// The most shared subscriptions of a session. Each is a worker in all partitions.
pub const MAX_SHARES: usize = 32;

/// The most unacknowledged messages of a client, unless it asks for fewer.
pub const MAX_OPEN: usize = 64;

/// The most messages that wait in memory for one client. The client gets further ones from the log later.
pub const MAX_WAITING: usize = 512;

/// The most bytes of the messages that wait for one client. Other clients share that memory.
pub const MAX_WAITING_BYTES: usize = 256 << 10;

/// The records of a shared subscription that one client has at a time, with those that do not match.
pub const SHARE_PREFETCH: usize = 32;

/// The most topic aliases of a client.
pub const MAX_ALIASES: u16 = 32;

/// The most bytes of all retained messages. Each node keeps them in memory.
pub const MAX_RETAINED_BYTES: usize = 64 << 20;

/// The number of retained topics that are compared with a filter before other clients get their turn.
pub const RETAINED_IN_ONE_TURN: usize = 2_000;

/// The most bytes of all sessions. Each node keeps them in memory.
pub const MAX_SESSION_BYTES: usize = 128 << 20;

/// The longest time for which a session is kept without its client: 30 days.
pub const MAX_EXPIRY_SECONDS: u32 = 30 * 24 * 3600;

/// The sessions that are ended or stored at a time.
pub const SESSIONS_AT_ONCE: usize = 500;

/// The bytes that a replay reads at a time, for all clients whose offsets are in them.
pub const REPLAY_BYTES: usize = 256 << 10;

/// A replay keeps its reader this long for a slow client.
pub const REPLAY_KEPT_FOR: Duration = Duration::from_secs(1);

/// A new subscription waits at most this long for the end of a partition that has no leader.
pub const END_AWAITED_FOR: Duration = Duration::from_secs(2);

/// A new connection waits at most this long until the earlier connection of its client has stored its
/// session.
pub const HANDED_OVER_WITHIN: Duration = Duration::from_secs(3);

/// A client is refused if it has no session after this time.
pub const JOINED_WITHIN: Duration = Duration::from_secs(20);
