//! Stores a copy of each dead record, with the headers of Kafka's dead letters (KIP-1191).
//!
//! Invariant: a dead record is done only when its dead letter is on stable storage, or its group has no topic
//! for them. Tested by `a_dead_record_waits_until_its_topic_exists`.

use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::join_all;
use ringlog_broker_base::limits::{DEAD_LETTERS_TOGETHER, DISK_RETRY_AFTER};
use ringlog_broker_base::metadata::topic_config::partition_config;
use ringlog_protocol::batch::excerpt::IndexedBatch;
use ringlog_protocol::batch::{BatchBuilder, Header, Record};
use ringlog_protocol::headers;
use ringlog_queue::{Cause, Letter};
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{sleep, spawn, wall_clock_ms};

use super::error::QueueError;
use super::live::LiveQueue;
use super::records::header_of;
use super::requests::{self, unless_offline};

use crate::ops::error::ErrorKind;
use crate::ops::owners::{named, place};
use crate::shard::state::Shard;

/// Starts the task for the dead letters of a queue, if it has some and no such task.
pub(super) fn start(shard: &Rc<Shard>, queue: &Rc<LiveQueue>) {
    if queue.machine().letters().next().is_some() && !queue.is_archiving.replace(true) {
        spawn(run(Rc::clone(shard), Rc::clone(queue))).detach();
    }
}

async fn run(shard: Rc<Shard>, queue: Rc<LiveQueue>) {
    let (topic, partition) = (queue.records.log().topic_name(), queue.records.log().id().partition);
    while queue.check_running().is_ok() {
        let letters = Vec::from_iter(queue.machine().letters().take(DEAD_LETTERS_TOGETHER));
        let Some(first) = letters.first() else { break };
        let target = queue.config().dead_letter_topic.clone();
        let results = match &target {
            Some(target) => {
                join_all(letters.iter().map(|letter| store(&shard, &queue, target, *letter))).await
            }
            None => {
                let (group, records, offset) = (&*queue.group, letters.len(), first.offset);
                tracing::warn!(group, %topic, partition, offset, records, "records of a queue are dead, and its group has no topic for dead letters");
                vec![Ok(()); records]
            }
        };
        let mut trouble = String::new();
        for (letter, result) in letters.into_iter().zip(results) {
            match result {
                Err(error) if !mutant("dead-letter-skipped") => {
                    trouble = format!(
                        "dead letters cannot be stored in `{}`: {error}",
                        target.as_deref().unwrap_or_default()
                    );
                }
                _ => {
                    queue.reasons.borrow_mut().remove(&letter.offset);
                    queue.change_and_wake(|machine, _| machine.archived(letter));
                }
            }
        }
        let is_new = queue.trouble.replace(trouble.clone()) != trouble;
        if !trouble.is_empty() {
            if is_new {
                tracing::warn!(group = &*queue.group, %topic, partition, "{trouble}; the records wait");
            }
            sleep(DISK_RETRY_AFTER).await;
        }
    }
    queue.is_archiving.set(false);
}

async fn store(shard: &Shard, queue: &LiveQueue, target: &str, letter: Letter) -> Result<(), QueueError> {
    let missing = || {
        QueueError(
            ErrorKind::UnknownTopic,
            "there is no such topic; create it with `ringlog topic create`".into(),
        )
    };
    let target = named(shard, target).ok_or_else(missing)?;
    let (_, id) = place(shard, &target, (queue.records.log().id().partition % target.partitions) as i32)?;
    let limit = partition_config(&target.config).map_err(QueueError::invalid)?.max_batch_bytes as usize;
    let source = source_of(queue, letter.offset).await?;
    let record = source.as_ref().and_then(|batch| {
        batch
            .records_from(letter.offset)
            .next()
            .filter(|record| record.offset(batch.header()) == letter.offset)
    });
    let batch = batch_of(queue, letter, record, limit)?;
    // The next leader stores the dead letter, if this one has been replaced during the read.
    queue.check_running()?;
    unless_offline(shard, id, requests::append(shard, id, &batch).await).map(drop)
}

/// The batch with a dead record, if the dead letter must contain a copy and the log still has it.
async fn source_of(queue: &LiveQueue, offset: i64) -> Result<Option<Rc<IndexedBatch>>, QueueError> {
    if !queue.config().copies_dead_records {
        return Ok(None);
    }
    let batches = match queue.records.batches(offset..offset + 1).await {
        Err(_) if offset < queue.records.log().start_offset() => return Ok(None),
        read => read?,
    };
    let Some(batch) = batches.into_iter().next() else { return Ok(None) };
    Ok(Some(queue.records.indexed(&header_of(&batch), batch).await?))
}

/// A dead letter that is too large loses the value of its record, and then its key and headers.
fn batch_of(
    queue: &LiveQueue,
    letter: Letter,
    record: Option<Record<'_>>,
    limit: usize,
) -> Result<Bytes, QueueError> {
    let log = queue.records.log();
    let message = queue.reasons.borrow().get(&letter.offset).cloned().unwrap_or_else(|| match letter.cause {
        Cause::Rejected => "a worker has rejected it".to_owned(),
        Cause::DeliveryLimit => headers::LAST_DELIVERY.to_owned(),
    });
    let origin = [
        (headers::DEAD_TOPIC, log.topic_name().to_string()),
        (headers::DEAD_PARTITION, log.id().partition.to_string()),
        (headers::DEAD_OFFSET, letter.offset.to_string()),
        (headers::DEAD_GROUP, queue.group.to_string()),
        (headers::DEAD_DELIVERIES, letter.deliveries.to_string()),
        (headers::DEAD_MESSAGE, message),
        (headers::DEAD_TOPIC_ID, log.id().topic.to_string()),
    ];
    let origin = origin.iter().map(|(name, value)| Header::new(name, value.as_bytes()));
    let mut builder = BatchBuilder::new(limit);
    for kept in [record, record.map(|record| Record { value: None, ..record }), None] {
        let (key, value) = (kept.and_then(|record| record.key), kept.and_then(|record| record.value));
        let own = kept.into_iter().flat_map(|record| record.headers);
        // A dead letter that dies again has only the newest origin.
        let headers = own.filter(|one| origin.clone().all(|new| new.key != one.key)).chain(origin.clone());
        if builder.push(wall_clock_ms(), key, value, headers).is_ok() {
            return Ok(builder.finish_plain());
        }
    }
    Err(QueueError(
        ErrorKind::BatchTooLarge,
        "its `max.message.bytes` is too small for their headers".to_owned(),
    ))
}
