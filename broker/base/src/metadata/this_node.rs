//! The number and the addresses of the running node, for its clients.

use std::collections::BTreeMap;

use crate::config::{ListenerConfig, NodeConfig};
use crate::metadata::load::Metadata;
use crate::metadata::random_id::RandomId;

/// The number and the addresses of the running node, for its clients.
#[derive(Clone, Debug)]
pub struct ThisNode {
    /// The node's number in the cluster.
    pub number: u32,
    /// The number of this start.
    pub start: u64,
    /// The id of the node's cluster.
    pub cluster: String,
    /// The node's addresses.
    pub addresses: Addresses,
}

impl ThisNode {
    /// The node that `metadata` describes. `founded` is the id of a cluster that it has founded since.
    pub fn new(metadata: &Metadata, (start, founded): (u64, Option<u128>), addresses: Addresses) -> ThisNode {
        let cluster = founded.map_or(metadata.cluster.cluster, RandomId::from_bits);
        ThisNode { number: metadata.node.node, start, cluster: cluster.to_string(), addresses }
    }
}

/// The addresses of a node for clients, as `HOST:PORT`, by the key of the listener.
#[derive(Clone, Debug)]
pub struct Addresses(BTreeMap<String, String>);

impl Addresses {
    /// The addresses of listeners with these ports. If a listener has several ports, the first one counts.
    pub fn new<'a>(config: &NodeConfig, ports: impl Iterator<Item = (&'a ListenerConfig, u16)>) -> Addresses {
        let mut all = BTreeMap::new();
        for (listener, port) in ports {
            if let Some(address) = config.address_of(listener, port) {
                all.entry(listener.key()).or_insert(address);
            }
        }
        Addresses(all)
    }

    /// The address of a listener. Empty if the node has no such listener, or if it is alone and listens on
    /// all addresses of its machine: it cannot know which of them a client can reach.
    pub fn of(&self, listener: &str) -> &str {
        self.0.get(listener).map_or("", String::as_str)
    }

    /// The listeners that have an address.
    pub fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, address)| (name.as_str(), address.as_str()))
    }
}
