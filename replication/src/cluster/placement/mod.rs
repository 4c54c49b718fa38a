//! Chooses the nodes for replicas: those of new topics, those of a node that is decommissioned, and those
//! that a new node takes over. The commands contain the result, so this code may change between versions.

mod loads;
mod usage;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::marks::reached;

pub use self::loads::PlacementError;
use self::loads::{Loads, is_full, may_lead};
pub use self::usage::{Disk, Usage, Weight};
use crate::cluster::state::{Cluster, Node, Partition, PartitionId, TopicId};
use crate::quorum::voter::NodeId;

/// New nodes for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The partition.
    pub partition: PartitionId,
    /// All its nodes after the move, the preferred leader first.
    pub replicas: Vec<NodeId>,
}

/// Returns the nodes of each partition of a new topic, the preferred leader first.
///
/// Each replica goes to the node whose [shard](PartitionId::shard) for it has the fewest replicas, and then
/// to the node with the fewest. If possible, that is in a rack that has no replica of the partition yet, so a
/// rack that fails takes only one copy. Leaders are distributed in the same way, within `leader.racks`. Two
/// replicas share a machine only if all machines have one.
///
/// Nodes that run come first. If there are too few of them, offline nodes get replicas too, but never the
/// first replica: they catch up when they are back. A full node gets a replica only if the others that run
/// are too few.
///
/// # Errors
/// See [`PlacementError`].
pub fn place(
    cluster: &Cluster,
    partitions: u32,
    replicas: usize,
    settings: &BTreeMap<String, String>,
) -> Result<Vec<Vec<NodeId>>, PlacementError> {
    // If another topic takes this id first, all partitions shift by one shard and stay evenly distributed.
    place_from(
        cluster,
        PartitionId { topic: cluster.last_topic_id + 1, index: 0 },
        partitions,
        replicas,
        settings,
    )
}

/// Chooses the nodes for `first` and the partitions after it.
///
/// # Errors
/// See [`PlacementError`].
pub fn place_from(
    cluster: &Cluster,
    first: PartitionId,
    partitions: u32,
    replicas: usize,
    settings: &BTreeMap<String, String>,
) -> Result<Vec<Vec<NodeId>>, PlacementError> {
    let usage = Usage::default();
    let mut loads = Loads::of(cluster, all_of(cluster), |_| true, &usage).for_new(settings, partitions);
    let place_one = |step| {
        let partition = PartitionId { index: first.index + step, ..first };
        let mut chosen = Vec::new();
        while chosen.len() < replicas.max(1) {
            chosen.push(loads.take_best(partition, &chosen, chosen.is_empty(), None)?);
        }
        loads.order_followers(partition, &mut chosen);
        if chosen.iter().any(|node| cluster.nodes[node].is_fenced) {
            reached("new replica on a node that is away");
        }
        Ok(chosen)
    };
    (0..partitions).map(place_one).collect()
}

/// Returns a move for each partition that has a replica on `node`, and is not being moved away from it.
/// Another node takes the place of that replica, also as the preferred leader. If a move away from `node`
/// [waits for a node](holds_up), the move gets another target, if there is one.
///
/// # Errors
/// The first partition for which no other node has room, or for which too few racks would remain.
pub fn empty(cluster: &Cluster, node: NodeId, usage: &Usage) -> Result<Vec<Move>, PartitionId> {
    empty_or_shrink(cluster, node, usage, |_, _| false)
}

