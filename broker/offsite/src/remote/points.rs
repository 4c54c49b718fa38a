//! Makes a restore point, on shard 0 of any node.
//!
//! Invariants:
//! - The point is written last, so everything that it names is in the store.
//! - It is exact only if the present leader of each partition and of each coordinator's log took part. A
//!   partition that did not keeps its row of the last point. The other topics are exact in that point.
//! - A row does not end before that of the last point, unless the log has lost those records.
//!
//! Tested by `a_partition_without_a_leader_keeps_its_row_and_the_point_is_not_exact` and
//! `a_paused_topic_keeps_its_backup_at_a_restart`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::limits::{POINT_ATTEMPTS, SHARES_WITHIN};
use ringlog_broker_base::metadata::remote_config::{PAUSE, RESTORED_FROM, is_copied, is_restorable, says};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, partition_of};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{now, sleep, wall_clock_ms};
use ringlog_remote::bucket::Error;
use ringlog_remote::homes;
use ringlog_remote::names::PointName;
use ringlog_remote::point::{self, Point, Row, Share};
use ringlog_replication::cluster::settings::ROUTING;
use ringlog_storage::PartitionId;

use super::absences::Absences;
use super::entries::{Entry, LastPoint, Restore, replace};
use super::registry::{Link, all_topics};
use super::requests::{Reply, Request, ask, nodes};

/// The first pause between two requests for the shares. It doubles up to a second.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// What the shards have contributed.
#[derive(Default)]
struct Gathered {
    rows: BTreeMap<PartitionId, Row>,
    offsets: BTreeMap<String, Vec<point::Offset>>,
    /// The logs of groups that took part.
    groups: BTreeSet<u32>,
    /// The first reason why the point is not exact.
    flaw: Option<String>,
    /// A transaction may be committed in only some logs, so no topic is exact.
    splits_transactions: bool,
}

/// Returns the name of a point that begins after the call, and why it is not exact. A new point ends one that
/// is in progress, so that one gets `patience` first.
pub async fn make_next(link: &Link, patience: Duration) -> Result<(PointName, String), String> {
    let shard = &link.shard;
    let last = || LastPoint::of(shard).map(Option::unwrap_or_default).map_err(|error| error.to_string());
    shard.decider().catch_up().await;
    let known = last()?.begun.0;
    let mut attempts = 0;
    loop {
        let until = now() + patience;
        while last()?.is_in_progress() && now() < until {
            sleep(FIRST_PAUSE).await;
        }
        let seen = last()?;
        let (number, time_ms) = seen.begun;
        if number > known && !seen.is_in_progress() {
            return Ok((
                PointName { home: link.home(), number, time_ms, is_exact: seen.flaw.is_empty() },
                seen.flaw,
            ));
        }
        attempts += 1;
        match make(link).await {
            Err(Failure::Overtaken) if attempts < POINT_ATTEMPTS => shard.decider().catch_up().await,
            outcome => return outcome.map_err(|failure| failure.to_string()),
        };
    }
}

/// Why there is no new point.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("another restore point has begun meanwhile")]
    Overtaken,
    #[error("{0}")]
    Failed(String),
}

fn failed(error: impl ToString) -> Failure {
    Failure::Failed(error.to_string())
}

/// Whether the whole cluster may be being restored. A point of it would become the newest one in the store.
pub fn may_be_half_restored(shard: &Shard) -> bool {
    Restore::shared(shard).map_or(true, |restore| restore.is_some_and(|restore| restore.topic.is_none()))
}

