//! Holds the requests of a client that is over its quota.
//!
//! Invariant: a request that has waited is not served if its client has gone. Not all clients obey the pause
//! in a reply. Those time out, connect again and repeat their requests, which would be stored twice.
//! Tested by `a_client_that_has_gone_is_found_and_its_requests_are_not_stored`, and with a full socket by
//! `a_producer_that_leaves_with_unsent_bytes_is_noticed`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_kafka::messages::ApiKey;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{now, sleep};
use ringlog_security::access::Rate;

use super::client::{Call, Client};
use super::receiver::Ending;
use super::reply::{Answer, Reply};

/// The shortest and the longest wait for the answer to a probe.
const PROBE_WAIT: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(200));
/// The first byte of any reply below 16 MiB: the highest byte of its length.
const FIRST_BYTE: &[u8] = &[0];

/// The quota of a request other than a produce or a fetch. The quota of requests applies to all kinds.
pub fn rate_of(kind: ApiKey) -> Rate {
    match kind {
        ApiKey::CreateTopics | ApiKey::CreatePartitions | ApiKey::DeleteTopics => Rate::Mutations,
        _ => Rate::Requests,
    }
}

/// The pause for the reply to a request other than a produce or a fetch, in milliseconds.
pub fn stated_ms(call: &Call) -> i32 {
    Throttle::new(call.shard().security(), Arc::clone(&call.caller)).stated_ms(rate_of(call.kind))
}

/// Waits until the client is within this quota and that of the requests, and counts the request. Returns how
/// long it has waited, if at all. Fails if the client has gone and the request `may_be_dropped`.
pub async fn hold(client: &Client, rate: Rate, may_be_dropped: bool) -> Result<Option<Duration>, Ending> {
    let (throttle, mut since) = (client.throttle(), None);
    while let Some(rate) = [rate, Rate::Requests].into_iter().find(|rate| !throttle.pause(*rate).is_zero()) {
        since.get_or_insert_with(now);
        throttle.wait(rate).await;
        if may_be_dropped && client.stream.has_peer_closed() && !mutant("gone-client-served") {
            return Err(Ending::Gone);
        }
    }
    throttle.charge(Rate::Requests, 1);
    Ok(since.map(|since| now() - since))
}

/// A produce that may be served. Its reply must pass [`Admitted::complete`].
#[derive(Default)]
#[must_use]
pub struct Admitted {
    has_first_byte: bool,
}

/// Holds a produce, and counts its bytes. A client that wants no reply repeats nothing, and may close its
/// connection right after its last request, so its records are always stored.
pub async fn hold_produce(client: &Client, acks: i16, bytes: usize) -> Result<Admitted, Ending> {
    let waited = hold(client, Rate::Produce, acks != 0).await?;
    client.throttle().charge(Rate::Produce, bytes);
    let may_probe = acks != 0 && client.replies.is_idle();
    let Some(waited) = waited.filter(|_| may_probe) else { return Ok(Admitted { has_first_byte: false }) };
    // The end of the stream cannot arrive while the client's kernel has more requests to send. But a closed
    // socket answers any byte with a reset, so the first byte of the reply is sent early.
    client.outbox.push_pieces([Bytes::from_static(FIRST_BYTE)]);
    client.outbox.drained().await;
    // A client that disconnects during this wait is not noticed, so the wait is a small part of the pause.
    sleep((waited / 100).clamp(PROBE_WAIT.0, PROBE_WAIT.1)).await;
    if client.stream.has_peer_closed() && !mutant("gone-client-served") {
        client.throttle().refund(Rate::Produce, bytes);
        return Err(Ending::Gone);
    }
    Ok(Admitted { has_first_byte: true })
}

impl Admitted {
    /// Removes the first byte from the reply, if the probe has already sent it.
    pub fn complete(self, reply: impl Future<Output = Reply> + 'static) -> Answer {
        if !self.has_first_byte {
            return Box::pin(reply);
        }
        Box::pin(async move {
            match reply.await {
                Reply::Frame(frame) if frame.starts_with(FIRST_BYTE) => {
                    frame.slice(FIRST_BYTE.len()..).into()
                }
                Reply::Frame(_) => Reply::Close("the reply is too long".to_owned()),
                other => other,
            }
        })
    }
}
