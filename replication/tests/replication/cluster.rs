//! Applies random commands to the state that all nodes share, and compares it with a model of the replicas'
//! logs. Each replica that may lead must have all committed records, unless an operator has accepted a loss.
//!
//! `RINGLOG_CLUSTER_SEEDS` is the number of seeds. `RINGLOG_CLUSTER_SEED` runs one seed and prints each step.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::OpenOptions;
use std::io::Write;

use ringlog_reactor::random_u64;
use ringlog_reactor_sim::Simulation;
use ringlog_replication::cluster::codec::{decode, encode};
use ringlog_replication::cluster::command::{Change, Command, Refusal};
use ringlog_replication::cluster::placement::{Move, Usage, balance, empty, place};
use ringlog_replication::cluster::spread::MIN_IN_SYNC_RACKS;
use ringlog_replication::cluster::state::{Cluster, NodeInfo, Partition, PartitionId, TopicSettings};
use ringlog_replication::cluster::survivor::{Remnant, survivor};
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::{DataId, NodeId, Voter};

const SEEDS: u64 = 50;
const STEPS: u64 = 3_000;
const NODES: u32 = 5;
const RARE: [&str; 4] = [
    "leader elected from the eligible replicas",
    "partition moved",
    "partitions handed over",
    "new replica on a node that is away",
];

fn below(bound: u64) -> u64 {
    random_u64() % bound
}

fn one_of<T: Copy>(choices: impl IntoIterator<Item = T>) -> Option<T> {
    let choices: Vec<T> = choices.into_iter().collect();
    (!choices.is_empty()).then(|| choices[below(choices.len() as u64) as usize])
}

fn info(data: DataId, generation: u64, rack: String) -> NodeInfo {
    let listeners = [("native".to_owned(), format!("n{data}:1"))].into();
    NodeInfo { data, generation, start_id: 0, listeners, shards: 2, rack }
}

#[derive(Default)]
struct World {
    cluster: Cluster,
    /// All commands that were not refused.
    applied: Vec<Command>,
    /// The records on the disk of each replica.
    logs: BTreeMap<(PartitionId, NodeId), Vec<u64>>,
    committed: BTreeMap<PartitionId, Vec<u64>>,
    /// Proposed in-sync sets without a decision. Until then, their members count as in sync too.
    proposed: BTreeMap<PartitionId, Command>,
    last_generation: u64,
    last_data: u128,
    is_verbose: bool,
}

impl World {
    /// Applies a command and compares the states before and after.
    fn apply(&mut self, command: Command) -> Result<Vec<Change>, Refusal> {
        let before = self.cluster.clone();
        let result = self.cluster.apply(&command);
        record(Some(&command), &self.cluster);
        if self.is_verbose {
            println!("{command:?}\n    {result:?}");
        }
        let Ok(changes) = &result else {
            assert_eq!(self.cluster, before, "{command:?} was refused, but has changed the state");
            return result;
        };
        for (id, partition) in &self.cluster.partitions {
            self.cluster.check(*id, partition);
            if let Some(before) = before.partitions.get(id) {
                check_change(*id, before, partition, &command);
            }
            let has_changed = before.partitions.get(id) != Some(partition);
            assert_eq!(has_changed, changes.contains(&Change::Partition(*id)), "{id:?} after {command:?}");
        }
        self.applied.push(command);
        self.members_have_what_is_committed(&before, changes);
        result
    }

    /// In-sync and eligible replicas must have all committed records, because any of them may be the next
    /// leader.
    fn members_have_what_is_committed(&mut self, before: &Cluster, changes: &[Change]) {
        for (id, partition) in &self.cluster.partitions {
            let old = before.partitions.get(id);
            if old == Some(partition) {
                continue;
            }
            let committed = self.committed.entry(*id).or_default();
            if self.cluster.settings(*id).is_volatile || changes.contains(&Change::UncleanLeader(*id)) {
                let leader =
                    partition.leader.filter(|leader| Some(*leader) != old.and_then(|old| old.leader));
                if let Some(leader) = leader {
                    committed.clone_from(self.logs.entry((*id, leader)).or_default());
                }
                continue;
            }
            for member in partition.isr.union(&partition.elr) {
                let log = self.logs.entry((*id, *member)).or_default();
                assert!(log.starts_with(committed), "{id:?}: {member} may lead and lacks committed records");
            }
        }
    }

