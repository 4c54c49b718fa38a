//! The part of a mirror that each shard runs: it finds the partitions that it leads, and sends one fetch at a
//! time to each broker of the source, for all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::config::NodeAddress;
use ringlog_broker_base::limits::{
    MIRROR_FETCH_BYTES, MIRROR_FETCH_WAIT, MIRROR_LOOKS_EVERY, MIRROR_RETRY_AFTER,
};
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::ops::import::Importer;
use ringlog_broker_engine::ops::owners::{led, logs_on};
use ringlog_kafka::messages::fetch_request::{FetchPartition, FetchTopic};
use ringlog_kafka::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ringlog_kafka::messages::metadata_response::MetadataResponseTopic;
use ringlog_kafka::messages::{BrokerId, FetchRequest, ListOffsetsRequest, ListOffsetsResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, Uuid};
use ringlog_protocol::messages::MirrorStage;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{Instant, Task, now, sleep, spawn, timeout, yield_now};

use super::copy::{Copy, Fetched, SourceLeader};
use super::link::{Link, check};
use super::registry::Run;
use super::schedule::ScheduleCopy;
use super::schedule_fetcher::ScheduleFetcher;
use super::source::{EARLIEST, RANGE_VERSIONS, Source};
use super::topics::is_recreated;

/// From this version on, a fetch names its topics by their ids.
pub const WITH_IDS: i16 = 13;
/// The special timestamps that ask for the start and the end of a log.
const ENDS: [i64; 2] = [EARLIEST, -1];

/// A partition in a fetch.
struct Asked {
    copy: Rc<Copy>,
    leader: SourceLeader,
    offset: i64,
}

/// Keeps the list of this shard's partitions, and ends their transactions at the end of the mirror.
pub async fn watch_partitions(run: Rc<Run>) {
    while run.is_current() {
        list_partitions(&run).await;
        let copies = run.copies();
        if run.mirror.stage == MirrorStage::Ending {
            copies.iter().for_each(|copy| copy.end());
        }
        let due = Vec::from_iter(copies.iter().filter_map(|copy| Some((copy, copy.due_start()?))));
        let starts = Vec::from_iter(due.iter().map(|(copy, start)| (Rc::clone(&copy.importer.log), *start)));
        if !starts.is_empty() && run.shard.store().delete_records(&starts).await.is_ok() {
            due.iter().for_each(|(copy, _)| copy.note_start());
        }
        sleep(MIRROR_FETCH_WAIT).await;
    }
}

async fn list_partitions(run: &Run) {
    let mut all = BTreeMap::new();
    let mut turn = Turn::default();
    for topic in run.topics() {
        for log in
            logs_on(&run.shard, &topic.name).into_iter().filter_map(|id| led(ByBroker, &run.shard, id).ok())
        {
            let id = log.id();
            let known = run.partitions.borrow().get(&log.id()).cloned();
            let known = known.filter(|known| known.records.importer.is_for(&log));
            all.insert(
                id,
                known.unwrap_or_else(|| {
                    Rc::new(ScheduleCopy::new(Copy::new(Importer::new(&run.shard, log), Arc::clone(&topic))))
                }),
            );
            turn.step().await;
        }
    }
    // The metadata update that made this node a leader may also have ended the mirror.
    if run.is_in_settings() {
        run.partitions.replace(all);
    }
}

/// Looks up the leaders at the source, and keeps a task for each of its brokers that is needed.
pub async fn find_leaders(run: Rc<Run>) {
    let mut source = Source::new(&run.shard, &run.mirror);
    let mut looked_at = None::<Instant>;
    let mut fetchers = BTreeMap::<(i32, NodeAddress), Task<()>>::new();
    while run.is_current() {
        let copies = run.copies();
        let is_due = looked_at.is_none_or(|at| now() - at >= MIRROR_LOOKS_EVERY);
        if copies.iter().any(|copy| copy.needs_leader() || is_due && copy.leader().is_some()) {
            looked_at = Some(now());
            let names: BTreeSet<_> = copies.iter().map(|copy| copy.topic.name.as_str()).collect_cold();
            match source.metadata(Some(names.into_iter().collect())).await {
                Ok(found) => {
                    let by_name: BTreeMap<_, _> = found
                        .topics
                        .iter()
                        .filter_map(|topic| Some((topic.name.as_ref()?.as_str(), topic)))
                        .collect_cold();
                    copies
                        .iter()
                        .for_each(|copy| note_leader(copy, by_name.get(copy.topic.name.as_str()).copied()));
                }
                Err(why) => copies.iter().for_each(|copy| copy.lose_leader(&why)),
            }
        }
        fetchers.retain(|_, task| !task.is_finished());
        let leaders: BTreeSet<_> =
            copies.iter().filter_map(|copy| Some(copy.leader()?.broker)).collect_cold();
        for broker in leaders {
            let Some(address) = source.brokers.get(&broker) else { continue };
            // Two tasks must never write to one log, so the task for a new address waits for the end of the
            // old task.
            if fetchers.keys().all(|(known, _)| *known != broker) {
                fetchers.insert(
                    (broker, address.clone()),
                    spawn(fetch_from(Rc::clone(&run), broker, address.clone())),
                );
            }
        }
        sleep(MIRROR_FETCH_WAIT).await;
    }
}

