//! Changes the leader, the in-sync set and the replicas of a partition.

use std::collections::BTreeSet;

use ringlog_reactor::marks::{mutant, reached};

use crate::cluster::command::{Change, Refusal};
use crate::cluster::state::{Cluster, Generation, Partition, PartitionId};
use crate::minimum::Minimum;
use crate::quorum::voter::{Epoch, NodeId};

/// Removes a replica from the in-sync set. If the set is then too small, nothing more can be committed
/// without the replica, so it becomes eligible.
pub(super) fn take_out(partition: &mut Partition, node: NodeId, minimum: &Minimum) {
    if partition.isr.remove(&node) && !minimum.is_met(partition.isr.iter().copied()) {
        partition.elr.insert(node);
    }
}

/// Removes a replica that has lost records. It gets them again from another replica. If the partition has no
/// other replica, this one stays eligible, and its node serves the intact records. This exception does not
/// apply to an empty disk.
pub(super) fn take_out_lost(partition: &mut Partition, node: NodeId, is_empty: bool) {
    let is_only_copy = partition.replicas == [node] && !is_empty;
    if is_only_copy {
        return take_out(partition, node, &Minimum::of(usize::MAX));
    }
    partition.isr.remove(&node);
    if !mutant("elr-kept-after-damage") {
        partition.elr.remove(&node);
    }
}

impl Cluster {
    /// Stores a changed partition. Before that, it ends a complete move, elects a leader if necessary, and
    /// increases the epochs.
    pub(super) fn replace(&mut self, id: PartitionId, mut partition: Partition, changes: &mut Vec<Change>) {
        let before = &self.partitions[&id];
        let minimum = self.minimum(id, &partition);
        end_move(&mut partition, &minimum);
        if partition.leader.is_none_or(|leader| !partition.isr.contains(&leader)) {
            partition.leader = self.choose_leader(&partition);
            // An eligible replica has all committed records. It is the first member of a new in-sync set.
            if let Some(leader) = partition.leader
                && partition.isr.insert(leader)
            {
                reached("leader elected from the eligible replicas");
                partition.elr.remove(&leader);
            }
        }
        if minimum.is_met(partition.isr.iter().copied()) {
            partition.elr.clear();
        }
        if partition == *before {
            return;
        }
        partition.leader_epoch = before.leader_epoch + Epoch::from(partition.leader != before.leader);
        partition.partition_epoch = before.partition_epoch + 1;
        self.partitions.insert(id, partition);
        changes.push(Change::Partition(id));
    }

    /// Prefers an in-sync replica, in the order of `replicas`, but an avoided node last. Then an eligible
    /// replica. Any other replica may lack acknowledged records, and only an operator can accept that.
    fn choose_leader(&self, partition: &Partition) -> Option<NodeId> {
        let first_of = |is_candidate: &dyn Fn(&NodeId) -> bool| {
            let active = partition.replicas.iter().copied().filter(|node| self.is_active(*node));
            active.filter(is_candidate).min_by_key(|node| self.nodes[node].is_avoided())
        };
        first_of(&|node| partition.isr.contains(node))
            .or_else(|| first_of(&|node| partition.elr.contains(node)))
    }

    pub(super) fn alter_isr(
        &mut self,
        id: PartitionId,
        leader_epoch: Epoch,
        partition_epoch: u32,
        members: &[(NodeId, Generation)],
    ) -> Result<Vec<Change>, Refusal> {
        let partition = self.partitions.get(&id).ok_or(Refusal::UnknownPartition)?;
        if (partition.leader_epoch, partition.partition_epoch) != (leader_epoch, partition_epoch) {
            return Err(Refusal::StalePartition);
        }
        for (node, generation) in members {
            let known = self.nodes.get(node).ok_or(Refusal::UnknownNode)?;
            if known.info.generation != *generation && !mutant("stale-generation-joins") {
                return Err(Refusal::StaleGeneration);
            }
            if known.is_fenced || !partition.replicas.contains(node) {
                return Err(Refusal::BadMembers);
            }
        }
        let isr: BTreeSet<NodeId> = members.iter().map(|(node, _)| *node).collect();
        if partition.leader.is_none_or(|leader| !isr.contains(&leader)) {
            return Err(Refusal::BadMembers);
        }
        let mut partition = partition.clone();
        // The set gets a new version even if nothing changes: the leader uses that to end a refused proposal.
        partition.partition_epoch += 1;
        let gone: Vec<NodeId> = partition.isr.difference(&isr).copied().collect();
        partition.elr = partition.elr.difference(&isr).copied().collect();
        // The removed members had all committed records. If the set is too small now, nothing more is
        // committed, and they stay eligible.
        partition.elr.extend(gone);
        partition.isr = isr;
        let mut changes = Vec::new();
        self.replace(id, partition, &mut changes);
        Ok(changes)
    }

