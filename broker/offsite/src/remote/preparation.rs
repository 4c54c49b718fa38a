//! The steps of a restore that change the metadata: it creates the topics, groups and users of the point, and
//! opens each topic when the shards have imported it. Each step may be repeated by another node.
//!
//! Invariant: a topic accepts clients only when all its partitions and the offsets of all groups are on
//! stable storage. Tested by `a_lost_cluster_is_restored_with_its_offsets_groups_users_and_jobs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ringlog_broker_base::metadata::group::{Group, Logs, QueueEntry, QueueStart};
use ringlog_broker_base::metadata::remote_config::{EARLIER_IDS, PAUSE, RESTORED_FROM, earlier_ids};
use ringlog_broker_base::metadata::topic::{Alteration, NewTopic, Topic};
use ringlog_broker_base::metadata::topic_config::{
    MIN_IN_SYNC, QUEUE_NAME, REPLICAS, is_of_mirror, partition_config,
};
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_control::topic_checks::check_alone;
use ringlog_broker_engine::coordinators::registry::create_logs;
use ringlog_broker_engine::ops::access_changes;
use ringlog_broker_engine::ops::backlogs::ends;
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::ops::topic_settings::{self, Asker};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, SCHEMAS_TOPIC, is_of_gateways};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::mutant;
use ringlog_remote::homes;
use ringlog_remote::point::{self, Point};
use ringlog_replication::cluster::settings::ROUTING;
use ringlog_replication::cluster::spread::{LEADER_RACKS, MIN_IN_SYNC_RACKS};
use ringlog_storage::PartitionId;

use super::entries::{Entry, Outcome, Restore, replace};
use super::messages::{contents, time};
use super::registry::{Remote, Report, all_topics};
use super::requests::reports;

/// The most topics, or entries, in one change.
const AT_ONCE: usize = 500;
/// The most ids from earlier clusters that a topic remembers.
const MOST_EARLIER_IDS: usize = 8;
/// The settings that a topic gets when it is created.
const FIXED: [&str; 3] = ["ack", REPLICAS, MIN_IN_SYNC];

/// The topics that are being restored, by the ids that they had at the point.
pub fn unfinished(shard: &Shard) -> BTreeMap<u64, Arc<Topic>> {
    let source = |topic: Arc<Topic>| Some((topic.config.get(RESTORED_FROM)?.parse().ok()?, topic));
    all_topics(shard).into_iter().filter_map(source).collect_cold()
}

/// The topics that a restore creates.
pub fn new_topics(shard: &Shard, restore: &Restore, point: &Point) -> Vec<NewTopic> {
    let wanted = point
        .topics
        .iter()
        .filter(|topic| restore.topic.as_ref().is_none_or(|(name, _)| *name == topic.name));
    let new = |old: &point::Topic| {
        let name = restore.topic.as_ref().map_or(&old.name, |(_, name)| name).clone();
        let mut new =
            NewTopic { name, partitions: old.partitions, config: old.config.clone(), nodes: Vec::new() };
        // The restored records are only on the disks until they are uploaded again.
        new.config.remove(PAUSE);
        new.config.retain(|key, _| !is_of_mirror(key) && (key != QUEUE_NAME || restore.topic.is_none()));
        // After the restore of a single topic, dead letters may name offsets after the point, which other
        // records get.
        let earlier = new.config.remove(EARLIER_IDS).unwrap_or_default();
        if restore.topic.is_none() {
            let ids = [old.id].into_iter().chain(earlier_ids(&earlier)).take(MOST_EARLIER_IDS);
            new.config.insert(EARLIER_IDS.to_owned(), Vec::from_iter(ids.map(|id| id.to_string())).join(","));
        }
        if !fits(shard, &new) {
            // The new cluster has fewer nodes, or other racks.
            new.config.retain(|key, _| {
                ![REPLICAS, MIN_IN_SYNC, MIN_IN_SYNC_RACKS, LEADER_RACKS].contains(&key.as_str())
            });
        }
        new.config
            .extend(restore.settings.iter().cloned().chain([(RESTORED_FROM.to_owned(), old.id.to_string())]));
        new
    };
    wanted.map(new).collect()
}

