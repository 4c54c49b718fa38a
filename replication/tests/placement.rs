//! Where replicas go: on nodes with many shards, and when a node is full.

use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::placement::{Move, balance, empty, place, place_from};
use ringlog_replication::cluster::state::{Cluster, Node, NodeInfo, PartitionId, TopicSettings};

const FULL: u32 = 4;

/// So many nodes. The first three have a topic with twelve partitions, and the fourth is full.
fn cluster_of(nodes: u32) -> Cluster {
    let mut cluster = without_topics(nodes, 1);
    cluster.nodes.entry(FULL).and_modify(|node| node.is_disk_full = true);
    create(&mut cluster, vec![vec![1, 2, 3]; 12]);
    cluster
}

fn without_topics(nodes: u32, shards: u32) -> Cluster {
    let mut cluster = Cluster::default();
    for node in 1..=nodes {
        let (listeners, rack) = Default::default();
        let info = NodeInfo { data: node.into(), generation: 1, start_id: 0, listeners, shards, rack };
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
                let placed = place(&cluster, partitions, 3).unwrap();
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
        let placed = place(&cluster, 1, 3).unwrap();
        create(&mut cluster, placed);
    }
    for present in 1..36 {
        let replicas = place_from(&cluster, PartitionId { topic: 3, index: present }, 1, 3).unwrap();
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
            for Move { partition, replicas } in balance(&cluster) {
                cluster.apply(&Command::Reassign { partition, replicas }).unwrap();
            }
        }
        assert_eq!(balance(&cluster), []);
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
        assert!(place(&cluster, 12, replicas).unwrap().iter().all(|nodes| !nodes.contains(&FULL)));
    }
    assert!(place(&cluster, 12, 4).unwrap().iter().all(|nodes| nodes[3] == FULL));
    cluster.nodes.values_mut().for_each(|node| node.is_disk_full = true);
    assert!(place(&cluster, 1, 3).is_ok());
}

#[test]
fn no_replica_moves_to_a_full_node() {
    assert!(avoids_full(&empty(&cluster_of(5), 1).unwrap()));
    assert!(avoids_full(&balance(&cluster_of(5))));
    assert!(empty(&cluster_of(4), 1).is_err());
}

#[test]
fn a_move_gets_another_target_if_its_own_is_offline() {
    let mut cluster = cluster_of(5);
    for Move { partition, replicas } in empty(&cluster, 1).unwrap() {
        cluster.apply(&Command::Reassign { partition, replicas }).unwrap();
    }
    cluster.apply(&Command::Fence { node: 5, generation: 1 }).unwrap();
    assert_eq!(empty(&cluster, 1), Ok(Vec::new()), "there is no other one");
    cluster.apply(&Command::DiskFull { node: FULL, generation: 1, is_full: false }).unwrap();
    let targets: Vec<_> = empty(&cluster, 1).unwrap().into_iter().map(|planned| planned.replicas).collect();
    assert_eq!(targets, vec![vec![4, 2, 3]; 12]);
}
