//! Produce: appends batches to partitions, at most one to each.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_kafka::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse,
};
use ringlog_kafka::messages::{ApiKey, ProduceRequest, ProduceResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_kafka::request::{Request, RequestError};
use ringlog_kafka::{Code, StrBytes, reply};
use ringlog_protocol::Ack;
use ringlog_protocol::batch::compact::without_key;
use ringlog_protocol::batch::correct::correct;
use ringlog_protocol::batch::{BatchError, BatchHeader, Compression, RecordFault, RecordsError, verify_crc};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::spawn;
use ringlog_security::access::{Operation, Rate, Resource};
use ringlog_storage::{AppendError, Partition, PartitionId, TopicAck};

use crate::coordinators::transactions::joining::{JoinTransaction, TransactionOf, join_transaction};
use crate::kafka::client::Call;
use crate::kafka::errors::{Refusal, for_clients, refusal};
use crate::kafka::owners::on_owners_as;
use crate::kafka::reply_queue::{Answer, Reply};
use crate::limits::MAX_NAMED_RECORDS;
use crate::meters::Meters;
use crate::ops::append::{Stored, StoredLater, acknowledged, append};
use crate::ops::error::ErrorKind;
use crate::ops::owners::{led, locate};
use crate::ops::produce::{ProduceError, Writer};
use crate::ops::record_checks::{Unreadable, on_worker};
use crate::security::throttle::Throttle;
use crate::shard::state::Shard;

/// Appends the batches. The reply comes when they are acknowledged.
pub async fn begin(call: &Call, throttle: &Throttle, request: &Request) -> Result<Answer, RequestError> {
    let begun = append_all(call, throttle, request.body()?).await;
    Ok(Box::pin(begun.reply(Rc::clone(call.shard().meters()), request.version, request.correlation)))
}

/// From this version on, the coordinator adds the partitions of a request to its transaction (KIP-890).
const ADDS_PARTITIONS: i16 = 12;

/// Clients of older versions cannot read batches that are compressed with zstd (KIP-110).
const KNOWS_ZSTD: i16 = 7;

/// A batch that a client produces.
#[derive(Clone, Debug)]
pub struct NewBatch {
    partition: PartitionId,
    ack: Ack,
    batch: Bytes,
    /// The transaction that it may begin in the partition.
    transaction: Option<TransactionOf>,
}

/// Why a batch was refused.
#[derive(Clone, Debug)]
pub struct RefusedBatch {
    refusal: Refusal,
    /// The records that are the reason, by their indexes in the batch. If there are none, all are.
    records: Vec<i32>,
}

impl From<Refusal> for RefusedBatch {
    fn from(refusal: Refusal) -> RefusedBatch {
        RefusedBatch { refusal, records: Vec::new() }
    }
}

impl From<ErrorKind> for RefusedBatch {
    fn from(kind: ErrorKind) -> RefusedBatch {
        Refusal::from(kind).into()
    }
}

impl From<Code> for RefusedBatch {
    fn from(code: Code) -> RefusedBatch {
        Refusal::from(code).into()
    }
}

/// What comes of a batch. If it is in the log, its acknowledgement comes later.
type Appended = Result<StoredLater, RefusedBatch>;

/// The number of a partition, and what comes of its batch.
type BegunBatch = (i32, Appended);

/// Batches that are in the log, and wait for their acknowledgements, or were refused.
#[derive(Default)]
pub struct Begun {
    topics: Vec<(TopicName, Vec<BegunBatch>)>,
    wants_no_reply: bool,
    /// For how long the client is over its quota.
    pause: Duration,
}

/// Appends the batches of a request.
pub async fn append_all(call: &Call, throttle: &Throttle, asked: ProduceRequest) -> Begun {
    let (shard, version) = (call.shard(), call.version);
    let sent = asked.topic_data.iter().flat_map(|topic| &topic.partition_data).flat_map(|data| &data.records);
    throttle.take(Rate::Produce, sent.map(Bytes::len).sum()).await;
    if mutant("throttle-before-answer") {
        throttle.take(Rate::Produce, 0).await;
    }
    let transaction = asked.transactional_id.as_ref();
    let allowed = transaction
        .filter(|id| !id.is_empty())
        .map_or(Ok(()), |id| call.check(Operation::Write, Resource::transaction(id)));
    let transaction =
        transaction.map(|id| TransactionOf { id: Arc::from(id.as_str()), adds: version >= ADDS_PARTITIONS });
    let ack = match asked.acks {
        0 => Ok(Ack::None),
        1 => Ok(Ack::Memory),
        -1 => Ok(Ack::Disk),
        _ => Err(Code::InvalidRequiredAcks),
    };
    let mut batches = Vec::new();
    let mut topics = Vec::new();
    for topic in asked.topic_data {
        let allowed = allowed.and_then(|()| call.check(Operation::Write, Resource::topic(&topic.name)));
        let mut partitions = Vec::new();
        for data in topic.partition_data {
            let is_begun = allowed.map_err(Code::from).and(ack).and_then(|ack| {
                if is_internal(&topic.name) {
                    return Err(Code::InvalidTopicException);
                }
                let (owner, partition) = locate(shard, &topic.name, data.index)?;
                let batch = data.records.filter(|batch| !batch.is_empty()).ok_or(Code::InvalidRecord)?;
                if version < KNOWS_ZSTD && is_zstd(&batch) {
                    return Err(Code::UnsupportedCompressionType);
                }
                batches.push((owner, NewBatch { partition, ack, batch, transaction: transaction.clone() }));
                Ok(())
            });
            partitions.push((data.index, is_begun));
        }
        // A slice of the request would keep all of it in memory until the reply is sent.
        topics.push((TopicName(text(&topic.name)), partitions));
    }
    let pack = |appended: Appended| appended.map(StoredLater::for_other_core);
    let unpack = |appended: Result<_, _>| appended.map(StoredLater::There);
    let mut stored = on_owners_as(shard, batches, append_here, (pack, unpack)).await.into_iter();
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
        pause: throttle.pause(Rate::Produce),
    }
}

