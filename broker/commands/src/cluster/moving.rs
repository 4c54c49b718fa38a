//! Moves partitions, and waits until the new replicas are in sync.

use std::thread::sleep;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use ringlog_client::{
    Admin, AdminError, ChangeCluster, ClusterInfo, ClusterNode, ClusterOperation, ErrorCode,
    PartitionReplicas, block_on,
};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use crate::failure::Failure;
use crate::misspelled;
use crate::output::{counted, joined};

/// How often the state of a move is looked up.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// If no move has ended for this long, the command prints what it waits for.
const SILENT_FOR: Duration = Duration::from_secs(3);
/// How often a request is sent if its outcome is unknown. Such requests can be repeated.
const ATTEMPTS: usize = 3;

/// Moves all replicas of a node to other nodes.
pub fn empty(admin: &Admin, node: u32) -> Result<(), Failure> {
    repeat(admin, &ChangeCluster::Empty { node }, |known| known.leaving.contains_key(&node))?;
    wait_until_empty(admin, node, false)
}

/// Moves all replicas of a node to one other node.
pub fn replace(admin: &Admin, node: u32, by: u32) -> Result<(), Failure> {
    block_on(admin.replace_node(node, by))?;
    wait_until_empty(admin, node, true)
}

/// Waits until a node has no replicas. An obstacle ends the command, unless `is_patient` is set. The cluster
/// continues the moves in both cases.
fn wait_until_empty(admin: &Admin, node: u32, is_patient: bool) -> Result<(), Failure> {
    let (mut bar, mut said) = (Waiting::new(), None);
    loop {
        // The goal is read first: it ends after the last replica has gone.
        let goal = block_on(admin.operation()).map(|mut known| known.leaving.remove(&node));
        let nodes = block_on(admin.cluster(None))?.nodes;
        let left = nodes.iter().find(|known| known.node == node).map_or(0, |known| known.replicas);
        match goal {
            _ if left == 0 => {}
            Ok(None) => return Err(Failure::said(format!("the emptying of node {node} was cancelled"))),
            Ok(Some(Some(why))) if !is_patient => return Err(Failure::said(why)),
            Ok(Some(obstacle)) if obstacle != said => {
                obstacle.iter().for_each(|why| bar.bar.suspend(|| say!("ringlog: waiting, because {why}")));
                said = obstacle;
            }
            // The quorum may have no leader for a moment.
            Ok(Some(_)) | Err(_) => {}
        }
        if bar.is_over(admin, left) {
            break;
        }
    }
    say!("node {node} has no replicas any more; stop it, and remove it with `ringlog cluster remove {node}`");
    if block_on(admin.cluster(None)).is_ok_and(|cluster| cluster.voters.contains(&node)) {
        say!(
            "it votes until it is removed, so stop and remove one node at a time; `ringlog cluster may-stop {node}` checks that"
        );
    }
    Ok(())
}

/// Moves replicas until the cluster is balanced.
pub fn balance(admin: &Admin) -> Result<(), Failure> {
    if repeat(admin, &ChangeCluster::Balance, |known| known.is_balancing)? {
        wait_until_balanced(admin)?;
    }
    let cluster = block_on(admin.cluster(None))?;
    let left_out =
        cluster.nodes.iter().filter(|node| !node.is_running || node.is_draining || node.is_disk_full);
    let left_out: Vec<u32> = left_out.map(|node| node.node).collect();
    match left_out.is_empty() {
        true => say!("all nodes have about as many replicas; `ringlog cluster status` shows them"),
        false => say!(
            "the other nodes have about as many replicas; left out, because they are away, full or drained: {}",
            names(&left_out)
        ),
    }
    let leads = cluster.nodes.iter().filter(|node| !left_out.contains(&node.node)).map(|node| node.leads);
    if let (Some(fewest), Some(most)) = (leads.clone().min(), leads.max())
        && most > 2 * fewest + 1
    {
        say!(
            "they lead from {fewest} to {most} partitions; a node that has just started gets its partitions back by itself"
        );
    }
    Ok(())
}

fn wait_until_balanced(admin: &Admin) -> Result<(), Failure> {
    let mut bar = Waiting::new();
    loop {
        let left = match block_on(admin.operation()) {
            Ok(known) if known.is_balancing => known.moves.len().max(1) as u32,
            Ok(known) if known.is_balance_cancelled => {
                return Err(Failure::said(
                    "the balance was cancelled; `ringlog cluster balance --plan` shows what is left",
                ));
            }
            Ok(_) => 0,
            // The quorum may have no leader for a moment. This request fails only if no broker answers.
            Err(_) => block_on(admin.cluster(None)).map(|_| 1)?,
        };
        if bar.is_over(admin, left) {
            return Ok(());
        }
    }
}

/// Repeats the request, which begins more moves each time, until no move is left. Returns true as soon as the
/// cluster has stored the goal and continues by itself: a further request could set the goal again after an
/// operator has cancelled it.
fn repeat(
    admin: &Admin,
    change: &ChangeCluster,
    has_goal: impl Fn(&ClusterOperation) -> bool,
) -> Result<bool, Failure> {
    let mut bar = Waiting::new();
    loop {
        let left = request(admin, change)?;
        if left > 0 && block_on(admin.operation()).is_ok_and(|known| has_goal(&known)) {
            bar.bar.finish_and_clear();
            return Ok(true);
        }
        if bar.is_over(admin, left) {
            return Ok(false);
        }
    }
}

