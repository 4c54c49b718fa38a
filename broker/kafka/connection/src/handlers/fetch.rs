//! Fetch: reads from many partitions at once, and waits until there are enough bytes.
//!
//! If this core has all partitions, and their batches are in memory, a read allocates nothing and waits for
//! nothing. Otherwise it asks the owning cores, which may read their disks.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use ringlog_broker_base::limits::{
    FETCH_BYTES, FETCH_MAX_WAIT, FOLLOWER_CHECKED_EVERY, REMOTE_READ_CHECKED_EVERY, SEND_BYTES,
};
use ringlog_broker_engine::coordinators::topic_id::topic_of;
use ringlog_broker_engine::ops;
use ringlog_broker_engine::ops::access::{Allowed, allows};
use ringlog_broker_engine::ops::near::{may_send_to, replica_in};
use ringlog_broker_engine::ops::on_owners::ask_owners;
use ringlog_broker_engine::ops::partitions::{AllowedPartition, Located, followed, place, readable};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::read::{ReadFailure, try_read_into, try_read_remote};
use ringlog_broker_engine::ops::watch::Watch;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::fetch::{Fetch, Summary, put_reply};
use ringlog_kafka::messages::ApiKey;
use ringlog_kafka::request::{Request, RequestError};
use ringlog_kafka::{Code, Header};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, mailbox, now, timeout, turn_began};
use ringlog_security::access::Rate;
use ringlog_storage::{PartitionId, ReadBatches, ReadError};

use crate::client::{Call, Client, Core};
use crate::errors::{code_of, for_readers};
use crate::fetch::gathered::{Found, Gathered};
use crate::fetch::session::Wanted;
use crate::leader_epoch::check_epoch;
use crate::reply::Reply;
use crate::reply_queue::Waiting;

/// A fetch that has begun. The client's session has its partitions.
#[derive(Clone, Copy)]
struct Fetching {
    header: Header,
    /// The fewest and the most bytes of the reply.
    least: usize,
    most: usize,
    /// After this time, the reply may have fewer bytes than the minimum.
    until: Instant,
    /// The client reads only up to the first open transaction.
    is_committed: bool,
    /// The client may read at a follower.
    has_rack: bool,
}

/// The result of one round of reads.
enum Outcome {
    /// The reply is in the outbox.
    Sent,
    /// There are too few bytes. This core has all partitions.
    WaitHere(Watch),
    /// There are too few bytes. Each core that owns partitions gets a watch.
    Wait(BTreeMap<u32, Watch>),
}

/// Handles a fetch in place, for a client that has no quota and waits for no other reply.
pub fn take(client: &Rc<Client>, asked: &Fetch<'_>) {
    let begun = begin(client, asked, FETCH_BYTES).map(|fetching| (fetching, read_here(client, fetching)));
    let Some((fetching, outcome)) = begun.filter(|(_, outcome)| !matches!(outcome, Some(Outcome::Sent)))
    else {
        return client.core.shard.meters().replied(ApiKey::Fetch, turn_began().elapsed());
    };
    let later = Rc::clone(client);
    let answer = Box::pin(async move { finish(&later, fetching, outcome).await });
    client.replies.add_in_place(Waiting::Later(answer, Some(ApiKey::Fetch)));
}

/// Answers a fetch that was not handled in place, after the earlier requests of its client.
pub async fn answer(client: &Client, request: Request) -> Result<Reply, RequestError> {
    // A client that is still over its quota after a pause gets a reply without records, before its request
    // times out.
    let throttle = client.throttle();
    let is_over = || !throttle.pause(Rate::Consume).is_zero();
    if is_over() {
        throttle.wait(Rate::Consume).await;
    }
    let asked = Fetch::of(&request).ok_or_else(|| RequestError::Field("it is no valid fetch".to_owned()))?;
    let allowed_bytes = if is_over() { 0 } else { throttle.portion(Rate::Consume).min(FETCH_BYTES) };
    Ok(match begin(client, &asked, allowed_bytes) {
        Some(fetching) => finish(client, fetching, None).await,
        None => Reply::Sent,
    })
}

