//! Three brokers that form a cluster.

use std::time::{Duration, Instant};

use ringlog_broker::config::{ClusterConfig, NodeAddress};
use ringlog_client::{Client, block_on};

use crate::node::{Node, TIME_LIMIT};
use crate::port::Port;
use crate::requests;

const NODES: usize = 3;
const ASKED_EVERY: Duration = Duration::from_millis(20);

/// A cluster of the nodes 1, 2 and 3 in this process. Each partition has a replica on each of them. Dropping
/// it ends the nodes and removes their directories.
#[derive(Debug)]
#[must_use = "the cluster ends when this is dropped"]
pub struct TestCluster {
    nodes: Vec<Node>,
    /// Where the nodes listen for each other.
    _peer_ports: [Port; NODES],
    /// The indexes of the nodes that were launched and wait for a majority.
    starting: Vec<usize>,
}

impl TestCluster {
    /// Starts a cluster without topics. Returns when all nodes accept clients, which takes a few seconds:
    /// they find each other and elect a leader with the usual time-outs.
    pub fn start() -> TestCluster {
        let peer_ports: [Port; NODES] = std::array::from_fn(|_| Port::reserve());
        let peers: Vec<NodeAddress> = peer_ports.iter().map(|port| port.address.into()).collect();
        let config =
            |node| ClusterConfig::new(peers.clone(), Some(node), None).expect("three nodes are valid");
        let mut nodes: Vec<Node> = (1..=NODES as u32).map(|node| Node::new(config(node))).collect();
        nodes.iter_mut().for_each(Node::launch);
        nodes.iter().for_each(Node::wait_for_start);
        TestCluster { nodes, _peer_ports: peer_ports, starting: Vec::new() }
    }

    /// The addresses for Ringlog's clients, in the order of the nodes.
    pub fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.native.address.to_string()).collect()
    }

    /// The addresses for Kafka's clients, in the order of the nodes.
    pub fn kafka_addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.kafka.address.to_string()).collect()
    }

    /// Connects a new client. For other settings, give [`addresses`](Self::addresses) to a builder.
    #[track_caller]
    pub fn client(&self) -> Client {
        requests::connect(self.addresses())
    }

    /// Creates a topic with the default settings.
    #[track_caller]
    pub fn create_topic(&self, name: &str, partitions: u32) {
        requests::create_topic(&self.client(), name, partitions);
    }

    /// The node that leads a partition. If its leader was killed, this waits until another one is elected.
    #[track_caller]
    pub fn leader(&self, topic: &str, partition: u32) -> u32 {
        let (admin, began) = (self.client().admin(), Instant::now());
        let runs =
            |leader: u32| (1..).zip(&self.nodes).any(|(number, node)| number == leader && node.is_running());
        loop {
            let info = match block_on(admin.topic(topic)) {
                Ok(info) => info,
                Err(error) => panic!("cannot find the leaders of the topic {topic:?}: {error}"),
            };
            let Some(found) = info.partitions.get(partition as usize) else {
                panic!("the topic {topic:?} has no partition {partition}");
            };
            if runs(found.leader) {
                return found.leader;
            }
            assert!(
                began.elapsed() < TIME_LIMIT,
                "partition {partition} of {topic:?} has no leader; an election needs two nodes: call restart()"
            );
            std::thread::sleep(ASKED_EVERY);
        }
    }

    /// Ends a node as a crash of its process does: it does not hand over its partitions, and its connections
    /// close. Its data and its ports stay for [`restart`](Self::restart).
    #[track_caller]
    pub fn kill(&mut self, node: u32) {
        let place = place_of(node);
        self.starting.retain(|starting| *starting != place);
        self.nodes[place].kill();
    }

    /// Kills a node if it runs, and starts it with the same data and the same addresses. Returns when it
    /// accepts clients. That needs a second node: if none runs, this returns at once, and the next restart
    /// waits for both.
    #[track_caller]
    pub fn restart(&mut self, node: u32) {
        self.kill(node);
        let place = place_of(node);
        self.nodes[place].launch();
        self.starting.push(place);
        if self.nodes.iter().filter(|node| node.is_running()).count() > NODES / 2 {
            self.starting.drain(..).for_each(|place| self.nodes[place].wait_for_start());
        }
    }
}

#[track_caller]
fn place_of(node: u32) -> usize {
    assert!((1..=NODES).contains(&(node as usize)), "a test cluster has the nodes 1, 2 and 3, not {node}");
    node as usize - 1
}
