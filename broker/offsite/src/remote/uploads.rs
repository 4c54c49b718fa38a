//! Uploads the logs that a shard leads, as remote segments.
//!
//! Invariants:
//! - A segment has only records that are on the disks of all in-sync replicas, and whose transactions are
//!   decided. So all leaders of a branch upload the same records, and a footer has all aborted transactions.
//! - The remote end moves only after the store has confirmed the segment.
//!
//! Tested by `all_records_are_read_from_the_store_whichever_nodes_and_calls_fail`.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use ringlog_broker_base::limits::{
    COMPACTED_COPY_BYTES, REMOTE_LOOKS_EVERY, REMOTE_RETRY_AFTER, UPLOAD_AFTER, UPLOADS_AT_ONCE,
};
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::marks::{reached, shortened};
use ringlog_reactor::{Notify, now, sleep, yield_now};
use ringlog_remote::bucket::Error;
use ringlog_remote::limits::{BLOCK_BYTES, MAX_PACK_BYTES};
use ringlog_remote::names::{Folder, SegmentName};
use ringlog_remote::pack::Packer;
use ringlog_remote::{homes, segments};
use ringlog_storage::{Branch, Partition, ReadError, RemotePart};

use super::entries::Mode;
use super::registry::{Leadership, Link, Remote, TopicReport, Work, durable_end};
use super::{corruption, retention};

/// The work that a log needs next.
#[derive(Clone, Copy)]
enum Job {
    Segment,
    CompactedCopy,
    Retention,
}

/// The logs that wait for a task, the one that has waited longest first.
#[derive(Default)]
struct Due {
    logs: RefCell<VecDeque<Rc<Leadership>>>,
    filled: Notify,
}

/// Uploads the logs that are due. Runs until it is dropped.
pub async fn run(remote: Rc<Remote>, link: Rc<Link>) {
    let due = Due::default();
    let look = async {
        loop {
            if link.is_current() {
                look(&remote, &link, &due).await;
            }
            link.reader.rest();
            remote.note(Work::Read, &link.reader.fault().map_or(Ok(()), Err));
            sleep(REMOTE_LOOKS_EVERY).await;
        }
    };
    let count = UPLOADS_AT_ONCE.div_ceil(link.shard.cores().count());
    join(look, join_all((0..count).map(|_| work(&remote, &link, &due)))).await;
}

/// Goes through all logs of the shard, to find those that are due, and to update the figures.
async fn look(remote: &Remote, link: &Link, due: &Due) {
    let mut topics = BTreeMap::<u64, TopicReport>::new();
    let mut found = Vec::new();
    let mut turn = Turn::default();
    let mut last = None;
    while let Some(log) =
        link.shard.store().partition_after(last).filter(|_| last.is_some() || link.is_current())
    {
        last = Some(log.id());
        if link.prepare(&log) {
            let one = link.leadership(&log);
            let report = topics.entry(log.id().topic).or_default();
            let (bytes, end) = log.remote_part().map_or((0, 0), |part| (part.bytes, part.end));
            let job = job_of(link, &one);
            let is_upload = matches!(job, Some(Job::Segment));
            one.due_since.set(is_upload.then(|| one.due_since.get().unwrap_or_else(now)));
            report.add(&TopicReport {
                partitions: log.id().is_records().into(),
                remote_bytes: bytes,
                waiting_bytes: log.bytes_from(end).0,
                remote_only: (log.local_start() - log.start_offset()) as u64,
                due_ms: one.due_since.get().map_or(0, |since| since.elapsed().as_millis() as u64),
            });
            found.extend(job.map(|_| one));
        }
        turn.step().await;
    }
    link.forget_ended();
    link.topics.replace(topics);
    if found.is_empty() {
        [Work::Upload, Work::Retention].into_iter().for_each(|work| remote.forget(work));
    }
    found.sort_by_key(|one| one.due_since.get());
    due.logs.replace(found.into());
    due.filled.notify_all();
}

