//! The sizes and the load of partitions, and the disks of nodes. Nodes report them; they are never in the
//! log.
//!
//! A node has three amounts: its bytes, the writes to its replicas, and the load of its leaders. Each has a
//! fair share, by the size of its disk or by its shards. An amount above a band around that share has a cost,
//! which is the square of the excess, so a plan takes most from the nodes that have most.
//!
//! Invariants:
//! - The cost depends only on the state and on one [`Usage`]. So a plan that only lowers the cost terminates.
//! - No plan adds a replica to a disk that would then be above `move.disk.percent`, counted with the bytes
//!   that are still on their way.
//!
//! Tested by `balance_evens_out_bytes_and_load_and_ends` and `no_plan_fills_a_disk`.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_reactor::cold::ColdCollect;

use crate::cluster::state::{Cluster, PartitionId};
use crate::quorum::voter::NodeId;

/// A fair share, in the unit of all shares.
const FAIR: i64 = 1_000_000;
/// A plan rebalances an amount if a node has more than this share, and lowers it to [`EVEN`]. Without the gap
/// between the two limits, each small change of the load would move partitions.
const UNEVEN: i64 = FAIR * 115 / 100;
const EVEN: i64 = FAIR * 105 / 100;
/// No plan rebalances an amount whose mean per node is below this limit. The first limit is in bytes, the
/// others are in bytes per second.
const LEAST_MEAN: Amounts = [16 << 20, 64 << 10, 64 << 10];
/// An amount of a partition is ignored if it is at most the mean of all partitions divided by this number.
const LIGHT: i64 = 20;

/// Bytes, writes, and the load of leaders.
type Amounts = [i64; 3];
const LEADS: usize = 2;

/// The size and the load of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Weight {
    /// The bytes of one replica.
    pub bytes: u64,
    /// The bytes a second that producers write.
    pub written: u64,
    /// The bytes a second that consumers read.
    pub read: u64,
}

impl Weight {
    fn amounts(self) -> Amounts {
        [self.bytes, self.written, self.written.saturating_add(self.read)].map(bounded)
    }
}

/// Caps a size at one petabyte, which no disk has, so that sums of sizes do not overflow.
fn bounded(bytes: u64) -> i64 {
    bytes.min(1 << 50) as i64
}

/// The disk of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    /// The used bytes, and those that the node can still use.
    pub size: u64,
    /// The used bytes.
    pub used: u64,
    /// The size of each replica on the disk, in bytes.
    pub held: BTreeMap<PartitionId, u64>,
}

/// What the nodes have reported. Without any report, plans count replicas and leaders.
#[derive(Clone, Debug, Default)]
pub struct Usage {
    /// The partitions that are not empty.
    pub weights: BTreeMap<PartitionId, Weight>,
    /// The nodes that have answered.
    pub disks: BTreeMap<NodeId, Disk>,
    /// The partitions that only move to leave a shared rack or machine.
    pub pinned: BTreeSet<PartitionId>,
    /// For each amount, the share above which it has a cost. `None`: no plan rebalances the amount.
    pub(super) bands: [Option<i64>; 3],
}

impl Usage {
    /// The bytes of a partition.
    pub fn bytes(&self, partition: PartitionId) -> u64 {
        self.weights.get(&partition).map_or(0, |weight| weight.bytes)
    }

    /// A copy of these sizes and loads, with the disks as they are now.
    #[must_use]
    pub fn with_disks_of(&self, now: &Usage) -> Usage {
        let size = |node: &NodeId, disk: &Disk| self.disks.get(node).unwrap_or(disk).size;
        // The shares depend on the size, which changes a little with the free space of some file systems.
        let disks =
            now.disks.iter().map(|(node, disk)| (*node, Disk { size: size(node, disk), ..disk.clone() }));
        Usage {
            disks: disks.collect_cold(),
            weights: self.weights.clone(),
            pinned: self.pinned.clone(),
            bands: self.bands,
        }
    }

    /// Whether a balance evens out bytes or load, and not only the numbers of replicas and leaders.
    pub fn is_uneven(&self) -> bool {
        self.bands.contains(&Some(EVEN))
    }
}

struct Scale {
    amounts: Amounts,
    /// The node's fair amounts. Until `fix_shares`, these are its weights: its disk size and number of
    /// shards.
    fair: Amounts,
    /// The bytes that the node can still get.
    room: Option<i64>,
}

/// The amounts of the nodes that can take replicas.
pub struct Scales<'a> {
    usage: &'a Usage,
    of: BTreeMap<NodeId, Scale>,
    /// The amounts of a partition count only above these limits.
    light: Amounts,
}