/// Makes a point. Returns its name, and why it is not exact.
pub async fn make(link: &Link) -> Result<(PointName, String), Failure> {
    let shard = &link.shard;
    shard.decider().catch_up().await;
    if may_be_half_restored(shard) {
        return Err(failed("the cluster is being restored; see `ringlog remote status`"));
    }
    let seen = LastPoint::of(shard).map_err(failed)?;
    link.check_own().await.map_err(failed)?;
    let mut last = seen.clone().unwrap_or_default();
    last.begun = (last.begun.0 + 1, wall_clock_ms().max(0));
    let check_newest = |seen: Option<&LastPoint>| {
        let is_newest = LastPoint::shared(shard).map_err(failed)?.as_deref() == seen;
        if is_newest { Ok(()) } else { Err(Failure::Overtaken) }
    };
    let store = async |seen: Option<&LastPoint>, next: &LastPoint| {
        if !link.is_current() {
            return Err(failed("the cluster has another store now"));
        }
        let stored = replace(shard, seen, vec![LastPoint::change(Some(next))]).await;
        if stored.is_err() {
            shard.decider().catch_up().await;
            check_newest(seen)?;
        }
        stored.map_err(failed)
    };
    store(seen.as_ref(), &last).await?;
    let (number, time_ms) = last.begun;
    let before = all_topics(shard);
    let (nodes, held) = note_everything(shard, number).await;
    shard.decider().catch_up().await;
    let mut gathered = Gathered::default();
    if missing_log(shard, TRANSACTIONS_TOPIC, |log| {
        held.iter().any(|one| one.0 == log.partition && is_leader(shard, log, one.1))
    })
    .is_some()
    {
        gathered.flaw = Some("the commits of transactions could not be held back".to_owned());
        gathered.splits_transactions = true;
    }
    let times = Some(&*link.definition.borrow()).map(|own| (own.point_ms, own.keep_ms));
    let mut point = Point { times, ..metadata(shard) };
    let mut completed = gather(link, &mut gathered, nodes, number).await;
    if completed.is_ok() {
        completed = complete(link, &mut point, &mut gathered, &before).await;
    }
    // A later point has ended the work of the shards for this one.
    check_newest(Some(&last))?;
    completed.map_err(failed)?;
    let name = PointName { home: link.home(), number, time_ms, is_exact: gathered.flaw.is_none() };
    point
        .topics
        .iter_mut()
        .for_each(|topic| topic.is_exact &= !name.is_exact && !gathered.splits_transactions);
    point.write(&link.objects, name).await.map_err(failed)?;
    reached(if name.is_exact { "exact restore point" } else { "partial restore point" });
    let exact_ms = name.is_exact.then_some(time_ms).or(last.exact_ms);
    let written = LastPoint {
        written_ms: Some(time_ms),
        exact_ms,
        flaw: gathered.flaw.unwrap_or_default(),
        ..last.clone()
    };
    // If a later point has begun, the entry stays as that point has set it.
    let _ = store(Some(&last), &written).await;
    Ok((name, written.flaw))
}

/// Takes all shards through the steps. Returns the nodes that took part, and the logs whose commits were
/// held.
async fn note_everything(shard: &Shard, number: u64) -> (Vec<u32>, Vec<(u32, i32)>) {
    let mut nodes = nodes(shard);
    for step in [Request::Hold, Request::NoteGroups, Request::NoteEnds] {
        nodes = ask(shard, &nodes, step(number)).await.into_iter().map(|(node, _)| node).collect();
    }
    let released =
        ask(shard, &nodes, Request::Release(number)).await.into_iter().flat_map(|(_, replies)| replies);
    (
        nodes,
        released.flat_map(|reply| if let Reply::Held(logs) = reply { logs } else { Vec::new() }).collect(),
    )
}

/// Whether a partition still has the leader of this epoch. A leader that was replaced may have noted an old
/// end.
fn is_leader(shard: &Shard, id: PartitionId, epoch: i32) -> bool {
    shard.replicas().is_none_or(|all| {
        all.cluster().partitions.get(&cluster_id(id)).is_some_and(|one| one.leader_epoch == epoch)
    })
}

/// The first log of coordinators that has not taken part.
fn missing_log(shard: &Shard, topic: &str, took_part: impl Fn(PartitionId) -> bool) -> Option<u32> {
    let topic = named(shard, topic)?;
    (0..topic.partitions).find(|partition| !took_part(PartitionId { topic: topic.id, partition: *partition }))
}

/// Creates a point with the metadata of the cluster, and without the shares.
fn metadata(shard: &Shard) -> Point {
    let topics = all_topics(shard).into_iter().filter(|topic| is_restorable(&topic.name)).map(|topic| {
        let Topic { id, name, partitions, config } = Arc::unwrap_or_clone(topic);
        point::Topic { id, is_copied: is_copied(&name, &config), name, partitions, config, is_exact: true }
    });
    let groups = shard.groups().borrow();
    let groups = groups
        .iter()
        .map(|(name, group)| (name.to_string(), serde_json::to_value(&**group).expect("it is plain data")));
    Point {
        topics: topics.collect(),
        groups: groups.collect_cold(),
        access: shard.decider().with_access(Clone::clone),
        routing: shard.with_settings(ByBroker, |all| {
            all.under(ROUTING).map(|(key, value)| (key.to_owned(), value.clone())).collect_cold()
        }),
        ..Point::default()
    }
}

