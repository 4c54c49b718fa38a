//! The state of the object store, from the reports of all shards. It does not ask the store.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_broker_base::metadata::remote_config::{PAUSE, is_copied, is_restorable, says};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::ops::access::{Allowed, may};
use ringlog_broker_engine::ops::health::without_hidden_topics;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{
    RemoteReply, RemoteSpec, RemoteStatus, RemoteTopic, RestorePoint, RestoreProgress, StoreAddress,
};
use ringlog_reactor::boxed;
use ringlog_reactor::cold::ColdCollect;
use ringlog_remote::address::Address;

use super::entries::{Definition, Entry, LastPoint, Mode, Outcome, Restore};
use super::preparation::{left_of, unfinished};
use super::registry::{Report, TopicReport, all_topics};
use super::requests::reports;

/// Describes the store, and how the last restore has ended. It runs on the controller's shard.
///
/// # Errors
/// If an entry of the store cannot be read.
#[boxed]
pub async fn describe(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::DescribeCluster>,
) -> Result<RemoteReply, TopicError> {
    shard.decider().catch_up().await;
    let mut reply = RemoteReply { status: status(shard, caller).await?, ..RemoteReply::default() };
    if let Some(Outcome { point_ms, is_exact, brought }) = Outcome::of(shard)? {
        let may_see = |topic: &str| may::<to::DescribeTopic>(shard, caller, topic);
        reply.points.push(RestorePoint { time_ms: point_ms, is_exact });
        reply.notes.extend(brought.map(|message| without_hidden_topics(&message, may_see)));
    }
    Ok(reply)
}

async fn status(shard: &Shard, caller: &Caller) -> Result<RemoteStatus, TopicError> {
    let definition = Definition::in_use(shard)?;
    let restore = Restore::of(shard)?;
    if definition.is_none() && restore.is_none() {
        return Ok(RemoteStatus::default());
    }
    let reports = reports(shard).await;
    let may_see = |topic: &str| may::<to::DescribeTopic>(shard, caller, topic);
    let shown = |message: &String| without_hidden_topics(message, may_see);
    let progress = |restore: Restore| {
        let topics = unfinished(shard);
        let obstacles: BTreeSet<_> =
            reports.iter().flat_map(|(_, report)| &report.imported.obstacles).collect_cold();
        RestoreProgress {
            point_ms: restore.point.2,
            topics: topics.len() as u32,
            partitions: topics.values().map(|topic| left_of(topic, &restore, &reports)).sum(),
            obstacles: obstacles.into_iter().map(shown).collect(),
        }
    };
    let mut status = RemoteStatus {
        restore: restore.map(progress),
        problems: problems(shard, &reports),
        ..RemoteStatus::default()
    };
    if let Some(Definition {
        address: Address { url, endpoint, region },
        mode,
        point_ms,
        keep_ms,
        rates,
        ..
    }) = definition
    {
        let address = Some(StoreAddress { url, endpoint, region });
        let [copy_rate, fetch_rate] = rates.map(Some);
        status.spec = RemoteSpec {
            address,
            point_ms: Some(point_ms),
            keep_ms: Some(keep_ms),
            copy_rate,
            fetch_rate,
            is_urgent: false,
        };
        status.is_read_only = mode == Mode::ReadOnly;
        let last = LastPoint::of(shard)?.unwrap_or_default();
        (status.point_ms, status.exact_point_ms) = (last.written_ms, last.exact_ms);
        status.problems.extend(
            (!last.flaw.is_empty()).then(|| format!("the newest restore point is not exact: {}", last.flaw)),
        );
        let topics =
            all_topics(shard).into_iter().filter(|topic| is_restorable(&topic.name) && may_see(&topic.name));
        status.topics = topics.map(|topic| of_topic(&topic, &reports, mode)).collect();
    }
    status.problems = status.problems.iter().map(shown).collect();
    Ok(status)
}

/// The problems, each with the nodes that report it. Many shards often have the same problem.
fn problems(shard: &Shard, reports: &[(u32, Report)]) -> Vec<String> {
    let mut nodes = BTreeMap::<&String, BTreeSet<u32>>::new();
    for (node, report) in reports {
        report.problems.iter().for_each(|message| _ = nodes.entry(message).or_default().insert(*node));
    }
    let with_nodes =
        |(message, nodes): (&String, BTreeSet<u32>)| match Vec::from_iter(nodes.iter().map(u32::to_string)) {
            _ if shard.replicas().is_none() => message.clone(),
            names => {
                format!("node{} {}: {message}", if names.len() > 1 { "s" } else { "" }, names.join(", "))
            }
        };
    nodes.into_iter().map(with_nodes).collect()
}

fn of_topic(topic: &Topic, reports: &[(u32, Report)], mode: Mode) -> RemoteTopic {
    let mut sum = TopicReport::default();
    let is_copied = is_copied(&topic.name, &topic.config);
    reports.iter().filter_map(|(_, report)| report.topics.get(&topic.id)).for_each(|one| sum.add(one));
    let TopicReport { partitions, remote_bytes, waiting_bytes, remote_only, due_ms } = sum;
    let unknown_partitions =
        if is_copied && mode == Mode::Active { topic.partitions.saturating_sub(partitions) } else { 0 };
    let name = topic.name.clone();
    let is_paused = says(&topic.config, PAUSE, true);
    RemoteTopic {
        name,
        is_copied,
        is_paused,
        unknown_partitions,
        remote_bytes,
        waiting_bytes,
        remote_only,
        due_ms,
    }
}
