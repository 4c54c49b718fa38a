//! The limits of AMQP's clients, besides those of all gateways.

use std::time::Duration;

use ringlog_broker_base::limits::REASSEMBLY_BYTES;

use crate::limits::MAX_MESSAGE_BYTES;

/// The largest frame, in bytes. A table must fit into one frame.
pub const MAX_FRAME_BYTES: usize = 128 << 10;

/// A client must accept frames of this size.
pub const LEAST_FRAME_BYTES: usize = 4096;

/// The most channels of a connection.
pub const MAX_CHANNELS: u16 = 2047;

/// How deep tables and arrays can be nested.
pub const MAX_TABLE_DEPTH: u8 = 16;

/// The seconds between heartbeats that the broker proposes.
pub const HEARTBEAT_SECONDS: u16 = 60;

/// The most bytes of incomplete messages on all channels of a connection.
pub const MAX_INCOMPLETE_BYTES: usize = 16 << 20;

/// A client has this long to confirm that the broker closes its connection.
pub const CLOSED_WITHIN: Duration = Duration::from_secs(3);

/// A publisher is `blocked` when none of its messages was stored for this long.
pub const BLOCKED_AFTER: Duration = Duration::from_secs(2);

/// How often a connection checks whether its exclusive queues still exist.
pub const EXCLUSIVE_CHECKED_EVERY: Duration = Duration::from_secs(2);

/// The bytes of direct replies that may wait for a client which does not read. Above this, the client is
/// disconnected.
pub const MAX_UNREAD_REPLY_BYTES: usize = 16 << 20;

/// The most dead letters that are in flight to their exchanges.
pub const DEAD_LETTERS_IN_FLIGHT: usize = 500;

const _: () =
    assert!(MAX_INCOMPLETE_BYTES > 2 * MAX_MESSAGE_BYTES, "two channels can send the largest message");
const _: () =
    assert!(MAX_INCOMPLETE_BYTES + MAX_FRAME_BYTES <= REASSEMBLY_BYTES / 2, "the budget has room for them");
