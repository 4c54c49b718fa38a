//! The brokers that belong to a cluster now. Others may replace them, and they may get other addresses.

use std::rc::Rc;
use std::time::Duration;

use ringlog_broker::config::{Begin, ClusterConfig, NodeAddress};
use ringlog_client::{ClusterInfo, ClusterNode};
use ringlog_reactor::{Task, now, sleep, spawn};

use crate::broker::Started;
use crate::history::Node;
use crate::machines::{Scenario, address_in_cluster, peer_address};
use crate::plan::Death;
use crate::random::Rng;
use crate::workloads::connect;

/// After the last fault, every broker runs and every replica is in sync within this time.
const HEALED_WITHIN: Duration = Duration::from_secs(60);
/// The longest time between the first and the last start, if several brokers are started.
const STARTED_WITHIN: Duration = Duration::from_secs(5);

/// The brokers that belong to a cluster now.
pub struct Members {
    nodes: Vec<Rc<Scenario>>,
    /// The peer addresses of the first brokers, in the order of their numbers. Some of these brokers may have
    /// been replaced.
    first: Vec<NodeAddress>,
    /// How many machines were added.
    machines: u8,
}

impl Members {
    /// The first brokers of a cluster.
    pub fn new(nodes: &[Rc<Scenario>]) -> Members {
        let first = nodes.iter().map(|node| node.broker.peer_address()).collect();
        Members { nodes: nodes.to_vec(), first, machines: 0 }
    }

    /// The brokers.
    pub fn all(&self) -> &[Rc<Scenario>] {
        &self.nodes
    }

    /// One of the brokers, and all others.
    pub fn choose(&self, rng: &mut Rng) -> (Rc<Scenario>, Vec<Rc<Scenario>>) {
        self.one_and_others(rng.within(0..self.nodes.len() as u64) as usize)
    }

    /// One of the brokers, and all others. In half of all cases, the chosen broker is the leader of the
    /// metadata quorum.
    pub async fn choose_often_controller(&self, rng: &mut Rng) -> (Rc<Scenario>, Vec<Rc<Scenario>>) {
        let cluster = connect(&self.nodes[0].context.addresses()).await.admin().cluster(None).await;
        let controller = cluster.map_or(0, |cluster| cluster.controller);
        match self.nodes.iter().position(|node| node.node + 1 == controller) {
            Some(place) if rng.once_in(2) => self.one_and_others(place),
            _ => self.choose(rng),
        }
    }

    fn one_and_others(&self, place: usize) -> (Rc<Scenario>, Vec<Rc<Scenario>>) {
        let mut others = self.nodes.clone();
        (others.remove(place), others)
    }

    /// Adds a machine with an empty disk that is configured as the broker `node`, although that broker
    /// exists.
    pub fn add_double(&mut self, node: Node, rng: &mut Rng) -> Rc<Scenario> {
        self.machines += 1;
        let listen = peer_address(node, self.machines);
        let begin = match node as usize {
            place if place < self.first.len() && rng.once_in(2) => {
                let mut first = self.first.clone();
                first[place] = listen.clone();
                Begin::With(first)
            }
            _ => Begin::Join(self.peers()),
        };
        self.nodes[0].add_machine(self.machines, ClusterConfig { node: node + 1, listen, begin })
    }

    /// A machine for a new broker.
    pub fn add(&mut self, node: Node) -> Rc<Scenario> {
        self.machines += 1;
        let Scenario { world, plan, .. } = &*self.nodes[0];
        let listen = address_in_cluster(world, plan, node, self.machines);
        let cluster = ClusterConfig { node: node + 1, listen, begin: Begin::Join(self.peers()) };
        let new = self.nodes[0].add_machine(self.machines, cluster);
        self.nodes.push(Rc::clone(&new));
        self.tell_clients();
        new
    }

    /// Moves the disk of a stopped broker to a new machine.
    pub fn move_disk(&mut self, node: &Scenario) -> Rc<Scenario> {
        self.machines += 1;
        let listen = address_in_cluster(&node.world, &node.plan, node.node, self.machines);
        let new = node.add_machine(self.machines, self.with_address(node.node, listen));
        new.broker.host().replace_disk(node.broker.host().disk());
        self.nodes
            .iter_mut()
            .filter(|known| known.node == node.node)
            .for_each(|known| *known = Rc::clone(&new));
        self.tell_clients();
        new
    }

