//! Produce: appends batches to partitions, at most one to each.

use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_engine::coordinators::transactions::joining::TransactionOf;
use ringlog_broker_engine::ops::access::allows;
use ringlog_broker_engine::ops::append::StoredLater;
use ringlog_broker_engine::ops::on_owners::on_owners;
use ringlog_broker_engine::ops::partitions::locate;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::messages::{ProduceRequest, TopicName};
use ringlog_kafka::reply::text;
use ringlog_kafka::request::Request;
use ringlog_kafka::{Code, Header};
use ringlog_protocol::Ack;
use ringlog_protocol::batch::{BatchHeader, Compression};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::spawn;
use ringlog_security::access::Rate;

use crate::appending::{NewBatch, append_one};
use crate::client::{Call, Client};
use crate::errors::code_of;
use crate::produced::{Appended, Begun};
use crate::quota::{Admitted, hold_produce};
use crate::receiver::Ending;
use crate::reply_queue::{InPlace, Waiting};

/// Appends the batches, except for the first `in_place`, which are in the log already.
pub async fn begin(
    client: &Client,
    call: &Call,
    request: &Request,
    in_place: usize,
) -> Result<Waiting, Ending> {
    let (mut asked, mut skipped): (ProduceRequest, _) = (request.body()?, in_place);
    asked.topic_data.retain_mut(|topic| {
        let here = skipped.min(topic.partition_data.len());
        topic.partition_data.drain(..here);
        skipped -= here;
        here == 0 || !topic.partition_data.is_empty()
    });
    // A request that was begun in place is not held: its client had no quota when it arrived.
    let admitted = match in_place {
        0 => hold_produce(client, asked.acks, batches_of(&asked).map(Bytes::len).sum()).await?,
        _ => Admitted::default(),
    };
    let (rest, &Request { version, correlation, .. }) =
        (append_all(call, &client.throttle(), asked).await, request);
    if in_place == 0 {
        let reply = rest.reply(Rc::clone(call.shard().meters()), version, correlation);
        return Ok(Waiting::Later(admitted.complete(reply), Some(call.kind)));
    }
    let (header, wants_reply) = (Header { version, correlation }, !rest.wants_no_reply);
    Ok(Waiting::InPlace(InPlace { header, batches: in_place, wants_reply, rest: Some(Box::new(rest)) }))
}

/// The ack level with Kafka's number.
pub fn ack_of(acks: i16) -> Result<Ack, Code> {
    match acks {
        0 => Ok(Ack::None),
        1 => Ok(Ack::Memory),
        -1 => Ok(Ack::Disk),
        _ => Err(Code::InvalidRequiredAcks),
    }
}

/// From this version on, the coordinator adds the partitions of a request to its transaction (KIP-890).
const ADDS_PARTITIONS: i16 = 12;

/// Clients of older versions cannot read batches that are compressed with zstd (KIP-110).
const KNOWS_ZSTD: i16 = 7;

fn batches_of(asked: &ProduceRequest) -> impl Iterator<Item = &Bytes> {
    asked.topic_data.iter().flat_map(|topic| &topic.partition_data).flat_map(|data| &data.records)
}

/// Appends the batches of a request that was counted for the client's quota.
pub async fn append_all(call: &Call, throttle: &Throttle, asked: ProduceRequest) -> Begun {
    let (shard, version) = (call.shard(), call.version);
    let transaction = transaction_of(call, &asked);
    let ack = ack_of(asked.acks);
    let mut batches = Vec::new();
    let mut topics = Vec::new();
    for topic in asked.topic_data {
        let allowed =
            transaction.clone().and_then(|transaction| Ok((transaction, call.check(topic.name.as_str())?)));
        let mut partitions = Vec::new();
        for data in topic.partition_data {
            let is_begun = allowed.clone().and_then(|(transaction, name)| {
                let ack = ack?;
                if is_internal(&topic.name) {
                    return Err(Code::InvalidTopicException);
                }
                let (owner, partition) = locate(shard, name, data.index).map_err(code_of)?;
                let batch = data.records.filter(|batch| !batch.is_empty()).ok_or(Code::InvalidRecord)?;
                if is_too_new(version, &batch) {
                    return Err(Code::UnsupportedCompressionType);
                }
                batches.push((owner, NewBatch { partition, ack, batch, transaction }));
                Ok(())
            });
            partitions.push((data.index, is_begun));
        }
        // A slice of the request would keep all of it in memory until the reply is sent.
        topics.push((TopicName(text(&topic.name)), partitions));
    }
    let pack = |appended: Appended| appended.map(StoredLater::for_other_core);
    let unpack = |appended: Result<_, _>| appended.map(StoredLater::There);
    let mut stored = on_owners(shard, batches, append_here, (pack, unpack)).await.into_iter();
    let mut later = |is_begun: Result<(), Code>| {
        is_begun?;
        stored.next().flatten().unwrap_or_else(|| Err(Code::NotLeaderOrFollower.into()))
    };
    let topics = topics.into_iter().map(|(name, partitions)| {
        (name, partitions.into_iter().map(|(index, is_begun)| (index, later(is_begun))).collect())
    });
    Begun {
        topics: topics.collect(),
        wants_no_reply: ack == Ok(Ack::None),
        pause_ms: throttle.stated_ms(Rate::Produce),
    }
}

/// The transaction that the batches of a request may begin in their partitions.
fn transaction_of(call: &Call, asked: &ProduceRequest) -> Result<Option<TransactionOf>, Code> {
    let id = match asked.transactional_id.as_ref().map(|id| id.as_str()) {
        Some(id) if !id.is_empty() => Some(call.check(id)?),
        _ if needs_id(call.shard(), batches_of(asked).map(|batch| &batch[..])) => {
            return Err(Code::TransactionalIdAuthorizationFailed);
        }
        // The coordinator refuses an empty id, if a batch is transactional.
        empty => empty.and_then(|id| allows(call.shard(), &call.caller, id)),
    };
    Ok(id.map(|id| TransactionOf::new(id, call.version >= ADDS_PARTITIONS)))
}

/// With authentication, the records of a transaction need its id. Otherwise they would skip the check of that
/// permission.
pub fn needs_id<'a>(shard: &Shard, mut batches: impl Iterator<Item = &'a [u8]>) -> bool {
    shard.security().is_enforced()
        && batches.any(|batch| BatchHeader::parse(batch).is_ok_and(|header| header.is_transactional()))
}

/// Whether the codec of a batch is newer than this version of the request.
pub fn is_too_new(version: i16, batch: &[u8]) -> bool {
    version < KNOWS_ZSTD
        && BatchHeader::parse(batch).is_ok_and(|header| header.compression() == Some(Compression::Zstd))
}

/// Appends batches to partitions of this shard, in order. Returns when each is in the log or refused.
async fn append_here(shard: Rc<Shard>, batches: Vec<NewBatch>) -> Vec<Appended> {
    let mut all = Vec::with_capacity(batches.len());
    if batches.iter().all(|batch| batch.transaction.is_none()) {
        for batch in batches {
            all.push(append_one(Rc::clone(&shard), batch).await);
        }
        return all;
    }
    // Each partition may have to join the transaction first, so the appends run concurrently.
    let joining = batches.into_iter().map(|batch| spawn(append_one(Rc::clone(&shard), batch)));
    for appending in joining.collect::<Vec<_>>() {
        all.push(appending.await);
    }
    all
}
