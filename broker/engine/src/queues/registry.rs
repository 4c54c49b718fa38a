//! The queues of a core, by partition.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared};
use ringlog_broker_base::metadata::topic::owner;
use ringlog_reactor::spawn;
use ringlog_storage::PartitionId;

use super::error::QueueError;
use super::live::LiveQueue;
use super::partition::PartitionQueues;
use crate::shard::state::Shard;

type Loading = Shared<LocalBoxFuture<'static, Result<Rc<PartitionQueues>, QueueError>>>;

/// The queues of a core. A partition without queues has no entry and no task.
pub struct Queues {
    shard: Rc<Shard>,
    partitions: Rc<RefCell<BTreeMap<PartitionId, Loading>>>,
    last_worker: Cell<u64>,
}

impl Queues {
    pub fn new(shard: &Rc<Shard>) -> Rc<Queues> {
        Rc::new(Queues { shard: Rc::clone(shard), partitions: Rc::default(), last_worker: Cell::new(0) })
    }

    pub fn shard(&self) -> &Rc<Shard> {
        &self.shard
    }

    pub(super) fn next_worker(&self) -> ringlog_queue::Worker {
        self.last_worker.set(self.last_worker.get() + 1);
        ringlog_queue::Worker(self.last_worker.get())
    }

    /// Reads the state of all queues at the start of the node, because dead letters may wait.
    pub async fn start_all(&self) {
        let groups = Vec::from_iter(self.shard.groups().borrow().iter().map(|(_, group)| group.clone()));
        let topics = BTreeSet::from_iter(groups.iter().flat_map(|group| group.queues.keys()));
        for id in topics.into_iter().flat_map(|topic| self.own_partitions(*topic)) {
            if let Err(error) = self.partition(id).await {
                tracing::error!(%error, "queues cannot start");
            }
        }
    }

    /// The partitions of a topic that this core owns.
    pub(super) fn own_partitions(&self, topic: u64) -> Vec<PartitionId> {
        let count = self.shard.topics().borrow().find(topic).map_or(0, |topic| topic.partitions);
        let is_own =
            |partition: &u32| owner(topic, *partition, self.shard.cores().count()) == self.shard.index();
        (0..count).filter(is_own).map(|partition| PartitionId { topic, partition }).collect()
    }

    /// The queue of a group in a partition of this core.
    pub(super) async fn queue(&self, id: PartitionId, group: &str) -> Result<Rc<LiveQueue>, QueueError> {
        if !self.shard.groups().borrow().get(group).is_some_and(|group| group.queues.contains_key(&id.topic))
        {
            return Err(QueueError::unknown(group));
        }
        self.partition(id).await?.queue(group).await
    }

    /// The queues of a partition. The first call reads their state.
    pub(super) fn partition(&self, id: PartitionId) -> Loading {
        let (shard, all) = (Rc::clone(&self.shard), Rc::downgrade(&self.partitions));
        let start = || {
            let load = async move { PartitionQueues::load(&shard, id).await.map(Rc::new) };
            let loading = load.boxed_local().shared();
            let loaded = loading.clone();
            let run = async move {
                if let Ok(queues) = loaded.await {
                    queues.run().await;
                }
                // After an error, the next request reads the log again.
                all.upgrade().inspect(|all| drop(all.borrow_mut().remove(&id)));
            };
            spawn(run).detach();
            loading
        };
        self.partitions.borrow_mut().entry(id).or_insert_with(start).clone()
    }

    /// The partitions whose state is read.
    pub(super) fn running(&self) -> Vec<Rc<PartitionQueues>> {
        self.partitions.borrow().values().filter_map(|loading| loading.peek()?.clone().ok()).collect()
    }
}
