//! Notices a leader whose records reach no follower, while its heartbeats do: large packets are lost, the
//! link is too slow, or its port is closed to the others.
//!
//! Such a leader removes all followers from the in-sync set, and then acknowledges nothing. But the followers
//! are eligible, and one of them could lead. `node/checkup/` decides whether this node hands over.

use std::collections::BTreeSet;

use ringlog_broker_base::limits::{ALONE_FOR, FED_EACH_WITHIN, LONG_ALONE_FOR, STUCK_AFTER};
use ringlog_reactor::now;
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::PartitionId;

use super::replicas::Replicas;
use super::role::{Leads, cluster_id};

impl Replicas {
    /// The nodes that could lead a partition of this shard instead, and that this leader does not reach.
    pub fn unreached(&self) -> BTreeSet<NodeId> {
        self.liveness.unreached()
    }

    /// Adds the unreached followers of one partition to `found`. Returns whether there may be some later.
    pub(super) fn find_unreached(
        &self,
        id: PartitionId,
        leads: &mut Leads,
        found: &mut BTreeSet<NodeId>,
    ) -> bool {
        let cluster = self.cluster();
        let known = leads.leader.is_left_alone().then(|| cluster.partitions.get(&cluster_id(id))).flatten();
        let eligible =
            known.into_iter().flat_map(|known| &known.elr).map(|node| (*node, &cluster.nodes[node]));
        let mut running = eligible.filter(|(_, known)| !known.is_fenced && !known.is_disk_full).peekable();
        if running.peek().is_none() {
            leads.alone_since = None;
            return false;
        }
        let alone_for = self.health.attention.since(*leads.alone_since.get_or_insert_with(now));
        let queued_for = FED_EACH_WITHIN * self.roles.count() as u32;
        for (node, known) in running {
            let has_come_back = self.liveness.has_just_come_back(node);
            let idle_for = self.liveness.idle_for(node, leads.since);
            let is_unreached = if leads.leader.lacks_records(node, known.info.generation) {
                alone_for > ALONE_FOR && idle_for > STUCK_AFTER + queued_for
                    || alone_for > LONG_ALONE_FOR + queued_for
            } else {
                // A follower may be busy with other partitions.
                alone_for.min(idle_for) > LONG_ALONE_FOR + queued_for
            };
            if is_unreached && !has_come_back {
                found.insert(node);
            }
        }
        true
    }
}
