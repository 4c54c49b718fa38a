//! Nodes are registered, fenced, drained and removed. Each of these changes all partitions of the node in one
//! entry. So the failure of a node that leads ten thousand partitions costs one commit.

use std::collections::BTreeSet;

use ringlog_reactor::marks::reached;

use crate::cluster::command::{Change, Refusal};
use crate::cluster::partitions::{take_out, take_out_lost};
use crate::cluster::state::{Cluster, Generation, Node, NodeInfo, Partition, PartitionId};
use crate::quorum::voter::NodeId;

impl Cluster {
    pub(super) fn register(
        &mut self,
        node: NodeId,
        info: &NodeInfo,
        stopped_in_order: bool,
        damaged: &BTreeSet<PartitionId>,
    ) -> Result<Vec<Change>, Refusal> {
        let known = self.nodes.get(&node);
        if known.is_some_and(|known| known.info == *info) {
            // The node has asked again, because the answer was lost.
            return Ok(Vec::new());
        }
        let has_new_disk = known.is_some_and(|known| known.info.data != info.data);
        if let Some(known) = known {
            if !has_new_disk && info.generation <= known.info.generation {
                return Err(Refusal::OldGeneration);
            }
            if has_new_disk && !known.is_fenced {
                return Err(Refusal::NodeIdTaken);
            }
        }
        if self.nodes.iter().any(|(other, known)| *other != node && known.info.data == info.data) {
            return Err(Refusal::DataIdTaken);
        }
        let is_draining = known.is_some_and(|known| known.is_draining);
        let is_disk_full = known.is_some_and(|known| known.is_disk_full && !has_new_disk);
        self.nodes.insert(node, Node { info: info.clone(), is_fenced: true, is_draining, is_disk_full });
        let mut changes = vec![Change::Node(node)];
        self.change_partitions_of(node, &mut changes, |cluster, id, partition| {
            let settings = cluster.settings(id);
            if has_new_disk {
                // The generations of a new disk begin at 1 again. So only a new partition epoch can
                // invalidate a proposal that refers to the old disk.
                partition.partition_epoch += 1;
            }
            if has_new_disk || damaged.contains(&id) {
                return take_out_lost(partition, node, has_new_disk);
            }
            take_out(partition, node, &cluster.minimum(id, partition));
            // The node has lost what was only in its memory, so another replica is better. If there is no
            // other, this one stays eligible: the topic's ack level permits the loss.
            if settings.is_volatile && !stopped_in_order && partition.isr.len() + partition.elr.len() > 1 {
                partition.elr.remove(&node);
            }
        });
        if has_new_disk {
            let lost = self.partitions_on(node).into_iter();
            changes.extend(lost.map(|partition| Change::ReplicaDamaged { partition, node }));
        }
        Ok(changes)
    }

    pub(super) fn set_fenced(
        &mut self,
        node: NodeId,
        generation: Generation,
        is_fenced: bool,
    ) -> Result<Vec<Change>, Refusal> {
        let known = self.known(node, generation)?;
        if known.is_fenced == is_fenced {
            return Ok(Vec::new());
        }
        known.is_fenced = is_fenced;
        let mut changes = vec![Change::Node(node)];
        self.change_partitions_of(node, &mut changes, |cluster, id, partition| {
            if is_fenced {
                take_out(partition, node, &cluster.minimum(id, partition));
            }
        });
        Ok(changes)
    }

    pub(super) fn leave(&mut self, node: NodeId) -> Result<Vec<Change>, Refusal> {
        let known = self.nodes.get(&node).ok_or(Refusal::UnknownNode)?;
        let has_replicas = self.partitions.values().any(|partition| partition.replicas.contains(&node));
        if has_replicas || !known.is_fenced || self.voters.contains_node(node) {
            return Err(Refusal::NodeInUse);
        }
        self.nodes.remove(&node);
        Ok(vec![Change::Node(node)])
    }

    pub(super) fn drain(&mut self, node: NodeId, on: bool) -> Result<Vec<Change>, Refusal> {
        self.nodes.get_mut(&node).ok_or(Refusal::UnknownNode)?.is_draining = on;
        Ok(self.hand_over(node))
    }

    pub(super) fn set_disk_full(
        &mut self,
        node: NodeId,
        generation: Generation,
        is_full: bool,
    ) -> Result<Vec<Change>, Refusal> {
        self.known(node, generation)?.is_disk_full = is_full;
        Ok(self.hand_over(node))
    }

    /// If the node is now avoided, elects other leaders for its partitions where that is possible.
    fn hand_over(&mut self, node: NodeId) -> Vec<Change> {
        let mut changes = vec![Change::Node(node)];
        self.change_partitions_of(node, &mut changes, |cluster, _, partition| {
            let is_better = |other: &NodeId| !cluster.nodes[other].is_avoided();
            let leads = partition.leader == Some(node);
            if leads && cluster.nodes[&node].is_avoided() && partition.isr.iter().any(is_better) {
                reached("partitions handed over");
                partition.leader = None;
            }
        });
        changes
    }

    fn partitions_on(&self, node: NodeId) -> Vec<PartitionId> {
        let has_node = |(_, partition): &(&PartitionId, &Partition)| partition.replicas.contains(&node);
        self.partitions.iter().filter(has_node).map(|(id, _)| *id).collect()
    }

    /// Changes all partitions that have a replica on the node, and elects their leaders.
    fn change_partitions_of(
        &mut self,
        node: NodeId,
        changes: &mut Vec<Change>,
        change: impl Fn(&Cluster, PartitionId, &mut Partition),
    ) {
        for id in self.partitions_on(node) {
            let mut partition = self.partitions[&id].clone();
            change(self, id, &mut partition);
            self.replace(id, partition, changes);
        }
    }
}
