//! Clients that write to a compacted topic, and readers that begin with the first record again and again.
//!
//! These clients have their own topic, because other readers would miss the records that compaction has
//! removed.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{Client, ConsumedRecord, Delivery, Position, Producer, Record};
use ringlog_reactor::{marks, timeout};

use super::transactions::end;
use crate::context::Context;
use crate::history::{Event, Put, Spot};
use crate::random::Rng;

/// The topic of these clients.
pub const SETTINGS: &str = "settings";
/// The number of partitions of the compacted topic.
pub const PARTITIONS: u32 = 2;
/// The number of keys that a writer uses at a time. After about this many records it uses other keys, so that
/// the last record of a key is often that of an aborted transaction, or a deletion.
const KEYS: u64 = 6;
const RECORDS_OF_KEYS: u64 = 15;
/// `delete.retention.ms`: a reader that finishes within this time gets the tombstone of each deleted key that
/// it has read.
pub const DELETIONS_KEPT: Duration = Duration::from_secs(8);
/// The header with the number of the record.
const VERSION: &str = "version";
/// After this time without a record, a reader begins again.
const PATIENCE: Duration = Duration::from_secs(2);

/// Writes in every life, until all workloads must end. `machine` is the number of its machine. `deletes` must
/// be false if the wall clock jumps, because tombstones are then kept for the wrong time.
pub async fn write(context: Rc<Context>, mut rng: Rng, machine: usize, client: Client, deletes: bool) {
    let mut first_key = context.next_producer(machine);
    let work = async |_| {
        if write_some(&context, &mut rng, machine, &client, &mut first_key, deletes).await.is_none() {
            // A record whose outcome is unknown may still arrive, and be the newest one.
            first_key = context.next_producer(machine);
        }
    };
    context.in_every_life(work).await;
}

/// Reads everything again and again, until all workloads must end.
pub async fn read(context: Rc<Context>, client: Client) {
    let work = async |life| {
        while context.goes_on(life) {
            let consumer = client.consumer(SETTINGS).from(Position::Begin).read_committed();
            if let Some(Ok(mut consumer)) = context.in_time("building a reader", consumer.build()).await {
                let reader = context.next_reader();
                while let Ok(Some(Ok(record))) = timeout(PATIENCE, consumer.next()).await {
                    note_read(&context, reader, &record);
                    if context.is_finishing() {
                        return;
                    }
                }
            }
            context.pause(Duration::from_millis(500)).await;
        }
    };
    context.in_every_life(work).await;
}

/// Writes to every partition, and reads everything up to there. Call it only after the faults have ended.
pub async fn read_all(context: &Context, client: &Client) -> Result<(), String> {
    create(context, client).await;
    let last = async {
        let producer = client.producer(SETTINGS).build().await.map_err(|error| error.to_string())?;
        let mut last = Vec::new();
        for partition in 0..PARTITIONS {
            let version = context.next_producer(usize::MAX);
            let put = Put { version, key: u64::MAX, partition, is_deletion: false };
            last.push(send(context, &producer, put, 0).await.ok_or("a record was not stored")?);
        }
        let consumer = client.consumer(SETTINGS).from(Position::Begin).read_committed().build().await;
        Ok::<_, String>((last, consumer.map_err(|error| error.to_string())?))
    };
    let Some(begun) = context.in_time("the last records", last).await else { return Ok(()) };
    let (mut missing, mut consumer) = begun?;
    let reader = context.next_reader();
    while !missing.is_empty() {
        match context.in_time("reading a compacted topic", consumer.next()).await {
            Some(Some(Ok(record))) => {
                let spot = note_read(context, reader, &record);
                missing.retain(|last| *last != spot);
            }
            Some(Some(Err(error))) => return Err(error.to_string()),
            Some(None) | None => return Ok(()),
        }
    }
    Ok(())
}

async fn create(context: &Context, client: &Client) {
    // Another client may have created it.
    let create = client.admin().create_topic(SETTINGS).partitions(PARTITIONS);
    let create = create
        .config("cleanup.policy", "compact")
        .config("segment.bytes", (16 << 10).to_string())
        .config("min.cleanable.dirty.ratio", "0.1")
        .config("delete.retention.ms", DELETIONS_KEPT.as_millis().to_string());
    let _ = context.in_time("creating a compacted topic", create.send()).await;
}

