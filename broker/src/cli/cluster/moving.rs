//! Moves partitions, and waits until the new replicas are in sync.

use std::thread::sleep;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use ringlog_client::{Admin, ChangeCluster, ClusterInfo, PartitionReplicas, block_on};
use ringlog_reactor::say;

use super::super::failure::Failure;
use super::super::misspelled;
use super::super::output::joined;

/// How often the state of a move is looked up.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Moves all replicas of a node to other nodes.
pub fn empty(admin: &Admin, node: u32) -> Result<(), Failure> {
    repeat(admin, &ChangeCluster::Empty { node })?;
    say!("node {node} has no replicas any more; stop it, and remove it with `ringlog cluster remove {node}`");
    Ok(())
}

/// Moves replicas until all nodes have about the same number.
pub fn balance(admin: &Admin) -> Result<(), Failure> {
    repeat(admin, &ChangeCluster::Balance)?;
    let cluster = block_on(admin.cluster(None))?;
    let left_out = cluster.nodes.iter().filter(|node| !node.is_running || node.is_draining);
    let left_out: Vec<u32> = left_out.map(|node| node.node).collect();
    match left_out.is_empty() {
        true => say!("all nodes have about as many replicas; `ringlog cluster status` shows them"),
        false => say!(
            "the other nodes have about as many replicas; left out, because they are away or drained: {}",
            names(&left_out)
        ),
    }
    Ok(())
}

/// Each request begins more moves, until none is left.
fn repeat(admin: &Admin, change: &ChangeCluster) -> Result<(), Failure> {
    let mut bar = Waiting::new();
    while !bar.is_over(block_on(admin.change_cluster(change.clone()))?) {}
    Ok(())
}

/// Moves the partitions of a topic to these nodes.
pub fn reassign(admin: &Admin, topic: &str, only: Option<u32>, to: &[u32]) -> Result<(), Failure> {
    let partitions = match only {
        Some(partition) => vec![partition],
        None => {
            let found = block_on(admin.topic(topic));
            let topic = found.map_err(|error| misspelled::about(admin, topic, error))?;
            topic.partitions.iter().map(|known| known.partition).collect()
        }
    };
    for &partition in &partitions {
        let change = ChangeCluster::Reassign { topic: topic.to_owned(), partition, nodes: to.to_vec() };
        block_on(admin.change_cluster(change))?;
    }
    let mut bar = Waiting::new();
    loop {
        let cluster = block_on(admin.cluster(Some(topic)))?;
        let first = next_leader(&cluster, to);
        let is_moving = |known: &&PartitionReplicas| {
            let is_led = first.is_none_or(|first| known.leader == first);
            let has_arrived = known.replicas == to && known.in_sync.len() >= to.len() && is_led;
            partitions.contains(&known.partition) && !has_arrived
        };
        let moving: Vec<_> = cluster.partitions.iter().filter(is_moving).collect();
        if let Some(stuck) = moving.iter().find_map(|known| why_stuck(&cluster, known, to)) {
            return Err(Failure::said(stuck));
        }
        if bar.is_over(moving.len() as u32) {
            let which = only.map_or(String::new(), |partition| format!("partition {partition} of "));
            say!("{which}topic {topic} is on nodes {}", names(to));
            return Ok(());
        }
    }
}

/// The first node, which leads at the end of the move. `None` if it is drained or full: then another leads.
fn next_leader(cluster: &ClusterInfo, to: &[u32]) -> Option<u32> {
    let first = cluster.nodes.iter().find(|known| Some(&known.node) == to.first())?;
    (!first.is_draining && !first.is_disk_full).then_some(first.node)
}

/// Why a move does not end by itself.
fn why_stuck(cluster: &ClusterInfo, known: &PartitionReplicas, to: &[u32]) -> Option<String> {
    let partition = known.partition;
    let target: Vec<u32> =
        known.replicas.iter().copied().filter(|node| !known.removing.contains(node)).collect();
    let is_away = |node: &&u32| !cluster.nodes.iter().any(|known| known.node == **node && known.is_running);
    if target != to {
        return Some(format!("another command moves partition {partition} to nodes {}", names(&target)));
    }
    if known.leader == 0 {
        return Some(format!("partition {partition} has no leader; it moves when one of its nodes is back"));
    }
    let away = to.iter().find(is_away)?;
    Some(format!(
        "node {away} does not run; partition {partition} gets its replica there when the node is back"
    ))
}

/// The numbers of nodes, for people.
pub fn names(nodes: &[u32]) -> String {
    joined(nodes, ", ")
}

/// A progress bar on a terminal.
struct Waiting {
    bar: ProgressBar,
    most: u32,
}

impl Waiting {
    fn new() -> Waiting {
        let style =
            ProgressStyle::with_template("{bar:40} {pos}/{len} partitions moved").expect("a template");
        Waiting { bar: ProgressBar::new(0).with_style(style), most: 0 }
    }

    /// Whether nothing is left. Otherwise waits a little.
    fn is_over(&mut self, left: u32) -> bool {
        self.most = self.most.max(left);
        self.bar.set_length(self.most.into());
        self.bar.set_position((self.most - left).into());
        match left {
            0 => self.bar.finish_and_clear(),
            _ => sleep(LOOK_EVERY),
        }
        left == 0
    }
}
