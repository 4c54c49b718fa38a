//! The steps of a failback that the controller does. Another node may repeat each of them.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::limits::{LAST_POINT_WITHIN, MIRROR_FETCH_WAIT};
use ringlog_broker_base::metadata::group::{Group, QueueEntry, QueueStart};
use ringlog_broker_base::metadata::topic::{Alteration, Topic};
use ringlog_broker_base::metadata::topic_config::{MIRROR_NAME, MIRROR_SOURCE};
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::ops::error::TopicError;
use ringlog_broker_engine::ops::owners::not_created;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::MirrorStage;
use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::{now, random_u64, sleep};
use ringlog_replication::cluster::settings::suspended_key;
use ringlog_storage::PartitionId;

use crate::mirrors::beginnings::Beginnings;
use crate::mirrors::definition::{Failback, Mirror, Returning};
use crate::mirrors::registry::Run;
use crate::mirrors::reports::Reports;
use crate::mirrors::topics::log_ranges;
use crate::mirrors::{history, tombstones};

/// A topic of the failback that was not deleted meanwhile.
type Present<'a> = (Arc<Topic>, &'a Returning);

/// Ends the present stage, or returns what it waits for.
pub async fn next(run: &Run, failback: &Failback) -> Result<(), String> {
    let shard = &run.shard;
    let others = not_created(shard, |_| true);
    let find =
        |id| shard.topics().borrow().find(id).or_else(|| others.iter().find(|one| one.id == id)).cloned();
    let topics = Vec::from_iter(failback.topics.iter().filter_map(|one| Some((find(one.id)?, one))));
    if failback.is_cutting { end(run, failback, &topics).await } else { begin_cuts(run, &topics).await }
}

async fn begin_cuts(run: &Run, topics: &[Present<'_>]) -> Result<(), String> {
    let mirror = &run.mirror;
    let reports = Reports::collect(&run.shard).await;
    if let Some(replicas) = run.shard.replicas() {
        // A node of an earlier release compares nothing, and would go on to lead, or resume the mirror.
        let can_cut = |node: u32| reports.of(mirror).any(|one| one.node == node && one.cut.is_some());
        if let Some(node) = replicas.cluster().nodes.keys().find(|node| !can_cut(**node)) {
            return Err(format!(
                "node {node} does not answer, or has an earlier release; start, upgrade or remove it"
            ));
        }
    }
    close(run, topics).await?;
    let all = Vec::from_iter(topics.iter().map(|(topic, _)| Arc::clone(topic)));
    reports.check_partitions(mirror, &all, |one| {
        let why = if one.error.is_empty() { "it is being compared with the source" } else { &one.error };
        one.cut.is_none().then(|| why.to_owned())
    })?;
    reports.check_groups(&run.shard, mirror)?;
    let reported = reports.partitions(mirror);
    let with_cuts = |(topic, one): &Present<'_>| Returning {
        cuts: (0..topic.partitions).filter_map(|number| reported.get(&(topic.id, number))?.cut).collect(),
        ..(*one).clone()
    };
    let topics = Vec::from_iter(topics.iter().map(with_cuts));
    let shortened = topics.iter().filter(|topic| topic.shortened().next().is_some());
    let mut changes = Vec::from_iter(shortened.map(|topic| (suspended_key(topic.id), Some(String::new()))));
    changes.push(Mirror { failback: Some(Failback { is_cutting: true, topics }), ..mirror.clone() }.stored());
    run.change(changes).await
}

