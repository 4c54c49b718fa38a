//! What the replicas of a shard report for metrics.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use ringlog_replication::cluster::state;
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::Partition;

use super::replicas::{Changes, Replicas};
use super::role::{Replica, Role};

/// What a follower lacks, over all partitions.
#[derive(Clone, Copy, Debug, Default)]
pub struct FollowerLag {
    /// The bytes, estimated from the mean size of the records in each partition.
    pub bytes: u64,
    /// The longest lag of a partition, in milliseconds.
    pub ms: u64,
}

impl AddAssign for FollowerLag {
    fn add_assign(&mut self, other: FollowerLag) {
        (self.bytes, self.ms) = (self.bytes + other.bytes, self.ms.max(other.ms));
    }
}

impl Replicas {
    /// The counts of elections, changes of in-sync sets and doubtful cuts since the start.
    pub fn changes(&self) -> Changes {
        *self.changes.borrow()
    }

    /// Counts an election or a change of the in-sync set. `known` is the new state of a partition that this
    /// node leads.
    pub(super) fn count_change(&self, replica: &Replica, known: &state::Partition) {
        let mut changes = self.changes.borrow_mut();
        let in_sync_before = replica.in_sync.replace(known.isr.len());
        if matches!(&*replica.role.borrow(), Role::Leads(leads) if leads.leader.leader_epoch() == known.leader_epoch)
        {
            changes.in_sync_changes += u64::from(in_sync_before != known.isr.len());
        } else if known.leader_epoch > 0 {
            changes.elections += 1;
            changes.unclean_elections += u64::from(known.unclean_epoch == known.leader_epoch);
        }
    }

    /// The open connections with other nodes, in both directions.
    pub fn connections(&self) -> Vec<NodeId> {
        self.sessions.peers()
    }

    /// Adds what the followers of a partition lack, if this node leads it.
    pub fn add_follower_lags(&self, partition: &Partition, all: &mut BTreeMap<NodeId, FollowerLag>) {
        let Some(replica) = self.roles.replica(partition.id()) else { return };
        let Role::Leads(leads) = &*replica.role.borrow() else { return };
        let records = partition.log_end() - partition.disk_start();
        // The leader of the metadata log remembers each node that has ever attached.
        let is_member = |(node, ..): &(NodeId, Option<i64>, u64)| self.cluster().nodes.contains_key(node);
        for (node, lacks, ms) in leads.leader.lags(self.now_ms()).filter(is_member) {
            let share = lacks.unwrap_or(records).clamp(0, records) as f64 / records.max(1) as f64;
            let bytes = if share > 0.0 { (partition.stored_bytes() as f64 * share) as u64 } else { 0 };
            *all.entry(node).or_default() += FollowerLag { bytes, ms };
        }
    }
}