fn segment_bytes(log: &Partition) -> u64 {
    log.config().segment_bytes.min(MAX_PACK_BYTES as u64)
}

fn block_bytes(log: &Partition) -> usize {
    BLOCK_BYTES.min(segment_bytes(log) as usize)
}

/// The offset up to which a log may be uploaded.
fn uploadable_end(link: &Link, log: &Partition) -> i64 {
    let end = durable_end(&link.shard, log);
    log.decided_before(end)
}

fn job_of(link: &Link, one: &Leadership) -> Option<Job> {
    let log = &one.log;
    let config = one.log.config();
    let (end, bytes) = log.remote_part().map(|part| (part.end, part.bytes))?;
    if link.definition.borrow().mode != Mode::Active {
        return None;
    }
    if end >= log.log_end() {
        one.waiting_since.set(now());
    }
    let is_full_or_awaited = || {
        let (waiting, is_sealed) = log.bytes_from(end);
        let frees_disk = config.compaction.is_some()
            || config.local_retention_ms.or(config.local_retention_bytes).is_some();
        waiting >= segment_bytes(log) || is_sealed && frees_disk
    };
    let is_old = one.waiting_since.get().elapsed() >= shortened(UPLOAD_AFTER, Duration::from_secs(120));
    let has_garbage = || bytes > 2 * log.stored_bytes() + shortened(COMPACTED_COPY_BYTES, 16 << 10);
    match () {
        _ if retention::is_due(link, one) => Some(Job::Retention),
        _ if config.is_copy_paused => None,
        _ if config.compaction.is_some() && has_garbage() && log.quarantined().is_none() => {
            Some(Job::CompactedCopy)
        }
        _ => (end < log.log_end() && (is_old || is_full_or_awaited()) && end < uploadable_end(link, log))
            .then_some(Job::Segment),
    }
}

async fn work(remote: &Remote, link: &Link, due: &Due) {
    loop {
        let next = due.logs.borrow_mut().pop_front();
        let Some(one) = next else {
            due.filled.notified().await;
            continue;
        };
        let is_free = !one.is_busy.get() && one.is_current(&link.shard) && link.prepare(&one.log);
        let Some(job) = is_free.then(|| job_of(link, &one)).flatten() else { continue };
        one.is_busy.set(true);
        let (work, outcome) = match job {
            Job::Segment => (Work::Upload, next_segment(link, &one).await),
            Job::CompactedCopy => (Work::Upload, compacted_copy(link, &one).await),
            Job::Retention => (Work::Retention, retention::apply(link, &one).await),
        };
        one.is_busy.set(false);
        link.announce(&one.log);
        if one.is_current(&link.shard) {
            remote.note(work, &outcome);
        }
        match outcome {
            Ok(()) => due.logs.borrow_mut().push_back(one),
            Err(_) => sleep(REMOTE_RETRY_AFTER).await,
        }
        yield_now().await;
    }
}

/// Reads the next block of a log: about [`BLOCK_BYTES`] of the batches with these offsets, and their end.
pub async fn read_block(
    link: &Link,
    log: &Partition,
    offsets: Range<i64>,
) -> Result<(Vec<Bytes>, i64), ReadError> {
    match read_from_disk(log, offsets.clone()).await {
        Err(error) => Box::pin(corruption::read_instead(link, log, offsets, block_bytes(log), error)).await,
        read => read,
    }
}

async fn read_from_disk(
    log: &Partition,
    Range { start: mut next, end }: Range<i64>,
) -> Result<(Vec<Bytes>, i64), ReadError> {
    let mut batches = Vec::new();
    let mut bytes = 0;
    let most = block_bytes(log);
    while next < end {
        let read = log.read(next, most.saturating_sub(bytes)).await?;
        if read.batches.is_empty() {
            return Err(ReadError::OutOfRange { start: log.start_offset(), end: log.high_watermark() });
        }
        for batch in read.batches {
            if next >= end || bytes > 0 && bytes + batch.len() > most {
                return Ok((batches, next));
            }
            next = BatchHeader::parse(&batch).expect("the storage returns whole batches").next_offset();
            bytes += batch.len();
            batches.push(batch);
        }
        yield_now().await;
    }
    Ok((batches, next))
}