    /// Gives a stopped broker another peer port.
    pub fn change_port(&mut self, node: &Scenario) {
        let last = node.broker.peer_address();
        let listen = NodeAddress::new(last.host(), last.port() + 1);
        node.broker.set_cluster(self.with_address(node.node, listen));
    }

    /// Removes a broker.
    pub fn remove(&mut self, node: &Scenario) {
        self.nodes.retain(|known| known.node != node.node);
        self.tell_clients();
    }

    /// The cluster configuration of a broker with a new address. It includes the new addresses that other
    /// brokers got earlier. Their configurations do not include this address.
    fn with_address(&mut self, node: Node, listen: NodeAddress) -> ClusterConfig {
        let begin = match self.first.get_mut(node as usize) {
            Some(address) => {
                *address = listen.clone();
                Begin::With(self.first.clone())
            }
            None => Begin::Join(self.peers()),
        };
        ClusterConfig { node: node + 1, listen, begin }
    }

    fn tell_clients(&self) {
        let addresses = self.nodes.iter().map(|known| known.broker.address()).collect();
        self.nodes[0].context.set_addresses(addresses);
    }

    fn peers(&self) -> Vec<NodeAddress> {
        self.nodes.iter().map(|node| node.broker.peer_address()).collect()
    }

    /// Waits until every broker runs and has space, and every replica is in sync.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn healed(&self) -> Result<(), String> {
        let until = now() + HEALED_WITHIN;
        let client = connect(&self.nodes[0].context.addresses()).await;
        let mut last = String::new();
        while now() < until {
            match client.admin().cluster(None).await {
                Ok(cluster) if is_whole(&cluster, self.nodes.len()) => return Ok(()),
                found => last = format!("{found:?}"),
            }
            sleep(Duration::from_millis(200)).await;
        }
        Err(format!("after {HEALED_WITHIN:?} the cluster is not whole: {last}"))
    }
}

fn is_whole(cluster: &ClusterInfo, nodes: usize) -> bool {
    let is_sound = |node: &ClusterNode| node.is_running && !node.is_disk_full && node.out_of_sync == 0;
    cluster.controller > 0 && cluster.nodes.len() == nodes && cluster.nodes.iter().all(is_sound)
}

/// Starts a broker, and waits until it accepts clients.
///
/// # Errors
/// If the broker does not start.
pub async fn start(node: &Scenario, rng: &mut Rng) -> Result<(), String> {
    node.set_name(true);
    match node.broker.start(rng.within(1..5) as usize).await {
        Started::Up => Ok(()),
        other => Err(format!("broker {} does not start: {other:?}", node.node + 1)),
    }
}

/// Starts brokers at different times. Each may have to wait for another one.
pub fn start_all(nodes: &[Rc<Scenario>], rng: &mut Rng) -> Vec<Task<Result<(), String>>> {
    let start = |node: &Rc<Scenario>| {
        let (node, mut rng) = (Rc::clone(node), rng.split(1));
        spawn(async move {
            sleep(Duration::from_micros(rng.any_magnitude(1..STARTED_WITHIN.as_micros() as u64))).await;
            start(&node, &mut rng).await
        })
    };
    nodes.iter().map(start).collect()
}

/// Waits for these starts.
///
/// # Errors
/// If one of them failed.
pub async fn all_started(starts: Vec<Task<Result<(), String>>>) -> Result<(), String> {
    for start in starts {
        start.await?;
    }
    Ok(())
}

/// Ends a broker in a random way. In half of all cases its host name stops resolving, as on a container
/// platform.
///
/// # Errors
/// If a normal stop fails.
pub async fn end(node: &Scenario, rng: &mut Rng) -> Result<(), String> {
    let death = *rng.pick(&[Death::Stop, Death::Kill, Death::PowerOff]);
    let ended = node.broker.end(rng.any_magnitude(1..2_000), death).await;
    if rng.once_in(2) {
        node.set_name(false);
    }
    ended
}
