//! Where replicas go when a node is full.

use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::placement::{Move, balance, empty, place};
use ringlog_replication::cluster::state::{Cluster, Node, NodeInfo, TopicSettings};

const FULL: u32 = 4;

/// So many nodes. The first three have a topic with twelve partitions, and the fourth is full.
fn cluster_of(nodes: u32) -> Cluster {
    let mut cluster = Cluster::default();
    for node in 1..=nodes {
        let (listeners, rack) = Default::default();
        let info = NodeInfo { data: node.into(), generation: 1, start_id: 0, listeners, shards: 1, rack };
        let known = Node { info, is_fenced: false, is_draining: false, is_disk_full: node == FULL };
        cluster.nodes.insert(node, known);
    }
    let settings = TopicSettings { min_insync: 2, is_volatile: false, others: [].into() };
    let create = Command::CreateTopic { name: "orders".into(), settings, replicas: vec![vec![1, 2, 3]; 12] };
    cluster.apply(&create).unwrap();
    cluster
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