    /// Leaders append and followers copy. Then everything that all in-sync replicas have is committed.
    fn replicate(&mut self) {
        let Some(id) = one_of(self.cluster.partitions.keys().copied()) else { return };
        let partition = &self.cluster.partitions[&id];
        let Some(leader) = partition.leader else { return };
        let is_enough = self.cluster.is_committing(id, partition);
        if is_enough {
            self.logs.entry((id, leader)).or_default().push(random_u64());
        }
        let log = self.logs.entry((id, leader)).or_default().clone();
        let active = partition.replicas.iter().copied().filter(|node| self.cluster.is_active(*node));
        for follower in active.filter(|node| *node != leader && below(3) > 0) {
            let copy = self.logs.entry((id, follower)).or_default();
            let same = copy.iter().zip(&log).take_while(|(one, other)| one == other).count();
            copy.truncate(same);
            copy.extend(log[same..].iter().take([1, usize::MAX][below(2) as usize]));
        }
        if is_enough {
            let joining = match self.proposed.get(&id) {
                Some(Command::AlterIsr { members, .. }) => members.iter().map(|(node, _)| *node).collect(),
                _ => BTreeSet::new(),
            };
            let ends = partition.isr.union(&joining).map(|node| {
                let copy = self.logs.entry((id, *node)).or_default();
                copy.iter().zip(&log).take_while(|(one, other)| one == other).count()
            });
            let end = ends.min().expect("the leader is in sync");
            let committed = self.committed.entry(id).or_default();
            if end > committed.len() {
                *committed = log[..end].to_vec();
            }
        }
    }

    /// The in-sync set that a leader may propose: all replicas with all committed records.
    fn alter_isr(&mut self) {
        let Some(id) = one_of(self.cluster.partitions.keys().copied()) else { return };
        let partition = &self.cluster.partitions[&id];
        if let Some(proposed) = self.proposed.remove(&id) {
            let _ = self.apply(proposed);
            return;
        }
        let Some(leader) = partition.leader else { return };
        let committed = self.committed.get(&id).cloned().unwrap_or_default();
        let log = |node| self.logs.get(&(id, node)).cloned().unwrap_or_default();
        let is_caught_up =
            |node: &NodeId| log(*node).starts_with(&committed) && log(leader).starts_with(&log(*node));
        let members = partition.replicas.iter().copied().filter(|node| {
            let is_lagging = below(4) == 0;
            *node == leader || (!is_lagging && (partition.isr.contains(node) || is_caught_up(node)))
        });
        let members = members.map(|node| (node, self.cluster.nodes[&node].info.generation)).collect();
        let (leader_epoch, partition_epoch) = (partition.leader_epoch, partition.partition_epoch);
        self.proposed.insert(id, Command::AlterIsr { partition: id, leader_epoch, partition_epoch, members });
    }

    /// Starts a node: with an intact disk, with corruption, or with an empty disk.
    fn register(&mut self, node: NodeId) {
        let known = self.cluster.nodes.get(&node);
        let has_new_disk = known.is_none_or(|known| known.is_fenced && below(8) == 0);
        let stopped_in_order = below(2) == 0;
        let mut damaged = BTreeSet::new();
        self.last_data += u128::from(has_new_disk);
        self.last_generation += 1;
        let data = known.filter(|_| !has_new_disk).map_or(self.last_data, |known| known.info.data);
        let settings = |id: PartitionId| self.cluster.topics.get(&id.topic).map(|topic| &topic.settings);
        for ((id, owner), log) in &mut self.logs {
            let Some(settings) = settings(*id).filter(|_| *owner == node) else { continue };
            let has_crashed = settings.is_volatile && !stopped_in_order;
            if has_new_disk {
                log.clear();
            } else if has_crashed || (below(4) == 0 && self.cluster.partitions[id].replicas != [node]) {
                log.truncate(below(log.len() as u64 + 1) as usize);
                damaged.extend((!has_crashed).then_some(*id));
            }
        }
        let rack = ["", "a", "b"][below(3) as usize].to_owned();
        let info = info(data, self.last_generation, rack);
        let command = Command::Register { node, info, stopped_in_order, damaged };
        self.apply(command).expect("a later start is registered");
    }

