//! Deletes old records by moving the start offset of partitions forward.

use std::collections::BTreeSet;
use std::rc::Rc;

use ringlog_broker_base::cores::CoreError;
use ringlog_broker_base::metadata::topic_config::is_only_compacted;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::boxed;
use ringlog_security::access::Resource;
use ringlog_storage::{Partition, PartitionId};

use super::access::{Allowed, check};
use super::error::{ErrorKind, HasKind};
use super::on_owners::ask_owners;
use super::owners::led;
use super::partitions::locate;
use super::permissions::to;
use crate::shard::state::Shard;

/// The records to delete in one partition.
#[derive(Clone, Copy)]
pub struct Deletion<'a> {
    pub topic: &'a str,
    pub partition: i32,
    /// The first offset that stays. `None`: all records are deleted.
    pub before: Option<i64>,
}

type Wanted = (Allowed<to::DeleteRecords, PartitionId>, Option<i64>);

/// A deletion that has taken effect at the leader.
#[derive(Clone, Copy)]
struct Deleted {
    /// The first offset that is left.
    start: i64,
    /// Whether that start is on stable storage.
    stored: Result<(), ErrorKind>,
}

/// Deletes records in all partitions at the same time. Returns the first offset that is left in each.
#[boxed]
pub async fn delete_records(
    shard: &Rc<Shard>,
    caller: &Caller,
    all: &[Deletion<'_>],
) -> Vec<Result<i64, ErrorKind>> {
    let find = |one: &Deletion<'_>| {
        let topic = check(shard, caller, one.topic).map_err(|denied| denied.kind())?;
        if is_internal(one.topic) {
            return Err(ErrorKind::InvalidTopicName);
        }
        locate(shard, topic, one.partition).map(|(core, id)| (core, (id, one.before)))
    };
    let wanted: Vec<_> = all.iter().map(find).collect();
    let deleted = ask_owners(shard, &wanted, delete_here, ErrorKind::NotLeader).await;
    let mut to_confirm = Vec::new();
    // The leader has deleted the records, whether or not its followers confirm that.
    for ((&Deletion { topic, partition, .. }, wanted), deleted) in all.iter().zip(&wanted).zip(deleted) {
        if let Ok(Deleted { start, .. }) = deleted {
            let topic = Resource::topic(topic);
            let records = format_args!("records before {start} in partition {partition} of {topic}");
            shard.security().audit.changed(caller, "delete", records);
        }
        let stored = deleted.and_then(|deleted| deleted.stored);
        to_confirm.push(stored.and(*wanted));
    }
    ask_owners(shard, &to_confirm, confirm_here, ErrorKind::NotLeader).await.collect()
}

async fn delete_here(shard: Rc<Shard>, wanted: Vec<Wanted>) -> Vec<Result<Deleted, ErrorKind>> {
    let checked: Vec<_> = wanted.into_iter().map(|one| new_start(&shard, one)).collect();
    let valid: Vec<_> = checked.iter().flatten().cloned().collect();
    let starts: Vec<_> =
        checked.iter().map(|one| one.as_ref().map_or(0, |(log, _)| log.start_offset())).collect();
    let stored = if valid.is_empty() { Ok(()) } else { shard.store().delete_records(&valid).await };
    let stored = stored.map_err(|error| CoreError::from(error).kind());
    let outcome = |(checked, earlier): (Result<(Rc<Partition>, i64), ErrorKind>, i64)| {
        let start = checked?.0.start_offset();
        match stored {
            Err(error) if start == earlier => Err(error),
            _ => Ok(Deleted { start, stored }),
        }
    };
    checked.into_iter().zip(starts).map(outcome).collect()
}

/// Returns the starts of the logs when their in-sync followers have them.
async fn confirm_here(shard: Rc<Shard>, wanted: Vec<Wanted>) -> Vec<Result<i64, ErrorKind>> {
    let logs: Vec<_> = wanted.iter().map(|(id, _)| shard.store().partition(**id)).collect();
    let unconfirmed = match shard.replicas() {
        Some(replicas) => replicas.confirm_starts(logs.iter().flatten().cloned().collect()).await,
        None => BTreeSet::new(),
    };
    let start = |log: Option<Rc<Partition>>| {
        let log = log.ok_or(ErrorKind::NotLeader)?;
        if unconfirmed.contains(&log.id()) {
            return led(ByBroker, &shard, log.id()).and(Err(ErrorKind::Undecided));
        }
        Ok(log.start_offset())
    };
    logs.into_iter().map(start).collect()
}

/// Finds the partition, and checks its new start offset.
fn new_start(shard: &Shard, (id, before): Wanted) -> Result<(Rc<Partition>, i64), ErrorKind> {
    let partition = led(ByBroker, shard, *id)?;
    if partition.config().is_restoring {
        return Err(ErrorKind::NotLeader);
    }
    if shard.topics().borrow().find(id.topic).is_some_and(|topic| is_only_compacted(&topic.config)) {
        return Err(ErrorKind::OnlyCompacted);
    }
    let end = partition.high_watermark();
    let start = Some(before.unwrap_or(end)).filter(|start| (0..=end).contains(start));
    Ok((partition, start.ok_or(ErrorKind::OffsetOutOfRange)?))
}
