//! Before a planned stop or election, the leaders of this shard complete the batches that they have accepted.
//! So each batch is acknowledged, or is not in the log: none has an unknown outcome.

use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::limits::{
    CLIENTS_MOVE_WITHIN, HAND_OVER_CHECKED_EVERY, HANDED_OVER_WITHIN, HELD_BACK_FOR,
};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, now, sleep, spawn};
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::{Partition, PartitionId};

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::role::{Replica, Role};

impl Replicas {
    /// Holds new batches back from now on, and waits until the in-sync replicas have stored the others.
    #[boxed]
    pub async fn hand_over(&self) {
        self.hands_over.set(true);
        self.complete(&self.led_logs()).await;
    }

    /// Holds new batches of these partitions back, or of all, and completes the others. It does so only for a
    /// moment: the election may not happen.
    #[boxed]
    pub async fn hand_over_for_election(self: &Rc<Self>, only: &[PartitionId]) {
        let logs = match only {
            [] => self.led_logs(),
            _ => only.iter().flat_map(|id| self.logs_of(*id)).filter(|log| log.is_leader()).collect(),
        };
        if logs.is_empty() {
            return;
        }
        reached("batches held back for an election");
        let (this, pause) = (Rc::clone(self), HELD_BACK_FOR + 6 * self.round_trip());
        let until = now() + pause;
        self.held.borrow_mut().extend(logs.iter().map(|log| (log.partition.id(), until)));
        let release = async move {
            sleep(pause).await;
            this.held.borrow_mut().retain(|_, held_until| *held_until > until);
            this.store.end_waits_for_room();
        };
        spawn(release).detach();
        self.complete(&logs).await;
    }

    fn led_logs(&self) -> Vec<Rc<Replica>> {
        let is_led = |log: &&Rc<Replica>| log.is_leader() && log.partition.id() != METADATA_PARTITION;
        self.replicas.borrow().values().filter(is_led).cloned().collect()
    }

    async fn complete(&self, logs: &[Rc<Replica>]) {
        self.store.request_commit();
        let until = now() + HANDED_OVER_WITHIN + 2 * self.round_trip();
        for log in logs {
            while is_committing(log) && now() < until {
                sleep(HAND_OVER_CHECKED_EVERY).await;
            }
        }
    }

    /// Another node leads a log, so the batches that wait for it are refused now.
    pub(super) fn end_hold(&self, id: PartitionId) {
        if self.held.borrow_mut().remove(&id).is_some() {
            self.store.end_waits_for_room();
        }
    }

    /// Whether a batch must wait until another node leads. After a refusal now, its client would find no
    /// other leader, and pause. A partition that no other node can lead is served until the end.
    pub fn holds_back(&self, partition: &Partition) -> bool {
        (self.hands_over.get() || self.held.borrow().contains_key(&partition.id()))
            && self.has_other_leader(partition.id())
    }

    pub(super) fn note_round_trip(&self, node: NodeId, took: Duration) {
        let mut known = self.round_trips.borrow_mut();
        let shortest = known.entry(node).or_insert(took);
        *shortest = took.min(*shortest).min(HELD_BACK_FOR);
    }

    /// The round trip to the farthest node that this shard has connected to.
    pub fn round_trip(&self) -> Duration {
        self.round_trips.borrow().values().copied().max().unwrap_or_default()
    }

    /// For how long a node that is fenced has been so, as far as this start has seen it.
    pub fn fenced_for(&self, node: NodeId) -> Duration {
        now() - self.fenced_at.borrow().get(&node).copied().unwrap_or(self.started_at)
    }

    /// Whether a node was fenced a moment ago, so that its clients are still looking for the next leaders.
    pub fn has_just_left(&self, node: NodeId) -> bool {
        self.fenced_at.borrow().get(&node).is_some_and(|at| now() - *at < CLIENTS_MOVE_WITHIN)
    }
}

/// Whether this node leads, and has batches that are not committed yet and can be.
fn is_committing(replica: &Replica) -> bool {
    let Role::Leads(leads) = &*replica.role.borrow() else { return false };
    leads.leader.admit().is_ok() && leads.leader.watermarks().durable_end < replica.partition.log_end()
}
