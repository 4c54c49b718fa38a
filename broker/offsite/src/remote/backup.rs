//! Answers what the operations on topics ask of the object store.

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::limits::LAST_POINT_WITHIN;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_engine::ops::backup::Backup;
use ringlog_reactor::timeout;

use super::points;
use super::registry::Remote;
use super::requests::{Request, gather_reports};

impl Backup for Remote {
    fn make_last_point(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        let make = async move {
            let Some(link) = self.active() else { return };
            let _ = timeout(LAST_POINT_WITHIN, points::make(&link)).await;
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
