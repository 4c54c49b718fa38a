//! A reader of committed records with Kafka's protocol. The broker names the aborted transactions, and the
//! reader leaves out their records, as Kafka's consumers do.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ringlog_kafka::messages::fetch_request::{FetchPartition, FetchTopic};
use ringlog_kafka::messages::fetch_response::PartitionData;
use ringlog_kafka::messages::{FetchRequest, TopicName};
use ringlog_kafka::reply;
use ringlog_protocol::batch::{BatchHeader, Compression, RecordIter, records_section, split_batches};
use ringlog_protocol::codec;
use ringlog_protocol::limits::MAX_DECOMPRESSED_BYTES;
use ringlog_reactor::{marks, sleep};

use super::client::{Ended, KafkaConnection};
use crate::context::Context;
use crate::history::{Event, Spot};
use crate::random::Rng;
use crate::workloads::compaction::{self, SETTINGS};
use crate::workloads::transactions::{self, TOPICS};

const VERSION: i16 = 11;
/// The isolation level for committed records.
const READ_COMMITTED: i8 = 1;

/// All partitions with transactions.
fn places() -> impl Iterator<Item = (&'static str, u32)> {
    let of = |topic, partitions| (0..partitions).map(move |partition| (topic, partition));
    let transacted = TOPICS.iter().flat_map(move |topic| of(*topic, transactions::PARTITIONS));
    transacted.chain(of(SETTINGS, compaction::PARTITIONS))
}

/// Reads one partition after the other, from the first record on, until all workloads must end.
pub async fn run(context: Rc<Context>, mut rng: Rng) {
    let places: Vec<_> = places().collect();
    let work = async |life| {
        while context.goes_on(life) {
            let most_bytes = rng.any_magnitude(100..100_000) as i32;
            let _ = read(&context, *rng.pick(&places), most_bytes).await;
            context.pause(Duration::from_micros(rng.any_magnitude(10_000..1_000_000))).await;
        }
    };
    context.in_every_life(work).await;
}

/// Reads everything. Call it only after the faults have ended.
pub async fn read_all(context: &Context, with_compaction: bool) {
    for place in places().filter(|(topic, _)| with_compaction || *topic != SETTINGS) {
        let reading = async {
            while read(context, place, 10_000).await.is_err() {
                sleep(Duration::from_millis(100)).await;
            }
        };
        context.in_time("reading all committed records with Kafka's protocol", reading).await;
    }
}

/// Reads the records of a partition that are committed now.
async fn read(context: &Context, (topic, partition): (&'static str, u32), most: i32) -> Result<(), Ended> {
    let mut leader = KafkaConnection::to_leader(context, topic, partition).await?;
    let (reader, mut next) = (context.next_reader(), 0);
    loop {
        let found = leader.ask(VERSION, &request(topic, partition, next, most)).await?;
        let found = found.responses.into_iter().next().ok_or(Ended)?.partitions.pop().ok_or(Ended)?;
        if found.error_code != 0 {
            return Err(Ended);
        }
        let end = found.last_stable_offset;
        let see = |header: &BatchHeader, section: &[u8]| {
            for record in RecordIter::new(header, section) {
                let record = record.map_err(|error| error.to_string())?;
                let spot = Spot { topic, partition, offset: record.offset(header) };
                let first_header = record.headers.into_iter().next().and_then(|header| header.value);
                match topic == SETTINGS {
                    true => compaction::note(context, reader, spot, (record.key, record.value, first_header)),
                    false => transactions::note(context, reader, spot, record.value),
                }
            }
            Ok(())
        };
        let until = see_committed(found, see).map_err(|why| {
            context.saw(Event::Broken(format!("a batch of `{topic}`, partition {partition}: {why}")));
            Ended
        })?;
        next = until.unwrap_or(next);
        if next >= end {
            return Ok(());
        }
    }
}

fn request(topic: &str, partition: u32, from: i64, most: i32) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_partition(partition as i32)
        .with_fetch_offset(from)
        .with_partition_max_bytes(most);
    let topic =
        FetchTopic::default().with_topic(TopicName(reply::text(topic))).with_partitions(vec![partition]);
    FetchRequest::default()
        .with_max_wait_ms(100)
        .with_min_bytes(1)
        .with_isolation_level(READ_COMMITTED)
        .with_topics(vec![topic])
}

/// Hands out the batches that are not aborted. Returns the offset after all of them, if there are any.
fn see_committed(
    found: PartitionData,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<(), String>,
) -> Result<Option<i64>, String> {
    let mut aborted = found.aborted_transactions.unwrap_or_default();
    let (mut skipped, mut next) = (BTreeSet::new(), None);
    for batch in split_batches(&found.records.unwrap_or_default()) {
        let (header, batch) = batch.map_err(|error| error.to_string())?;
        aborted.retain(|aborted| {
            let begins = aborted.first_offset <= header.last_offset();
            if begins {
                skipped.insert(aborted.producer_id.0);
            }
            !begins
        });
        next = Some(header.next_offset());
        if header.is_control() {
            skipped.remove(&header.producer_id);
        } else if header.is_transactional() && skipped.contains(&header.producer_id) {
            marks::reached("aborted batch left out by a Kafka client");
        } else if header.record_count > 0 {
            let packed = records_section(batch);
            let section = match header.compression().ok_or("its compression is unknown")? {
                Compression::None => Cow::Borrowed(packed),
                codec => codec::decompress(codec, packed, MAX_DECOMPRESSED_BYTES)
                    .map_err(|error| error.to_string())?
                    .into(),
            };
            see(&header, &section)?;
        }
    }
    Ok(next)
}