/// Whether the cluster has nodes for the replicas of a topic.
pub fn fits(shard: &Shard, new: &NewTopic) -> bool {
    (shard.replicas().is_some() || check_alone(&new.config).is_ok())
        && shard.decider().check_placement(new).is_ok()
}

/// A message about those topics of a restore whose new names `is_there` accepts. `None`: it lacks its only
/// topic.
pub fn summary(
    restore: &Restore,
    point: &Point,
    cluster: &str,
    is_there: &dyn Fn(&str) -> bool,
) -> Option<String> {
    let is_wanted = |topic: &&point::Topic| match &restore.topic {
        Some((old, new)) => topic.name == *old && is_there(new),
        None => is_there(&topic.name),
    };
    let topics = Vec::from_iter(
        point.topics.iter().filter(is_wanted).map(|one| (&*one.name, point.records_of(one.id))),
    );
    let brought = contents(&topics, restore.topic.is_none());
    (restore.topic.is_none() || !topics.is_empty())
        .then(|| format!("{brought}, from cluster {cluster} at {}", time(restore.point.2)))
}

/// Does what the restore needs next.
pub async fn step(remote: &Remote, restore: &Restore) -> Result<(), String> {
    let shard = &remote.shard;
    if restore.is_prepared && !open_complete(shard, restore).await.map_err(|error| error.to_string())? {
        return Ok(());
    }
    let objects = remote.open(&restore.address);
    let point = Point::read(&objects, &restore.listed()).await;
    let changes = if restore.is_prepared {
        // An operator may have deleted topics that could not be finished. The end does not wait for the
        // store.
        let cluster = homes::label(&objects, restore.point.0).await;
        let brought = match point {
            Ok(point) => summary(restore, &point, &cluster, &|name| named(shard, name).is_some()),
            Err(_) => Some(format!("the point of {}", time(restore.point.2))),
        };
        tracing::info!("the restore is complete: {}", brought.as_deref().unwrap_or("its topic was deleted"));
        Outcome::end(restore, brought)
    } else {
        prepare(shard, restore, &point.map_err(|error| error.to_string())?).await?;
        vec![Restore::change(Some(&Restore { is_prepared: true, ..restore.clone() }))]
    };
    replace(shard, Some(restore), changes).await.map_err(|error| error.to_string())
}

async fn prepare(shard: &Shard, restore: &Restore, point: &Point) -> Result<(), String> {
    create_topics(shard, restore, point).await?;
    let topics = unfinished(shard);
    let decider = shard.decider();
    let failed = |what: String| move |error: TopicError| format!("{what}: {error}");
    let scheduled: BTreeSet<_> =
        point.share.rows.iter().filter(|row| row.schedule.is_some()).map(|row| row.topic).collect_cold();
    let with_state: BTreeSet<_> =
        point.share.rows.iter().filter(|row| !row.state.is_empty()).map(|row| row.topic).collect_cold();
    for (old, topic) in topics.iter().filter(|(old, _)| with_state.contains(old) || scheduled.contains(old)) {
        let logs = if scheduled.contains(old) { Logs::WithSchedule } else { Logs::WithState };
        decider.add_logs(topic.id, logs).await.map_err(failed(format!("topic `{}`", topic.name)))?;
    }
    for (name, old) in &point.groups {
        let old: Group =
            serde_json::from_value(old.clone()).map_err(|error| format!("group `{name}`: {error}"))?;
        // A queue without a stored state starts at the beginning: it repeats jobs, but skips none.
        let queue = |(id, entry): (&u64, &QueueEntry)| {
            Some((topics.get(id)?.id, QueueEntry { from: QueueStart::Begin, ..*entry }))
        };
        let queues = Vec::from_iter(old.queues.iter().filter_map(queue));
        let add = |group: &mut Group| {
            if *group == Group::default() {
                group.config.clone_from(&old.config);
            }
            group.queues.extend(queues.iter().copied());
            Ok(())
        };
        if !queues.is_empty() || restore.topic.is_none() {
            decider.change_group(name, &add).await.map_err(failed(format!("group `{name}`")))?;
        }
    }
    if point.share.offsets.values().flatten().any(|(topic, ..)| topics.contains_key(topic)) {
        create_logs(shard, GROUPS_TOPIC).await;
        named(shard, GROUPS_TOPIC).ok_or(format!("{GROUPS_TOPIC} cannot be created yet"))?;
    }
    if restore.topic.is_none() {
        add_access_and_routing(shard, point, &topics).await?;
    }
    Ok(())
}

