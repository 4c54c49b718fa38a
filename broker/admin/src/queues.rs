//! The figures of a core's queues, for metrics.

use std::collections::BTreeMap;
use std::ops::AddAssign;
use std::sync::Arc;

use ringlog_broker_engine::queues::inspection::{Figures, of_core, scheduled_on_core};
use ringlog_broker_engine::queues::registry::Queues;
use ringlog_broker_engine::shard::state::Shard;

use super::lag::TopicLag;
use super::pace::Pace;

/// The group and the topic of a queue.
pub type QueueName = (Arc<str>, String);

/// The figures of a queue, summed over some of its partitions.
#[derive(Clone, Copy, Default)]
pub struct QueueSum {
    pub ready: u64,
    pub out: u64,
    pub delayed: u64,
    pub archiving: u64,
    pub parked: u64,
    /// The numbers of acknowledged, released, retried and rejected records.
    pub settled: [u64; 4],
    /// The timestamp of the oldest batch that is not done.
    pub oldest_ms: Option<i64>,
    pub redelivered: u64,
    pub dead: u64,
    pub lost: u64,
    /// The most workers of any partition. It is no sum, because a worker joins every partition.
    pub workers: u64,
}

impl QueueSum {
    /// The records that are not done.
    pub fn lag(&self) -> TopicLag {
        let records = self.ready + self.out + self.delayed + self.archiving + self.parked;
        TopicLag { records: records as i64, oldest_ms: self.oldest_ms, ..TopicLag::default() }
    }
}

impl AddAssign for QueueSum {
    fn add_assign(&mut self, other: QueueSum) {
        self.ready += other.ready;
        self.out += other.out;
        self.delayed += other.delayed;
        self.archiving += other.archiving;
        self.parked += other.parked;
        self.settled = std::array::from_fn(|at| self.settled[at] + other.settled[at]);
        self.oldest_ms = self.oldest_ms.into_iter().chain(other.oldest_ms).min();
        self.redelivered += other.redelivered;
        self.dead += other.dead;
        self.lost += other.lost;
        self.workers = self.workers.max(other.workers);
    }
}

/// The queues of this core.
pub async fn of_shard(shard: &Shard, pace: &mut Pace) -> BTreeMap<QueueName, QueueSum> {
    let mut sums: BTreeMap<QueueName, QueueSum> = BTreeMap::new();
    let Some(queues) = shard.service::<Queues>() else { return sums };
    for figures in of_core(&queues) {
        let Figures { group, topic, lag, counts, totals, workers, oldest_ms } = figures.await;
        let settled = [totals.acknowledged, totals.released, totals.retried, totals.rejected];
        let [out, delayed, archiving, parked] =
            [counts.out, counts.delayed, counts.archiving, counts.parked].map(|count| count as u64);
        let (ready, workers) = (lag - out - delayed - archiving - parked, workers.into());
        let (redelivered, dead, lost) = (totals.redelivered, totals.dead, totals.lost);
        *sums.entry((group, topic)).or_default() += QueueSum {
            ready,
            out,
            delayed,
            archiving,
            parked,
            settled,
            oldest_ms,
            redelivered,
            dead,
            lost,
            workers,
        };
        pace.step().await;
    }
    sums
}

/// The records that wait for their due time on this core, by topic.
pub fn scheduled(shard: &Shard) -> BTreeMap<String, u64> {
    let mut sums = BTreeMap::new();
    for (topic, records) in shard.service::<Queues>().iter().flat_map(|queues| scheduled_on_core(queues)) {
        *sums.entry(topic).or_default() += records as u64;
    }
    sums
}