/// As [`empty`]. If no other node can take a replica and `may_shrink` allows it, the partition has one
/// replica less after its move. The arguments of `may_shrink` are the partition and its number of replicas.
///
/// # Errors
/// As [`empty`].
pub fn empty_or_shrink(
    cluster: &Cluster,
    node: NodeId,
    usage: &Usage,
    may_shrink: impl Fn(PartitionId, usize) -> bool,
) -> Result<Vec<Move>, PartitionId> {
    let mut loads = Loads::of(cluster, all_of(cluster), can_move_to, usage);
    loads.leave_out(node);
    let mut moves = Vec::new();
    let on_node = all_of(cluster).filter(|(_, known)| known.replicas.contains(&node));
    for (partition, known) in heaviest_first(on_node.collect(), &loads) {
        let mut replicas: Vec<NodeId> = known.target().collect();
        let own = replicas.iter().position(|replica| *replica == node);
        let stuck = || replicas.iter().position(|replica| holds_up(cluster, known, *replica));
        let Some(position) = own.or_else(stuck) else { continue };
        // The rack of the old replica is free for the new one.
        replicas.remove(position);
        match loads.take_best(partition, &replicas, position == 0, None) {
            Ok(best) => {
                replicas.insert(position, best);
                match cluster.can_commit(cluster.settings(partition), &replicas) {
                    true => {}
                    false if own.is_none() => continue,
                    false => return Err(partition),
                }
            }
            Err(_) if own.is_none() => continue,
            Err(_) if may_shrink(partition, replicas.len() + 1) => {}
            Err(_) => return Err(partition),
        }
        put_leader_racks_first(cluster, partition, &mut replicas);
        moves.push(Move { partition, replicas });
    }
    moves.sort_unstable_by_key(|planned| planned.partition);
    Ok(moves)
}

/// Changes the moves that [`empty`] a node, so that `by` gets each replica that it does not have. While it
/// cannot take them, those moves are left out.
pub fn towards(cluster: &Cluster, moves: Vec<Move>, node: NodeId, by: NodeId) -> Vec<Move> {
    let is_able = cluster.nodes.get(&by).is_some_and(can_move_to);
    let redirect = |planned: Move| {
        let known = &cluster.partitions[&planned.partition];
        let replicas = known.target().map(|old| if old == node { by } else { old }).collect();
        match (known.target().any(|old| old == node), known.target().any(|old| old == by)) {
            (true, false) => is_able.then_some(Move { replicas, ..planned }),
            (false, true) if known.adding.contains(&by) => None,
            _ => Some(planned),
        }
    };
    moves.into_iter().filter_map(redirect).collect()
}

/// Returns moves after which each partition of a topic has at least `wanted` replicas. Partitions that move
/// or have no leader are left out. Only this topic is examined, so the cost does not grow with the number of
/// other topics.
pub fn widen(cluster: &Cluster, topic: TopicId, wanted: usize) -> Vec<Move> {
    let usage = Usage::default();
    let mut loads = Loads::of(cluster, cluster.partitions_of(topic), can_move_to, &usage);
    let widen_one = |(partition, known): (PartitionId, &Partition)| {
        if known.replicas.len() >= wanted || known.is_moving() || known.leader.is_none() {
            return None;
        }
        let mut replicas = known.replicas.clone();
        while replicas.len() < wanted {
            replicas.push(loads.take_best(partition, &replicas, false, None).ok()?);
        }
        Some(Move { partition, replicas })
    };
    cluster.partitions_of(topic).filter_map(widen_one).collect()
}

/// Returns moves that only reorder replicas, so that the partitions of a topic prefer a leader in its
/// `leader.racks`.
pub fn order_by_racks(cluster: &Cluster, topic: TopicId) -> Vec<Move> {
    let order = |(partition, known): (PartitionId, &Partition)| {
        let mut replicas = Vec::from_iter(known.target());
        put_leader_racks_first(cluster, partition, &mut replicas);
        (!known.target().eq(replicas.iter().copied())).then_some(Move { partition, replicas })
    };
    cluster.partitions_of(topic).filter_map(order).collect()
}

/// Decides which amounts (bytes, writes, leader load) the plans with this usage balance. Call it once, before
/// the first plan.
pub fn weigh(cluster: &Cluster, usage: &mut Usage) {
    usage.bands = Loads::of(cluster, all_of(cluster), can_move_to, usage).scales().bands();
}