/// Gives the partitions to the session. `None`: that has failed, and the client has its reply.
fn begin(client: &Client, asked: &Fetch<'_>, allowed_bytes: usize) -> Option<Fetching> {
    let (&Fetch { header, is_committed, .. }, mut session) = (asked, client.session.borrow_mut());
    if let Err(code) = session.begin(asked, &client.core.sessions) {
        let summary = Summary { error: code.code(), ..Summary::default() };
        client.outbox.push_small(|to| put_reply(to, header, summary, std::iter::empty(), drop));
        return None;
    }
    let most = (asked.max_bytes.max(1) as usize).min(allowed_bytes);
    let available = session.partitions().map(|wanted| wanted.most).sum();
    let least = (asked.min_bytes.max(0) as usize).min(most).min(available);
    let until = now() + Duration::from_millis(asked.max_wait_ms.max(0) as u64).min(FETCH_MAX_WAIT);
    Some(Fetching { header, least, most, until, is_committed, has_rack: !asked.rack.is_empty() })
}

/// Waits and reads until the reply is sent. `outcome` is the result of the last read, if there was one.
async fn finish(client: &Client, fetching: Fetching, mut outcome: Option<Outcome>) -> Reply {
    let usual = if fetching.has_rack { FOLLOWER_CHECKED_EVERY } else { FETCH_MAX_WAIT };
    let mut is_loading = false;
    loop {
        let longest = if is_loading { REMOTE_READ_CHECKED_EVERY } else { usual };
        let within = longest.min(fetching.until - now());
        // The result of a wait does not matter: the loop reads once more in all cases.
        match outcome {
            Some(Outcome::Sent) => return Reply::Sent,
            Some(Outcome::WaitHere(watch)) => drop(timeout(within, watch.wait(&client.core.shard)).await),
            Some(Outcome::Wait(watches)) => Box::pin(wait_on_owners(client, watches, within)).await,
            None => {}
        }
        let read = match read_here(client, fetching) {
            Some(outcome) => (outcome, false),
            None => Box::pin(read_on_owners(client, fetching)).await,
        };
        (outcome, is_loading) = (Some(read.0), read.1);
    }
}

/// Reads all partitions from the memory of this core. `None` if a partition needs more than that, or has an
/// error. Nothing is changed then.
fn read_here(client: &Client, fetching: Fetching) -> Option<Outcome> {
    let (shard, gathered) = (&client.core.shard, &mut *client.core.gathered.borrow_mut());
    let (table, caller) = (shard.topics().borrow(), client.caller.borrow());
    let read_one = |wanted: &Wanted| {
        let topic = match wanted.topic() {
            topic if topic.name.is_empty() => table.find(topic_of(topic.id)?)?,
            topic => table.get(topic.name)?,
        };
        let topic = allows(shard, &caller, &**topic)?;
        let (owner, id) =
            place(shard, topic, wanted.partition).ok().filter(|(owner, _)| *owner == shard.index())?;
        if fetching.has_rack && other_replica(client, *id).is_some() {
            return None;
        }
        let partition = open(shard, id, wanted.leader_epoch, (fetching.has_rack, false)).ok()?;
        let left = fetching.most.saturating_sub(gathered.bytes);
        let end = if left == 0 { wanted.offset } else { partition.readable_end(fetching.is_committed) };
        try_read_into(&partition, &mut gathered.read, wanted.offset..end, wanted.most.min(left))?;
        if gathered.read.has_only_empty_batches() && gathered.read.next_offset < end {
            return None;
        }
        let mut found = Found::of(&partition, (wanted.offset, &gathered.read), fetching.is_committed);
        found.place = Some((owner, *id));
        gathered.add(found, fetching.most);
        Some(())
    };
    let is_here =
        !client.outbox.is_full() && client.session.borrow().partitions().try_for_each(read_one).is_some();
    drop((table, caller));
    let outcome = is_here.then(|| conclude(client, fetching, gathered));
    gathered.clear();
    outcome
}

/// Finds the partition at its leader, or also at a follower if the client has a rack.
#[inline]
fn open(
    shard: &Shard,
    id: Allowed<to::Consume, PartitionId>,
    known_epoch: i32,
    (has_rack, is_last_resort): (bool, bool),
) -> Result<AllowedPartition<to::Consume>, Code> {
    if has_rack && let Some((partition, epoch)) = followed(shard, id) {
        return check_epoch(epoch, known_epoch).map(|()| partition);
    }
    let partition = readable(shard, id, is_last_resort).map_err(code_of)?;
    check_epoch(partition.leader_epoch(), known_epoch).map(|()| partition)
}

/// The replica in the rack of the client, if it is not that of this node.
fn other_replica(client: &Client, id: PartitionId) -> Option<u32> {
    let shard = &client.core.shard;
    replica_in(shard, &client.caller.borrow(), id, &client.session.borrow().rack)
        .filter(|node| *node != shard.node().number)
}