impl<'a> Scales<'a> {
    /// The scales of these nodes, before any replica is added.
    pub fn new(
        cluster: &Cluster,
        nodes: impl Iterator<Item = NodeId> + Clone,
        usage: &'a Usage,
    ) -> Scales<'a> {
        let knows_all = nodes.clone().all(|node| usage.disks.contains_key(&node));
        let scale = |node: NodeId| {
            let disk = usage.disks.get(&node);
            let shards = i64::from(cluster.nodes[&node].info.shards);
            let size = disk.filter(|_| knows_all).map_or(1, |disk| bounded(disk.size));
            let room = |disk: &Disk| {
                bounded(disk.size) / 100 * cluster.settings.disk_percent() as i64 - bounded(disk.used)
            };
            (
                node,
                Scale {
                    amounts: [0; 3],
                    fair: [size, shards, shards].map(|part| part.max(1)),
                    room: disk.map(room),
                },
            )
        };
        let sum = |at: usize| {
            usage.weights.values().fold(0, |sum: i64, weight| sum.saturating_add(weight.amounts()[at]))
        };
        let light = std::array::from_fn(|at| sum(at) / cluster.partitions.len().max(1) as i64 / LIGHT);
        Scales { usage, of: nodes.map(scale).collect_cold(), light }
    }

    /// Computes the fair share of each node. Call it after all replicas were added.
    pub fn fix_shares(&mut self) {
        for at in 0..3 {
            let sum = |of: fn(&Scale) -> &Amounts| {
                self.of.values().map(|one| i128::from(of(one)[at])).sum::<i128>()
            };
            let total = sum(|one| &one.amounts);
            let parts = sum(|one| &one.fair);
            self.of
                .values_mut()
                .for_each(|one| one.fair[at] = (total * i128::from(one.fair[at]) / parts).max(1) as i64);
        }
    }

    /// The bands for a plan that begins in this state. An amount that is even enough stays as even as it is.
    pub fn bands(&self) -> [Option<i64>; 3] {
        std::array::from_fn(|at| {
            let total = self.of.values().fold(0, |sum: i64, one| sum.saturating_add(one.amounts[at]));
            let largest = self.of.values().map(|one| share(one.amounts[at], one.fair[at])).max()?;
            let band = if largest > UNEVEN { EVEN } else { largest.max(EVEN + 1) };
            (total / self.of.len() as i64 >= LEAST_MEAN[at]).then_some(band)
        })
    }

    fn amounts(&self, partition: PartitionId, leads: bool) -> Amounts {
        let all = self.usage.weights.get(&partition).copied().unwrap_or_default().amounts();
        std::array::from_fn(|at| if all[at] > self.light[at] && (leads || at != LEADS) { all[at] } else { 0 })
    }

    /// The sort key of a partition: a plan that begins with the heaviest needs the fewest moves.
    pub fn heaviness(&self, partition: PartitionId) -> i64 {
        let (amounts, fair) =
            (self.amounts(partition, true), self.of.values().next().map_or([1; 3], |one| one.fair));
        (0..3)
            .filter(|at| self.usage.bands[*at].is_some())
            .map(|at| share(amounts[at], fair[at]))
            .max()
            .unwrap_or(0)
    }

    /// The bytes of a partition that a node does not have.
    fn lacking(&self, node: NodeId, partition: PartitionId) -> i64 {
        let held = self.usage.disks.get(&node).and_then(|disk| disk.held.get(&partition));
        bounded(self.usage.bytes(partition).saturating_sub(held.copied().unwrap_or(0)))
    }

    pub fn has_room(&self, node: NodeId, partition: PartitionId) -> bool {
        self.of[&node].room.is_none_or(|room| room >= self.lacking(node, partition))
    }

    /// Adds a replica to a node, or removes it.
    pub fn add(&mut self, node: NodeId, partition: PartitionId, leads: bool, change: i64) {
        if self.usage.weights.is_empty() {
            return;
        }
        let amounts = self.amounts(partition, leads);
        let lacking = self.lacking(node, partition);
        let scale = self.of.get_mut(&node).expect("it can take replicas");
        (0..3).for_each(|at| scale.amounts[at] = scale.amounts[at].saturating_add(change * amounts[at]));
        if let Some(room) = scale.room.as_mut() {
            *room = room.saturating_sub(change * lacking);
        }
    }

    /// By how much a further replica raises the cost of a node.
    pub fn cost(&self, node: NodeId, partition: PartitionId, leads: bool) -> i128 {
        if self.usage.bands == [None; 3] {
            return 0;
        }
        let scale = &self.of[&node];
        let added = self.amounts(partition, leads);
        let rise = |(at, band): (usize, &Option<i64>)| {
            let excess = |amount| {
                band.map_or(0, |band| i128::from((share(amount, scale.fair[at]) - band).max(0)).pow(2))
            };
            excess(scale.amounts[at].saturating_add(added[at])) - excess(scale.amounts[at])
        };
        self.usage.bands.iter().enumerate().map(rise).sum()
    }

    /// By how much the cost of a node rises if its replica leads.
    pub fn cost_to_lead(&self, node: NodeId, partition: PartitionId) -> i128 {
        self.cost(node, partition, true) - self.cost(node, partition, false)
    }
}

fn share(amount: i64, fair: i64) -> i64 {
    (i128::from(amount) * i128::from(FAIR) / i128::from(fair)).min(1 << 60) as i64
}
