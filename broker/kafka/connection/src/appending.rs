//! Appends one batch to a partition of this core, with Kafka's checks and corrections.

use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::limits::MAX_NAMED_RECORDS;
use ringlog_broker_engine::coordinators::transactions::joining::TransactionOf;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::append::{Stored, append};
use ringlog_broker_engine::ops::partitions::{AllowedPartition, LedPartition, led};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::produce::{Batch, Checks, Produce, ProduceError, Produced, produce};
use ringlog_broker_engine::ops::record_checks::{Unreadable, on_worker};
use ringlog_broker_engine::shard::acks::AckSink;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::Ack;
use ringlog_protocol::batch::compact::without_key;
use ringlog_protocol::batch::correct::correct;
use ringlog_protocol::batch::{BatchError, BatchHeader, RecordFault, RecordsError, verify_crc};
use ringlog_storage::{AppendError, PartitionId, TopicAck};

use crate::errors::{Refusal, refusal};
use crate::produced::{Appended, RefusedBatch};

/// The checks that Kafka makes and that its clients rely on.
const CHECKS: Checks =
    Checks { largest_timestamp: true, future_timestamps: true, passing_gaps: true, was_scheduled: false };

/// A batch that a client produces.
#[derive(Clone, Debug)]
pub struct NewBatch {
    pub partition: Allowed<to::Produce, PartitionId>,
    pub ack: Ack,
    pub batch: Bytes,
    /// The transaction that the batch may begin in the partition.
    pub transaction: Option<TransactionOf>,
}

/// The ack level of a batch. `acks=all` means the ack level of the topic.
fn ack_for(partition: &LedPartition, asked: Ack) -> Ack {
    if asked == Ack::Disk && partition.config().ack == TopicAck::Memory { Ack::Memory } else { asked }
}

/// A batch that was appended without any wait.
pub enum AtOnce {
    Stored(Stored),
    /// The sink gets the outcome of the batch.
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
        Produced::NoRoom(_) | Produced::Unchecked(_) => None,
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
            (Err(ref error @ ProduceError::Unreadable(Unreadable::Schema(ref why))), _) => {
                return Err(RefusedBatch { refusal: refusal(error), records: Vec::from_iter(why.record()) });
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
        // Corruption in transit also ends here. Report it, so that the client sends the batch again.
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
