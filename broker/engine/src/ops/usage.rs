//! The size and the load of this node's replicas, for the plans of the cluster.
//!
//! Nothing is counted on the path of a record. The writes come from the ends of the logs. The reads of a
//! topic are counted anyway, and are divided among its partitions as the writes are.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::limits::{LOAD_MEAN_OVER, LOAD_SAMPLED_EVERY};
use ringlog_broker_base::metadata::topic::METADATA_TOPIC_ID;
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_reactor::{Instant, Workers, boxed, fs, now, sleep};
use ringlog_replication::report::{NodeUsage, ReplicaUsage};
use ringlog_storage::{Partition, PartitionId, Role};

use crate::shard::state::Shard;

/// The thread that reads the free disk space, so that a disk that hangs does not stop a core.
static SPACE: Workers = Workers::new("space", 1);

/// Two earlier values of a counter, the older one first.
struct Samples([(Instant, u64); 2]);

impl Samples {
    fn note<K: Ord>(all: &mut BTreeMap<K, Samples>, key: K, count: u64) {
        let Samples([older, newer]) = all.entry(key).or_insert(Samples([(now(), count); 2]));
        if now() - newer.0 >= LOAD_MEAN_OVER / 2 {
            *older = std::mem::replace(newer, (now(), count));
        }
    }

    fn per_second(&self, count: u64) -> f64 {
        let (at, before) = self.0[0];
        count.saturating_sub(before) as f64 / (now() - at).as_secs_f64().max(1.0)
    }
}

/// The load of the partitions of one shard.
pub struct Loads {
    shard: Rc<Shard>,
    /// The high watermarks of the replicas that are in sync and not empty.
    ends: RefCell<BTreeMap<PartitionId, Samples>>,
    /// The bytes that were read, by topic.
    read: RefCell<BTreeMap<u64, Samples>>,
}

impl Loads {
    pub fn new(shard: &Rc<Shard>) -> Rc<Loads> {
        Rc::new(Loads { shard: Rc::clone(shard), ends: RefCell::default(), read: RefCell::default() })
    }

    /// Takes samples for as long as the node runs, if it belongs to a cluster.
    #[boxed]
    pub async fn sample(&self) {
        let Some(replicas) = self.shard.replicas() else { return };
        loop {
            sleep(LOAD_SAMPLED_EVERY).await;
            self.visit(|log| {
                let (id, cluster, ends) = (log.id(), replicas.cluster(), &mut *self.ends.borrow_mut());
                let known = cluster.partitions.get(&cluster_id(id));
                // What a replica copies to catch up is not the load of its partition.
                match known.is_some_and(|known| known.isr.contains(&self.shard.node().number)) {
                    true => Samples::note(ends, id, log.high_watermark() as u64),
                    false => drop(ends.remove(&id)),
                }
            })
            .await;
            self.ends.borrow_mut().retain(|id, _| self.shard.store().partition(*id).is_some());
            let (traffic, read) = (self.shard.meters().traffic(), &mut *self.read.borrow_mut());
            read.retain(|topic, _| traffic.contains_key(topic));
            traffic.into_iter().for_each(|(topic, traffic)| Samples::note(read, topic, traffic.read_bytes));
        }
    }

    /// Visits the logs of records that are not empty.
    async fn visit(&self, mut visit: impl FnMut(&Partition)) {
        let (mut last, mut turn) = (None, Turn::default());
        while let Some(log) = self.shard.store().partition_after(last) {
            last = Some(log.id());
            if log.log_end() > log.disk_start()
                && log.id().is_records()
                && log.id().topic != METADATA_TOPIC_ID
            {
                visit(&log);
            }
            turn.step().await;
        }
    }

    async fn of_replicas(self: Rc<Self>) -> Vec<ReplicaUsage> {
        let mut all = Vec::new();
        self.visit(|log| {
            let (bytes, end) = (log.stored_bytes(), log.high_watermark() as u64);
            let offsets = self.ends.borrow().get(&log.id()).map_or(0.0, |samples| samples.per_second(end));
            let written = (offsets * bytes as f64 / (log.log_end() - log.disk_start()) as f64) as u64;
            // `read` starts as a weight: the log's part of the reads of its topic.
            let read = if log.role() == Role::Follows { 0 } else { written + 1 };
            all.push(ReplicaUsage { partition: cluster_id(log.id()), bytes, written, read });
        })
        .await;
        let (traffic, read) = (self.shard.meters().traffic(), self.read.borrow());
        for of_topic in all.chunk_by_mut(|one, next| one.partition.topic == next.partition.topic) {
            let (topic, parts) =
                (of_topic[0].partition.topic, of_topic.iter().map(|one| one.read).sum::<u64>().max(1));
            let rate = read
                .get(&topic)
                .zip(traffic.get(&topic))
                .map_or(0.0, |(samples, now)| samples.per_second(now.read_bytes));
            of_topic.iter_mut().for_each(|one| one.read = (rate * one.read as f64 / parts as f64) as u64);
        }
        all
    }
}

/// The disk of this node, and the replicas of all its shards.
#[boxed]
pub async fn of_node(_: ByBroker, shard: &Shard) -> NodeUsage {
    let folder = shard.security().node().config.broker.data_dir.clone();
    let space = SPACE.run(move || fs::space(folder)).await.flatten();
    let mut usage = NodeUsage {
        disk: space.ok().map(|space| (space.used_bytes, space.free_bytes)),
        replicas: Vec::new(),
    };
    for core in 0..shard.cores().count() {
        usage.replicas.extend(shard.cores().call(core, Loads::of_replicas).await.unwrap_or_default());
    }
    usage
}
