//! The figures of a core's queues, for metrics.

use std::collections::BTreeMap;
use std::ops::AddAssign;
use std::sync::Arc;

use ringlog_broker_engine::queues::inspection::{Described, of_core};
use ringlog_broker_engine::queues::registry::Queues;
use ringlog_broker_engine::shard::state::Shard;

use super::pace::Pace;

/// The group and the topic of a queue.
pub type QueueName = (Arc<str>, String);

/// A queue, over some of its partitions.
#[derive(Clone, Copy, Default)]
pub struct QueueSum {
    pub ready: u64,
    pub out: u64,
    pub delayed: u64,
    pub archiving: u64,
    pub redelivered: u64,
    pub dead: u64,
    pub lost: u64,
    /// The most of any partition, because a worker is in each.
    pub workers: u64,
}

impl AddAssign for QueueSum {
    fn add_assign(&mut self, other: QueueSum) {
        self.ready += other.ready;
        self.out += other.out;
        self.delayed += other.delayed;
        self.archiving += other.archiving;
        self.redelivered += other.redelivered;
        self.dead += other.dead;
        self.lost += other.lost;
        self.workers = self.workers.max(other.workers);
    }
}

/// The queues of this core.
pub async fn of_shard(shard: &Shard, pace: &mut Pace) -> BTreeMap<QueueName, QueueSum> {
    let mut sums: BTreeMap<QueueName, QueueSum> = BTreeMap::new();
    let Some(queues) = shard.offered::<Queues>() else { return sums };
    for Described { group, topic, lag, counts, totals, workers, .. } in of_core(&queues) {
        let [out, delayed, archiving] =
            [counts.out, counts.delayed, counts.archiving].map(|count| count as u64);
        let (ready, workers) = (lag - out - delayed - archiving, workers.into());
        let (redelivered, dead, lost) = (totals.redelivered, totals.dead, totals.lost);
        *sums.entry((group, topic)).or_default() +=
            QueueSum { ready, out, delayed, archiving, redelivered, dead, lost, workers };
        pace.step().await;
    }
    sums
}