    fn create_topic(&mut self) {
        let replicas = [1, 2, 3, 3][below(4) as usize];
        let min_insync = 1 + below(replicas as u64) as u32;
        let settings = TopicSettings { min_insync, is_volatile: below(4) == 0, others: BTreeMap::new() };
        let may_lead = |node: &NodeId| {
            self.cluster.nodes.get(node).is_some_and(|node| !node.is_fenced && !node.is_draining)
        };
        let is_possible = self.cluster.nodes.len() >= replicas && (1..=NODES).any(|node| may_lead(&node));
        let placed = place(&self.cluster, 1 + below(4) as u32, replicas, &settings.others);
        assert_eq!(placed.is_ok(), is_possible, "one node that runs is enough: {placed:?}");
        if let Ok(replicas) = placed {
            assert!(replicas.iter().all(|replicas| may_lead(&replicas[0])), "who leads? {replicas:?}");
            let name = format!("topic-{}", below(8));
            let result = self.apply(Command::CreateTopic { name, settings, replicas });
            assert!(matches!(result, Ok(_) | Err(Refusal::TopicExists)), "a placed topic is {result:?}");
        }
    }

    /// Moves all replicas of a node to other nodes.
    fn empty(&mut self, node: NodeId) {
        let _ = self.apply(Command::Drain { node, on: true });
        let Ok(moves) = empty(&self.cluster, node, &Usage::default()) else { return };
        for Move { partition, replicas } in moves {
            assert!(!replicas.contains(&node), "{partition:?} stays on node {node}: {replicas:?}");
            self.apply(Command::Reassign { partition, replicas }).expect("the new nodes are valid");
        }
        let mut left = self.cluster.partitions.values().flat_map(Partition::target);
        assert!(left.all(|replica| replica != node), "node {node} keeps a replica");
    }

    /// Balances until no move is left. Each move improves the distribution, so this terminates.
    fn balance(&mut self) {
        for _ in 0..100 {
            let moves = balance(&self.cluster, &Usage::default());
            if moves.is_empty() {
                return;
            }
            for Move { partition, replicas } in moves {
                self.apply(Command::Reassign { partition, replicas }).expect("the new nodes are valid");
            }
        }
        panic!("balancing does not end");
    }

    /// Loses all nodes but one. The survivor must lead everything, in epochs that no lost node can have used.
    fn lose_all_but_one(&self) {
        let (node, data) = (1 + below(u64::from(NODES)) as NodeId, 77);
        let has_log = |id: &&PartitionId| self.logs.contains_key(&(**id, node));
        let remnant = |id: &PartitionId| (*id, Remnant { last_epoch: 3, is_damaged: below(8) == 0 });
        let logs = self.cluster.partitions.keys().filter(has_log).map(remnant).collect();
        let mut left = survivor(&self.cluster, Voter { node, data }, &logs);
        let info = info(data, 1, String::new());
        let damaged = logs.iter().filter(|(_, log)| log.is_damaged).map(|(id, _)| *id).collect();
        let register = Command::Register { node, info, stopped_in_order: false, damaged };
        for command in [register, Command::Unfence { node, generation: 1 }] {
            left.apply(&command).expect("the node is the only one");
        }
        for (id, partition) in &left.partitions {
            let before = self.cluster.partitions[id].leader_epoch;
            assert_eq!(partition.leader, Some(node), "{id:?}: {partition:?}");
            assert!(partition.leader_epoch > before + 1_000, "{id:?} had epoch {before}: {partition:?}");
        }
    }

