//! Producers with a name: where they resume, and the outcomes of their records.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use ringlog_protocol::Kind;
use ringlog_protocol::batch::{ProducerStamp, split_batches};
use ringlog_protocol::messages::{Fetch, Resume, Resumed};

use super::connection::{Connection, RequestError, unexpected_reply};
use super::next_leader::{NextLeader, is_temporary};
use super::pool::Pool;
use crate::consumer::event::TopicPartition;
use crate::consumer::inbox::{Received, Round, Taken};
use crate::consumer::unpack::unpack;
use crate::error::{AdminError, ErrorCode};
use crate::limits::COORDINATOR_WITHIN;
use crate::platform::cold::ColdCollect;
use crate::producer::identity::{Identity, NamedStart};
use crate::producer::ticket::{Fate, RecordNumber, Source};
use crate::record::ConsumedRecord;
use crate::session::Reply;

/// How much of the log is read at once to find a record.
const READ_BYTES: u32 = 1 << 20;
/// How many records at the end of a log are searched for the last one of a producer, step by step.
const LAST_RECORDS: [i64; 3] = [1 << 6, 1 << 12, 1 << 18];

/// The epochs and offsets of written records, by their sequence numbers. `None`: the record is not in the log
/// any more.
type Places = BTreeMap<i32, Option<(i16, i64)>>;

/// Resumes a named producer in all partitions of a topic.
pub(crate) async fn begin(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    name: Arc<str>,
) -> Result<Identity, AdminError> {
    let known = pool.fresh_topic(topic).await?;
    let mut starts = Vec::with_capacity(known.partitions.len());
    for partition in 0..known.partitions.len() as u32 {
        let source =
            Source { topic: Arc::clone(topic), topic_id: known.id, partition, producer: Arc::clone(&name) };
        let (resumed, _) = resume(pool, &source, 0, &[]).await?;
        let Resumed { producer, epoch, sequence, offset } = resumed;
        starts.push(NamedStart { stamp: ProducerStamp { id: producer, epoch, sequence }, offset });
    }
    Ok(Identity::Named(name, starts.into()))
}

/// Finds out whether these records were written. None of them is before the offset `after`.
pub(crate) async fn resolve(
    pool: &Arc<Pool>,
    source: &Source,
    after: i64,
    records: &[RecordNumber],
) -> Result<Vec<Fate>, AdminError> {
    let sequences: Vec<i32> = records.iter().map(|record| record.sequence).collect();
    let (_, places) = resume(pool, source, after, &sequences).await?;
    let fate = |record: &RecordNumber| match places.get(&record.sequence) {
        Some(None) => Fate::Written { offset: None },
        Some(Some((epoch, offset))) if *epoch == record.epoch => Fate::Written { offset: Some(*offset) },
        // A later producer has written another record with this sequence number.
        Some(Some(_)) | None => Fate::Never,
    };
    Ok(records.iter().map(fate).collect())
}

/// The offsets of those records that were written, if they are still in the log from `next` on.
async fn find(
    connection: &Connection,
    handle: u32,
    mut next: i64,
    resumed: Resumed,
    sequences: &[i32],
) -> Result<Places, RequestError> {
    // Sequence numbers begin again after the largest one.
    let age = |sequence: i32| resumed.sequence.wrapping_sub(sequence) & i32::MAX;
    let is_written = |sequence: &&i32| (1..=i32::MAX / 2).contains(&age(**sequence));
    let mut places: Places =
        sequences.iter().filter(is_written).map(|sequence| (*sequence, None)).collect_cold();
    let mut missing = places.len();
    while missing > 0 && next < resumed.offset {
        let from = next;
        let fetch = Fetch { offset: next, max_bytes: READ_BYTES, min_bytes: 0, max_wait_ms: 0 };
        let batches = match connection.ask(Kind::Fetch, handle, &fetch).await? {
            Reply::Fetched { batches, .. } => batches,
            other => return Err(unexpected_reply(&other)),
        };
        for batch in split_batches(&batches) {
            let (header, _) = batch.map_err(|error| RequestError::Invalid(error.to_string().into()))?;
            next = header.next_offset();
            let own = header.producer().filter(|stamp| stamp.id == resumed.producer && !header.is_control());
            for (stamp, delta) in
                own.into_iter().flat_map(|one| (0..=header.last_offset_delta).map(move |delta| (one, delta)))
            {
                if let Some(place @ None) = places.get_mut(&stamp.sequence_after(delta)) {
                    *place = Some((stamp.epoch, header.base_offset + i64::from(delta)));
                    missing -= 1;
                }
            }
        }
        if next == from {
            break;
        }
    }
    Ok(places)
}

/// The last batch that earlier named producers have written to a partition. Empty if it is not among
/// the last records of the log.
pub(crate) async fn last_written(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    topic_id: u64,
    partition: u32,
    start: NamedStart,
) -> Result<Vec<ConsumedRecord>, AdminError> {
    at_leader(pool, topic, partition, || last_written_now(pool, topic, topic_id, partition, start)).await
}

