//! The brokers that Kafka's clients see: one for each node.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_broker_base::config::ListenerConfig;
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::StrBytes;
use ringlog_kafka::messages::BrokerId;
use ringlog_kafka::reply::text;
use ringlog_reactor::cold::ColdCollect;

/// A broker that Kafka's clients can reach.
#[derive(Clone, Debug)]
pub struct Broker {
    /// The broker's number.
    pub id: BrokerId,
    /// The host that clients connect to.
    pub host: StrBytes,
    /// The port that clients connect to.
    pub port: i32,
    /// The node's rack, if it has one.
    pub rack: Option<StrBytes>,
}

impl Broker {
    /// A node with its address, `HOST:PORT`. `None`: it does not listen for these clients.
    fn at(node: u32, address: &str, rack: &str) -> Option<Broker> {
        let (host, ports) = address.rsplit_once(':')?;
        // A node of an earlier version may have further ports, as in `9092+3`. The first one serves all
        // cores.
        let port: u16 = ports.split('+').next()?.parse().ok()?;
        let rack = (!rack.is_empty()).then(|| text(rack));
        Some(Broker { id: id_of(node), host: text(host.trim_matches(['[', ']'])), port: port.into(), rack })
    }
}

/// The brokers that Kafka's clients see: one for each node.
pub struct Brokers {
    nodes: BTreeMap<u32, Broker>,
    /// The nodes that do not run. Tools ask every broker in the metadata, and fail if one does not answer.
    down: BTreeSet<u32>,
}

impl Brokers {
    /// The brokers of all nodes that have this listener, with its addresses.
    pub fn of(shard: &Shard, listener: &ListenerConfig) -> Brokers {
        let listener = &listener.key();
        let (own, mut down) = (shard.node().number, BTreeSet::new());
        let entry = |node: u32, address: &str, rack: &str| Some((node, Broker::at(node, address, rack)?));
        let nodes = match Layout::of(shard) {
            None => entry(own, shard.node().addresses.of(listener), &shard.security().node().config.rack)
                .into_iter()
                .collect_cold(),
            Some(layout) => {
                // Without quorum contact, this node cannot know which nodes run, and its clients need them.
                let is_down = |node: &&u32| **node != own && !layout.is_active(**node) && shard.has_contact();
                down.extend(layout.nodes().keys().filter(is_down));
                let nodes = layout.nodes().iter();
                nodes
                    .filter_map(|(node, known)| {
                        entry(*node, known.info.address(listener), known.info.place().rack)
                    })
                    .collect_cold()
            }
        };
        Brokers { nodes, down }
    }

    /// The brokers for an answer that names leaders: a node that has just stopped is still in it. If one
    /// answer removes a broker and moves its partitions, librdkafka can lose the new leaders for up to a
    /// second.
    pub fn with_last_leaders(shard: &Shard, listener: &ListenerConfig) -> Brokers {
        let mut brokers = Brokers::of(shard, listener);
        if let Some(layout) = Layout::of(shard) {
            brokers.down.retain(|node| !layout.has_just_left(*node));
        }
        brokers
    }

    /// All brokers that run.
    pub fn all(&self) -> impl Iterator<Item = Broker> {
        let nodes = self.nodes.iter().filter(|(node, _)| !self.down.contains(node));
        nodes.map(|(_, broker)| broker.clone())
    }

    /// Whether a node has the listener.
    pub fn has(&self, node: u32) -> bool {
        self.nodes.contains_key(&node)
    }

    /// The broker of a node. `None` if the node lacks the listener.
    pub fn find(&self, node: u32) -> Option<Broker> {
        self.nodes.get(&node).cloned()
    }
}

/// The number of a node's broker.
pub fn id_of(node: u32) -> BrokerId {
    BrokerId(node as i32)
}

/// The broker ids of several nodes.
pub fn ids_of<'a>(nodes: impl IntoIterator<Item = &'a u32>) -> Vec<BrokerId> {
    nodes.into_iter().copied().map(id_of).collect()
}

/// The node of a broker. Plans that were saved with earlier versions may have a core in the upper bits.
pub fn node_of(id: BrokerId) -> u32 {
    u32::from(id.0 as u16)
}

/// The number of this node's broker.
pub fn own_id(shard: &Shard) -> BrokerId {
    id_of(shard.node().number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_addresses_of_all_versions_are_read() {
        let read = |address| Broker::at(1, address, "").map(|broker| (broker.host.to_string(), broker.port));
        for (address, host, port) in [("a.example:9092", "a.example", 9092), ("[::1]:1+3", "::1", 1)] {
            assert_eq!(read(address), Some((host.to_owned(), port)));
        }
        assert_eq!(["", "a", "a:", "a:x", "a:70000"].map(read), [const { None }; 5]);
    }
}
