//! Tracks the replicas and leaders of each node during planning, and chooses the best node for a replica.

use std::collections::BTreeMap;

use ringlog_reactor::cold::{ColdCollect, ColdSort};

use super::usage::{Scales, Usage};
use crate::cluster::spread::min_racks;
use crate::cluster::state::{Cluster, Node, Partition, PartitionId};
use crate::quorum::voter::NodeId;

/// Why a partition cannot be placed, and what to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlacementError {
    /// There are fewer nodes than replicas: add a node, or ask for fewer replicas.
    NotEnoughNodes {
        /// How many nodes can take a replica.
        known: usize,
    },
    /// All running nodes are draining, so none may lead: stop draining one of them.
    AllDraining,
}

/// The nodes that can take replicas, with their loads.
pub struct Loads<'a> {
    cluster: &'a Cluster,
    of: BTreeMap<NodeId, Load>,
    scales: Scales<'a>,
    /// The partitions that are placed now, if they are new.
    new: Option<New<'a>>,
}

struct New<'a> {
    /// The settings of the new partitions' topic, which may not be in the cluster's state yet.
    settings: &'a BTreeMap<String, String>,
    /// The most new partitions that one node should lead. Otherwise a node that has just joined would lead
    /// all.
    most_leaders: u32,
    leaders: BTreeMap<NodeId, u32>,
}

/// Counts the partitions that prefer a node as their leader, and all replicas of the node.
struct Load {
    leaders: Count,
    replicas: Count,
    /// How many of those partitions each other node leads when this one fails.
    successors: BTreeMap<NodeId, u32>,
}

/// A count for a node, and one for each of its shards. The shard of a partition is fixed, so a choice by the
/// node alone would use only some shards if the numbers of nodes and shards have a common divisor.
struct Count {
    all: isize,
    by_shard: Vec<isize>,
}

impl Count {
    fn new(node: &Node) -> Count {
        Count { all: 0, by_shard: vec![0; node.info.shards.max(1) as usize] }
    }

    fn shard_of(&self, partition: PartitionId) -> usize {
        partition.shard(self.by_shard.len() as u32) as usize
    }

    /// The count of this partition's shard, and the count of the whole node.
    fn beside(&self, partition: PartitionId) -> (isize, isize) {
        (self.by_shard[self.shard_of(partition)], self.all)
    }

    fn add(&mut self, partition: PartitionId, change: isize) {
        let shard = self.shard_of(partition);
        self.by_shard[shard] += change;
        self.all += change;
    }
}

impl<'a> Loads<'a> {
    /// Counts the replicas of these partitions.
    pub fn of(
        cluster: &'a Cluster,
        partitions: impl Iterator<Item = (PartitionId, &'a Partition)>,
        is_candidate: fn(&Node) -> bool,
        usage: &'a Usage,
    ) -> Loads<'a> {
        let candidates = cluster
            .nodes
            .iter()
            .filter(|(id, node)| is_candidate(node) && cluster.settings.stores_topics(**id));
        let empty = |node| Load {
            leaders: Count::new(node),
            replicas: Count::new(node),
            successors: BTreeMap::new(),
        };
        let of: BTreeMap<_, _> = candidates.map(|(id, node)| (*id, empty(node))).collect_cold();
        let mut loads =
            Loads { cluster, scales: Scales::new(cluster, of.keys().copied(), usage), of, new: None };
        for (partition, known) in partitions {
            for (position, node) in known.target().enumerate() {
                loads.add(node, partition, position == 0, 1);
            }
            let mut order = known.target();
            loads.add_successor(order.next().zip(order.next()));
        }
        loads.scales.fix_shares();
        loads
    }

    /// Prepares the placement of `partitions` new partitions, of a topic with these settings.
    pub fn for_new(self, settings: &'a BTreeMap<String, String>, partitions: u32) -> Loads<'a> {
        let is_able =
            |node: &&NodeId| may_lead(&self.cluster.nodes[node]) && !self.cluster.is_far(settings, **node);
        let most_leaders = partitions.div_ceil(self.of.keys().filter(is_able).count().max(1) as u32);
        Loads { new: Some(New { settings, most_leaders, leaders: BTreeMap::new() }), ..self }
    }

    pub fn scales(&self) -> &Scales<'a> {
        &self.scales
    }

    /// Excludes a node, so that it gets no replica.
    pub fn leave_out(&mut self, node: NodeId) {
        self.of.remove(&node);
    }

    fn add(&mut self, node: NodeId, partition: PartitionId, leads: bool, change: isize) {
        if let Some(load) = self.of.get_mut(&node) {
            load.leaders.add(partition, if leads { change } else { 0 });
            load.replicas.add(partition, change);
            self.scales.add(node, partition, leads, change as i64);
        }
    }

    fn add_successor(&mut self, first_two: Option<(NodeId, NodeId)>) {
        if let Some((load, second)) =
            first_two.and_then(|(first, second)| Some((self.of.get_mut(&first)?, second)))
        {
            *load.successors.entry(second).or_default() += 1;
        }
    }