/// Creates the topics of a restore. Brokers and clients create some topics by themselves. Those are taken
/// over while they are empty.
async fn create_topics(shard: &Shard, restore: &Restore, point: &Point) -> Result<(), String> {
    let mut new = Vec::new();
    for one in new_topics(shard, restore, point) {
        match named(shard, &one.name) {
            Some(here) if take_over(shard, restore, &here, &one).await? => {}
            _ => new.push(one),
        }
    }
    for some in new.chunks(AT_ONCE).take_while(|_| restore.goes_on(shard)) {
        let results = topic_settings::create(ByBroker, shard, Asker::Restore, some.to_vec()).await;
        some.iter().zip(results).try_for_each(|(new, result)| result.map(drop).map_err(not_created(new)))?;
    }
    Ok(())
}

fn not_created(new: &NewTopic) -> impl Fn(TopicError) -> String + '_ {
    |error| format!("topic `{}` cannot be created: {error}", new.name)
}

/// Closes an empty topic, and replaces its settings with those of the point. If it differs in one that cannot
/// be changed, it is deleted, and the result is false.
async fn take_over(shard: &Shard, restore: &Restore, here: &Topic, new: &NewTopic) -> Result<bool, String> {
    let decider = shard.decider();
    let in_use = || {
        format!("topic `{}` was created or written to meanwhile; stop its clients, and delete it", new.name)
    };
    if here.config.get(RESTORED_FROM) != new.config.get(RESTORED_FROM) {
        if !may_take_over(shard, restore, here, new.partitions).await {
            return Err(in_use());
        }
        let dropped = here.config.keys().filter(|_| !mutant("restore-adds-settings"));
        let keys = new.config.keys().chain(dropped.filter(|key| !new.config.contains_key(*key)));
        let keys = keys.filter(|key| !FIXED.contains(&key.as_str()));
        let changes = keys.map(|key| (key.clone(), new.config.get(key).cloned())).collect();
        let wanted = [Alteration { name: new.name.clone(), changes }];
        let altered = topic_settings::alter(ByBroker, shard, Asker::Restore, &wanted).await.remove(0);
        altered.map_err(not_created(new))?;
    }
    // A record may have come before the topic was closed.
    is_empty(shard, here).await.then_some(()).ok_or_else(in_use)?;
    // A cluster gives its topics the numbers of replicas that they lack, so those count only if the point has
    // them.
    let differs = |key: &&str| new.config.get(*key).is_some_and(|value| here.config.get(*key) != Some(value));
    let ack_of = |config| partition_config(config).map(|config| config.ack);
    let stays = is_of_broker(&new.name)
        || ack_of(&here.config) == ack_of(&new.config) && !FIXED[1..].iter().any(differs);
    if !stays {
        decider.delete_topics(std::slice::from_ref(&new.name)).await.remove(0).map_err(not_created(new))?;
    }
    Ok(stays)
}

