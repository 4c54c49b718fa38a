//! Sends the replies of one client.
//!
//! Invariant: a client that reads nothing within `STALLED_AFTER` is disconnected.
//! Tested by `sending_ends_when_the_client_reads_nothing`.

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

#[cfg(test)]
mod tests {
    use ringlog_reactor::net::{Listener, TcpStream};
    use ringlog_reactor::{now, timeout};
    use ringlog_reactor_sim::Simulation;

    use super::*;
    use crate::limits::OUTBOX_BYTES;

    #[test]
    fn sending_ends_when_the_client_reads_nothing() {
        Simulation::new(1).run(async {
            let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
            let _client = TcpStream::connect(listener.local_addr()).await.unwrap();
            let stream = Stream::from(listener.accept().await.unwrap().0);
            let (outbox, begun) = (Outbox::default(), now());
            outbox.push_pieces([Bytes::from(vec![0; OUTBOX_BYTES])]);
            timeout(2 * STALLED_AFTER, send_all(&outbox, &stream, 1)).await.expect("sending ends");
            assert!(now() - begun >= STALLED_AFTER, "the client has had its time");
        });
    }
}