/// Returns moves after which all nodes have about their share of bytes and load, and all shards and nodes
/// about as many replicas and leaders. Each move changes one node of a partition, or its preferred leader.
/// After these moves are applied, another call may return more.
///
/// Repeated calls finally return no moves. Each move lowers the first of these sums that it changes: replicas
/// that share a machine or a rack, leaders outside of `leader.racks`, the cost of bytes and load, and the
/// squares of the leaders of each shard, of each node, and of their replicas.
pub fn balance(cluster: &Cluster, usage: &Usage) -> Vec<Move> {
    let mut loads = Loads::of(cluster, all_of(cluster), can_move_to, usage);
    let all = heaviest_first(all_of(cluster).collect(), &loads);
    let mut plan = |improve: &dyn Fn(&mut Loads<'_>, PartitionId, &mut Vec<NodeId>) -> bool| {
        let improved = all.iter().filter_map(|&(partition, known)| {
            let mut replicas: Vec<NodeId> = known.target().collect();
            // The cluster would refuse replicas in fewer racks than their topic needs.
            let is_better = improve(&mut loads, partition, &mut replicas)
                && cluster.can_commit(cluster.settings(partition), &replicas);
            is_better.then_some(Move { partition, replicas })
        });
        Vec::from_iter(improved)
    };
    // A change of the leader copies no data, so it is tried first.
    let reordered = plan(&|loads, partition, replicas| loads.change_leader(partition, replicas, false));
    if !reordered.is_empty() {
        return reordered;
    }
    plan(&|loads, partition, replicas| {
        let may_move = !usage.pinned.contains(&partition) || cluster.is_crowded(replicas);
        may_move && loads.move_one(partition, replicas) || loads.change_leader(partition, replicas, true)
    })
}

/// The nodes of each partition at the end of a [`balance`], if they differ from the present ones.
pub fn balanced(cluster: &Cluster, usage: &Usage) -> Vec<Move> {
    let mut planned = cluster.clone();
    while let moves @ [_, ..] = &balance(&planned, usage)[..] {
        for Move { partition, replicas } in moves {
            let known = planned.partitions.get_mut(partition).expect("it was planned for this state");
            known.replicas.clone_from(replicas);
            known.removing.clear();
        }
    }
    let changed = all_of(&planned).filter(|(id, then)| !then.target().eq(cluster.partitions[id].target()));
    changed.map(|(partition, then)| Move { partition, replicas: then.target().collect() }).collect()
}

/// Whether a balance gains enough to begin it without an operator: it spreads replicas over racks, evens out
/// bytes or load, or moves a tenth of a node's replicas.
pub fn is_worth_balancing(cluster: &Cluster, usage: &Usage) -> bool {
    let moves = balanced(cluster, usage);
    let is_crowded = |one: &Move| cluster.is_crowded(&cluster.partitions[&one.partition].replicas);
    let of_one_node =
        all_of(cluster).map(|(_, known)| known.replicas.len()).sum::<usize>() / cluster.nodes.len().max(1);
    !moves.is_empty()
        && (usage.is_uneven() || moves.iter().any(is_crowded) || moves.len() * 10 >= of_one_node)
}

fn put_leader_racks_first(cluster: &Cluster, partition: PartitionId, replicas: &mut [NodeId]) {
    replicas.sort_cold_by_key(|&node| cluster.is_far(&cluster.settings(partition).others, node));
}

fn heaviest_first<'a>(
    mut all: Vec<(PartitionId, &'a Partition)>,
    loads: &Loads<'_>,
) -> Vec<(PartitionId, &'a Partition)> {
    all.sort_by_cached_key(|(partition, _)| Reverse(loads.scales().heaviness(*partition)));
    all
}

fn all_of(cluster: &Cluster) -> impl Iterator<Item = (PartitionId, &Partition)> {
    cluster.partitions.iter().map(|(id, known)| (*id, known))
}

/// Whether a node can take over replicas of others: it runs, is not draining, and has space.
pub fn can_move_to(node: &Node) -> bool {
    may_lead(node) && !is_full(node)
}

/// Whether a move waits for this node, which is offline or full.
pub fn holds_up(cluster: &Cluster, partition: &Partition, node: NodeId) -> bool {
    let is_unable = cluster.nodes.get(&node).is_none_or(|known| known.is_fenced || is_full(known));
    is_unable && partition.adding.contains(&node) && !partition.isr.contains(&node)
}
