//! Before a planned stop, the leaders of this shard complete the batches that they have accepted. So each
//! batch is acknowledged, or is not in the log: none has an unknown outcome.

use ringlog_broker_base::limits::{CLIENTS_MOVE_WITHIN, HAND_OVER_CHECKED_EVERY, HANDED_OVER_WITHIN};
use ringlog_reactor::{now, sleep};
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::Partition;

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::role::{Replica, Role};

impl Replicas {
    /// Holds new batches back from now on, and waits until the in-sync replicas have stored the others.
    pub async fn hand_over(&self) {
        self.hands_over.set(true);
        self.store.request_commit();
        let until = now() + HANDED_OVER_WITHIN;
        let replicas: Vec<_> = self.replicas.borrow().values().cloned().collect();
        for replica in replicas.iter().filter(|replica| replica.partition.id() != METADATA_PARTITION) {
            while is_committing(replica) && now() < until {
                sleep(HAND_OVER_CHECKED_EVERY).await;
            }
        }
    }

    /// Whether a batch must wait until another node leads. After a refusal now, its client would find no
    /// other leader, and pause. A partition that no other node can lead is served until the end.
    pub fn holds_back(&self, partition: &Partition) -> bool {
        self.hands_over.get() && self.has_other_leader(partition.id())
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
