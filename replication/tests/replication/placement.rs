//! Where replicas go: on nodes with many shards, and when a node is full.

use std::collections::BTreeMap;

use ringlog_reactor::random_u64;
use ringlog_reactor_sim::Simulation;
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::placement::{
    Disk, Move, Usage, Weight, balance, balanced, empty, order_by_racks, place, place_from, weigh,
};
use ringlog_replication::cluster::settings::REPLICAS_NONE;
use ringlog_replication::cluster::spread::{LEADER_RACKS, MIN_IN_SYNC_RACKS};
use ringlog_replication::cluster::state::{Cluster, Node, NodeInfo, PartitionId, TopicSettings};

const FULL: u32 = 4;

/// A cluster with this many nodes. The first three have a topic with twelve partitions, and the fourth is
/// full.
fn cluster_of(nodes: u32) -> Cluster {
    let mut cluster = without_topics(nodes, 1);
    cluster.nodes.entry(FULL).and_modify(|node| node.is_disk_full = true);
    create(&mut cluster, vec![vec![1, 2, 3]; 12]);
    cluster
}

fn without_topics(nodes: u32, shards: u32) -> Cluster {
    let mut cluster = Cluster::default();
    for node in 1..=nodes {
        let info = NodeInfo {
            data: node.into(),
            generation: 1,
            start_id: 0,
            listeners: Default::default(),
            shards,
            rack: Default::default(),
        };
        let known = Node { info, is_fenced: false, is_draining: false, is_disk_full: false };
        cluster.nodes.insert(node, known);
    }
    cluster
}

fn create(cluster: &mut Cluster, replicas: Vec<Vec<u32>>) {
    let settings = TopicSettings { min_insync: 2, is_volatile: false, others: [].into() };
    let name = format!("topic-{}", cluster.last_topic_id);
    cluster.apply(&Command::CreateTopic { name, settings, replicas }).unwrap();
}

/// By how much the busiest shard exceeds the mean, rounded up: in leaders and in replicas. Then the same for
/// the leaders of the busiest node.
fn above_mean(cluster: &Cluster) -> [usize; 3] {
    let (nodes, shards) = (cluster.nodes.len(), cluster.nodes[&1].info.shards);
    [(1, shards), (3, shards), (1, 1)].map(|(replicas, shards)| {
        let mut counts = vec![0; nodes * shards as usize];
        for (id, partition) in &cluster.partitions {
            for node in partition.target().take(replicas) {
                counts[((node - 1) * shards + id.shard(shards)) as usize] += 1;
            }
        }
        counts.iter().max().unwrap() - counts.iter().sum::<usize>().div_ceil(counts.len())
    })
}

#[test]
fn no_shard_has_more_than_one_leader_above_the_mean() {
    for nodes in 3..=16 {
        for shards in (1..=12).chain([16, 24, 32, 48, 63, 64, 96]) {
            for partitions in [shards, nodes * shards, 2 * nodes * shards + 7] {
                let mut cluster = without_topics(nodes, shards);
                let placed = place(&cluster, partitions, 3, &BTreeMap::new()).unwrap();
                create(&mut cluster, placed);
                let above = above_mean(&cluster);
                assert!(above.iter().all(|count| *count <= 1), "{nodes} x {shards}, {partitions}: {above:?}");
            }
        }
    }
}

#[test]
fn small_topics_and_added_partitions_use_all_shards() {
    let mut cluster = without_topics(4, 8);
    for _ in 0..61 {
        let placed = place(&cluster, 1, 3, &BTreeMap::new()).unwrap();
        create(&mut cluster, placed);
    }
    for present in 1..36 {
        let replicas =
            place_from(&cluster, PartitionId { topic: 3, index: present }, 1, 3, &BTreeMap::new()).unwrap();
        cluster.apply(&Command::GrowTopic { topic: 3, present, replicas }).unwrap();
    }
    assert!(above_mean(&cluster).iter().all(|count| *count <= 1), "{:?}", above_mean(&cluster));
}

#[test]
fn balance_repairs_a_topic_that_was_placed_by_nodes_alone() {
    for (nodes, shards) in [(3, 3), (3, 48), (4, 64), (8, 64)] {
        let mut cluster = without_topics(nodes, shards);
        let in_turn = |partition| (0..3).map(|replica| 1 + (partition + replica) % nodes).collect();
        create(&mut cluster, (0..4 * nodes * shards).map(in_turn).collect());
        assert!(above_mean(&cluster)[0] >= 8);
        for _ in 0..20 {
            for Move { partition, replicas } in balance(&cluster, &Usage::default()) {
                cluster.apply(&Command::Reassign { partition, replicas }).unwrap();
            }
        }
        assert_eq!(balance(&cluster, &Usage::default()), []);
        assert!(above_mean(&cluster).iter().all(|count| *count <= 1), "{:?}", above_mean(&cluster));
    }
}

