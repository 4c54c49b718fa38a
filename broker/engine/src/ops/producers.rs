//! The ids and epochs of producers without a transaction.
//!
//! Invariant: a named producer gets its new epoch when that is on stable storage. So nothing that it sent
//! before can arrive later, whatever happens to this node.

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::batch::Marker;
use ringlog_protocol::messages::Resumed;
use ringlog_protocol::producer_ids::{named_producer_id, random_producer_id};
use ringlog_reactor::{boxed, random_u64};
use ringlog_storage::ActiveProducer;

use super::access::{Allowed, Denied, check, may_write_any};
use super::append::{acknowledged, append_marker};
use super::partitions::AllowedPartition;
use super::permissions::to;
use super::produce::{ProduceError, check_topic};
use crate::shard::state::Shard;

/// An id for an idempotent producer. It is random, so that no core has to ask another one.
pub fn new_id(shard: &Shard, caller: &Caller) -> Result<i64, Denied> {
    if !may_write_any(shard, caller) {
        check::<to::GetProducerId, _>(shard, caller, ())?;
    }
    Ok(random_producer_id(random_u64()))
}

/// The producers of a partition of this shard, and their open transactions.
pub fn describe(partition: &AllowedPartition<to::DescribeProducers>) -> Vec<ActiveProducer> {
    partition.log().producers()
}

/// Begins a new epoch of a named producer, which fences the producer that has the name now. It appends the
/// abort marker of an empty transaction, because the epoch of a marker counts from then on.
#[boxed]
pub async fn begin_epoch(
    shard: &Shard,
    partition: &AllowedPartition<to::Produce>,
    name: Allowed<to::UseTransaction, &str>,
) -> Result<Resumed, ProduceError> {
    check_topic(shard, partition)?;
    let (partition, producer) = (partition.log(), named_producer_id(*name));
    let mut resumed = Resumed { producer, epoch: 0, sequence: 0, offset: 0 };
    let marker = || {
        if shard.replicas().is_some_and(|replicas| !replicas.has_compared_logs(partition)) {
            return Err(ProduceError::NewLeader);
        }
        (resumed.epoch, resumed.sequence) = match partition.producer(producer) {
            Some((i16::MAX, _)) => return Err(ProduceError::UsedUp),
            Some((epoch, sequence)) => (epoch + 1, sequence),
            None => (0, 0),
        };
        resumed.offset = partition.log_end();
        Ok(Marker {
            producer_id: producer,
            producer_epoch: resumed.epoch,
            coordinator_epoch: 0,
            is_commit: false,
            first_offset: None,
        })
    };
    acknowledged(append_marker(shard, partition, marker).await?).await?;
    // In a cluster, another leader may have cut the log since the acknowledgement.
    let is_durable = partition.durable_end() > resumed.offset;
    assert!(is_durable || shard.replicas().is_some(), "the new epoch is on stable storage before the reply");
    Ok(resumed)
}
