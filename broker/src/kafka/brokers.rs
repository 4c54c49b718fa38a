//! The brokers that Kafka's clients see: one for each node, or one for each core of a node whose cores have
//! ports of their own. Then a client sends its batches directly to the core that owns the partition.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_kafka::StrBytes;
use ringlog_kafka::messages::BrokerId;
use ringlog_replication::cluster::state::{KAFKA, PartitionId};

use crate::metadata::kafka_address::KafkaAddress;
use crate::metadata::topic::owner;
use crate::shard::state::Shard;

/// The number of a broker has the number of its node in the lower bits, and the core above them.
const NODE_BITS: u32 = 16;

/// A broker that Kafka's clients can reach.
pub struct Broker {
    /// Its number.
    pub id: BrokerId,
    /// Its host.
    pub host: StrBytes,
    /// Its port.
    pub port: i32,
}

/// See the head of this file.
pub struct Brokers {
    nodes: BTreeMap<u32, KafkaAddress>,
    /// Those that do not run. Tools ask all brokers that are named, and fail if one does not answer.
    down: BTreeSet<u32>,
}

impl Brokers {
    /// The brokers of all nodes that listen for Kafka's clients.
    pub fn of(shard: &Shard) -> Brokers {
        let (own, mut down) = (shard.node().number, BTreeSet::new());
        let nodes = match shard.replicas() {
            None => own_address(shard).map(|address| (own, address)).into_iter().collect(),
            Some(replicas) => {
                let cluster = replicas.cluster();
                down.extend(cluster.nodes.keys().filter(|node| **node != own && !cluster.is_active(**node)));
                let nodes = cluster.nodes.iter();
                nodes
                    .filter_map(|(node, known)| {
                        Some((*node, KafkaAddress::parse(known.info.address(KAFKA))?))
                    })
                    .collect()
            }
        };
        Brokers { nodes, down }
    }

    /// The same for an answer that names leaders: a node that has just stopped is still in it. If one answer
    /// removes a broker and moves its partitions, librdkafka can lose the new leaders for up to a second.
    pub fn with_last_leaders(shard: &Shard) -> Brokers {
        let mut brokers = Brokers::of(shard);
        if let Some(replicas) = shard.replicas() {
            brokers.down.retain(|node| !replicas.has_just_left(*node));
        }
        brokers
    }

    /// All brokers that run.
    pub fn all(&self) -> impl Iterator<Item = Broker> {
        let nodes = self.nodes.iter().filter(|(node, _)| !self.down.contains(node));
        nodes.flat_map(|(node, address)| (0..address.ports).map(|core| broker(*node, address, core)))
    }

    /// The number of the broker on this node that owns the partition.
    pub fn id(&self, node: u32, partition: PartitionId) -> BrokerId {
        let ports = self.nodes.get(&node).map_or(1, |address| address.ports);
        id_of(node, owner(partition.topic, partition.index, ports))
    }

    /// The same, with its address. `None` if the node does not listen for Kafka's clients.
    pub fn find(&self, node: u32, partition: PartitionId) -> Option<Broker> {
        let address = self.nodes.get(&node)?;
        Some(broker(node, address, owner(partition.topic, partition.index, address.ports)))
    }
}

fn broker(node: u32, address: &KafkaAddress, core: u32) -> Broker {
    let host = StrBytes::from_string(address.host.clone());
    Broker { id: id_of(node, core), host, port: i32::from(address.port) + core as i32 }
}

fn id_of(node: u32, core: u32) -> BrokerId {
    BrokerId((core << NODE_BITS | node) as i32)
}

/// The node of a broker.
pub fn node_of(id: BrokerId) -> u32 {
    id.0 as u32 & ((1 << NODE_BITS) - 1)
}

fn own_address(shard: &Shard) -> Option<KafkaAddress> {
    KafkaAddress::parse(&shard.node().addresses.kafka)
}

/// The cores for which the broker of this core speaks: only itself, if it has a port of its own.
pub fn own_cores(shard: &Shard) -> std::ops::Range<u32> {
    match own_address(shard) {
        Some(address) if address.ports > 1 => shard.index()..shard.index() + 1,
        _ => 0..shard.peers().count(),
    }
}

/// The number of the broker of this core.
pub fn own_id(shard: &Shard) -> BrokerId {
    id_of(shard.node().number, own_cores(shard).start)
}