    /// A random request of an operator, a controller or a node. It need not be valid.
    fn command(&mut self) {
        let node = 1 + below(u64::from(NODES)) as NodeId;
        let generation = self.cluster.nodes.get(&node).map_or(0, |node| node.info.generation);
        let partition = one_of(self.cluster.partitions.keys().copied());
        let partition = partition.unwrap_or(PartitionId { topic: 0, index: 0 });
        let command = match below(24) {
            0 | 1 => return self.register(node),
            2 => Command::Fence { node, generation: generation - generation.min(below(8) / 7) },
            3..=12 => Command::Unfence { node, generation },
            13 => Command::Leave { node },
            14 if below(3) == 0 => return self.empty(node),
            14 if below(3) == 0 => return self.balance(),
            14 if below(2) == 0 => Command::DiskFull { node, generation, is_full: below(3) == 0 },
            14 => Command::Drain { node, on: below(3) == 0 },
            15 | 16 => return self.create_topic(),
            17 if below(4) == 0 => Command::DeleteTopic { topic: partition.topic },
            17 => {
                let min_insync = below(4) as u32;
                let Some(topic) = self.cluster.topics.get(&partition.topic) else { return };
                let seen = topic.settings.clone();
                let others = [(MIN_IN_SYNC_RACKS.to_owned(), (1 + below(2)).to_string())].into();
                let settings = TopicSettings { min_insync, others, ..seen.clone() };
                Command::AlterTopic { topic: partition.topic, seen, settings }
            }
            18 if below(4) == 0 => {
                let present = self.cluster.partitions_of(partition.topic).count() as u32;
                let replicas = vec![vec![node, 1 + node % NODES]];
                Command::GrowTopic { topic: partition.topic, present, replicas }
            }
            18 => Command::ElectPreferred { partition },
            19 if below(4) == 0 => Command::ElectUnclean { partition, leader: node },
            20 | 21 => {
                let replicas = (0..1 + below(3)).map(|_| 1 + below(u64::from(NODES)) as NodeId).collect();
                Command::Reassign { partition, replicas }
            }
            22 if self.cluster.partitions.get(&partition).is_some_and(|found| found.replicas != [node]) => {
                self.logs.remove(&(partition, node));
                Command::ReplicaDamaged { partition, node, generation }
            }
            _ => Command::AllocateProducerIds { node, generation },
        };
        let _ = self.apply(command);
    }
}

/// Checks one change of a partition.
fn check_change(id: PartitionId, before: &Partition, after: &Partition, command: &Command) {
    let (old, new) = (before.leader_epoch, after.leader_epoch);
    assert!(new >= old && after.partition_epoch >= before.partition_epoch, "{id:?}: epochs fall");
    assert!(before.leader == after.leader || new > old, "{id:?}: another leader in the same epoch");
    let is_added = |node: &&NodeId| after.adding.contains(node) || after.isr.contains(node);
    let mut new = after.replicas.iter().filter(|node| !before.replicas.contains(node));
    assert!(
        new.all(|node| is_added(&node)),
        "{id:?}: a new replica counts before it is in sync: {command:?}"
    );
    let is_loss = matches!(command, Command::Register { .. } | Command::ReplicaDamaged { .. });
    let is_eligible = |partition: &Partition| !partition.isr.is_empty() || !partition.elr.is_empty();
    assert!(
        is_loss || !is_eligible(before) || is_eligible(after),
        "{id:?}: the last copy is gone: {command:?}"
    );
}

/// Writes a command and the checksum of the state after it to the file that `RINGLOG_RECORD` names. Later
/// versions replay it: see `compat/README.md`. Without a command, a new cluster begins.
fn record(command: Option<&Command>, cluster: &Cluster) {
    let Some(path) = std::env::var_os("RINGLOG_RECORD") else { return };
    let entry = command.map(|command| encode(command, cluster.level)).unwrap_or_default();
    let mut recorded = (entry.len() as u32).to_le_bytes().to_vec();
    recorded.extend(entry);
    if command.is_some() {
        recorded.extend(crc32c::crc32c(&cluster.encode()).to_le_bytes());
    }
    let file = OpenOptions::new().append(true).create(true).open(path);
    file.and_then(|mut file| file.write_all(&recorded)).expect("the file can be written");
}

fn play(is_verbose: bool) {
    record(None, &Cluster::default());
    let mut world = World { is_verbose, ..World::default() };
    let mut middle = (0, Cluster::default());
    for step in 0..STEPS {
        match below(8) {
            0 => world.command(),
            1..=3 => world.alter_isr(),
            _ => world.replicate(),
        }
        if step == STEPS / 2 {
            for level in levels::FIRST..=levels::NEWEST {
                let cluster = Cluster { level, ..world.cluster.clone() };
                let snapshot = Cluster::decode(&cluster.encode()).expect("a snapshot can be read");
                assert_eq!(snapshot, cluster);
            }
            let snapshot = Cluster::decode(&world.cluster.encode()).expect("a snapshot can be read");
            middle = (world.applied.len(), snapshot);
        }
    }
    // Another node must get the same state from the same commands, from the first one or from a snapshot.
    for (from, mut replayed) in [(0, Cluster::default()), middle] {
        for command in &world.applied[from..] {
            let level = levels::FIRST + (below(u64::from(levels::NEWEST)) as u8);
            let command = decode(&encode(command, level)).expect("a command can be read");
            replayed.apply(&command).expect("it was not refused before");
        }
        assert_eq!(replayed, world.cluster);
    }
    world.lose_all_but_one();
}