async fn last_written_now(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    topic_id: u64,
    partition: u32,
    start: NamedStart,
) -> Result<Vec<ConsumedRecord>, AdminError> {
    let (_, connection) = pool.route(topic, partition).await?;
    let (handle, opened) = connection.open_partition(topic, partition).await?;
    if opened.topic_id != topic_id {
        connection.close_partition(handle);
        return Err(AdminError::TopicRecreated { topic: Arc::clone(topic) });
    }
    let found = async {
        let mut end = start.offset;
        for records in LAST_RECORDS {
            let from = (start.offset - records).max(opened.start_offset);
            let last = last_between(&connection, handle, from..end, start.stamp).await?;
            if last.is_some() || from == opened.start_offset {
                return Ok::<_, RequestError>(last);
            }
            end = from;
        }
        Ok(None)
    };
    let found = found.await;
    connection.close_partition(handle);
    let Some(received) = found? else { return Ok(Vec::new()) };
    let name = TopicPartition::new(Arc::clone(topic), partition);
    let (wanted, last) = (received.header.base_offset, received.header.last_offset());
    let taken = Taken { round: Round::default(), name, received, wanted, not_before_ms: None };
    let mut records = unpack(true, &taken).map(|batch| batch.records).unwrap_or_default();
    // Compaction leaves gaps.
    let in_a_row = records.iter().rev().zip(0..).take_while(|(one, back)| one.offset == last - back).count();
    Ok(records.split_off(records.len() - in_a_row))
}

/// The last batch of a producer between two offsets, if its next batch has the stamp `next`.
async fn last_between(
    connection: &Connection,
    handle: u32,
    offsets: Range<i64>,
    next: ProducerStamp,
) -> Result<Option<Received>, RequestError> {
    let (mut at, mut last) = (offsets.start, None);
    while at < offsets.end {
        let fetch = Fetch { offset: at, max_bytes: READ_BYTES, min_bytes: 0, max_wait_ms: 0 };
        let batches = match connection.ask(Kind::Fetch, handle, &fetch).await? {
            Reply::Fetched { batches, .. } => batches,
            other => return Err(unexpected_reply(&other)),
        };
        let from = at;
        for batch in split_batches(&batches) {
            let (header, bytes) = batch.map_err(|error| RequestError::Invalid(error.to_string().into()))?;
            at = header.next_offset();
            let stamp = header.producer().filter(|stamp| stamp.id == next.id && !header.is_control());
            if stamp.is_some_and(|stamp| stamp.sequence_after(header.last_offset_delta + 1) == next.sequence)
            {
                last = Some(Received { header, bytes: batches.slice_ref(bytes) });
            }
        }
        if at == from {
            break;
        }
    }
    Ok(last)
}

/// Begins a new epoch of a producer in a partition, and finds records. If the partition's leader has failed,
/// this waits for the next one.
async fn resume(
    pool: &Arc<Pool>,
    source: &Source,
    after: i64,
    sequences: &[i32],
) -> Result<(Resumed, Places), AdminError> {
    at_leader(pool, &source.topic, source.partition, || resume_now(pool, source, after, sequences)).await
}

/// Repeats requests about a partition until its leader has answered them.
async fn at_leader<T, F: Future<Output = Result<T, AdminError>>>(
    pool: &Arc<Pool>,
    topic: &str,
    partition: u32,
    ask: impl Fn() -> F,
) -> Result<T, AdminError> {
    // The partition may have been moved. The metadata says whether it exists.
    let is_moved = |error: &AdminError| {
        let codes = [ErrorCode::UnknownHandle, ErrorCode::UnknownTopic, ErrorCode::UnknownPartition];
        matches!(error, AdminError::Refused(refusal) if codes.contains(&refusal.code))
    };
    let mut next_leader = NextLeader::within(COORDINATOR_WITHIN);
    loop {
        let error = match ask().await {
            Err(error) if is_temporary(pool, &error) || is_moved(&error) => error,
            answer => return answer,
        };
        pool.distrust_leader(topic, partition);
        if !next_leader.wait(pool, topic).await {
            return Err(error);
        }
    }
}

async fn resume_now(
    pool: &Arc<Pool>,
    source: &Source,
    after: i64,
    sequences: &[i32],
) -> Result<(Resumed, Places), AdminError> {
    let (_, connection) = pool.route(&source.topic, source.partition).await?;
    let (handle, opened) = connection.open_partition(&source.topic, source.partition).await?;
    if opened.topic_id != source.topic_id {
        connection.close_partition(handle);
        return Err(AdminError::TopicRecreated { topic: Arc::clone(&source.topic) });
    }
    let found = async {
        let ask = Resume { name: source.producer.to_string() };
        let resumed = match connection.ask(Kind::Resume, handle, &ask).await? {
            Reply::Resumed(resumed) => resumed,
            other => return Err(unexpected_reply(&other)),
        };
        let from = after.max(opened.start_offset);
        Ok((resumed, find(&connection, handle, from, resumed, sequences).await?))
    };
    let found = found.await;
    connection.close_partition(handle);
    Ok(found?)
}