fn note_leader(copy: &Copy, topic: Option<&MetadataResponseTopic>) {
    let error = topic.map_or(Code::UnknownTopicOrPartition.code(), |topic| topic.error_code);
    let Some(topic) = topic.filter(|_| error == 0) else {
        return match Code::try_from_code(error) {
            Some(Code::UnknownTopicOrPartition) => {
                let log = &copy.importer.log;
                copy.lose_leader(&format!(
                    "the source does not have the topic any more; `promote --now` keeps the copy, and deleting it here drops up to {} records of this partition, which have no other copy",
                    log.log_end() - log.start_offset()
                ))
            }
            _ => copy.lose_leader(&check(error).err().unwrap_or_default()),
        };
    };
    if is_recreated(&copy.topic, topic.topic_id) {
        return copy.stop("the topic was deleted at the source, and created again");
    }
    let is_it = |one: &&ringlog_kafka::messages::metadata_response::MetadataResponsePartition| {
        one.partition_index == copy.partition()
    };
    let found = topic
        .partitions
        .get(copy.partition() as usize)
        .filter(is_it)
        .or_else(|| topic.partitions.iter().find(is_it));
    match found.filter(|found| found.leader_id.0 >= 0) {
        _ if copy.progress().is_stopped => {}
        Some(found) => copy.set_leader(SourceLeader {
            broker: found.leader_id.0,
            epoch: found.leader_epoch,
            topic: topic.topic_id,
        }),
        None => copy.lose_leader("the partition has no leader at the source"),
    }
}

/// Fetches from one broker, until it leads nothing for this shard or fails.
async fn fetch_from(run: Rc<Run>, broker: i32, address: NodeAddress) {
    let mut source = Source::new(&run.shard, &run.mirror);
    let mut uncommitted = Vec::new();
    let mut schedules = ScheduleFetcher::default();
    for round in 0_usize.. {
        let mut copies = run.copies();
        copies.retain(|copy| copy.leader().is_some_and(|leader| leader.broker == broker));
        if copies.is_empty() || !run.is_current() {
            return;
        }
        // A reply can be full before its last partitions, so the order rotates.
        let first = round % copies.len();
        copies.rotate_left(first);
        let mut asked = Vec::new();
        for copy in copies {
            if let Some((offset, leader)) = copy.wanted().await.zip(copy.leader()) {
                asked.push(Asked { copy, leader, offset });
            }
        }
        let fetch_both = async |link: &mut Link| {
            fetch(&run, link, &asked, &mut uncommitted).await?;
            schedules.fetch(&run, link, asked.iter().map(|one| (&*one.copy, one.leader))).await
        };
        if asked.is_empty() {
            sleep(MIRROR_FETCH_WAIT / 5).await;
        } else if let Err(why) = source.at(&address, fetch_both).await {
            return asked.iter().for_each(|one| one.copy.lose_leader(&why));
        }
    }
}

fn by_topic(asked: &[Asked]) -> impl Iterator<Item = &[Asked]> {
    asked.chunk_by(|one, next| one.copy.topic.id == next.copy.topic.id)
}

