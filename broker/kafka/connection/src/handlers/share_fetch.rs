//! ShareFetch and ShareAcknowledge: a member of a share group reports the outcomes of its records, and gets
//! more.
//!
//! The reply waits until the outcomes are on stable storage. The next records are locked meanwhile.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, select};
use ringlog_broker_base::limits::{FETCH_BYTES, FETCH_MAX_WAIT, PEER_RETRY_AFTER};
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::queues::Piece;
use ringlog_broker_engine::queues::administration::config_of;
use ringlog_kafka::Header;
use ringlog_kafka::request::{Request, RequestError};
use ringlog_kafka::share::{Answered, Error, Limits, Partition, ShareRequest, Summary, encode_reply};
use ringlog_reactor::{mailbox, now, oneshot, timeout};
use ringlog_security::access::Rate;

use crate::client::{Call, Client};
use crate::errors::{Refusal, invalid};
use crate::reply::Reply;
use crate::share::members::is_member_id;
use crate::share::outcomes::settlements;
use crate::share::session::{CLOSE, ShareSession};
use crate::share::workers::{Member, Order, Readable, Room};

/// What a request has done in a partition.
#[derive(Default)]
struct Done {
    acknowledge_error: Option<Refusal>,
    fetch_error: Option<Refusal>,
    batches: Vec<Bytes>,
    acquired: Vec<(RangeInclusive<i64>, i16)>,
}

type ByPartition = BTreeMap<Partition, Done>;

/// Answers one of the two requests, after the earlier ones of its client.
pub async fn answer(client: &Client, call: Call, request: Request) -> Result<Reply, RequestError> {
    let asked =
        ShareRequest::of(&request).ok_or_else(|| RequestError::Field("it is not valid".to_owned()))?;
    let mut slot = client.share.take();
    let served = serve(client, &call, &asked, &mut slot).await;
    let lock_ms = slot.as_ref().map_or(0, |session| session.member.lock_ms as i32);
    if let Some(closed) = slot.take_if(|_| asked.epoch == CLOSE && served.is_ok()) {
        closed.close().await;
    }
    client.share.set(slot);

    let error_of = |refusal| as_error(&call, refusal);
    let partitions = Vec::from_iter(served.iter().flatten().map(|(partition, done)| Answered {
        partition: *partition,
        acknowledge_error: error_of(done.acknowledge_error.as_ref()),
        fetch_error: error_of(done.fetch_error.as_ref()),
        batches: &done.batches,
        acquired: &done.acquired,
    }));
    let throttle = client.throttle();
    throttle.charge(Rate::Consume, partitions.iter().flat_map(|one| one.batches).map(Bytes::len).sum());
    // A pause must not keep a member from settling the records that it has.
    let rate = if asked.limits.is_some() { Rate::Consume } else { Rate::Requests };
    let summary =
        Summary { throttle_ms: throttle.stated_ms(rate), error: error_of(served.as_ref().err()), lock_ms };
    let header = Header { version: request.version, correlation: request.correlation };
    client.outbox.push_pieces(encode_reply(call.kind, header, summary, &partitions));
    Ok(Reply::Sent)
}

/// Converts an error for the reply, and counts it in the metrics.
fn as_error<'a>(call: &Call, refusal: Option<&'a Refusal>) -> Error<'a> {
    refusal.map_or((0, None), |Refusal { code, message }| {
        call.shard().meters().failed(call.kind, code);
        (code.code(), Some(message))
    })
}

async fn serve(
    client: &Client,
    call: &Call,
    asked: &ShareRequest,
    slot: &mut Option<Box<ShareSession>>,
) -> Result<ByPartition, Refusal> {
    let group = call.check(asked.group.clone())?;
    if asked.group.is_empty() || !is_member_id(&asked.member) {
        return Err(invalid("the request names no group, or no valid id of a member"));
    }
    let config = config_of(call.shard(), group.by_name());
    let member = Member { caller: Arc::clone(&call.caller), group, lock_ms: config.lock_ms };
    let session = ShareSession::advance(slot, asked, member)?;
    let renewal_ms = config.allows_renewal.then_some(session.member.lock_ms);

    let (mut all, mut settling) = (ByPartition::new(), Vec::new());
    for (partition, acknowledgements) in &asked.partitions {
        let done = all.entry(*partition).or_default();
        let checked = || Ok((call.locate_by_id(*partition)?, settlements(acknowledgements, renewal_ms)?));
        match (!acknowledgements.is_empty()).then(checked) {
            Some(Ok(((core, readable), outcomes))) => {
                let (answer, stored) = oneshot::channel();
                session.link(call.shard(), core).await.send(Order::Settle(readable, outcomes, answer)).await;
                settling.push((partition, stored));
            }
            Some(Err(refusal)) => done.acknowledge_error = Some(refusal),
            None => {}
        }
    }
    if let Some(limits) = asked.limits.filter(|limits| limits.records > 0 && asked.epoch != CLOSE) {
        fetch(client, call, session, limits, &mut all).await;
    }
    for (partition, stored) in settling {
        if let Err(refusal) = stored.await.unwrap_or(Err(ErrorKind::ShuttingDown.into())) {
            all.entry(*partition).or_default().acknowledge_error = Some(refusal);
        }
    }
    Ok(all)
}