/// Whether the broker creates a topic again as soon as it is deleted.
fn is_of_broker(topic: &str) -> bool {
    topic == SCHEMAS_TOPIC || is_of_gateways(topic)
}

/// Restores users, ACLs, quotas and routing. Entries that the cluster has already stay as they are.
async fn add_access_and_routing(
    shard: &Shard,
    point: &Point,
    topics: &BTreeMap<u64, Arc<Topic>>,
) -> Result<(), String> {
    let access = shard.decider().with_access(|present| {
        let new = point.access.iter().filter(|(key, _)| !present.contains_key(*key));
        Vec::from_iter(new.map(|(key, value)| (key.clone(), Some(value.clone()))))
    });
    if !access.is_empty() {
        access_changes::store(ByBroker, shard, &access)
            .await
            .map_err(|error| format!("users and ACLs: {error}"))?;
    }
    // The entry of a queue names its topic by the id.
    let with_new_id = |(key, text): (&String, &String)| {
        let mut entry: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
        let Some(id) = entry.get_mut("topic_id") else {
            return Some((format!("{ROUTING}{key}"), Some(text.clone())));
        };
        *id = topics.get(&id.as_u64()?)?.id.into();
        Some((format!("{ROUTING}{key}"), Some(entry.to_string())))
    };
    let mut routing = Vec::from_iter(point.routing.iter().filter_map(with_new_id));
    routing.retain(|(key, _)| !shard.with_settings(ByBroker, |settings| settings.has(key)));
    for some in routing.chunks(AT_ONCE) {
        let added = shard.decider().replace_entries(Vec::new(), some.to_vec()).await;
        added.map_err(|error| format!("exchanges and bindings: {error}"))?;
    }
    Ok(())
}

/// How many partitions of a topic no shard has reported as complete.
pub fn left_of(topic: &Topic, restore: &Restore, reports: &[(u32, Report)]) -> u32 {
    let imported =
        reports.iter().map(|(_, report)| &report.imported).filter(|one| one.point_ms == restore.point.2);
    let done: BTreeSet<_> = imported.filter_map(|one| one.partitions.get(&topic.id)).flatten().collect_cold();
    topic.partitions.saturating_sub(done.len() as u32)
}

/// Lets the complete topics accept clients. Returns whether no unfinished topic is left.
async fn open_complete(shard: &Shard, restore: &Restore) -> Result<bool, TopicError> {
    let topics = unfinished(shard);
    let reports = reports(shard).await;
    let imported =
        reports.iter().map(|(_, report)| &report.imported).filter(|one| one.point_ms == restore.point.2);
    let groups: BTreeSet<_> = imported.flat_map(|one| &one.groups).collect_cold();
    let has_offsets = named(shard, GROUPS_TOPIC).is_none_or(|topic| groups.len() as u32 == topic.partitions);
    let complete = topics.values().filter(|topic| has_offsets && left_of(topic, restore, &reports) == 0);
    let opened = Vec::from_iter(complete.map(|topic| Alteration {
        name: topic.name.clone(),
        changes: vec![(RESTORED_FROM.to_owned(), None)],
    }));
    for some in opened.chunks(AT_ONCE) {
        shard.decider().alter_topics(some).await.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(opened.len() == topics.len())
}

/// Whether a restore may write into a topic that exists.
pub async fn may_take_over(shard: &Shard, restore: &Restore, here: &Topic, partitions: u32) -> bool {
    let is_allowed = restore.topic.as_ref().is_none_or(|(old, new)| old == new && is_of_broker(old));
    is_allowed && here.partitions == partitions && is_empty(shard, here).await
}

async fn is_empty(shard: &Shard, topic: &Topic) -> bool {
    let found = ends(
        ByBroker,
        shard,
        (0..topic.partitions).map(|partition| PartitionId { topic: topic.id, partition }),
    )
    .await;
    found.values().filter(|end| **end == 0).count() == topic.partitions as usize
}