/// Sends the reply, or returns what the fetch must wait for.
fn conclude(client: &Client, fetching: Fetching, gathered: &mut Gathered) -> Outcome {
    let (shard, Fetching { header, least, until, is_committed, has_rack, .. }) =
        (&client.core.shard, fetching);
    // If some partitions do not exist, the client still waits for the others.
    let existing = gathered.partitions.iter().filter_map(|found| Some((found.place?, found)));
    let is_worth_waiting = gathered.bytes < least
        && existing.clone().next().is_some()
        && existing
            .clone()
            .all(|(_, found)| !found.has_more && found.error.is_none() && found.nearer.is_none());
    if is_worth_waiting && now() < until && !shard.is_stopping() {
        let missing = least - gathered.bytes;
        if existing.clone().all(|((owner, _), _)| owner == shard.index()) {
            let ends = existing.map(|((_, id), found)| (id, found.end)).collect();
            return Outcome::WaitHere(Watch { ends, missing, is_committed, has_rack });
        }
        let mut ends: BTreeMap<u32, Vec<_>> = BTreeMap::new();
        existing.for_each(|((owner, id), found)| ends.entry(owner).or_default().push((id, found.end)));
        let missing = missing.div_ceil(ends.len());
        let watches =
            ends.into_iter().map(|(owner, ends)| (owner, Watch { ends, missing, is_committed, has_rack }));
        return Outcome::Wait(watches.collect());
    }
    for found in &gathered.partitions {
        found.place.filter(|_| found.bytes > 0).inspect(|(_, id)| shard.meters().read(id.topic, found.bytes));
        found.error.inspect(|error| shard.meters().failed(ApiKey::Fetch, error));
    }
    let throttle = client.throttle();
    throttle.charge(Rate::Consume, gathered.bytes);
    let pause_ms = throttle.stated_ms(Rate::Consume);
    client.outbox.set_send_bytes(shard.step_bytes(SEND_BYTES));
    gathered.reply(&client.outbox, &mut client.session.borrow_mut(), header, pause_ms);
    Outcome::Sent
}

/// What a client wants to read from a partition of some core.
#[derive(Clone, Copy, Debug)]
struct Read {
    partition: Allowed<to::Consume, PartitionId>,
    /// These three are as in [`Wanted`].
    offset: i64,
    most: usize,
    leader_epoch: i32,
    is_committed: bool,
    has_rack: bool,
    /// The follower in the rack of the client.
    nearer: Option<u32>,
    /// Whether to read even if another node may be the leader by now.
    is_last_resort: bool,
}

/// Reads each partition on the core that owns it. Also returns whether batches are still being loaded from
/// the object store.
async fn read_on_owners(client: &Client, fetching: Fetching) -> (Outcome, bool) {
    reached("fetch not answered in place");
    let (shard, Fetching { most, is_committed, has_rack, .. }) = (&client.core.shard, fetching);
    let _room = client.outbox.reserve(most).await;
    let call = client.call(ApiKey::Fetch, fetching.header.version);
    let is_last_resort = call.is_last_resort();
    let read_of = |wanted: &Wanted| {
        let ((owner, partition), &Wanted { offset, most, leader_epoch, .. }) =
            (locate(&call, wanted)?, wanted);
        let nearer = has_rack.then(|| other_replica(client, *partition)).flatten();
        Ok((
            owner,
            Read { partition, offset, most, leader_epoch, is_committed, has_rack, nearer, is_last_resort },
        ))
    };
    let reads: Vec<Result<(u32, Read), Code>> = client.session.borrow().partitions().map(read_of).collect();
    let rules = shard.security().version();
    let read = move |shard, reads| read(shard, reads, most);
    let results = ask_owners(shard, &reads, read, Code::NotLeaderOrFollower).await;
    let gathered = &mut *client.core.gathered.borrow_mut();
    for ((wanted, read), result) in client.session.borrow().partitions().zip(&reads).zip(results) {
        let is_stale = shard.security().version() != rules;
        let result = if is_stale { locate(&call, wanted).and(result) } else { result };
        let mut found;
        (found, gathered.read) = result.unwrap_or_else(|code| (Found::refused(code), ReadBatches::default()));
        found.place = read.ok().map(|(owner, read)| (owner, *read.partition));
        gathered.add(found, most);
    }
    let is_loading = gathered.partitions.iter().any(|found| found.is_loading);
    let outcome = conclude(client, fetching, gathered);
    gathered.clear();
    (outcome, is_loading)
}

