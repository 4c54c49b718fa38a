//! The addresses of the other nodes, for connections between nodes.
//!
//! Invariant: this node never relies on a single address. A node may have moved, or its name may not resolve,
//! so all known addresses are tried in turn: first that of `--cluster`, then the one that the node has
//! reported itself, then those from the metadata and from other nodes, and last those of `--join`.
//!
//! Tested by `all_known_addresses_are_tried_and_those_of_the_command_line_first` and
//! `nodes_that_move_one_after_the_other_are_found`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;

use ringlog_broker_base::config::NodeAddress;
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::cluster::state::{Cluster, NODES};
use ringlog_replication::quorum::voter::NodeId;

type Addresses = BTreeMap<NodeId, NodeAddress>;

/// The addresses of the other nodes, for connections between nodes.
#[derive(Clone, Debug, Default)]
pub struct AddressBook {
    /// The first nodes of the cluster.
    first: Addresses,
    /// Nodes of the cluster whose numbers are unknown: those of `--join`.
    members: Vec<NodeAddress>,
    /// The addresses that nodes have reported for themselves since this start.
    introduced: RefCell<Addresses>,
    /// The addresses in the cluster's metadata.
    registered: RefCell<Addresses>,
    /// The addresses that other nodes have reported for the leader of the metadata quorum, and those in the
    /// metadata log at the start. The last entries of that log may not be committed, and so may never get
    /// into the metadata.
    named: RefCell<Addresses>,
    /// Why the last attempt to reach a node has failed.
    failures: RefCell<BTreeMap<NodeId, String>>,
}

impl AddressBook {
    /// The addresses of the first nodes, in the order of their numbers, which begin at 1, and those of some
    /// members.
    pub fn new(first: &[NodeAddress], members: &[NodeAddress]) -> AddressBook {
        let first: BTreeMap<_, _> =
            (1..).zip(first.iter().cloned()).filter(|(_, address)| is_specified(address)).collect_cold();
        AddressBook { first, members: members.to_vec(), ..AddressBook::default() }
    }

    /// The first nodes of the cluster.
    pub fn first_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.first.keys().copied()
    }

    /// The addresses at which a node may be, the most probable one first.
    pub fn find(&self, node: NodeId) -> Vec<NodeAddress> {
        let introduced = self.introduced.borrow();
        let registered = self.registered.borrow();
        let named = self.named.borrow();
        let known = [&self.first, &*introduced, &*registered, &*named];
        let mut found: Vec<NodeAddress> = Vec::new();
        for address in known.iter().filter_map(|known| known.get(&node)).chain(&self.members) {
            if !found.contains(address) {
                found.push(address.clone());
            }
        }
        found
    }

    /// The address that this node reports for the leader of the metadata quorum. It prefers an IP address:
    /// nodes of the first release with clusters understand no names.
    pub fn of_leader(&self, leader: NodeId) -> Option<NodeAddress> {
        let mut known = self.find(leader);
        let best = known.iter().position(|address| address.ip().is_some()).unwrap_or(0);
        (best < known.len()).then(|| known.swap_remove(best))
    }

    /// Notes the address that a node has reported for itself.
    pub fn introduce(&self, node: NodeId, address: &str) {
        note(&self.introduced, node, address);
    }

    /// Notes an address of `node` that another node or the metadata log has named.
    pub fn hear(&self, node: NodeId, address: &str) {
        note(&self.named, node, address);
    }

    /// Takes over the addresses of all registered nodes.
    pub fn learn(&self, cluster: &Cluster) {
        for (node, known) in &cluster.nodes {
            note(&self.registered, *node, known.info.address(NODES));
        }
    }

    /// Notes why a node was not reached.
    pub fn failed(&self, node: NodeId, address: &NodeAddress, why: impl Display) {
        self.failures.borrow_mut().insert(node, format!("{address}: {why}"));
    }

    /// Forgets the last failure of a node, because it was reached.
    pub fn reached(&self, node: NodeId) {
        self.failures.borrow_mut().remove(&node);
    }

    /// The address and the error of the last attempt to reach a node. `None` if the node was reached.
    pub fn failure(&self, node: NodeId) -> Option<String> {
        self.failures.borrow().get(&node).cloned()
    }
}

fn note(addresses: &RefCell<Addresses>, node: NodeId, address: &str) {
    if let Some(address) = address.parse().ok().filter(is_specified) {
        addresses.borrow_mut().insert(node, address);
    }
}

fn is_specified(address: &NodeAddress) -> bool {
    address.ip().is_none_or(|ip| !ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_known_addresses_are_tried_and_those_of_the_command_line_first() {
        let address = |host: &str| NodeAddress::new(host, 1);
        let book = AddressBook::new(&[address("a"), address("0.0.0.0")], &[address("member")]);
        book.hear(1, "heard:1");
        book.introduce(1, "moved:1");
        book.hear(2, "moved:1");
        assert_eq!(book.find(1), ["a", "moved", "heard", "member"].map(address));
        assert_eq!(book.find(2), ["moved", "member"].map(address));
    }
}
