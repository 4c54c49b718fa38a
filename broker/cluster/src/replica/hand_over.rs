//! Before a planned stop or election, the leaders of this shard complete the batches that they have accepted.
//! So each batch is acknowledged, or is not in the log: none has an unknown outcome.

use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::limits::{HAND_OVER_CHECKED_EVERY, HANDED_OVER_WITHIN, HELD_BACK_FOR};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, now, sleep, spawn};
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::{Partition, PartitionId};

use super::replicas::Replicas;
use super::role::{Replica, Role};

impl Replicas {
    /// Holds new batches back from now on, and waits until the in-sync replicas have stored the others.
    #[boxed]
    pub async fn hand_over(&self) {
        self.holds.hold_all();
        self.complete(&self.roles.of_topics(Replica::is_leader)).await;
    }

    /// Holds new batches of these partitions back, or of all, and completes the others. The hold is short,
    /// because the election may not happen.
    #[boxed]
    pub async fn hand_over_for_election(self: &Rc<Self>, only: &[PartitionId]) {
        let logs = match only {
            [] => self.roles.of_topics(Replica::is_leader),
            _ => only.iter().flat_map(|id| self.logs_of(*id)).filter(|log| log.is_leader()).collect(),
        };
        if logs.is_empty() {
            return;
        }
        reached("batches held back for an election");
        let this = Rc::clone(self);
        let pause = HELD_BACK_FOR + 6 * self.round_trip();
        let until = now() + pause;
        logs.iter().for_each(|log| self.holds.hold(log.partition.id(), until));
        let release = async move {
            sleep(pause).await;
            this.holds.release_due(until);
            this.store.end_waits_for_room();
        };
        spawn(release).detach();
        self.complete(&logs).await;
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

    /// Ends the hold of a log that another node leads now. The batches that wait for it are refused.
    pub(super) fn end_hold(&self, id: PartitionId) {
        if self.holds.release(id) {
            self.store.end_waits_for_room();
        }
    }

    /// Whether a batch must wait until another node leads. If it were refused now, its client would find no
    /// other leader, and pause. A partition that no other node can lead is served until the end.
    pub fn holds_back(&self, partition: &Partition) -> bool {
        self.holds.is_held(partition.id()) && self.has_other_leader(partition.id())
    }

    /// The round trip to the farthest node that this shard has connected to.
    pub fn round_trip(&self) -> Duration {
        self.sessions.longest_round_trip()
    }

    /// For how long a node has been fenced, counted at most from the start of this shard.
    pub fn fenced_for(&self, node: NodeId) -> Duration {
        self.liveness.fenced_for(node)
    }

    /// Whether a node was fenced a moment ago, so that its clients are still looking for the next leaders.
    pub fn has_just_left(&self, node: NodeId) -> bool {
        self.liveness.has_just_left(node)
    }
}

/// Whether this node leads, and has batches that are not committed yet and can be.
fn is_committing(replica: &Replica) -> bool {
    let Role::Leads(leads) = &*replica.role.borrow() else { return false };
    leads.leader.admit().is_ok() && leads.leader.watermarks().durable_end < replica.partition.log_end()
}