/// Finds a partition by the name or the id of its topic, and its core, if the client may read it.
fn locate(call: &Call, wanted: &Wanted) -> Result<Located<to::Consume>, Code> {
    match wanted.topic() {
        topic if topic.name.is_empty() => call.locate_by_id((topic.id, wanted.partition)),
        topic => call.locate(topic.name, wanted.partition),
    }
}

/// Reads from partitions of this shard, at most `most` bytes unless the first batch is larger.
async fn read(
    shard: Rc<Shard>,
    reads: Vec<Read>,
    mut most: usize,
) -> Vec<Result<(Found, ReadBatches), Code>> {
    let mut all = Vec::with_capacity(reads.len());
    for read in reads {
        let result = read_one(&shard, read, most).await;
        most = most.saturating_sub(result.as_ref().map_or(0, |(_, read)| read.bytes));
        all.push(result);
    }
    all
}

async fn read_one(shard: &Shard, read: Read, left: usize) -> Result<(Found, ReadBatches), Code> {
    let Read { offset, is_committed, .. } = read;
    let partition = open(shard, read.partition, read.leader_epoch, (read.has_rack, read.is_last_resort))?;
    let nothing = || {
        let none = ReadBatches { next_offset: offset, ..ReadBatches::default() };
        (Found::of(&partition, (offset, &none), is_committed), none)
    };
    let nearer = read.nearer.filter(|follower| may_send_to(shard, &partition, *follower, offset));
    if left == 0 || nearer.is_some() {
        let (mut found, none) = nothing();
        found.nearer = nearer;
        return Ok((found, none));
    }
    let wanted = (offset, read.most.min(left));
    // The other partitions of the fetch do not wait for the object store.
    let result = if partition.is_remote(offset) {
        try_read_remote(shard, &partition, wanted)
    } else {
        Some(read_a_record(shard, &partition, wanted, is_committed).await)
    };
    let Some(result) = result else {
        let (mut found, none) = nothing();
        (found.is_loading, found.has_more) = (true, false);
        return Ok((found, none));
    };
    match result {
        Ok(read) => Ok((Found::of(&partition, (offset, &read), is_committed), read)),
        // The client learns where the log begins and ends.
        Err(ReadFailure::Read(ReadError::OutOfRange { .. })) => {
            let (mut found, none) = nothing();
            (found.error, found.has_more) = (Some(Code::OffsetOutOfRange), false);
            Ok((found, none))
        }
        Err(error) => Err(for_readers(&error)),
    }
}

/// Reads past batches that compaction has emptied. librdkafka treats a reply without records as a sign that a
/// record is too large, and reports an error after ten such replies.
async fn read_a_record(
    shard: &Shard,
    partition: &AllowedPartition<to::Consume>,
    (offset, most): (i64, usize),
    is_committed: bool,
) -> Result<ReadBatches, ReadFailure> {
    let mut found = ops::read::read(shard, partition, (offset, most), is_committed).await?;
    while found.has_only_empty_batches() && found.bytes < most && !partition.is_remote(found.next_offset) {
        match ops::read::read(shard, partition, (found.next_offset, most - found.bytes), is_committed).await {
            Ok(more) if more.bytes > 0 && found.bytes + more.bytes <= most => {
                more.batches.into_iter().for_each(|batch| found.push(batch, more.next_offset));
            }
            _ => break,
        }
    }
    Ok(found)
}

/// Waits until the watch of one core has ended.
async fn wait_on_owners(client: &Client, mut watches: BTreeMap<u32, Watch>, within: Duration) {
    let shard = &client.core.shard;
    let none = Watch { ends: Vec::new(), missing: 1, is_committed: false, has_rack: false };
    let own = watches.remove(&shard.index()).unwrap_or(none);
    let (sender, more) = mailbox::channel(1);
    for (owner, watch) in watches {
        let (id, sender) = (client.id, sender.clone());
        let watch = async move |core: Rc<Core>| {
            core.watches.watch(core.shard.clone(), id, watch, (within, sender));
        };
        drop(shard.cores().start(owner, watch).await);
    }
    let (mut here, mut there) = (pin!(own.wait(shard)), pin!(more.recv()));
    let either = poll_fn(|cx| match here.as_mut().poll(cx) {
        Poll::Pending => there.as_mut().poll(cx).map(drop),
        ended => ended,
    });
    let _ended_or_elapsed = timeout(within, either).await;
}