/// Gives the topics to the mirror, so that they refuse producers. They keep their other settings until the
/// end: the retention of the source could remove records before they are in a side file.
async fn close(run: &Run, topics: &[Present<'_>]) -> Result<(), String> {
    let mut open = Vec::new();
    for (topic, one) in topics {
        if let Some(other) = topic.config.get(MIRROR_NAME).filter(|_| !run.mirror.has(topic)) {
            return Err(format!("mirror `{other}` writes to topic `{}`", topic.name));
        }
        if !run.mirror.has(topic) || topic.config.get(MIRROR_SOURCE) != Some(&one.source) {
            let marks = [(MIRROR_NAME, &run.mirror.name), (MIRROR_SOURCE, &one.source)];
            let changes = marks.map(|(key, value)| (key.to_owned(), Some(value.clone()))).to_vec();
            open.push(Alteration { name: topic.name.clone(), changes });
        }
    }
    if open.is_empty() {
        return Ok(());
    }
    let results = run.shard.decider().alter_topics(&open).await;
    results.into_iter().collect::<Result<(), _>>().map_err(|error| error.to_string())?;
    Err("the topics are being closed to producers".to_owned())
}

async fn end(run: &Run, failback: &Failback, topics: &[Present<'_>]) -> Result<(), String> {
    let Run { shard, mirror, .. } = run;
    let reports = Reports::collect(shard).await;
    check_cuts(run, &reports, topics)?;
    reports.check_groups(shard, mirror)?;
    for (topic, _) in topics.iter().filter(|(_, one)| one.shortened().next().is_some()) {
        renew_queues(run, topic).await.map_err(|error| error.to_string())?;
    }
    let offsets = |(topic, one): &Present<'_>| {
        let all = (0..).zip(&one.cuts).filter(|(_, cut)| cut.differs_at.is_some() || cut.before_source > 0);
        let early = all.map(|(number, cut)| (number, cut.differs_at, cut.before_source)).collect();
        ((topic.name.clone(), one.cuts.iter().map(|cut| (cut.at, cut.records)).collect()), early)
    };
    let mut changes = history::record(shard, mirror, topics.iter().map(offsets).collect());
    let mut begun = Beginnings::of(shard, &mirror.name).map(Rc::unwrap_or_clone);
    for topic in &failback.topics {
        begun.iter_mut().for_each(|begun| begun.forget(topic.id));
        changes.push((suspended_key(topic.id), None));
        changes.extend(topic.is_whole.then(|| (tombstones::key(&mirror.name, topic.id), None)));
    }
    changes.extend(begun.map(|begun| begun.stored(&mirror.name)));
    changes.push(Mirror { stage: MirrorStage::Running, failback: None, ..mirror.clone() }.stored());
    run.change(changes).await?;
    // The newest restore point has the records that were cut. The next one needs the leaders of the topics.
    let until = now() + LAST_POINT_WITHIN;
    for (topic, _) in topics {
        while now() < until && log_ranges(shard, topic).await.is_none() {
            sleep(MIRROR_FETCH_WAIT).await;
        }
    }
    run.make_point().await;
    Ok(())
}

/// Fails for the first replica that is not cut yet.
fn check_cuts(run: &Run, reports: &Reports, topics: &[Present<'_>]) -> Result<(), String> {
    let mut done = Vec::new();
    for report in reports.of(&run.mirror) {
        done.extend(report.cut.iter().flatten().map(|&(topic, partition)| (topic, partition, report.node)));
    }
    done.sort_cold_by(Ord::cmp);
    for (topic, one) in topics {
        for (id, _) in one.shortened() {
            let is_open = |node: &u32| done.binary_search(&(id.topic, id.partition, *node)).is_err();
            if let Some(node) = nodes_of(&run.shard, id).into_iter().find(is_open) {
                return Err(format!(
                    "node {node} has not cut partition {} of topic `{}` yet",
                    id.partition, topic.name
                ));
            }
        }
    }
    Ok(())
}

/// The nodes that have a replica of a partition, or are getting one.
fn nodes_of(shard: &Shard, id: PartitionId) -> Vec<u32> {
    let Some(replicas) = shard.replicas() else { return vec![shard.node().number] };
    replicas.cluster().partitions.get(&cluster_id(id)).map(|known| known.replicas.clone()).unwrap_or_default()
}

/// Lets the queues of a topic begin again: they would take the new records for jobs that they have done. The
/// mirror then gives them their starts at the source.
async fn renew_queues(run: &Run, topic: &Topic) -> Result<(), TopicError> {
    let renew = |group: &mut Group| {
        if let Some(queue) = group.queues.get_mut(&topic.id) {
            *queue = QueueEntry { id: random_u64(), partitions: topic.partitions, from: QueueStart::Begin };
        }
        Ok::<(), TopicError>(())
    };
    let groups = Vec::from_iter(run.shard.groups().borrow().on_topic(topic.id).cloned());
    for name in groups.iter().take_while(|_| run.is_in_settings()) {
        run.shard.decider().change_group(name, &renew).await?;
    }
    Ok(())
}
