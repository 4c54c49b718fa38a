//! The first stage of a failback, at the leaders: finds the prefix that a log has in common with the source,
//! and copies the rest into a side file.

use std::rc::Rc;

use ringlog_broker_base::limits::{FEED_BYTES, MIRROR_FETCH_WAIT, SOURCE_WITHIN};
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::ops::import::Importer;
use ringlog_broker_engine::ops::owners::has_schedule;
use ringlog_kafka::messages::fetch_request::{FetchPartition, FetchTopic};
use ringlog_kafka::messages::{FetchRequest, TopicName};
use ringlog_kafka::reply::text;
use ringlog_protocol::batch::{BatchHeader, Marker};
use ringlog_reactor::{sleep, wall_clock_ms, yield_now};
use ringlog_storage::{Partition, ReadError};

use crate::mirrors::copy::Copy;
use crate::mirrors::definition::{Cut, Failback, Returning};
use crate::mirrors::fetcher::{WITH_IDS, range_in, range_requests};
use crate::mirrors::link::{Link, check};
use crate::mirrors::registry::Run;
use crate::mirrors::source::{RANGE_VERSIONS, Source};

/// What a log has in common with the source.
struct Common {
    /// The last batch that both have.
    last: Option<BatchHeader>,
    /// The start and the end of the source.
    source: (i64, i64),
}

/// Compares the partitions that this shard leads, for as long as the stage lasts.
pub async fn follow(run: Rc<Run>, failback: Failback) {
    let mut source = Source::new(&run.shard, &run.mirror);
    while run.is_current() {
        for copy in run.copies() {
            let Some(topic) = failback.topic(copy.topic.id) else { continue };
            if run.is_current() && copy.progress().cut.is_none() && copy.importer.is_committed() {
                let found = compare(&mut source, &copy, topic).await;
                copy.pause(found.as_ref().err().map_or("", String::as_str));
                copy.cut.set(found.ok());
            }
        }
        sleep(MIRROR_FETCH_WAIT).await;
    }
}

async fn compare(source: &mut Source, copy: &Copy, topic: &Returning) -> Result<Cut, String> {
    let Importer { shard, log, .. } = &copy.importer;
    copy.importer.admit().map_err(|error| error.to_string())?;
    if has_schedule(shard, log.id()) {
        return Err("it has got scheduled records, which a failback cannot compare".to_owned());
    }
    let end = log.log_end();
    let found = source.metadata(Some(vec![copy.topic.name.as_str()])).await?;
    let found = found.topics.first().ok_or("the source has not answered")?;
    check(found.error_code)?;
    if !topic.source.ends_with(&format!("/{}", found.topic_id)) {
        return Err("the topic was deleted at the source, and created again".to_owned());
    }
    let partition = found.partitions.iter().find(|one| one.partition_index == copy.partition());
    let leader =
        partition.and_then(|one| Some((source.brokers.get(&one.leader_id.0)?.clone(), one.leader_epoch)));
    let (address, epoch) = leader.ok_or("the partition has no leader at the source")?;
    let common = source.at(&address, async |link| search(link, copy, epoch).await).await?;
    let at =
        if topic.is_whole { 0 } else { cut_for(log, &common).await.map_err(|error| error.to_string())? };
    let kept = shard.store().keep_all_aside(log, at).await;
    let kept = kept.map_err(|error| format!("its side file cannot be written: {error}"))?;
    Ok(Cut {
        at,
        end,
        records: kept.map_or(0, |kept| kept.records),
        differs_at: common.last.map(|last| last.next_offset()).filter(|offset| *offset > at),
        before_source: common.source.0.min(end).saturating_sub(at.max(log.start_offset())).max(0),
    })
}