/// One fetch. The batches of the last fetch are committed meanwhile.
async fn fetch(
    run: &Run,
    link: &mut Link,
    asked: &[Asked],
    uncommitted: &mut Vec<Rc<Copy>>,
) -> Result<(), String> {
    let newest = if asked.iter().any(|one| one.leader.topic.is_nil()) { WITH_IDS - 1 } else { WITH_IDS };
    let version = link.version::<FetchRequest>(9..=newest)?;
    let key = |name: &str, id: Uuid| {
        if version >= WITH_IDS { (String::new(), id) } else { (name.to_owned(), Uuid::nil()) }
    };
    let partition = |one: &Asked| {
        let place = FetchPartition::default()
            .with_partition(one.copy.partition())
            .with_current_leader_epoch(one.leader.epoch);
        place.with_fetch_offset(one.offset).with_partition_max_bytes(MIRROR_FETCH_BYTES.1 as i32)
    };
    let topics = by_topic(asked).map(|all| {
        let (name, id) = key(&all[0].copy.topic.name, all[0].leader.topic);
        FetchTopic::default()
            .with_topic(TopicName(text(&name)))
            .with_topic_id(id)
            .with_partitions(all.iter().map(partition).collect())
    });
    let request =
        FetchRequest::default().with_max_wait_ms(MIRROR_FETCH_WAIT.as_millis() as i32).with_min_bytes(1);
    let request = request.with_max_bytes(MIRROR_FETCH_BYTES.0 as i32).with_topics(topics.collect());
    let asked_at = now();
    let reply = link.ask(version..=version, request).await?;
    check(reply.error_code)?;
    // Without this wait, followers would lag until they leave the in-sync set.
    let _committed_or_elapsed = timeout(MIRROR_RETRY_AFTER, committed(std::mem::take(uncommitted))).await;
    let mut open: BTreeMap<_, _> = asked
        .iter()
        .map(|one| ((key(&one.copy.topic.name, one.leader.topic), one.copy.partition()), one))
        .collect_cold();
    let mut out_of_range = Vec::new();
    for topic in reply.responses {
        for found in topic.partitions {
            let one = open.remove(&(key(&topic.topic, topic.topic_id), found.partition_index));
            let Some(one @ Asked { copy, .. }) = one.filter(|one| one.copy.leader() == Some(one.leader))
            else {
                continue;
            };
            if found.error_code == Code::OffsetOutOfRange.code() {
                out_of_range.push(one);
            } else if let Err(why) = check(found.error_code) {
                copy.lose_leader(&why);
            } else {
                let batches = found.records.unwrap_or_default();
                let range = (found.log_start_offset, found.high_watermark);
                let has_batches = !batches.is_empty();
                let is_wanted = || run.is_current() && copy.leader() == Some(one.leader);
                copy.take(Fetched { from: one.offset, asked_at, batches, range }, &is_wanted).await;
                if has_batches {
                    run.shard.store().request_commit();
                    uncommitted.push(Rc::clone(copy));
                    yield_now().await;
                }
            }
        }
    }
    find_ranges(link, &out_of_range).await
}

async fn committed(copies: Vec<Rc<Copy>>) {
    for Importer { log, .. } in copies.iter().map(|copy| &copy.importer) {
        while let changed = log.changed()
            && log.high_watermark() < log.log_end()
        {
            changed.await;
        }
    }
}

/// Asks for the start and the end of partitions that do not have the fetched offset.
async fn find_ranges(link: &mut Link, asked: &[&Asked]) -> Result<(), String> {
    for some in asked.chunks(50) {
        let requests =
            Vec::from_iter(some.iter().flat_map(|one| range_requests(&one.copy, one.leader.epoch)));
        for (one, replies) in some.iter().zip(link.ask_all(RANGE_VERSIONS, &requests).await?.chunks(2)) {
            match range_in(replies) {
                Ok(range) => one.copy.out_of_range(one.offset, range),
                Err(why) => one.copy.lose_leader(&why),
            }
        }
    }
    Ok(())
}

/// The requests for the start and the end of a partition, to its leader of this epoch.
pub fn range_requests(copy: &Copy, epoch: i32) -> [ListOffsetsRequest; 2] {
    ENDS.map(|at| {
        let partition = ListOffsetsPartition::default().with_partition_index(copy.partition());
        let partitions = vec![partition.with_current_leader_epoch(epoch).with_timestamp(at)];
        let topic = ListOffsetsTopic::default().with_name(TopicName(text(&copy.topic.name)));
        ListOffsetsRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(vec![topic.with_partitions(partitions)])
    })
}

/// The start and the end in the replies to [`range_requests`].
pub fn range_in(replies: &[ListOffsetsResponse]) -> Result<(i64, i64), String> {
    let offset = |reply: &ListOffsetsResponse| {
        let found = reply.topics.first().and_then(|topic| topic.partitions.first());
        let found = found.ok_or("its reply lacks the partition")?;
        check(found.error_code).map(|()| found.offset)
    };
    Ok((offset(&replies[0])?, offset(&replies[1])?))
}
