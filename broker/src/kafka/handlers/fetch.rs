//! Fetch: reads from many partitions at once, and waits until there are enough bytes.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use ringlog_kafka::Code;
use ringlog_kafka::fetched::{FetchedPartition, FetchedTopic, encode};
use ringlog_kafka::messages::{ApiKey, FetchRequest};
use ringlog_kafka::request::{Request, RequestError};
use ringlog_reactor::{Instant, mailbox, now, timeout};
use ringlog_security::access::{Operation, Rate};
use ringlog_storage::{Partition, PartitionId, ReadError};

use crate::kafka::client::{Call, Client, Core};
use crate::kafka::errors::{for_readers, number};
use crate::kafka::fetch_session::{Asked, AskedTopic, Wanted};
use crate::kafka::fetch_waits::changed;
use crate::kafka::owners::{check_epoch, locate_by_id, on_owners};
use crate::kafka::reply::Reply;
use crate::limits::{FETCH_BYTES, FETCH_MAX_WAIT};
use crate::ops;
use crate::ops::owners::readable;
use crate::ops::read::ReadFailure;
use crate::shard::state::Shard;

/// The isolation level of a client that wants only committed records.
pub const READ_COMMITTED: i8 = 1;

/// What a client wants to read from a partition.
#[derive(Clone, Copy, Debug)]
struct Read {
    /// The partition.
    partition: PartitionId,
    /// The first wanted offset.
    offset: i64,
    /// The most bytes, unless the first batch is larger.
    most: usize,
    /// The epoch of the leader that the client knows. Negative if it knows none.
    leader_epoch: i32,
    /// Only up to the first open transaction.
    is_committed: bool,
    /// Also if another node may lead the partition now.
    is_last_resort: bool,
}

/// The batches of a partition.
#[derive(Clone, Debug, Default)]
struct Found {
    /// The batches. The first one may begin before the wanted offset.
    batches: Vec<Bytes>,
    /// The first offset that may be read.
    start_offset: i64,
    /// The offset after the last record that may be read.
    high_watermark: i64,
    /// The offset after the last record whose transaction is decided.
    last_stable_offset: i64,
    /// For a client that wants only committed records: the aborted transactions with records in the batches,
    /// their producers and first offsets.
    aborted: Option<Vec<(i64, i64)>>,
    /// There are more batches after these.
    has_more: bool,
    /// Why there are no batches.
    error: Option<Code>,
}

/// The core that owns a partition and what to read there, or why that is not possible.
type Place = Result<(u32, Read), Code>;