/// Locks records, and waits if there are none. The wait ends when the client sends another request, or
/// leaves.
async fn fetch(
    client: &Client,
    call: &Call,
    session: &mut ShareSession,
    limits: Limits,
    all: &mut ByPartition,
) {
    let mut until = now() + Duration::from_millis(limits.wait_ms.max(0) as u64).min(FETCH_MAX_WAIT);
    // A pause after the records are locked would keep them from other workers.
    let throttle = client.throttle();
    let is_over = || !throttle.pause(Rate::Consume).is_zero();
    if is_over() {
        throttle.wait(Rate::Consume).await;
    }
    let bytes = (limits.bytes.max(1) as usize).min(throttle.portion(Rate::Consume)).min(FETCH_BYTES);
    let room = Room { records: limits.records as usize, bytes };
    while !is_over() && !client.replies.has_ended() {
        let cores = take(call, session, room, all).await;
        let has_records = all.values().any(|done| !done.acquired.is_empty());
        if all.values().any(|done| done.fetch_error.is_some()) {
            // The client must look for the next leader soon. But without any pause, it would ask in a tight
            // loop.
            until = until.min(now() + PEER_RETRY_AFTER);
        }
        if has_records || now() >= until || call.shard().is_stopping() {
            return;
        }
        let (ready, woken) = mailbox::channel(1);
        for core in cores {
            session.link(call.shard(), core).await.send(Order::Watch(ready.clone())).await;
        }
        let (woken, followed) = (pin!(woken.recv()), pin!(client.replies.followed()));
        if !matches!(timeout(until - now(), select(followed, woken)).await, Ok(Either::Right(_))) {
            return;
        }
    }
}

/// Locks the records that are ready now, on one core after the other. Returns the cores that were asked.
async fn take(call: &Call, session: &mut ShareSession, mut room: Room, all: &mut ByPartition) -> Vec<u32> {
    let mut by_core: BTreeMap<u32, Vec<Readable>> = BTreeMap::new();
    all.values_mut().for_each(|done| done.fetch_error = None);
    for partition in &session.partitions {
        match call.locate_by_id(*partition) {
            Ok((core, readable)) => by_core.entry(core).or_default().push(readable),
            Err(code) => all.entry(*partition).or_default().fetch_error = Some(code.into()),
        }
    }
    // Each request begins at the next core, so that a busy one does not keep the others waiting.
    let mut cores = Vec::from_iter(by_core.keys().copied());
    cores.rotate_left(session.epoch as usize % by_core.len().max(1));
    for core in &cores {
        let Some(partitions) = by_core.remove(core).filter(|_| !room.is_full()) else { break };
        let (answer, taken) = oneshot::channel();
        session.link(call.shard(), *core).await.send(Order::Take(partitions, room, answer)).await;
        let Some((taken, left)) = taken.await else { continue };
        room = left;
        for (id, jobs) in taken {
            let done = all.entry((uuid_of(id.topic), id.partition as i32)).or_default();
            match jobs {
                Ok(jobs) => {
                    (done.acquired, done.batches) = (jobs.pieces.iter().map(acquired).collect(), jobs.batches)
                }
                Err(refusal) => done.fetch_error = Some(refusal),
            }
        }
    }
    cores
}

fn acquired(Piece { offsets, deliveries }: &Piece) -> (RangeInclusive<i64>, i16) {
    (offsets.start..=offsets.end - 1, i16::try_from(*deliveries).unwrap_or(i16::MAX))
}
