//! Answers `ringlog cluster elect` about the store, on the controller's shard. The node of the replica does
//! the work.

use ringlog_broker_base::metadata::replica_restore::ReplicaRestore;
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{ChangeCluster, RemoteReply, RestorePoint};
use ringlog_reactor::boxed;

use super::messages::refused;
use super::registry::Remote;
use super::replica_jobs::{Job, Outcome, Progress, Step};
use super::requests::{Reply, Request, ask};

/// The client asks again after so many milliseconds.
const ASKED_EVERY_MS: u64 = 100;

/// Begins the work, or reports on it.
pub(super) async fn answer(shard: &Shard, asked: ReplicaRestore) -> Result<RemoteReply, TopicError> {
    let ReplicaRestore { topic, partition, node, copies } = asked;
    let job = Job::new(shard, &topic, partition, if copies { Step::Copy } else { Step::Compare })
        .ok_or_else(|| refused(format!("no cluster has a partition {partition} of a topic `{topic}`")))?;
    let mut replies = ask(shard, &[node], Request::Replica(job)).await.into_iter().flat_map(|(_, all)| all);
    match replies.find(|reply| !matches!(reply, Reply::Done)) {
        Some(Reply::Replica(Progress::Running)) => {
            Ok(RemoteReply { waits: Some((0, ASKED_EVERY_MS)), ..RemoteReply::default() })
        }
        Some(Reply::Replica(Progress::Ended(Outcome { notes, point }))) => {
            let points = Vec::from_iter(point.map(|(time_ms, is_exact)| RestorePoint { time_ms, is_exact }));
            Ok(RemoteReply { notes, points, ..RemoteReply::default() })
        }
        Some(Reply::Failed(why) | Reply::Replica(Progress::Failed(why))) => {
            Err(refused(format!("node {node}: {why}")))
        }
        _ => Err(refused(format!("node {node} does not answer"))),
    }
}

/// After an unclean election, the new leader logs which records of the store it lacks.
#[boxed]
pub async fn log_loss(shard: &Shard, change: &ChangeCluster) {
    if let ChangeCluster::ElectUnclean { topic, partition, node } = change
        && shard.service::<Remote>().is_some_and(|remote| remote.link.borrow().is_some())
        && let Some(job) = Job::new(shard, topic, *partition, Step::Log)
    {
        ask(shard, &[*node], Request::Replica(job)).await;
    }
}
