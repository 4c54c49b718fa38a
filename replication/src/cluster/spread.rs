//! Racks and machines: which nodes can fail together, and which voters survive that best.
//!
//! A node registers its rack and its machine in one string, so that nodes of earlier releases store both.

use std::collections::BTreeMap;

use ringlog_reactor::cold::ColdCollect;

use crate::cluster::state::{Cluster, NodeInfo, Partition, PartitionId, TopicSettings};
use crate::minimum::Minimum;
use crate::quorum::membership::MAX_VOTERS;
use crate::quorum::voter::{NodeId, Voter, Voters};

/// The setting of a topic for the number of racks that a committed record needs.
pub const MIN_IN_SYNC_RACKS: &str = "min.insync.racks";
/// The setting of a topic for the racks that are to lead its partitions.
pub const LEADER_RACKS: &str = "leader.racks";

/// The value of [`MIN_IN_SYNC_RACKS`] in the settings of a topic.
pub fn min_racks(settings: &BTreeMap<String, String>) -> usize {
    settings.get(MIN_IN_SYNC_RACKS).and_then(|text| text.parse().ok()).unwrap_or(1)
}

/// The names in [`LEADER_RACKS`].
pub fn leader_racks(settings: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    settings
        .get(LEADER_RACKS)
        .into_iter()
        .flat_map(|list| list.split(','))
        .map(str::trim)
        .filter(|name| !name.is_empty())
}

/// Separates the rack from the machine. No name contains a control character.
const SEPARATOR: char = '\n';

/// The rack and the machine of a node. An empty name is unknown, and is shared with no other node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place<'a> {
    /// The node's rack, zone or site.
    pub rack: &'a str,
    /// The node's machine. These names are unique in the cluster.
    pub machine: &'a str,
}

impl Place<'_> {
    /// The text for [`NodeInfo::rack`].
    pub fn to_text(self) -> String {
        let Place { rack, machine } = self;
        if machine.is_empty() { rack.to_owned() } else { format!("{rack}{SEPARATOR}{machine}") }
    }
}

impl NodeInfo {
    /// The rack and the machine of this node.
    pub fn place(&self) -> Place<'_> {
        let (rack, machine) = self.rack.split_once(SEPARATOR).unwrap_or((&self.rack, ""));
        Place { rack, machine }
    }
}