fn avoids_full(moves: &[Move]) -> bool {
    !moves.is_empty() && moves.iter().all(|planned| !planned.replicas.contains(&FULL))
}

#[test]
fn a_new_topic_gets_a_full_node_only_if_there_is_no_other() {
    let mut cluster = cluster_of(4);
    for replicas in 1..=3 {
        assert!(
            place(&cluster, 12, replicas, &BTreeMap::new())
                .unwrap()
                .iter()
                .all(|nodes| !nodes.contains(&FULL))
        );
    }
    assert!(place(&cluster, 12, 4, &BTreeMap::new()).unwrap().iter().all(|nodes| nodes[3] == FULL));
    cluster.nodes.values_mut().for_each(|node| node.is_disk_full = true);
    assert!(place(&cluster, 1, 3, &BTreeMap::new()).is_ok());
}

#[test]
fn no_replica_moves_to_a_full_node() {
    assert!(avoids_full(&empty(&cluster_of(5), 1, &Usage::default()).unwrap()));
    assert!(avoids_full(&balance(&cluster_of(5), &Usage::default())));
    assert!(empty(&cluster_of(4), 1, &Usage::default()).is_err());
}

#[test]
fn a_move_gets_another_target_if_its_own_is_offline() {
    let mut cluster = cluster_of(5);
    for Move { partition, replicas } in empty(&cluster, 1, &Usage::default()).unwrap() {
        cluster.apply(&Command::Reassign { partition, replicas }).unwrap();
    }
    cluster.apply(&Command::Fence { node: 5, generation: 1 }).unwrap();
    assert_eq!(empty(&cluster, 1, &Usage::default()), Ok(Vec::new()), "there is no other one");
    cluster.apply(&Command::DiskFull { node: FULL, generation: 1, is_full: false }).unwrap();
    let targets: Vec<_> =
        empty(&cluster, 1, &Usage::default()).unwrap().into_iter().map(|planned| planned.replicas).collect();
    assert_eq!(targets, vec![vec![4, 2, 3]; 12]);
}

fn in_racks(racks: &str) -> Cluster {
    let mut cluster = without_topics(racks.len() as u32, 2);
    cluster.nodes.values_mut().zip(racks.chars()).for_each(|(node, rack)| node.info.rack = rack.to_string());
    cluster
}

#[test]
fn a_node_that_has_just_joined_leads_only_its_share_of_the_next_topic() {
    let placed = place(&cluster_of(5), 8, 3, &BTreeMap::new()).unwrap();
    assert_eq!(placed.iter().filter(|nodes| nodes[0] == 5).count(), 2, "{placed:?}");
}

#[test]
fn both_other_nodes_take_over_the_partitions_of_one_that_fails() {
    let placed = place(&without_topics(3, 1), 12, 3, &BTreeMap::new()).unwrap();
    for first_two in [[1, 2], [1, 3], [2, 1], [2, 3], [3, 1], [3, 2]] {
        assert_eq!(placed.iter().filter(|nodes| nodes[..2] == first_two).count(), 2, "{placed:?}");
    }
}

#[test]
fn leaders_are_in_their_racks_and_a_witness_gets_no_replica() {
    let mut cluster = in_racks("aabbc");
    cluster.settings.0.insert(REPLICAS_NONE.to_owned(), "5".to_owned());
    let in_rack = |rack: &str| BTreeMap::from([(LEADER_RACKS.to_owned(), rack.to_owned())]);
    let placed = place(&cluster, 8, 4, &in_rack("b")).unwrap();
    assert!(
        placed.iter().all(|nodes| nodes[..2].iter().all(|node| [3, 4].contains(node)) && !nodes.contains(&5))
    );
    assert_eq!(placed.iter().filter(|nodes| nodes[0] == 3).count(), 4);
    create(&mut cluster, placed);
    cluster.topics.get_mut(&1).unwrap().settings.others = in_rack(" a , x");
    for moves in [order_by_racks(&cluster, 1), balanced(&cluster, &Usage::default())] {
        assert!(moves.len() == 8 && moves.iter().all(|one| one.replicas[0] <= 2), "{moves:?}");
    }
}

