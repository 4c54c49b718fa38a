//! Answers what the operations on topics, and the stop of a node, ask of the object store.

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::limits::LAST_POINT_WITHIN;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::ops::backup::Backup;
use ringlog_reactor::{oneshot, spawn, timeout};

use super::points;
use super::registry::Remote;
use super::requests::{Request, gather_reports};

impl Backup for Remote {
    fn make_last_point(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        let make = async move {
            let has_quorum = self.shard.replicas().is_none_or(|replicas| replicas.has_contact());
            let Some(link) = self.active().filter(|_| has_quorum) else { return };
            let (done, outcome) = oneshot::channel();
            // The point goes on after the time limit, because a change of the settings must run to its end.
            spawn(async move { done.send(points::make_next(&link, LAST_POINT_WITHIN).await.err()) }).detach();
            let late = |_| Some(Some("it takes too long".to_owned()));
            if let Some(Some(why)) = timeout(LAST_POINT_WITHIN, outcome).await.unwrap_or_else(late) {
                tracing::warn!("going on without a last restore point: {why}");
            }
        };
        make.boxed_local()
    }

    fn remote_only<'a>(&'a self, topic: &'a Topic) -> LocalBoxFuture<'a, Option<u64>> {
        let count = async move {
            let reports = gather_reports(&self.shard, Request::Count(topic.id)).await;
            let all = || reports.iter().filter_map(|(_, report)| report.topics.get(&topic.id));
            let is_known = all().map(|one| one.partitions).sum::<u32>() >= topic.partitions;
            is_known.then(|| all().map(|one| one.remote_only).sum())
        };
        count.boxed_local()
    }
}