/// Sends a change. If the broker or the leader of the quorum fails meanwhile, the next one gets it.
fn request(admin: &Admin, change: &ChangeCluster) -> Result<u32, AdminError> {
    for _ in 1..ATTEMPTS {
        match block_on(admin.change_cluster(change.clone())) {
            Err(AdminError::OutcomeUnknown) => {}
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::Undecided => {}
            answer => return answer,
        }
    }
    block_on(admin.change_cluster(change.clone()))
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
        request(admin, &change)?;
    }
    let mut bar = Waiting::new();
    loop {
        let cluster = block_on(admin.cluster(Some(topic)))?;
        let first = next_leader(&cluster, to);
        // The cluster adds replicas to an internal topic that has too few.
        let has_grown = |known: &PartitionReplicas| {
            is_internal(topic)
                && known.replicas.starts_with(to)
                && known.removing.is_empty()
                && known.replicas != to
        };
        if cluster.partitions.iter().filter(|known| partitions.contains(&known.partition)).all(has_grown) {
            say!("topic {topic} belongs to the broker, which adds replicas to those on nodes {}", names(to));
            return Ok(());
        }
        let is_moving = |known: &&PartitionReplicas| {
            let is_led = first.is_none_or(|first| known.leader == first);
            let has_arrived = known.replicas == to && known.in_sync.len() >= to.len() && is_led;
            partitions.contains(&known.partition) && !has_arrived && !has_grown(known)
        };
        let moving: Vec<_> = cluster.partitions.iter().filter(is_moving).collect();
        if let Some(stuck) = moving.iter().find_map(|known| why_stuck(&cluster, known, to)) {
            return Err(Failure::said(stuck));
        }
        if bar.is_over(admin, moving.len() as u32) {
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

/// The numbers of nodes, as text for a message.
pub fn names(nodes: &[u32]) -> String {
    joined(nodes, ", ")
}

/// A progress bar on a terminal.
struct Waiting {
    bar: ProgressBar,
    most: u32,
    /// How many partitions were left at the last check, and since when.
    left: (u32, Instant),
    /// The message that was printed last, and which nodes ran then.
    said: (String, Vec<bool>),
}

impl Waiting {
    fn new() -> Waiting {
        let style =
            ProgressStyle::with_template("{bar:40} {pos}/{len} partitions moved").expect("a template");
        Waiting {
            bar: ProgressBar::new(0).with_style(style),
            most: 0,
            left: (0, Instant::now()),
            said: Default::default(),
        }
    }

    /// Whether nothing is left. Otherwise waits a little.
    fn is_over(&mut self, admin: &Admin, left: u32) -> bool {
        self.most = self.most.max(left);
        self.bar.set_length(self.most.into());
        self.bar.set_position((self.most - left).into());
        if left != self.left.0 {
            self.left = (left, Instant::now());
        } else if left > 0 && self.left.1.elapsed() >= SILENT_FOR {
            self.explain(admin);
        }
        match left {
            0 => self.bar.finish_and_clear(),
            _ => sleep(LOOK_EVERY),
        }
        left == 0
    }

    /// Prints what the moves wait for, unless the last message was the same.
    fn explain(&mut self, admin: &Admin) {
        self.left.1 = Instant::now();
        let Ok(cluster) = block_on(admin.cluster(None)) else { return };
        let mut causes = causes(&cluster);
        // An earlier release, or a user without the permission, gets no symptoms.
        let symptoms = block_on(admin.health()).map(|health| health.symptoms).unwrap_or_default();
        let faults = symptoms.into_iter().filter(|symptom| symptom.is_fault);
        causes.extend(faults.map(|fault| format!("node {}: {}", fault.node, one_line(&fault.message))));
        // The numbers in a symptom, such as its age, change at each check.
        let message = causes.concat().replace(|letter: char| letter.is_ascii_digit(), "");
        let said = (message, cluster.nodes.iter().map(|node| node.is_running).collect());
        if !causes.is_empty() && said != self.said {
            let left = counted(self.left.0 as usize, "partition");
            self.bar.suspend(|| say!("ringlog: waiting for {left}: {}", causes.join("; ")));
            self.said = said;
        }
    }
}

/// Why replicas are not in sync, for each node that has such replicas.
fn causes(cluster: &ClusterInfo) -> Vec<String> {
    if cluster.controller == 0 {
        return vec!["the metadata quorum has no leader: start a majority of the nodes".to_owned()];
    }
    let cause = |&ClusterNode { node, is_running, is_disk_full, .. }| match (is_running, is_disk_full) {
        (false, _) => format!("node {node} is offline: start it, or run `ringlog cluster empty {node}`"),
        (true, true) => {
            format!("node {node} is full: free space there, or run `ringlog cluster empty {node}`")
        }
        (true, false) => format!("node {node} copies records"),
    };
    // A node that is being emptied has nothing to copy.
    let is_awaited = |node: &&ClusterNode| node.out_of_sync > 0 && (node.is_running || !node.is_draining);
    cluster.nodes.iter().filter(is_awaited).map(cause).collect()
}