impl Cluster {
    /// The rack and the machine of a node. Both are unknown if the node is not registered.
    pub fn place_of(&self, node: NodeId) -> Place<'_> {
        self.nodes.get(&node).map(|known| known.info.place()).unwrap_or_default()
    }

    /// The minimum of in-sync replicas for a topic with these settings and replicas.
    pub fn minimum_of(&self, settings: &TopicSettings, replicas: &[NodeId]) -> Minimum {
        let racks = replicas.iter().map(|node| (*node, self.place_of(*node).rack));
        Minimum::of(settings.min_insync as usize).in_racks(min_racks(&settings.others), racks)
    }

    /// The minimum of in-sync replicas for a partition.
    pub fn minimum(&self, id: PartitionId, partition: &Partition) -> Minimum {
        self.minimum_of(self.settings(id), &partition.replicas)
    }

    /// Whether the in-sync replicas of a partition are enough to commit records.
    pub fn is_committing(&self, id: PartitionId, partition: &Partition) -> bool {
        self.minimum(id, partition).is_met(partition.isr.iter().copied())
    }

    /// Whether these replicas are enough for a topic when all of them are in sync.
    pub fn can_commit(&self, settings: &TopicSettings, replicas: &[NodeId]) -> bool {
        self.minimum_of(settings, replicas).is_met(replicas.iter().copied())
    }

    /// Whether a topic wants its leaders in other racks than that of this node.
    pub fn is_far(&self, settings: &BTreeMap<String, String>, node: NodeId) -> bool {
        let mut wanted = leader_racks(settings).peekable();
        wanted.peek().is_some() && wanted.all(|rack| rack != self.place_of(node).rack)
    }

    /// Whether any node names its rack or its machine.
    pub fn has_places(&self) -> bool {
        self.nodes.values().any(|known| !known.info.rack.is_empty())
    }

    /// How many of the `others` are on the machine of a node, and how many in its rack.
    pub fn shared_with(&self, node: NodeId, others: &[NodeId]) -> (usize, usize) {
        let own = self.place_of(node);
        let count = |name: &str, of: fn(Place<'_>) -> &str| {
            others.iter().filter(|other| !name.is_empty() && of(self.place_of(**other)) == name).count()
        };
        (count(own.machine, |at| at.machine), count(own.rack, |at| at.rack))
    }

    /// The most of these nodes that are on one machine, and the most that are in one rack.
    pub fn most_together(&self, nodes: &[NodeId]) -> (usize, usize) {
        let shared = nodes.iter().map(|node| self.shared_with(*node, nodes));
        shared.fold((1, 1), |(machine, rack), shared| (machine.max(shared.0), rack.max(shared.1)))
    }

    /// Whether one of these nodes shares its machine or its rack, and another node would share less.
    pub fn is_crowded(&self, replicas: &[NodeId]) -> bool {
        replicas.iter().any(|node| {
            let others = Vec::from_iter(replicas.iter().copied().filter(|other| other != node));
            let own = self.shared_with(*node, &others);
            let mut free = self.nodes.iter();
            own > (0, 0)
                && free.any(|(free, known)| {
                    !known.is_draining
                        && self.settings.stores_topics(*free)
                        && !replicas.contains(free)
                        && self.shared_with(*free, &others) < own
                })
        })
    }

    /// Adds or removes one voter, as a step towards the most fault-tolerant set. Surviving the loss of a
    /// machine matters most, then the loss of a rack, then the number of nodes that may fail. `None` if no
    /// set is better. `leader` stays a voter, and the nodes in `ready` can be added.
    pub fn better_spread(&self, voters: &Voters, leader: NodeId, ready: &[Voter]) -> Option<Voters> {
        let strength = |nodes: &[NodeId]| {
            let (spare, (machine, rack)) = (nodes.len().saturating_sub(1) / 2, self.most_together(nodes));
            (machine <= spare, rack <= spare, spare, nodes.len() % 2)
        };
        let all: BTreeMap<_, _> =
            voters.iter().chain(ready.iter().copied()).map(|one| (one.node, one)).collect_cold();
        let mut order = vec![leader];
        while order.len() < MAX_VOTERS
            && let Some(next) = (all.keys().copied().filter(|node| !order.contains(node)))
                .min_by_key(|node| (self.shared_with(*node, &order), !voters.contains_node(*node)))
        {
            order.push(next);
        }
        let best =
            (3..=order.len()).step_by(2).map(|count| &order[..count]).max_by_key(|nodes| strength(nodes))?;
        if strength(best) <= strength(&Vec::from_iter(voters.iter().map(|voter| voter.node))) {
            return None;
        }
        match best.iter().find(|node| !voters.contains_node(**node)) {
            Some(new) if voters.len() < MAX_VOTERS => Some(voters.with(all[new])),
            _ => voters.iter().find(|voter| !best.contains(&voter.node)).map(|old| voters.without(old)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::apply::tests::cluster_with;
    use crate::cluster::placement::{Usage, balance, place};

    /// A cluster with one node for each word. A word has a letter for the rack, and perhaps one for the
    /// machine.
    fn cluster(places: &str) -> Cluster {
        let mut cluster = cluster_with(0);
        let first = cluster.nodes[&1].clone();
        for (node, word) in (1..).zip(places.split(' ')) {
            let (rack, machine) = word.split_at(1);
            let known = cluster.nodes.entry(node).or_insert(first.clone());
            known.info.rack = Place { rack, machine }.to_text();
            assert_eq!(known.info.place(), Place { rack, machine });
        }
        cluster
    }

    /// The voters after all steps of `better_spread`, if the first `founders` nodes vote at the start.
    fn settled(places: &str, founders: u32, leader: NodeId) -> Vec<NodeId> {
        let (cluster, voter) = (cluster(places), |node| Voter { node, data: node.into() });
        let mut voters = Voters::from_iter((1..=founders).map(voter));
        for _ in 0..10 {
            let free = cluster.nodes.keys().filter(|node| !voters.contains_node(**node));
            let ready = Vec::from_iter(free.copied().map(voter));
            let Some(next) = cluster.better_spread(&voters, leader, &ready) else {
                return voters.iter().map(|voter| voter.node).collect();
            };
            assert!(next.differs_by_one(&voters) && next.contains_node(leader));
            assert!(next.len() >= voters.len().min(3));
            voters = next;
        }
        panic!("the voters of {places} do not settle");
    }

    #[test]
    fn no_rack_has_a_majority_of_the_voters_if_there_are_three() {
        assert_eq!(settled("a a a b c", 3, 2), [2, 4, 5]);
        assert_eq!(settled("a b c a a", 3, 1), [1, 2, 3], "five would have three in one rack");
        assert_eq!(settled("a a a b b c", 3, 3), [1, 3, 4, 5, 6]);
        assert_eq!(settled("a a a b b c", 5, 4), [1, 2, 4, 5, 6]);
        assert_eq!(settled("a a a b", 3, 1), [1, 2, 3], "no voters survive the loss of either rack");
        assert_eq!(settled("ax ax ay az", 3, 1), [1, 3, 4]);
    }

    #[test]
    fn voters_settle_in_any_racks() {
        for number in 0..3_u32.pow(6) {
            let racks =
                Vec::from_iter((0..6).map(|at| ["a", "b", "c"][(number / 3_u32.pow(at) % 3) as usize]));
            for (founders, leader) in [(1, 1), (3, 2), (4, 4), (5, 1)] {
                let (places, has_three) =
                    (racks.join(" "), ["a", "b", "c"].iter().all(|one| racks.contains(one)));
                let voters = settled(&places, founders, leader);
                let (_, together) = cluster(&places).most_together(&voters);
                assert!(
                    voters.len() % 2 == 1 && (!has_three || together <= voters.len() / 2),
                    "{places}: {voters:?}"
                );
            }
        }
    }

    #[test]
    fn replicas_are_on_different_machines_also_if_one_is_offline() {
        let mut cluster = cluster("ax ax ay ay bz bz");
        [5, 6].iter().for_each(|node| cluster.nodes.get_mut(node).unwrap().is_fenced = true);
        for replicas in place(&cluster, 12, 3, &BTreeMap::new()).unwrap() {
            assert_eq!(cluster.most_together(&replicas), (1, 2), "{replicas:?}");
            assert!(!cluster.is_crowded(&replicas));
        }
        assert_eq!(
            place(&cluster, 1, 4, &BTreeMap::new()).unwrap()[0].len(),
            4,
            "there are only three machines"
        );
    }

    #[test]
    fn balance_moves_replicas_out_of_a_crowded_rack() {
        let mut crowded = cluster_with(1);
        crowded.nodes = cluster("a a a b c").nodes;
        assert!(crowded.partitions.values().all(|known| crowded.is_crowded(&known.replicas)));
        while let moves @ [_, ..] = &balance(&crowded, &Usage::default())[..] {
            for one in moves {
                crowded.partitions.get_mut(&one.partition).unwrap().replicas = one.replicas.clone();
            }
        }
        assert!(crowded.partitions.values().all(|known| crowded.most_together(&known.replicas) == (1, 1)));
    }
}