/// Searches by bisection for the last batch that is the same on both sides. Usually it is the last one here.
async fn search(link: &mut Link, copy: &Copy, epoch: i32) -> Result<Common, String> {
    let log = &copy.importer.log;
    let source = range_in(&link.ask_all(RANGE_VERSIONS, &range_requests(copy, epoch)).await?)?;
    let mut open = log.start_offset().max(source.0)..log.log_end().min(source.1);
    let mut offset = open.end - 1;
    let mut last = None;
    while !open.is_empty() {
        let read =
            log.read(offset, 1).await.map_err(|error| format!("the log here cannot be read: {error}"))?;
        let ours = read.batches.first().and_then(|batch| BatchHeader::parse(batch).ok());
        let ours = ours.ok_or("the log here is not committed yet")?;
        let theirs = batch_at(link, copy, epoch, offset).await?;
        // The checksum covers the length, the producer and the records of a batch.
        if (ours.base_offset, ours.crc) == (theirs.base_offset, theirs.crc) {
            open.start = ours.next_offset();
            last = Some(ours);
        } else {
            open.end = ours.base_offset;
        }
        offset = open.start.midpoint(open.end);
    }
    Ok(Common { last, source })
}

/// The header of the batch that the source has at this offset, or of the next one.
async fn batch_at(link: &mut Link, copy: &Copy, epoch: i32, offset: i64) -> Result<BatchHeader, String> {
    let partition =
        FetchPartition::default().with_partition(copy.partition()).with_current_leader_epoch(epoch);
    let partitions = vec![partition.with_fetch_offset(offset).with_partition_max_bytes(1)];
    let topic =
        FetchTopic::default().with_topic(TopicName(text(&copy.topic.name))).with_partitions(partitions);
    let request =
        FetchRequest::default().with_max_wait_ms(MIRROR_FETCH_WAIT.as_millis() as i32).with_min_bytes(1);
    let request = request.with_max_bytes(1).with_topics(vec![topic]);
    // A source may need several fetches for a batch in its object store.
    for _ in 0..SOURCE_WITHIN.1.as_millis() / MIRROR_FETCH_WAIT.as_millis() {
        let reply = link.ask(9..=WITH_IDS - 1, request.clone()).await?;
        check(reply.error_code)?;
        let Some(found) = reply.responses.first().and_then(|topic| topic.partitions.first()) else {
            continue;
        };
        check(found.error_code)?;
        if let Some(batches) = found.records.as_ref().filter(|batches| !batches.is_empty()) {
            return BatchHeader::parse(batches).map_err(|error| error.to_string());
        }
    }
    Err(format!("it sends no batch for offset {offset}"))
}

/// The offset before which the log stays. With 0, it is copied again from the start of the source.
async fn cut_for(log: &Partition, &Common { last, source: (start, end) }: &Common) -> Result<i64, ReadError> {
    let Some(last) = last else { return Ok(0) };
    let common = last.next_offset();
    let kept_ms = log.config().compaction.as_ref().map(|rules| rules.keep_deletes_ms);
    // Compaction may have replaced records of the prefix here, with those that are cut. Or it may have
    // removed tombstones for them at the source.
    let is_late = |kept_ms| common < end && wall_clock_ms().saturating_sub(last.max_timestamp) > kept_ms;
    if kept_ms.is_some_and(|kept_ms| common < log.log_end() || is_late(kept_ms)) {
        return Ok(0);
    }
    let at = before_transactions(log, common).await?;
    Ok(if at <= log.start_offset() || at < start { 0 } else { at })
}

/// Moves a cut back to the first record of each transaction whose outcome it would remove. The source may
/// have ended that transaction differently, and a cut does not open it again.
async fn before_transactions(log: &Partition, common: i64) -> Result<i64, ReadError> {
    let mut at = common;
    let mut next = common;
    while next < log.high_watermark() {
        let read = log.read(next, FEED_BYTES).await?;
        let markers =
            read.batches.iter().filter_map(|batch| Marker::read(&BatchHeader::parse(batch).ok()?, batch));
        at = markers.filter_map(|marker| marker.first_offset).fold(at, i64::min);
        next = read.next_offset;
        yield_now().await;
    }
    // In the common prefix, both sides have the same outcomes. Only an abort must not be forgotten there.
    while (log.start_offset()..log.high_watermark()).contains(&at) {
        let aborted = log.aborted_in(at, &log.read(at, 1).await?);
        let Some(first) = aborted.iter().map(|one| one.first_offset).min().filter(|first| *first < at) else {
            break;
        };
        at = first;
    }
    Ok(at)
}