    /// The first replica that is in sync and not avoided.
    pub fn preferred_leader(&self, partition: &Partition) -> Option<NodeId> {
        let may_lead = |node: &NodeId| partition.isr.contains(node) && !self.nodes[node].is_avoided();
        partition.target().find(may_lead)
    }

    pub(super) fn elect_preferred(&mut self, id: PartitionId) -> Result<Vec<Change>, Refusal> {
        let mut partition = self.partitions.get(&id).ok_or(Refusal::UnknownPartition)?.clone();
        partition.leader = Some(self.preferred_leader(&partition).ok_or(Refusal::NotEligible)?);
        let mut changes = Vec::new();
        self.replace(id, partition, &mut changes);
        Ok(changes)
    }

    pub(super) fn elect_unclean(&mut self, id: PartitionId, leader: NodeId) -> Result<Vec<Change>, Refusal> {
        let mut partition = self.partitions.get(&id).ok_or(Refusal::UnknownPartition)?.clone();
        if partition.leader.is_some() {
            return Err(Refusal::HasLeader);
        }
        if !self.is_active(leader) || !partition.replicas.contains(&leader) {
            return Err(Refusal::NotEligible);
        }
        // No other replica is eligible now: the new leader's log replaces the others.
        (partition.leader, partition.isr) = (Some(leader), [leader].into());
        partition.elr.clear();
        partition.unclean_epoch = partition.leader_epoch + 1;
        let mut changes = vec![Change::UncleanLeader(id)];
        self.replace(id, partition, &mut changes);
        Ok(changes)
    }

    pub(super) fn reassign(&mut self, id: PartitionId, target: &[NodeId]) -> Result<Vec<Change>, Refusal> {
        let mut partition = self.partitions.get(&id).ok_or(Refusal::UnknownPartition)?.clone();
        self.check_replicas(target, self.settings(id))?;
        let is_wanted = |node: &NodeId| target.contains(node);
        let (old, removing): (Vec<NodeId>, Vec<NodeId>) =
            partition.replicas.iter().partition(|node| is_wanted(node));
        let is_new = |node: &NodeId| !old.contains(node) || partition.adding.contains(node);
        partition.adding = target.iter().copied().filter(is_new).collect();
        partition.replicas = target.iter().chain(&removing).copied().collect();
        partition.removing = removing.into_iter().collect();
        let mut changes = Vec::new();
        self.replace(id, partition, &mut changes);
        Ok(changes)
    }

    pub(super) fn replica_damaged(&mut self, id: PartitionId, node: NodeId) -> Result<Vec<Change>, Refusal> {
        let found = self.partitions.get(&id).filter(|partition| partition.replicas.contains(&node));
        let mut partition = found.ok_or(Refusal::UnknownPartition)?.clone();
        take_out_lost(&mut partition, node, false);
        // The epoch grows even if the replica was not in sync: the leader may have proposed it as a member
        // before the corruption was found.
        if !mutant("damaged-replica-joins") {
            partition.partition_epoch += 1;
        }
        let mut changes = vec![Change::ReplicaDamaged { partition: id, node }];
        self.replace(id, partition, &mut changes);
        Ok(changes)
    }
}

/// Ends a move: removes the old replicas when all new replicas are in sync, and enough of the remaining
/// replicas are in sync. An earlier removal would leave fewer copies than the topic requires.
fn end_move(partition: &mut Partition, minimum: &Minimum) {
    let staying = partition.isr.difference(&partition.removing).copied();
    let are_added = partition.adding.is_subset(&partition.isr) || mutant("removed-before-added");
    if !partition.is_moving() || !are_added || !minimum.is_met(staying) {
        return;
    }
    reached("partition moved");
    let removed = std::mem::take(&mut partition.removing);
    partition.adding.clear();
    partition.replicas.retain(|node| !removed.contains(node));
    partition.isr.retain(|node| !removed.contains(node));
    partition.elr.retain(|node| !removed.contains(node));
}