#[test]
fn no_command_loses_what_is_committed() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    if let Some(seed) = number("RINGLOG_CLUSTER_SEED") {
        return Simulation::new(seed).run(async { play(true) });
    }
    let mut reached = BTreeSet::new();
    for seed in 1..=number("RINGLOG_CLUSTER_SEEDS").unwrap_or(ringlog_depth::pick(SEEDS / 5, SEEDS)) {
        println!("RINGLOG_CLUSTER_SEED={seed}");
        let simulation = Simulation::new(seed);
        simulation.run(async { play(false) });
        reached.extend(simulation.reached().into_keys());
    }
    if ringlog_depth::is_full() {
        assert!(RARE.iter().all(|mark| reached.contains(mark)), "of {RARE:?} only {reached:?} were reached");
    }
}

/// Each of these mutants must be found.
#[cfg(feature = "mutants")]
#[test]
fn mutants_are_found() {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    let finds = |mutant, seed| {
        let simulation = Simulation::new(seed);
        simulation.set_mutant(Some(mutant));
        catch_unwind(AssertUnwindSafe(|| simulation.run(async { play(false) }))).is_err()
    };
    let mutants =
        ["elr-kept-after-damage", "stale-generation-joins", "damaged-replica-joins", "removed-before-added"];
    let found = mutants.map(|mutant| (mutant, (1..=50).find(|seed| finds(mutant, *seed))));
    println!("{found:?}");
    assert!(found.iter().all(|(_, seed)| seed.is_some()), "not found in 50 seeds: {found:?}");
}

/// A cluster of nodes that run, with a topic of this many partitions on the first nodes.
fn cluster(nodes: u32, partitions: u32, replicas: usize) -> Cluster {
    let mut cluster = Cluster::default();
    let start = |cluster: &mut Cluster, node: NodeId| {
        let info = info(node.into(), 1, String::new());
        let damaged = BTreeSet::new();
        let register = Command::Register { node, info, stopped_in_order: true, damaged };
        for command in [register, Command::Unfence { node, generation: 1 }] {
            cluster.apply(&command).expect("the command is valid");
        }
    };
    (1..=replicas as NodeId).for_each(|node| start(&mut cluster, node));
    let settings = TopicSettings { min_insync: 1, is_volatile: false, others: BTreeMap::new() };
    let placed = place(&cluster, partitions, replicas, &BTreeMap::new()).expect("there are enough nodes");
    let create = Command::CreateTopic { name: "t".to_owned(), settings, replicas: placed };
    cluster.apply(&create).expect("the command is valid");
    (replicas as NodeId + 1..=nodes).for_each(|node| start(&mut cluster, node));
    cluster
}

#[test]
fn an_accepted_set_has_a_new_version_even_if_it_is_the_same() {
    let mut cluster = cluster(1, 1, 1);
    let id = PartitionId { topic: 1, index: 0 };
    let Partition { leader_epoch, partition_epoch, .. } = cluster.partitions[&id];
    let same = Command::AlterIsr { partition: id, leader_epoch, partition_epoch, members: vec![(1, 1)] };
    assert_eq!(cluster.apply(&same), Ok(vec![Change::Partition(id)]));
    assert_eq!(cluster.partitions[&id].partition_epoch, partition_epoch + 1);
}

#[test]
fn new_nodes_take_over_their_share() {
    let mut cluster = cluster(5, 20, 3);
    let mut moved = 0;
    loop {
        let moves = balance(&cluster, &Usage::default());
        if moves.is_empty() {
            break;
        }
        moved += moves.len();
        for Move { partition, replicas } in moves {
            cluster.apply(&Command::Reassign { partition, replicas }).expect("the move is valid");
        }
    }
    let (mut leads, mut has) = ([0; 6], [0; 6]);
    for partition in cluster.partitions.values() {
        leads[partition.target().next().expect("it has replicas") as usize] += 1;
        partition.target().for_each(|node| has[node as usize] += 1);
    }
    assert_eq!((leads, has), ([0, 4, 4, 4, 4, 4], [0, 12, 12, 12, 12, 12]));
    assert!(moved <= 40, "{moved} moves for 24 replicas");
}
