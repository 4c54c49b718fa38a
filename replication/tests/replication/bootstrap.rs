//! Random runs of new nodes that form a cluster. Handshakes are lost, delayed and duplicated, nodes crash at
//! any write, and at most one disk is lost.
//!
//! `RINGLOG_BOOTSTRAP_SEEDS` is the number of seeds.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_reactor::random_u64;
use ringlog_reactor_sim::Simulation;
use ringlog_replication::quorum::bootstrap::{
    Bootstrap, BootstrapAction, BootstrapError, Founding, Handshake,
};
use ringlog_replication::quorum::voter::{NodeId, Voter};

const SEEDS: u64 = 500;
const STEPS: u64 = 200;

fn below(bound: u64) -> u64 {
    random_u64() % bound
}

struct Node {
    me: Voter,
    stored: Option<Founding>,
    writing: Option<Founding>,
    machine: Bootstrap,
    error: Option<BootstrapError>,
}

struct World {
    nodes: BTreeMap<NodeId, Node>,
    list: BTreeSet<NodeId>,
    handshakes: Vec<(NodeId, Handshake)>,
}

impl World {
    fn new() -> World {
        let list: BTreeSet<NodeId> = (1..=[1, 3, 5][below(3) as usize]).collect();
        let nodes = list.iter().map(|node| {
            let me = Voter { node: *node, data: 1 };
            let machine = Bootstrap::new(me, list.clone(), None);
            (*node, Node { me, stored: None, writing: None, machine, error: None })
        });
        World { nodes: nodes.collect(), list: list.clone(), handshakes: Vec::new() }
    }

    fn act(&mut self, node: NodeId, actions: Vec<BootstrapAction>) {
        for action in actions {
            match action {
                BootstrapAction::Persist(founding) => self.node(node).writing = Some(founding),
                BootstrapAction::Send(to, handshake) => self.handshakes.push((to, handshake)),
            }
        }
    }

    fn node(&mut self, node: NodeId) -> &mut Node {
        self.nodes.get_mut(&node).expect("it is in the list")
    }

    fn tick(&mut self, node: NodeId) {
        if self.node(node).error.is_none() {
            let actions = self.node(node).machine.tick(u128::from(random_u64()));
            self.act(node, actions);
        }
    }

    fn deliver(&mut self, to: NodeId, handshake: Handshake) {
        if self.node(to).error.is_none() {
            match self.node(to).machine.received(handshake) {
                Ok(actions) => self.act(to, actions),
                Err(error) => self.node(to).error = Some(error),
            }
        }
    }

    fn finish_write(&mut self, node: NodeId) {
        let node = self.node(node);
        if let Some(founding) = node.writing.take() {
            assert!(node.stored.replace(founding).is_none(), "a folder takes one founding");
            node.machine.persisted();
        }
    }

    fn crash(&mut self, node: NodeId, loses_disk: bool) {
        let list = self.list.clone();
        let node = self.node(node);
        if let Some(founding) = node.writing.take().filter(|_| below(2) == 0) {
            node.stored = Some(founding);
        }
        if loses_disk {
            node.me.data += 1;
            node.stored = None;
        }
        node.error = None;
        node.machine = Bootstrap::new(node.me, list, node.stored.clone());
    }

    /// Runs with faults. Returns whether a disk was lost.
    fn storm(&mut self) -> bool {
        let may_lose = self.list.len() > 1 && below(2) == 0;
        let mut has_lost = false;
        for _ in 0..STEPS {
            let node = 1 + below(self.list.len() as u64) as NodeId;
            match below(20) {
                0 => {
                    let loses_disk = may_lose && !has_lost && below(4) == 0;
                    has_lost |= loses_disk;
                    self.crash(node, loses_disk);
                }
                1..=3 => self.finish_write(node),
                4..=7 => self.tick(node),
                _ if self.handshakes.is_empty() => (),
                kind => {
                    let at = below(self.handshakes.len() as u64) as usize;
                    let (to, handshake) = match kind {
                        8 => self.handshakes[at].clone(),
                        _ => self.handshakes.swap_remove(at),
                    };
                    if kind != 9 {
                        self.deliver(to, handshake);
                    }
                }
            }
        }
        has_lost
    }

    /// Runs without faults: every message arrives, and every write ends.
    fn calm(&mut self) {
        for _ in 0..10 {
            for node in self.list.clone() {
                self.tick(node);
                self.finish_write(node);
            }
            while let Some((to, handshake)) = self.handshakes.pop() {
                self.deliver(to, handshake);
                self.finish_write(to);
            }
        }
    }
}

fn play() {
    let mut world = World::new();
    let has_lost = world.storm();
    world.calm();
    let stored = || world.nodes.values().filter_map(|node| Some((node.me, node.stored.as_ref()?)));
    let foundings: Vec<&Founding> = stored().map(|(_, founding)| founding).collect();
    let mut elected = BTreeSet::new();
    for founding in &foundings {
        let holds = |voter| stored().any(|(me, held)| me == voter && held == *founding);
        if founding.voters.has_majority(holds) {
            elected.insert(founding.cluster);
        }
    }
    assert_eq!(elected.len(), 1, "clusters that can elect a leader, of {foundings:?}");
    if !has_lost {
        assert_eq!(foundings.len(), world.list.len(), "a node was left out");
        assert!(foundings.iter().all(|founding| *founding == foundings[0]), "{foundings:?}");
    }
}

#[test]
fn a_list_of_empty_nodes_becomes_one_cluster() {
    let seeds = std::env::var("RINGLOG_BOOTSTRAP_SEEDS")
        .map_or(ringlog_depth::pick(SEEDS / 5, SEEDS), |text| text.parse().expect("a number"));
    let mut reached = BTreeSet::new();
    for seed in 1..=seeds {
        println!("seed {seed}");
        let simulation = Simulation::new(seed);
        simulation.run(async { play() });
        reached.extend(simulation.reached().into_keys());
    }
    assert!(
        reached.contains("joined without a vote") || !ringlog_depth::is_full(),
        "only {reached:?} were reached"
    );
}

/// A mutant that these runs must find.
#[cfg(feature = "mutants")]
#[test]
fn an_offer_that_can_be_forgotten_is_found() {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    let finds = |seed: &u64| {
        let simulation = Simulation::new(*seed);
        simulation.set_mutant(Some("offered-before-persisted"));
        catch_unwind(AssertUnwindSafe(|| simulation.run(async { play() }))).is_err()
    };
    let found = (1..=50).find(finds);
    println!("offered-before-persisted: {found:?}");
    assert!(found.is_some(), "not found in 50 seeds");
}