    fn settings(&self, partition: PartitionId) -> &'a BTreeMap<String, String> {
        self.new.as_ref().map_or_else(|| &self.cluster.settings(partition).others, |new| new.settings)
    }

    /// Adds a replica to the best node for a partition that has replicas on the nodes `others`. In a tie,
    /// `present` is chosen.
    pub fn take_best(
        &mut self,
        partition: PartitionId,
        others: &[NodeId],
        is_to_lead: bool,
        present: Option<NodeId>,
    ) -> Result<NodeId, PlacementError> {
        let known = &self.cluster.nodes;
        let settings = self.settings(partition);
        let needs_racks = min_racks(settings) > 1;
        let may_take = |node: NodeId| {
            (!is_to_lead || may_lead(&known[&node]))
                && (Some(node) == present || self.scales.has_room(node, partition))
        };
        let has_its_share =
            |node| self.new.as_ref().is_some_and(|new| new.leaders.get(node) >= Some(&new.most_leaders));
        let free = self.of.iter().filter(|(node, _)| !others.contains(node) && may_take(**node));
        let best = free.min_by_key(|(node, load)| {
            let (on_machine, in_rack) = self.cluster.shared_with(**node, others);
            let is_last_choice = (known[node].is_fenced, known[node].is_draining, is_full(&known[node]));
            let safety = (on_machine, needs_racks.then_some(in_rack), is_last_choice, in_rack);
            let is_far = is_to_lead && self.cluster.is_far(settings, **node);
            let leaders = is_to_lead.then(|| (has_its_share(*node), load.leaders.beside(partition)));
            let numbers = (leaders, load.replicas.beside(partition));
            (
                safety,
                is_far,
                self.scales.cost(**node, partition, is_to_lead),
                numbers,
                Some(**node) != present,
                **node,
            )
        });
        let Some((&node, _)) = best else {
            let is_leader_missing = is_to_lead && known.values().any(|node| !node.is_fenced);
            return Err(if is_leader_missing {
                PlacementError::AllDraining
            } else {
                PlacementError::NotEnoughNodes { known: self.of.len() }
            });
        };
        self.add(node, partition, is_to_lead, 1);
        if let Some(new) = self.new.as_mut().filter(|_| is_to_lead) {
            *new.leaders.entry(node).or_default() += 1;
        }
        Ok(node)
    }

    /// Orders the followers of a new partition, so that no node takes over all partitions of one that fails.
    pub fn order_followers(&mut self, partition: PartitionId, replicas: &mut [NodeId]) {
        let Some((&mut first, followers @ [_, ..])) = replicas.split_first_mut() else { return };
        let settings = self.settings(partition);
        let taken = &self.of[&first].successors;
        followers.sort_cold_by_key(|&node| {
            let known = &self.cluster.nodes[&node];
            (!may_lead(known), is_full(known), self.cluster.is_far(settings, node), taken.get(&node))
        });
        self.add_successor(Some((first, followers[0])));
    }

    /// Moves the first replica for which another node is better. Returns whether it has moved one.
    pub fn move_one(&mut self, partition: PartitionId, replicas: &mut Vec<NodeId>) -> bool {
        (0..replicas.len()).any(|position| {
            let node = replicas[position];
            let leads = position == 0;
            // A node that does not run or is full keeps its replicas, because that may end soon.
            if !self.of.contains_key(&node) {
                return false;
            }
            self.add(node, partition, leads, -1);
            replicas.remove(position);
            let best = self.take_best(partition, replicas, leads, Some(node)).expect("its own node is free");
            replicas.insert(position, best);
            best != node
        })
    }

    /// Makes the best replica the preferred leader. Without `counts_leaders`, only racks and load decide.
    /// Returns whether the preferred leader has changed.
    pub fn change_leader(
        &mut self,
        partition: PartitionId,
        replicas: &mut [NodeId],
        counts_leaders: bool,
    ) -> bool {
        if !self.of.contains_key(&replicas[0]) {
            return false;
        }
        self.add_leader(replicas[0], partition, -1);
        let rank = |(position, node): (usize, &NodeId)| {
            let beside = Some(self.of.get(node)?.leaders.beside(partition)).filter(|_| counts_leaders);
            let is_far = self.cluster.is_far(self.settings(partition), *node);
            Some(((is_far, self.scales.cost_to_lead(*node, partition), beside), position))
        };
        let (_, best) = replicas.iter().enumerate().filter_map(rank).min().expect("the first one counts");
        replicas.swap(0, best);
        self.add_leader(replicas[0], partition, 1);
        best != 0
    }

    fn add_leader(&mut self, node: NodeId, partition: PartitionId, change: isize) {
        self.add(node, partition, true, change);
        self.add(node, partition, false, -change);
    }
}

/// Whether a node runs and is not draining.
pub fn may_lead(node: &Node) -> bool {
    !node.is_fenced && !node.is_draining
}

pub fn is_full(node: &Node) -> bool {
    node.is_disk_full
}
