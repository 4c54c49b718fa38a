//! Produce: appends batches to partitions, at most one to each.

use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::limits::MAX_NAMED_RECORDS;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_engine::coordinators::transactions::joining::TransactionOf;
use ringlog_broker_engine::ops::access::{Allowed, allows};
use ringlog_broker_engine::ops::append::{Stored, StoredLater, append};
use ringlog_broker_engine::ops::on_owners::on_owners;
use ringlog_broker_engine::ops::partitions::{AllowedPartition, LedPartition, led, locate};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::produce::{Batch, Checks, Produce, ProduceError, Produced, produce};
use ringlog_broker_engine::ops::record_checks::{Unreadable, on_worker};
use ringlog_broker_engine::shard::acks::AckSink;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::messages::{ProduceRequest, TopicName};
use ringlog_kafka::reply::text;
use ringlog_kafka::request::Request;
use ringlog_kafka::{Code, Header};
use ringlog_protocol::Ack;
use ringlog_protocol::batch::compact::without_key;
use ringlog_protocol::batch::correct::correct;
use ringlog_protocol::batch::{BatchError, BatchHeader, Compression, RecordFault, RecordsError, verify_crc};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::spawn;
use ringlog_security::access::Rate;
use ringlog_storage::{AppendError, PartitionId, TopicAck};

use crate::client::{Call, Client};
use crate::errors::{Refusal, code_of, refusal};
use crate::produced::{Appended, Begun, RefusedBatch};
use crate::quota::{Admitted, hold_produce};
use crate::receiver::Ending;
use crate::reply_queue::{InPlace, Waiting};

/// What Kafka checks, and its clients rely on.
const CHECKS: Checks = Checks { largest_timestamp: true, future_timestamps: true, passing_gaps: true };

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
    // A request that was begun in place has arrived before its client had a quota.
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

/// "All replicas" means what the topic promises its readers.
fn ack_for(partition: &LedPartition, asked: Ack) -> Ack {
    if asked == Ack::Disk && partition.config().ack == TopicAck::Memory { Ack::Memory } else { asked }
}

/// From this version on, the coordinator adds the partitions of a request to its transaction (KIP-890).
const ADDS_PARTITIONS: i16 = 12;

/// Clients of older versions cannot read batches that are compressed with zstd (KIP-110).
const KNOWS_ZSTD: i16 = 7;

/// A batch that a client produces.
#[derive(Clone, Debug)]
pub struct NewBatch {
    pub partition: Allowed<to::Produce, PartitionId>,
    pub ack: Ack,
    pub batch: Bytes,
    /// The transaction that it may begin in the partition.
    pub transaction: Option<TransactionOf>,
}

fn batches_of(asked: &ProduceRequest) -> impl Iterator<Item = &Bytes> {
    asked.topic_data.iter().flat_map(|topic| &topic.partition_data).flat_map(|data| &data.records)
}

/// Appends the batches of a request that was counted for the client's quota.
pub async fn append_all(call: &Call, throttle: &Throttle, asked: ProduceRequest) -> Begun {
    let (shard, version) = (call.shard(), call.version);
    if mutant("throttle-before-answer") {
        throttle.take(Rate::Produce, 0).await;
    }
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

/// With logins, the records of a transaction need its id. Otherwise they would skip the check of that right.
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
    // Their partitions may have to join the transaction. All of them do that at the same time.
    let joining = batches.into_iter().map(|batch| spawn(append_one(Rc::clone(&shard), batch)));
    for appending in joining.collect::<Vec<_>>() {
        all.push(appending.await);
    }
    all
}

/// A batch that was appended without any wait.
pub enum AtOnce {
    Stored(Stored),
    /// The sink gets its outcome.
    WhenCommitted,
}

/// Appends a batch if it needs no wait, no correction and no refusal. `None`: nothing was done, and
/// [`append_one`] does the rest.
#[inline]
pub fn append_at_once(
    shard: &Shard,
    partition: &AllowedPartition<to::Produce>,
    (batch, ack): (&[u8], Ack),
    sink: &Rc<impl AckSink + 'static>,
    ticket: u64,
) -> Option<AtOnce> {
    let (ack, batch) = (ack_for(partition, ack), Batch::Received(batch));
    let args = Produce { ack, batch, verdict: None, may_begin: false, is_conditional: false, checks: CHECKS };
    match produce(shard, partition, args, sink, ticket).ok()? {
        Produced::WhenCommitted => Some(AtOnce::WhenCommitted),
        Produced::Acked { base_offset, start_offset } => {
            Some(AtOnce::Stored(Stored { base_offset, start_offset }))
        }
        Produced::Unasked => Some(AtOnce::Stored(Stored { base_offset: -1, start_offset: -1 })),
        Produced::NoRoom(_) | Produced::Unchecked { .. } => None,
    }
}

/// Appends a batch to a partition of this shard. Returns when it is in the log or refused.
pub async fn append_one(shard: Rc<Shard>, new: NewBatch) -> Appended {
    let NewBatch { partition, ack, mut batch, transaction } = new;
    let partition = led(&shard, partition)?;
    let ack = ack_for(&partition, ack);
    let (mut may_begin, mut is_corrected) = (false, false);
    loop {
        let appended = append(&shard, &partition, (&batch, ack), CHECKS, may_begin).await;
        match (appended, &transaction) {
            (Ok(stored), _) => return Ok(stored),
            (Err(ProduceError::NotInTransaction), Some(transaction)) => {
                let header = BatchHeader::parse(&batch).expect("it was checked");
                may_begin =
                    transaction.join(&shard, (header.producer_id, header.producer_epoch), &partition).await?;
            }
            (Err(error @ ProduceError::NoKey), _) => {
                let find = |batch: &[u8]| without_key(batch, MAX_NAMED_RECORDS);
                let records = on_worker(batch, find).await.unwrap_or_default();
                return Err(RefusedBatch { refusal: refusal(&error), records });
            }
            (Err(error), _) if !is_corrected && kafka_corrects(&error) => {
                (batch, is_corrected) = (correct_batch(&partition, &batch, &error).await?, true);
            }
            (Err(error), _) => return Err(refusal(&error).into()),
        }
    }
}

async fn correct_batch(
    partition: &LedPartition,
    batch: &Bytes,
    error: &ProduceError,
) -> Result<Bytes, Refusal> {
    let limit = partition.config().max_decompressed_bytes as usize;
    on_worker(batch.clone(), move |batch| correct(batch, limit)).await.map_err(|_| {
        // A field that is damaged on the way looks the same. Then the client sends the batch again.
        let damage = BatchHeader::parse(batch).and_then(|header| verify_crc(&header, batch)).err();
        damage.map_or_else(|| refusal(error), |damage| refusal(&ProduceError::from(Unreadable::from(damage))))
    })
}

/// Whether Kafka corrects such a batch and does not refuse it. Some producers rely on that.
fn kafka_corrects(error: &ProduceError) -> bool {
    match error {
        ProduceError::OtherLargest => true,
        ProduceError::Append(AppendError::Batch(error)) => {
            matches!(error, BatchError::Timestamps { .. } | BatchError::Attributes(_))
        }
        ProduceError::Unreadable(Unreadable::Records(RecordsError::Record { fault, .. })) => {
            matches!(fault, RecordFault::LaterThanLargest | RecordFault::Order)
        }
        _ => false,
    }
}
