//! The queues of a core, by partition.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared, join};
use ringlog_broker_base::limits::PEER_RETRY_AFTER;
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_reactor::{boxed, sleep, spawn};
use ringlog_storage::PartitionId;

use super::error::QueueError;
use super::live::LiveQueue;
use super::partition::PartitionQueues;
use super::scheduler::Scheduler;
use crate::ops::entries::catch_up;
use crate::ops::error::ErrorKind;
use crate::shard::state::Shard;

type Loading = Shared<LocalBoxFuture<'static, Result<Rc<PartitionQueues>, QueueError>>>;

/// The queues of a core. A partition without queues has no entry and no task.
pub struct Queues {
    shard: Rc<Shard>,
    partitions: Rc<RefCell<BTreeMap<PartitionId, Loading>>>,
    last_worker: Cell<u64>,
    /// The records that the queues have in memory.
    open: Rc<Cell<usize>>,
}

impl Queues {
    pub fn new(shard: &Rc<Shard>) -> Rc<Queues> {
        shard.store().partitions().iter().for_each(|log| shard.note_log(log));
        Rc::new(Queues {
            shard: Rc::clone(shard),
            partitions: Rc::default(),
            last_worker: Cell::new(0),
            open: Rc::default(),
        })
    }

    pub fn shard(&self) -> &Rc<Shard> {
        &self.shard
    }

    pub(super) fn next_worker(&self) -> ringlog_queue::Worker {
        self.last_worker.set(self.last_worker.get() + 1);
        ringlog_queue::Worker(self.last_worker.get())
    }

    /// Lets the queues follow the metadata and the leaders, for as long as the node runs. They have work
    /// without any client: dead letters, due records, and their hold on retention.
    #[boxed]
    pub async fn follow(&self) {
        let leaders = async {
            while let Some(replicas) = self.shard.replicas() {
                self.shard.changed_queues().add((replicas.led_further_logs.next().await, None));
            }
        };
        let changes = async {
            let mut turn = Turn::default();
            loop {
                let (id, group) = self.shard.changed_queues().next().await;
                if is_leader(&self.shard, id) {
                    spawn(follow(self.partition(id), group)).detach();
                }
                turn.step().await;
            }
        };
        join(leaders, changes).await;
    }

    /// The queue of a group in a partition of this core.
    pub(super) async fn queue(&self, id: PartitionId, group: &str) -> Result<Rc<LiveQueue>, QueueError> {
        let is_known = || {
            self.shard.groups().borrow().get(group).is_some_and(|group| group.queues.contains_key(&id.topic))
        };
        if !is_known() {
            catch_up(&self.shard).await;
        }
        match is_known() && id.is_records() {
            true => self.partition(id).await?.queue(group).await,
            false if self.shard.has_contact() => Err(QueueError::unknown(group)),
            false => Err(ErrorKind::NotLeader.into()),
        }
    }

    /// The queues of a partition. The first call reads their state.
    pub(super) fn partition(&self, id: PartitionId) -> Loading {
        let (shard, all, open) =
            (Rc::clone(&self.shard), Rc::downgrade(&self.partitions), Rc::clone(&self.open));
        let start = || {
            let of_load = Rc::clone(&shard);
            let load = async move { PartitionQueues::load(&of_load, id, open).await.map(Rc::new) };
            let loading = load.boxed_local().shared();
            let loaded = loading.clone();
            let run = async move {
                let ended = match loaded.await {
                    Ok(queues) => queues.run().await,
                    Err(error) => error,
                };
                // After an error, the next request reads the log again.
                all.upgrade().inspect(|all| drop(all.borrow_mut().remove(&id)));
                if ended.is_passing() && shard.replicas().is_some() {
                    // This node may still lead, and get its quorum contact or enough replicas back.
                    sleep(PEER_RETRY_AFTER).await;
                    shard.changed_queues().add((id, None));
                } else if ended.0 == ErrorKind::Quarantined {
                    tracing::error!(error = %ended, "queues cannot start");
                }
            };
            spawn(run).detach();
            loading
        };
        self.partitions.borrow_mut().entry(id).or_insert_with(start).clone()
    }

    /// The queues of a partition, if its state is read.
    pub(super) fn loaded(&self, id: PartitionId) -> Option<Rc<PartitionQueues>> {
        self.partitions.borrow().get(&id)?.peek()?.clone().ok()
    }

    /// The scheduler of a partition, if its state is read and it has one.
    pub fn scheduler(&self, _: ByBroker, id: PartitionId) -> Option<Rc<Scheduler>> {
        self.loaded(id)?.scheduler()
    }

    /// The partitions whose state is read.
    pub(super) fn running(&self) -> Vec<Rc<PartitionQueues>> {
        self.partitions.borrow().values().filter_map(|loading| loading.peek()?.clone().ok()).collect()
    }
}

/// Whether this node has the role of the leader for the state log of a partition.
fn is_leader(shard: &Shard, id: PartitionId) -> bool {
    match shard.replicas() {
        Some(replicas) => replicas.led(id.state_log()).is_some(),
        None => shard.store().partition(id.state_log()).is_some(),
    }
}

#[boxed]
async fn follow(partition: Loading, group: Option<Arc<str>>) {
    if let Ok(partition) = partition.await {
        partition.follow(group).await;
    }
}