/// Waits for the shares, and reads them.
async fn gather(
    link: &Link,
    gathered: &mut Gathered,
    mut nodes: Vec<u32>,
    number: u64,
) -> Result<(), String> {
    let shard = &link.shard;
    let until = now() + SHARES_WITHIN;
    let mut pause = FIRST_PAUSE;
    let mut names = BTreeSet::new();
    let mut failure = None;
    while !nodes.is_empty() && now() < until {
        sleep(pause).await;
        pause = Duration::from_secs(1).min(2 * pause);
        for (node, replies) in ask(shard, &std::mem::take(&mut nodes), Request::Share(number)).await {
            nodes.extend(replies.iter().any(|reply| matches!(reply, Reply::Writing)).then_some(node));
            for reply in replies {
                match reply {
                    Reply::Written(name) => drop(names.insert(name)),
                    Reply::Failed(why) => failure = Some(format!("node {node}: {why}")),
                    _ => {}
                }
            }
        }
    }
    if names.is_empty() {
        return Err(failure.unwrap_or_else(|| "no node has answered".to_owned()));
    }
    gathered.flaw = failure.or(gathered.flaw.take());
    let groups = named(shard, GROUPS_TOPIC);
    for name in names {
        let Share { rows, offsets, coordinators } =
            Share::read(&link.objects, &name).await.map_err(|error| error.to_string())?;
        let mut turn = Turn::default();
        for row in rows {
            if gathered.rows.get(&row.id()).is_none_or(|known| known.epoch < row.epoch) {
                gathered.rows.insert(row.id(), row);
            }
            turn.step().await;
        }
        let Some(groups) = &groups else { continue };
        let leads = |(partition, epoch): &(u32, i32)| {
            is_leader(shard, PartitionId { topic: groups.id, partition: *partition }, *epoch)
        };
        let logs: BTreeSet<_> =
            coordinators.into_iter().filter(leads).map(|(partition, _)| partition).collect_cold();
        gathered.offsets.extend(
            offsets.into_iter().filter(|(name, _)| logs.contains(&partition_of(name, groups.partitions))),
        );
        gathered.groups.extend(logs);
    }
    Ok(())
}

/// Gives the point its rows and offsets. What is missing comes from the last point. `before` has the topics
/// from before the first step: a partition that is newer may have no row.
async fn complete(
    link: &Link,
    point: &mut Point,
    gathered: &mut Gathered,
    before: &[Arc<Topic>],
) -> Result<(), String> {
    let shard = &link.shard;
    let mut turn = Turn::default();
    let counts: BTreeMap<_, _> = before.iter().map(|topic| (topic.id, topic.partitions)).collect_cold();
    let restoring = point.topics.extract_if(.., |topic| topic.config.contains_key(RESTORED_FROM)).count();
    let mut rows = BTreeMap::new();
    let mut missing = Vec::new();
    let mut absences = Absences::default();
    // The partitions whose rows may end before their logs do.
    let mut short = Vec::new();
    for topic in point.topics.iter_mut().filter(|topic| topic.is_copied) {
        let is_paused = says(&topic.config, PAUSE, true);
        for id in (0..topic.partitions).map(|partition| PartitionId { topic: topic.id, partition }) {
            let row = gathered.rows.remove(&id);
            let flaw = match &row {
                Some(row) if !is_leader(shard, id, row.epoch) => Some("has got another leader"),
                Some(row) => (!row.is_complete).then_some("has records that are not uploaded yet"),
                None if counts.get(&id.topic).is_none_or(|count| id.partition >= *count) => None,
                None => {
                    missing.push(id);
                    Some("has no leader that took part")
                }
            };
            if let Some(flaw) = flaw {
                let flaw = absences.cause(shard, id, &topic.name, flaw).await;
                topic.is_exact = false;
                gathered.flaw.get_or_insert_with(|| {
                    format!("partition {} of topic `{}` {flaw}", id.partition, topic.name)
                });
            }
            short.extend((is_paused || flaw.is_some()).then_some(id));
            rows.extend(row.map(|row| (id, row)));
            turn.step().await;
        }
    }
    let without_groups = missing_log(shard, GROUPS_TOPIC, |log| gathered.groups.contains(&log.partition));
    if let Some(log) = without_groups {
        gathered
            .flaw
            .get_or_insert_with(|| format!("partition {log} of {GROUPS_TOPIC} has no leader that took part"));
    }
    let mut offsets = std::mem::take(&mut gathered.offsets);
    if !short.is_empty() || without_groups.is_some() {
        let last = last_point(link).await.map_err(|error| error.to_string())?;
        for id in short {
            if let Some((row, last)) = rows.get_mut(&id).zip(last.row(id)) {
                row.keep_ends_of(last);
            }
            turn.step().await;
        }
        missing.retain(|id| last.row(*id).map(|row| rows.insert(*id, row.clone())).is_none());
        let count = named(shard, GROUPS_TOPIC).map_or(1, |topic| topic.partitions);
        offsets.extend(
            last.share
                .offsets
                .into_iter()
                .filter(|(name, _)| !gathered.groups.contains(&partition_of(name, count))),
        );
    }
    point.lacks_rows = restoring > 0 || !missing.is_empty();
    point.share = Share { rows: rows.into_values().collect(), offsets, coordinators: Vec::new() };
    Ok(())
}

/// The newest point of the cluster's own home that is not corrupt, or an empty one.
async fn last_point(link: &Link) -> Result<Point, Error> {
    for last in homes::points(&link.objects, &[link.home()]).await?.iter().rev() {
        match Point::read(&link.objects, last).await {
            Err(Error::Damaged(..)) => {}
            read => return read,
        }
    }
    Ok(Point::default())
}