/// Reads, and waits for more if there are too few bytes.
pub async fn answer(client: &Client, call: &Call, request: &Request) -> Result<Reply, RequestError> {
    let asked: FetchRequest = request.body()?;
    let (version, correlation) = (request.version, request.correlation);
    let begun = client.session.borrow_mut().begin(&asked, &client.core.sessions);
    let wanted = match begun {
        Ok(wanted) => wanted,
        Err(code) => {
            let pieces = encode(version, correlation, (code.code(), 0), 0, &[]);
            return Ok(Reply::Frame { pieces, room: None });
        }
    };
    let shard = &client.core.shard;
    let is_committed = asked.isolation_level == READ_COMMITTED;
    let is_last_resort = call.is_last_resort();
    let place = |asked| locate_asked(call, asked, is_committed, is_last_resort);
    let rules = shard.security().version();
    let places: Vec<Place> = wanted.partitions.iter().map(place).collect();
    let reads: Vec<(u32, Read)> = places.iter().filter_map(|place| place.ok()).collect();
    let limit = |bytes: i32| usize::try_from(bytes).unwrap_or(0);
    // A client that is still over its quota after a pause gets a reply without records, before its request
    // times out.
    let throttle = client.throttle();
    let is_over = || !throttle.pause(Rate::Consume).is_zero();
    if is_over() {
        throttle.wait(Rate::Consume).await;
    }
    let most = if is_over() { 0 } else { limit(asked.max_bytes).clamp(1, FETCH_BYTES) };
    let available: usize = reads.iter().map(|(_, read)| read.most).sum();
    let least = limit(asked.min_bytes).min(most).min(available);
    let until = now() + Duration::from_millis(asked.max_wait_ms.max(0) as u64).min(FETCH_MAX_WAIT);
    loop {
        let room = client.outbox.reserve(most).await;
        let read = move |shard, reads| read(shard, reads, most);
        let mut found = on_owners(shard, reads.iter().copied(), read).await;
        if shard.security().version() != rules {
            let located = wanted.partitions.iter().zip(&places).filter(|(_, place)| place.is_ok());
            for ((asked, _), found) in located.zip(&mut found) {
                if let Err(code) = place(asked) {
                    *found = Some(Found::refused(code));
                }
            }
        }
        let bytes: usize = found.iter().flatten().flat_map(|found| &found.batches).map(Bytes::len).sum();
        // More bytes would not come by waiting.
        let has_more = found.iter().flatten().any(|found| found.has_more);
        // If some partitions do not exist, the client still waits for the others.
        let has_error = reads.is_empty()
            || found.iter().any(|found| found.as_ref().is_none_or(|found| found.error.is_some()));
        if bytes >= least || has_more || has_error || now() >= until || shard.is_stopping() {
            let topics = fill(client, &wanted, &places, found, most);
            let sent = topics.iter().flat_map(|topic| &topic.partitions).flat_map(|one| &one.batches);
            throttle.charge(Rate::Consume, sent.map(Bytes::len).sum());
            let pause_ms = throttle.pause(Rate::Consume).as_millis() as i32;
            let pieces = encode(version, correlation, (0, wanted.session), pause_ms, &topics);
            return Ok(Reply::Frame { pieces, room: Some(room) });
        }
        let ends = found.iter().flatten().map(|found| found.high_watermark);
        let known = reads.iter().zip(ends).map(|((owner, read), end)| (*owner, (read.partition, end)));
        let known = known.collect();
        drop((found, room));
        wait_for_more(client, known, until).await;
    }
}

fn locate_asked(call: &Call, asked: &Asked, is_committed: bool, is_last_resort: bool) -> Place {
    let (owner, partition) = match asked.topic.name.is_empty() {
        false => call.locate(Operation::Read, &asked.topic.name, asked.partition)?,
        true => locate_by_id(call, asked.topic.id, asked.partition)?,
    };
    let most = usize::try_from(asked.most).unwrap_or(0).max(1);
    let (offset, leader_epoch) = (asked.offset, asked.leader_epoch);
    Ok((owner, Read { partition, offset, most, leader_epoch, is_committed, is_last_resort }))
}

/// The reply, with up to `most` bytes. The cores have not known what the others found.
fn fill(
    client: &Client,
    wanted: &Wanted,
    places: &[Place],
    found: Vec<Option<Found>>,
    most: usize,
) -> Vec<FetchedTopic> {
    let (mut session, meters) = (client.session.borrow_mut(), client.core.shard.meters());
    let (mut found, mut total) = (found.into_iter(), 0);
    let mut topics: Vec<FetchedTopic> = Vec::new();
    for (asked, place) in wanted.partitions.iter().zip(places) {
        let found = match place {
            Err(code) => Found::refused(*code),
            Ok(_) => found.next().flatten().unwrap_or_else(|| Found::refused(Code::NotLeaderOrFollower)),
        };
        let bytes: usize = found.batches.iter().map(Bytes::len).sum();
        let fits = total == 0 || total + bytes <= most;
        let batches = if fits { found.batches } else { Vec::new() };
        total += if fits { bytes } else { 0 };
        place.iter().filter(|_| fits).for_each(|(_, read)| meters.read(read.partition.topic, bytes));
        found.error.inspect(|error| meters.failed(ApiKey::Fetch, error));
        let error = number(found.error);
        let ends = (found.high_watermark, found.start_offset);
        let has_news = session.note(asked, !batches.is_empty(), error, ends);
        if wanted.is_incremental && !has_news {
            continue;
        }
        let (high_watermark, start_offset) = ends;
        let partition = FetchedPartition {
            index: asked.partition,
            error,
            high_watermark,
            last_stable_offset: found.last_stable_offset,
            start_offset,
            aborted: found.aborted,
            batches,
        };
        let AskedTopic { name, id } = &asked.topic;
        match topics.last_mut() {
            Some(last) if last.name == *name && last.id == *id => last.partitions.push(partition),
            _ => topics.push(FetchedTopic { name: name.clone(), id: *id, partitions: vec![partition] }),
        }
    }
    topics
}