impl Begun {
    /// Adds the next batches of the same request.
    pub fn add(&mut self, next: Begun) {
        (self.wants_no_reply, self.pause) = (next.wants_no_reply, next.pause);
        for (name, partitions) in next.topics {
            match self.topics.last_mut() {
                Some((last, all)) if *last == name => all.extend(partitions),
                _ => self.topics.push((name, partitions)),
            }
        }
    }

    /// Waits for the acknowledgements.
    pub async fn reply(self, meters: Rc<Meters>, version: i16, correlation: i32) -> Reply {
        let (mut responses, mut failed) = (Vec::new(), None);
        for (name, partitions) in self.topics {
            let mut response = TopicProduceResponse::default().with_name(name);
            for (index, stored) in partitions {
                let stored = match stored {
                    Ok(stored) => acknowledged(stored).await.map_err(|error| refusal(&error).into()),
                    Err(refused) => Err(refused),
                };
                let stored = stored.map_err(|mut refused| {
                    let code = &mut refused.refusal.code;
                    *code = for_clients(ApiKey::Produce, version, *code);
                    meters.failed(ApiKey::Produce, *code);
                    refused
                });
                failed = stored.as_ref().err().map(|refused| refused.refusal.message.clone()).or(failed);
                response.partition_responses.push(describe(index, stored));
            }
            responses.push(response);
        }
        match failed {
            None if self.wants_no_reply => Reply::None,
            Some(why) if self.wants_no_reply => Reply::Close(why),
            _ => {
                let response = ProduceResponse::default()
                    .with_responses(responses)
                    .with_throttle_time_ms(self.pause.as_millis() as i32);
                match reply::encode(version, correlation, &response) {
                    Ok(reply) => reply.into(),
                    Err(error) => Reply::Close(error.to_string()),
                }
            }
        }
    }
}

fn is_zstd(batch: &[u8]) -> bool {
    BatchHeader::parse(batch).is_ok_and(|header| header.compression() == Some(Compression::Zstd))
}

fn describe(index: i32, stored: Result<Stored, RefusedBatch>) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default().with_index(index);
    match stored {
        Ok(Stored { base_offset, start_offset }) => {
            response.with_base_offset(base_offset).with_log_start_offset(start_offset)
        }
        Err(RefusedBatch { refusal: Refusal { code, message }, records }) => response
            .with_error_code(code.code())
            .with_base_offset(-1)
            // Java's producers begin again with a new epoch when the broker does not know them. But without
            // the start of the log, they send the same batch until it expires.
            .with_log_start_offset(if code == Code::UnknownProducerId { 0 } else { -1 })
            .with_record_errors(records.into_iter().map(named).collect())
            .with_error_message(Some(StrBytes::from_string(message))),
    }
}

fn named(record: i32) -> BatchIndexAndErrorMessage {
    BatchIndexAndErrorMessage::default().with_batch_index(record)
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

async fn append_one(shard: Rc<Shard>, new: NewBatch) -> Appended {
    let NewBatch { partition, ack, mut batch, transaction } = new;
    let partition = led(&shard, partition)?;
    // "All replicas" means what the topic promises its readers.
    let is_volatile = ack == Ack::Disk && partition.config().ack == TopicAck::Memory;
    let ack = if is_volatile { Ack::Memory } else { ack };
    let (mut may_begin, mut is_corrected) = (false, false);
    loop {
        let appended = append(&shard, &partition, (&batch, ack), Writer::ClientOfKafka, may_begin).await;
        match (appended, &transaction) {
            (Ok(stored), _) => return Ok(stored),
            (Err(ProduceError::NotInTransaction), Some(transaction)) => {
                let header = BatchHeader::parse(&batch).expect("it was checked");
                let join = JoinTransaction {
                    transaction: transaction.clone(),
                    producer: (header.producer_id, header.producer_epoch),
                    partition: partition.id(),
                };
                may_begin = join_transaction(&shard, join).await?;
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

async fn correct_batch(partition: &Partition, batch: &Bytes, error: &ProduceError) -> Result<Bytes, Refusal> {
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
