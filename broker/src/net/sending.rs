//! Sends the replies of one client.
//!
//! Invariant: a client that reads nothing within `STALLED_AFTER` is disconnected.

use bytes::Bytes;
use ringlog_reactor::{Elapsed, Watchdog};

use super::outbox::Outbox;
use super::stream::Stream;
use crate::limits::STALLED_AFTER;

/// Sends until the outbox is closed, the socket fails, or the client reads nothing for too long. `connection`
/// is its number, for the log.
pub async fn send_all(outbox: &Outbox, stream: &Stream, connection: u64) {
    let mut watchdog = Watchdog::new(STALLED_AFTER);
    let mut pieces = Vec::new();
    while outbox.take(&mut pieces).await {
        let bytes = pieces.iter().map(Bytes::len).sum();
        match watchdog.watch(stream.send_from(&mut pieces)).await {
            Ok(Ok(())) => outbox.sent(bytes),
            Ok(Err(_)) => return,
            Err(Elapsed) => {
                tracing::warn!(
                    connection,
                    "disconnected: the client read nothing for {} s",
                    STALLED_AFTER.as_secs()
                );
                return;
            }
        }
    }
}
