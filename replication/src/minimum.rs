//! The in-sync replicas that a committed record needs: `min.insync.replicas` and `min.insync.racks`.
//!
//! Invariant: the leader and the metadata decide with this one predicate. If they differed, a replica could
//! be eligible while records are committed without it. Tested by `no_acknowledged_record_is_lost`.

use crate::quorum::voter::NodeId;

/// The in-sync replicas that a committed record needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Minimum {
    replicas: usize,
    /// The rule for racks. It is boxed, because most topics have none.
    racks: Option<Box<Racks>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Racks {
    needed: usize,
    /// The nodes of each rack.
    nodes: Vec<Vec<NodeId>>,
}

impl Minimum {
    /// A minimum of `replicas` replicas, in any racks.
    pub fn of(replicas: usize) -> Minimum {
        Minimum { replicas, racks: None }
    }

    /// Also requires the replicas to be in `needed` racks. A node without a rack name counts for no rack.
    #[must_use]
    pub fn in_racks<'a>(self, needed: usize, nodes: impl Iterator<Item = (NodeId, &'a str)>) -> Minimum {
        if needed <= 1 {
            return self;
        }
        let mut named = Vec::from_iter(nodes.filter(|(_, rack)| !rack.is_empty()));
        named.sort_unstable_by_key(|(node, rack)| (*rack, *node));
        let racks = named.chunk_by(|one, next| one.1 == next.1);
        let nodes = racks.map(|rack| rack.iter().map(|(node, _)| *node).collect()).collect();
        Minimum { racks: Some(Box::new(Racks { needed, nodes })), ..self }
    }

    /// The number of replicas.
    pub fn replicas(&self) -> usize {
        self.replicas
    }

    /// The number of racks.
    pub fn racks(&self) -> usize {
        self.racks.as_ref().map_or(1, |racks| racks.needed)
    }

    /// How many of these nodes may fail, whichever they are, while enough racks are left. `None`: no racks
    /// are needed.
    pub fn spare_for_racks(&self, nodes: impl Iterator<Item = NodeId> + Clone) -> Option<usize> {
        let Racks { needed, nodes: racks } = self.racks.as_deref()?;
        let mut sizes =
            Vec::from_iter(racks.iter().map(|rack| nodes.clone().filter(|node| rack.contains(node)).count()));
        sizes.sort_unstable();
        Some(sizes.iter().rev().skip(needed - 1).sum::<usize>().saturating_sub(1))
    }

    /// Whether these distinct nodes meet the minimum.
    pub fn is_met(&self, nodes: impl Iterator<Item = NodeId> + Clone) -> bool {
        let are_spread = |racks: &Racks| {
            let is_used = |rack: &&Vec<NodeId>| nodes.clone().any(|node| rack.contains(&node));
            racks.nodes.iter().filter(is_used).count() >= racks.needed
        };
        nodes.clone().count() >= self.replicas && self.racks.as_deref().is_none_or(are_spread)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_rack_counts_only_as_a_replica() {
        let minimum = Minimum::of(3).in_racks(2, (1..).zip(["a", "b", "a", "", ""]));
        for (nodes, is_met) in
            [(&[1, 2, 4][..], true), (&[1, 2], false), (&[1, 3, 4], false), (&[1, 4, 5], false)]
        {
            assert_eq!(minimum.is_met(nodes.iter().copied()), is_met, "{nodes:?}");
        }
        assert_eq!(minimum.spare_for_racks(1..=5), Some(0), "rack b has one node");
    }
}
