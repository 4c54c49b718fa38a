//! The machines of a run: those of the brokers and of their clients.

use std::cell::RefCell;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker::config::{Begin, ClusterConfig, NodeAddress};
use ringlog_reactor_sim::{Host, SimDisk, Simulation};

use crate::broker::{Broker, PORT};
use crate::context::{Context, SharedHistory};
use crate::history::Node;
use crate::plan::{NodePlan, Plan};
use crate::secured;

/// The longest duration of a fault that ends by itself.
pub const FAULT_WITHIN: Duration = Duration::from_secs(8);

/// One broker of a run, with its clients, its plan and its faults.
pub struct Scenario {
    pub world: Rc<Simulation>,
    pub context: Rc<Context>,
    pub plan: Rc<Plan>,
    /// The number of the broker.
    pub node: Node,
    pub broker: Broker,
    pub clients: Vec<Host>,
    /// Directions, from one machine to another, that are cut now because of this broker's faults.
    pub cuts: RefCell<Vec<(IpAddr, IpAddr)>>,
}

impl Scenario {
    /// Creates the machines of all brokers of the plan, without processes. Several brokers form a cluster:
    /// they share one context, and the clients are those of the first one.
    pub fn all(world: &Rc<Simulation>, shared: Rc<SharedHistory>, plan: &Rc<Plan>) -> Vec<Rc<Scenario>> {
        let nodes = 0..plan.nodes.len() as Node;
        let at = |node| SocketAddr::new(address_of(node, BROKER), PORT);
        let context = Context::new(shared, 0, nodes.clone().map(at).collect());
        let client = |number: usize| {
            let (name, disk) = (format!("client-{number}"), SimDisk::new(plan.seed));
            world.host(&name, address_of(0, 100 + number as u8), disk)
        };
        let clients: Vec<Host> = (0..plan.clients).map(client).collect();
        let scenario = |node: Node| {
            let address = address_in_cluster(world, plan, node, 0);
            let begin =
                Begin::With(nodes.clone().map(|node| address_in_cluster(world, plan, node, 0)).collect());
            let cluster = ClusterConfig { node: node + 1, listen: address, begin };
            let cluster = Some(cluster).filter(|_| context.is_cluster());
            Scenario::new(world, &context, plan, (node, 0), cluster, &clients)
        };
        nodes.clone().map(scenario).collect()
    }

    /// Another machine for a broker of the same cluster, with an empty disk and without a process. `machine`
    /// counts the machines that were added.
    pub fn add_machine(&self, machine: u8, cluster: ClusterConfig) -> Rc<Scenario> {
        let Scenario { world, context, plan, clients, .. } = self;
        Scenario::new(world, context, plan, (cluster.node - 1, machine), Some(cluster), clients)
    }

    fn new(
        world: &Rc<Simulation>,
        context: &Rc<Context>,
        plan: &Rc<Plan>,
        (node, machine): (Node, u8),
        cluster: Option<ClusterConfig>,
        clients: &[Host],
    ) -> Rc<Scenario> {
        let disk = SimDisk::new(plan.seed ^ u64::from(node) << 32 ^ u64::from(machine) << 48);
        let name = if machine == 0 { format!("broker-{node}") } else { format!("broker-{node}-{machine}") };
        let host = world.host(&name, address_of(node, BROKER + machine), disk);
        let broker = Broker::new(host, Rc::clone(context), plan.sizes, cluster)
            .with_security(secured::config_of(plan));
        let (world, context, plan) = (Rc::clone(world), Rc::clone(context), Rc::clone(plan));
        let (clients, cuts) = (clients.to_vec(), RefCell::default());
        Rc::new(Scenario { world, context, plan, node, broker, clients, cuts })
    }

    /// If the broker has a host name, makes it resolve to this machine if `is_known`, and otherwise to no
    /// address.
    pub fn set_name(&self, is_known: bool) {
        let address = self.broker.peer_address();
        if address.ip().is_none() {
            self.world.network().set_name(address.host(), is_known.then(|| self.broker.host().ip()));
        }
    }

    /// The part of the plan for this broker.
    pub fn node_plan(&self) -> &NodePlan {
        &self.plan.nodes[self.node as usize]
    }

    /// The addresses of the other brokers.
    pub fn other_brokers(&self) -> impl Iterator<Item = IpAddr> {
        let all = 0..self.plan.nodes.len() as Node;
        all.filter(|node| *node != self.node).map(|node| address_of(node, BROKER))
    }

    /// An address in the network of this broker.
    pub fn address(&self, last: u8) -> IpAddr {
        address_of(self.node, last)
    }
}

/// The first peer port of every broker, for the other brokers of its cluster.
const PEER_PORT: u16 = 7172;
/// The last byte of a broker's address, on its first machine.
const BROKER: u8 = 1;

/// The address of a machine for the other brokers of its cluster.
pub fn peer_address(node: Node, machine: u8) -> NodeAddress {
    SocketAddr::new(address_of(node, BROKER + machine), PEER_PORT).into()
}

/// The peer address of a broker from now on: the address of its machine, or a host name for it.
pub fn address_in_cluster(world: &Simulation, plan: &Plan, node: Node, machine: u8) -> NodeAddress {
    if !plan.names {
        return peer_address(node, machine);
    }
    let name = format!("broker-{node}");
    world.network().set_name(&name, Some(address_of(node, BROKER + machine)));
    NodeAddress::new(&name, PEER_PORT)
}

fn address_of(node: Node, last: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, node as u8, last))
}