/// Uploads one segment from the first of these offsets on. `None`: retention has removed them meanwhile.
async fn upload(
    link: &Link,
    one: &Leadership,
    branch: Branch,
    offsets: Range<i64>,
) -> Result<Option<(SegmentName, u64)>, Error> {
    link.check_lately().await?;
    let log = &one.log;
    let mut packer = Packer::default();
    let mut next = offsets.start;
    let unreadable = |why: String| {
        Error::Unavailable(format!("partition {} of topic `{}`: {why}", log.id().label(), log.topic_name()))
    };
    while next < offsets.end && (packer.bytes() + block_bytes(log)) as u64 <= segment_bytes(log) {
        let (batches, end) = match read_block(link, log, next..offsets.end).await {
            Err(ReadError::OutOfRange { .. }) if log.remote_part().is_none_or(|part| part.start > next) => {
                return Ok(None);
            }
            read => read.map_err(|error| unreadable(error.to_string()))?,
        };
        let bytes = packer.bytes();
        packer.add(log.id(), 0, batches).await?;
        link.objects.pace_upload(packer.bytes() - bytes).await;
        next = end;
    }
    // After an unclean election, the log may have been cut and filled with other records during the reads.
    if !one.is_current(&link.shard) {
        return Err(unreadable("another node leads it now".to_owned()));
    }
    let aborted = log.aborted_transactions(offsets.start, next);
    let uploaded = segments::upload(&link.objects, Folder::of(branch, log.id()), packer, aborted).await?;
    if link.objects.address().directory().is_some() {
        // If the directory is not mounted, the segment has gone to the local disk. This check finds that.
        homes::check_name(&link.objects, link.home()).await?;
    }
    Ok(Some(uploaded))
}

fn add(part: &mut RemotePart, (name, bytes): &(SegmentName, u64)) {
    (part.end, part.bytes) = (name.offsets.end, part.bytes + bytes);
    part.oldest_ms = part.oldest_ms.min(name.retention_ms());
}

async fn next_segment(link: &Link, one: &Leadership) -> Result<(), Error> {
    let log = &one.log;
    let (branch, from) = log.remote_part().map(|part| (part.last_branch(), part.end)).expect("it has a job");
    let Some(uploaded) = upload(link, one, branch, from..uploadable_end(link, log)).await? else {
        return Ok(());
    };
    // A point has noted the remote end. Compaction must not change the records after it before they are read.
    while link.journals_in_progress.get() > 0 && log.config().compaction.is_some() {
        link.journal_written.notified().await;
    }
    if one.is_current(&link.shard) {
        log.change_remote_part(|part| {
            if part.last_branch() == branch && uploaded.0.offsets.contains(&part.end) {
                add(part, &uploaded);
            }
        });
        reached("segment uploaded");
        one.waiting_since.set(now());
        one.due_since.set(None);
    }
    Ok(())
}

/// Uploads a compacted log again, into a branch that takes the place of all others. Earlier points keep
/// their branches, because this one lacks records that were replaced after them.
async fn compacted_copy(link: &Link, one: &Leadership) -> Result<(), Error> {
    let log = &one.log;
    let known = log.remote_part().expect("it has a job").clone();
    let branch = Branch { base: known.start, ..known.last_branch().renewed(one.epoch) };
    let mut copy = RemotePart::new(branch);
    while copy.end < known.end {
        let Some(uploaded) = upload(link, one, branch, copy.end..known.end).await? else { return Ok(()) };
        add(&mut copy, &uploaded);
    }
    if one.is_current(&link.shard) {
        reached("compacted copy uploaded");
        log.change_remote_part(|part| {
            if part.last_branch() == known.last_branch() {
                copy.begin_at(part.start);
                *part = copy;
            }
        });
    }
    Ok(())
}