#[test]
fn a_node_is_not_emptied_into_a_rack_that_leaves_too_few() {
    let mut cluster = in_racks("aaba");
    create(&mut cluster, vec![vec![1, 2, 3]]);
    assert!(empty(&cluster, 3, &Usage::default()).is_ok());
    cluster.topics.get_mut(&1).unwrap().settings.others.insert(MIN_IN_SYNC_RACKS.to_owned(), "2".to_owned());
    assert!(empty(&cluster, 3, &Usage::default()).is_err() && empty(&cluster, 1, &Usage::default()).is_ok());
}

const GIB: u64 = 1 << 30;

/// Six nodes with disks of this size. The first three have all large partitions, and the first one leads the
/// busy ones, although all nodes have the same number of replicas.
fn skewed(disk_bytes: u64) -> (Cluster, Usage) {
    let (mut cluster, mut usage) = (without_topics(6, 2), Usage::default());
    create(
        &mut cluster,
        (0..96).map(|at| (at..at + 3).map(|node| node % 3 + 1 + at % 2 * 3).collect()).collect(),
    );
    usage.disks = (1..=6).map(|node| (node, Disk { size: disk_bytes, ..Disk::default() })).collect();
    for (id, known) in &cluster.partitions {
        let bytes =
            if known.replicas[0] <= 3 { GIB + random_u64() % (3 * GIB) } else { random_u64() % (GIB / 8) };
        let read = if known.replicas[0] == 1 { 4 << 20 } else { 0 };
        usage.weights.insert(*id, Weight { bytes, written: random_u64() % (bytes >> 10), read });
        for node in &known.replicas {
            let disk = usage.disks.get_mut(node).unwrap();
            disk.used += bytes;
            disk.held.insert(*id, bytes);
        }
    }
    weigh(&cluster, &mut usage);
    (cluster, usage)
}

fn make(cluster: &mut Cluster, moves: Vec<Move>) {
    moves
        .into_iter()
        .for_each(|one| cluster.partitions.get_mut(&one.partition).unwrap().replicas = one.replicas);
}

/// The amount of each node, from the first `replicas` of each partition.
fn amounts(cluster: &Cluster, usage: &Usage, replicas: usize, of: fn(&Weight) -> u64) -> [u64; 6] {
    let mut all = [0; 6];
    for (id, known) in &cluster.partitions {
        known.target().take(replicas).for_each(|node| all[node as usize - 1] += of(&usage.weights[id]));
    }
    all
}

#[test]
fn balance_evens_out_bytes_and_load_and_ends() {
    for seed in ringlog_depth::sample(1..=20) {
        Simulation::new(seed).run(async {
            let (mut cluster, mut usage) = skewed(1_000 * GIB);
            assert!(
                usage.is_uneven()
                    && balance(&cluster, &Usage::default()).iter().all(|one| one.replicas.len() == 3)
            );
            let moves = balanced(&cluster, &usage);
            make(&mut cluster, moves);
            for all in [
                amounts(&cluster, &usage, 3, |one| one.bytes),
                amounts(&cluster, &usage, 3, |one| one.written),
                amounts(&cluster, &usage, 1, |one| one.written + one.read),
            ] {
                assert!(all.iter().max().unwrap() * 600 <= all.iter().sum::<u64>() * 115, "{seed}: {all:?}");
            }
            usage
                .weights
                .values_mut()
                .for_each(|weight| weight.written += weight.written * (random_u64() % 5) / 100);
            weigh(&cluster, &mut usage);
            assert!(!usage.is_uneven(), "{seed}: a small change of the load begins no balance");
        });
    }
}

#[test]
fn no_plan_fills_a_disk() {
    Simulation::new(1).run(async {
        let (mut cluster, mut usage) = skewed(200 * GIB);
        let others = 150 * GIB;
        usage.disks.get_mut(&4).unwrap().used += others;
        let moves = balanced(&cluster, &usage);
        make(&mut cluster, moves);
        assert!(amounts(&cluster, &usage, 3, |one| one.bytes)[3] + others <= 170 * GIB);
    });
}

#[test]
fn a_node_is_emptied_into_its_own_rack() {
    let mut cluster = in_racks("abcabc");
    create(&mut cluster, vec![vec![1, 2, 3]; 6]);
    let moves = empty(&cluster, 3, &Usage::default()).unwrap();
    assert_eq!(Vec::from_iter(moves.into_iter().map(|planned| planned.replicas)), [[1, 2, 6]; 6]);
}

#[test]
fn the_rack_of_a_witness_is_no_better_place() {
    let mut cluster = in_racks("aabbw");
    assert!(cluster.is_crowded(&[1, 2, 3]));
    cluster.settings.0.insert(REPLICAS_NONE.to_owned(), "5".to_owned());
    assert!(!cluster.is_crowded(&[1, 2, 3]));
}
