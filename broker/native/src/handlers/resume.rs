//! Resume: a producer with a name goes on after a crash.
//!
//! Invariant: the reply comes when the new epoch is on stable storage. So nothing that the producer sent
//! before can arrive later, whatever happens to this node.

use std::rc::Rc;

use ringlog_broker_engine::ops::append::{acknowledged, append_marker};
use ringlog_broker_engine::ops::produce::{ProduceError, check_topic};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::Kind;
use ringlog_protocol::batch::Marker;
use ringlog_protocol::messages::{Resume, Resumed};
use ringlog_protocol::producer_ids::named_producer_id;
use ringlog_security::access::{Operation, Resource};
use ringlog_storage::Partition;

use crate::request::{Outcome, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Begins a new epoch of the producer in a partition of this shard.
pub fn handle(request: Request<'_>) -> Outcome {
    let Resume { name } = request.message()?;
    let partition = request.partition(Operation::Write)?;
    // It ends the producer that has the name now.
    request.require(Operation::Write, Resource::transaction(&name))?;
    request.park(async move |shard, session, number| {
        session.answer(Kind::Resumed, number, begin_epoch(&shard, &partition, &name).await);
    })
}

/// Appends the end of a transaction that never was: its epoch counts from now on.
async fn begin_epoch(shard: &Shard, partition: &Rc<Partition>, name: &str) -> Result<Resumed, ProduceError> {
    check_topic(shard, partition)?;
    let producer = named_producer_id(name);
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