async fn write_some(
    context: &Context,
    rng: &mut Rng,
    machine: usize,
    client: &Client,
    first_key: &mut u32,
    deletes: bool,
) -> Option<()> {
    create(context, client).await;
    let build = client.producer(SETTINGS).build();
    let producer = context.in_time("building a producer", build).await?.ok()?;
    // Compaction needs whole segments.
    let bytes = *rng.pick(&[200, 3_000, 6_000]);
    for _ in 0..rng.any_magnitude(10..300) {
        if context.is_finishing() {
            break;
        }
        if rng.once_in(RECORDS_OF_KEYS) {
            *first_key = context.next_producer(machine);
        }
        let next = |rng: &mut Rng| {
            let key = (u64::from(*first_key) << 8) + rng.within(0..KEYS);
            Put {
                version: context.next_producer(machine),
                key,
                partition: (key % u64::from(PARTITIONS)) as u32,
                is_deletion: deletes && rng.once_in(5),
            }
        };
        let put = next(rng);
        match rng.once_in(8) {
            true => {
                let puts = [put, next(rng), next(rng)];
                transact(context, client, machine, &puts, bytes, !rng.once_in(2)).await?;
            }
            false => drop(send(context, &producer, put, bytes).await?),
        }
        context.pause(Duration::from_micros(rng.any_magnitude(1..100_000))).await;
    }
    Some(())
}

fn record(put: Put, bytes: usize) -> Record {
    let key = put.key.to_le_bytes().to_vec();
    let record = match put.is_deletion {
        true => Record::tombstone(key),
        false => Record::new(vec![put.key as u8; bytes]).key(key),
    };
    record.header(VERSION, put.version.to_le_bytes().to_vec()).partition(put.partition)
}

/// Writes a record. Returns its position.
async fn send(context: &Context, producer: &Producer, put: Put, bytes: usize) -> Option<Spot> {
    context.saw(Event::Putting(put));
    let sending = producer.send(record(put, bytes));
    let delivery = context.in_time("sending to a compacted topic", sending).await?.ok()?;
    acked(context, put, delivery).await
}

async fn acked(context: &Context, put: Put, delivery: Delivery) -> Option<Spot> {
    let acked = context.after_delivery("a record of a compacted topic", delivery).await?.ok()?;
    context.saw(Event::PutAcked { version: put.version, offset: acked.offset });
    Some(Spot { topic: SETTINGS, partition: acked.partition, offset: acked.offset })
}

/// Writes records in one transaction. Returns `None` if its outcome is not known.
async fn transact(
    context: &Context,
    client: &Client,
    machine: usize,
    puts: &[Put],
    bytes: usize,
    wants_commit: bool,
) -> Option<()> {
    let build = client.transaction(&format!("settings-{machine}")).build();
    let mut transaction = context.in_time("taking a transactional id over", build).await?.ok()?;
    let mut deliveries = Vec::new();
    for put in puts {
        context.saw(Event::Putting(*put));
        let sending = transaction.send(SETTINGS, record(*put, bytes));
        deliveries.push(context.in_time("sending in a transaction", sending).await?.ok()?);
    }
    if !wants_commit {
        // Otherwise, the client would abort the transaction before it has sent the records.
        for delivery in deliveries.drain(..) {
            context.after_delivery("a record of a compacted topic", delivery).await?.ok()?;
        }
    }
    if !end(context, &mut transaction, wants_commit).await?.ok()? {
        puts.iter().for_each(|put| context.saw(Event::PutAborted(put.version)));
    }
    for (put, delivery) in puts.iter().zip(deliveries) {
        acked(context, *put, delivery).await?;
    }
    marks::reached("transaction in a compacted topic");
    Some(())
}

fn note_read(context: &Context, reader: u32, record: &ConsumedRecord) -> Spot {
    let spot = Spot { topic: SETTINGS, partition: record.partition, offset: record.offset };
    let version = record.headers.iter().find(|header| header.name == VERSION);
    let version = version.and_then(|header| header.value.as_deref());
    note(context, reader, spot, (record.key.as_deref(), record.value.as_deref(), version));
    spot
}

/// Notes that a reader got a record with this key, this value, and this first header.
pub fn note(context: &Context, reader: u32, spot: Spot, record: Fields<'_>) {
    context.saw(Event::ReadCompacted { reader, spot, put: decode(spot.partition, record) });
}

/// The key of a record, its value, and the value of its first header.
pub type Fields<'a> = (Option<&'a [u8]>, Option<&'a [u8]>, Option<&'a [u8]>);

/// Decodes a record. `None` if its content was changed.
fn decode(partition: u32, (key, value, version): Fields<'_>) -> Option<Put> {
    let put = Put {
        version: u32::from_le_bytes(version?.try_into().ok()?),
        key: u64::from_le_bytes(key?.try_into().ok()?),
        partition,
        is_deletion: value.is_none(),
    };
    let is_unchanged = |value: &[u8]| value.iter().all(|byte| *byte == put.key as u8);
    value.is_none_or(is_unchanged).then_some(put)
}