impl Found {
    fn refused(code: Code) -> Found {
        let (error, aborted) = (Some(code), Some(Vec::new()));
        let (start_offset, high_watermark, last_stable_offset) = (-1, -1, -1);
        Found { start_offset, high_watermark, last_stable_offset, aborted, error, ..Found::default() }
    }

    fn nothing_in(partition: &Partition) -> Found {
        Found {
            start_offset: partition.start_offset(),
            high_watermark: partition.high_watermark(),
            last_stable_offset: partition.last_stable_offset(),
            ..Found::default()
        }
    }
}

/// Waits until one of the partitions has more records than the known ones.
async fn wait_for_more(client: &Client, known: Vec<(u32, (PartitionId, i64))>, until: Instant) {
    let mut by_owner: BTreeMap<u32, Vec<(PartitionId, i64)>> = BTreeMap::new();
    known.into_iter().for_each(|(owner, known)| by_owner.entry(owner).or_default().push(known));
    let (shard, within) = (&client.core.shard, until - now());
    let own = by_owner.remove(&shard.index()).unwrap_or_default();
    // The result does not matter: the caller reads once more in all cases.
    if by_owner.is_empty() {
        let _changed_or_elapsed = timeout(within, changed(shard, &own)).await;
        return;
    }
    let (sender, more) = mailbox::channel(1);
    for (owner, known) in by_owner {
        let (id, sender) = (client.id, sender.clone());
        let watch = async move |core: Rc<Core>| {
            core.watches.watch(core.shard.clone(), id, known, (within, sender));
        };
        drop(shard.peers().start(owner, watch).await);
    }
    let (mut here, mut there) = (pin!(changed(shard, &own)), pin!(more.recv()));
    let either = poll_fn(|cx| match here.as_mut().poll(cx) {
        Poll::Pending => there.as_mut().poll(cx).map(drop),
        changed => changed,
    });
    let _changed_or_elapsed = timeout(within, either).await;
}

/// Reads from partitions of this shard, at most `most` bytes unless the first batch is larger.
async fn read(shard: Rc<Shard>, reads: Vec<Read>, most: usize) -> Vec<Found> {
    let (mut all, mut total) = (Vec::with_capacity(reads.len()), 0);
    for read in reads {
        let found = read_one(&shard, read, most, total).await.unwrap_or_else(Found::refused);
        total += found.batches.iter().map(Bytes::len).sum::<usize>();
        all.push(found);
    }
    all
}

async fn read_one(shard: &Shard, read: Read, most: usize, total: usize) -> Result<Found, Code> {
    let partition = readable(shard, read.partition, || read.is_last_resort)?;
    check_epoch(&partition, read.leader_epoch)?;
    let nothing = Found::nothing_in(&partition);
    let left = most.saturating_sub(total);
    if left == 0 {
        return Ok(nothing);
    }
    let most = read.most.min(left);
    match ops::read::read(shard, &partition, (read.offset, most), read.is_committed).await {
        Ok(found) if total > 0 && found.bytes > left => Ok(nothing),
        Ok(found) => {
            let nothing = Found::nothing_in(&partition);
            let end = if read.is_committed { nothing.last_stable_offset } else { nothing.high_watermark };
            let has_more = !found.batches.is_empty() && found.next_offset < end;
            let aborted = read.is_committed.then(|| {
                let all = partition.aborted_transactions(read.offset, found.next_offset);
                all.iter().map(|aborted| (aborted.producer, aborted.first_offset)).collect()
            });
            Ok(Found { batches: found.batches, aborted, has_more, ..nothing })
        }
        // The client learns where the log begins and ends.
        Err(ReadFailure::Read(ReadError::OutOfRange { .. })) => {
            Ok(Found { error: Some(Code::OffsetOutOfRange), ..nothing })
        }
        Err(error) => Err(for_readers(&error)),
    }
}
