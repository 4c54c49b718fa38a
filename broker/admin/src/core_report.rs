//! The copies of its state that a core makes for the admin port. All functions here run on that core.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::health::Cause;
use ringlog_broker_base::limits::MAX_CONSOLE_MOVES;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::meters::{Listener, Requests, Traffic, Transferred};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::counts::Counts;
use ringlog_broker_cluster::replica::replicas::Changes;
use ringlog_broker_cluster::replica::report::FollowerLag;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::shard::clients::Clients;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_http::figures::Move;
use ringlog_broker_offsite::mirrors::progress::Progress;
use ringlog_broker_offsite::mirrors::registry::Mirrors;
use ringlog_broker_offsite::remote::registry::{Figures, Remote};
use ringlog_reactor::{Activity, Instant, Latencies, activity, fs, now};
use ringlog_replication::cluster::state::Partition;
use ringlog_replication::notice::{Severity, Symptom};
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::{Health, PartitionId, Role, StoreStats};

use super::pace::Pace;
use super::queues::{self, QueueName, QueueSum};

/// The counters of a core.
pub struct CoreReport {
    pub at: Instant,
    pub activity: Activity,
    pub store: StoreStats,
    pub health: Health,
    pub commits: Latencies,
    /// The age of the oldest file operation that has not ended.
    pub oldest_operation: Duration,
    pub journal_used: f64,
    pub log_memory_limit: u64,
    /// The latencies of acknowledgements with the ack levels `memory` and `disk`.
    pub acks: [Latencies; 2],
    pub requests: [Vec<Requests>; Listener::COUNT],
    pub clients: Vec<ClientReport>,
    /// The bytes that all clients have transferred since the start, for each listener.
    pub transferred: [Transferred; Listener::COUNT],
    pub security: Counts,
    pub traffic: BTreeMap<u64, Traffic>,
    pub logs: Logs,
    pub queues: BTreeMap<QueueName, QueueSum>,
    /// The records that wait for their due time, by topic.
    pub scheduled: BTreeMap<String, u64>,
    pub mirrors: Vec<Progress>,
    /// `None` without an object store.
    pub remote: Option<Figures>,
    pub changes: Changes,
    /// The peer of each connection to another node.
    pub peer_connections: Vec<NodeId>,
}

/// A connected client.
pub struct ClientReport {
    pub listener: Listener,
    pub address: SocketAddr,
    pub caller: Arc<Caller>,
    pub transferred: Transferred,
}

/// Sums over the partitions of a core.
#[derive(Default)]
pub struct Logs {
    pub quarantined: u64,
    /// The ids of the topics with a quarantined partition.
    pub quarantined_topics: BTreeSet<u64>,
    /// The size of the logs, by topic id.
    pub bytes: BTreeMap<u64, u64>,
    pub followers: BTreeMap<NodeId, FollowerLag>,
}

/// One partition on this node.
pub struct PartitionReport {
    pub id: PartitionId,
    pub is_leader: bool,
    pub start: i64,
    pub high_watermark: i64,
    pub bytes: u64,
}

/// The cluster, as the controller's core knows it. A node without a cluster is a cluster of one.
#[derive(Default)]
pub struct ClusterReport {
    pub node: NodeId,
    pub topics: BTreeMap<u64, Arc<Topic>>,
    pub without_leader: u64,
    pub under_replicated: u64,
    pub under_min_insync: u64,
    /// The partitions whose replicas share a machine or a rack, although they need not.
    pub crowded: u64,
    /// The rack and the machine of this node.
    pub place: Option<(String, String)>,
    /// The number of replicas that are moving to each node.
    pub arriving: BTreeMap<NodeId, u64>,
    /// The number of partitions that are moving, and the first of these moves.
    pub moves: (u64, Vec<Move>),
    pub active_nodes: u64,
    /// The nodes that are not active. If the quorum has no leader: those that are silent or down.
    pub fenced: Vec<NodeId>,
    /// What the nodes report about themselves.
    pub symptoms: BTreeMap<NodeId, Vec<Symptom>>,
    pub side_files: Option<usize>,
    /// Whether the quorum has a leader. Without one, the counts of partitions may be outdated.
    pub has_leader: bool,
    pub is_leader: bool,
    /// The quorum would lose its majority if this node stopped now. False if it always needs this node.
    pub is_needed: bool,
    /// While this node waits to join: which voters are missing, and why.
    pub missing_voters: Option<String>,
}

impl ClusterReport {
    fn add_move(&mut self, topic: u64, partition: u32, state: &Partition) {
        if !state.is_moving() {
            return;
        }
        self.moves.0 += 1;
        let Some(topic) = self.topics.get(&topic).filter(|_| self.moves.1.len() < MAX_CONSOLE_MOVES) else {
            return;
        };
        let replicas = || state.replicas.iter().copied();
        self.moves.1.push(Move {
            topic: topic.name.to_string(),
            partition,
            from: replicas().filter(|node| !state.adding.contains(node)).collect(),
            to: replicas().filter(|node| !state.removing.contains(node)).collect(),
            awaited: state.adding.iter().copied().filter(|node| !state.isr.contains(node)).collect(),
        });
    }

    /// The symptoms that keep a node from a part of its work.
    pub fn faults(&self) -> impl Iterator<Item = (NodeId, &Symptom)> {
        let all = self.symptoms.iter().flat_map(|(node, all)| all.iter().map(|symptom| (*node, symptom)));
        all.filter(|(_, symptom)| symptom.severity >= Severity::Fault)
    }
}

/// Why this core cannot serve clients, if it cannot.
pub async fn why_not_serving(shard: Rc<Shard>) -> Option<String> {
    if let Health::Failed(reason) = shard.store().health() {
        return Some(format!("the storage of core {} has failed: {reason}", shard.index()));
    }
    // The clients of a replaced cluster belong to its successor.
    let is_fatal = |one: &&Symptom| one.severity == Severity::Down || one.cause == Cause::Replaced.word();
    if let Some(worst) = shard.health().own().iter().find(is_fatal) {
        return Some(format!("node {}: {}", shard.node().number, worst.words));
    }
    if shard.replicas().is_some_and(|replicas| !replicas.has_contact()) {
        return Some("this node hears no leader of the metadata quorum".to_owned());
    }
    let is_fenced = shard.quorum().is_some_and(|quorum| !quorum.cluster().is_active(shard.node().number));
    is_fenced.then(|| "the cluster counts this node as down".to_owned())
}

/// The counters of this core.
pub async fn of_core(clients: Rc<Clients>) -> CoreReport {
    let (shard, mut pace) = (clients.shard(), Pace::new());
    let (logs, queues) = (logs(shard, &mut pace).await, queues::of_shard(shard, &mut pace).await);
    // A client that disconnects during this loop is counted either as connected or as departed.
    let (connected, mut transferred, mut reports) = (clients.connected(), clients.departed(), Vec::new());
    for client in connected {
        let (listener, stream) = (client.listener(), client.stream());
        transferred[listener.index()] += stream.transferred();
        let (address, caller) = (stream.peer_addr(), client.caller());
        reports.push(ClientReport { listener, address, caller, transferred: stream.transferred() });
        pace.step().await;
    }
    let (store, meters, replicas) = (shard.store(), shard.meters(), shard.replicas());
    CoreReport {
        at: now(),
        activity: activity(),
        store: store.stats(),
        health: store.health(),
        commits: store.commit_latencies(),
        oldest_operation: fs::oldest_in_flight().operation.map(|began| now() - began).unwrap_or_default(),
        journal_used: store.journal_used(),
        log_memory_limit: store.log_memory_limit(),
        acks: meters.acks(),
        requests: Listener::all().map(|listener| meters.requests(listener)),
        clients: reports,
        transferred,
        security: shard.security().counts.borrow().clone(),
        traffic: meters.traffic(),
        logs,
        queues,
        scheduled: queues::scheduled(shard),
        mirrors: shard.service::<Mirrors>().map(|mirrors| mirrors.progress()).unwrap_or_default(),
        remote: shard.service::<Remote>().and_then(|remote| remote.figures()),
        changes: replicas.map(|replicas| replicas.changes()).unwrap_or_default(),
        peer_connections: replicas.map(|replicas| replicas.connections()).unwrap_or_default(),
    }
}

async fn logs(shard: &Shard, pace: &mut Pace) -> Logs {
    let (mut logs, mut last) = (Logs::default(), None);
    while let Some(partition) = shard.store().partition_after(last) {
        last = Some(partition.id());
        logs.quarantined += u64::from(partition.quarantined().is_some());
        logs.quarantined_topics.extend(partition.quarantined().map(|_| partition.id().topic));
        *logs.bytes.entry(partition.id().topic).or_default() += partition.stored_bytes();
        shard.replicas().inspect(|replicas| replicas.add_follower_lags(&partition, &mut logs.followers));
        pace.step().await;
    }
    logs
}

/// A report for each partition of this core.
pub async fn of_partitions(shard: Rc<Shard>) -> Vec<PartitionReport> {
    let (mut all, mut pace) = (Vec::<PartitionReport>::new(), Pace::new());
    while let Some(partition) = shard.store().partition_after(all.last().map(|last| last.id)) {
        all.push(PartitionReport {
            id: partition.id(),
            is_leader: partition.role() != Role::Follows,
            start: partition.start_offset(),
            high_watermark: partition.high_watermark(),
            bytes: partition.stored_bytes(),
        });
        pace.step().await;
    }
    all.retain(|log| log.id.is_records());
    all
}

/// Describes the cluster. It runs only on the controller's core.
pub async fn of_cluster(home: Rc<Shard>) -> ClusterReport {
    let (node, mut pace) = (home.node().number, Pace::new());
    let topics: Vec<_> = home.topics().borrow().iter().cloned().collect();
    let mut report = ClusterReport {
        node,
        symptoms: home.health().all(),
        side_files: home.health().side_files.get(),
        ..ClusterReport::default()
    };
    for topic in topics {
        report.topics.insert(topic.id, topic);
        pace.step().await;
    }
    let Some(replicas) = home.replicas() else {
        return ClusterReport { active_nodes: 1, has_leader: true, is_leader: true, ..report };
    };
    let Some(quorum) = home.quorum() else { return report };
    let (mut from, has_places) = (Bound::Unbounded, quorum.cluster().has_places());
    loop {
        {
            let cluster = quorum.cluster();
            let Some((id, partition)) = cluster.partitions.range((from, Bound::Unbounded)).next() else {
                break;
            };
            from = Bound::Excluded(*id);
            // As in Kafka, new replicas of a move do not count.
            let wanted = partition.replicas.len() - partition.adding.len();
            report.without_leader += u64::from(partition.leader.is_none());
            report.under_replicated += u64::from(partition.isr.len() < wanted);
            report.under_min_insync += u64::from(!cluster.is_committing(*id, partition));
            report.crowded +=
                u64::from(has_places && cluster.is_crowded(&Vec::from_iter(partition.target())));
            partition.adding.iter().for_each(|node| *report.arriving.entry(*node).or_default() += 1);
            report.add_move(id.topic, id.index, partition);
        }
        pace.step().await;
    }
    let cluster = quorum.cluster();
    let leader = quorum.leader().1.filter(|_| replicas.has_contact() && quorum.has_joined());
    report.place = cluster
        .nodes
        .get(&node)
        .map(|known| (known.info.place().rack.to_owned(), known.info.place().machine.to_owned()));
    report.missing_voters = (!quorum.has_joined()).then(|| quorum.missing_voters());
    let runs = |node: NodeId| {
        if leader.is_some() {
            cluster.is_active(node)
        } else {
            quorum.hears(node) && !home.health().is_down(node)
        }
    };
    report.fenced = cluster.nodes.keys().copied().filter(|node| !runs(*node)).collect();
    report.active_nodes = (cluster.nodes.len() - report.fenced.len()) as u64;
    let is_needed = leader.is_some() && quorum.needs_me();
    ClusterReport { has_leader: leader.is_some(), is_needed, is_leader: leader == Some(node), ..report }
}

/// Describes the cluster after this node has applied all that the quorum has committed.
pub async fn of_current_cluster(home: Rc<Shard>) -> ClusterReport {
    let is_current = match home.quorum() {
        Some(quorum) => quorum.catch_up().await,
        None => true,
    };
    let report = of_cluster(home).await;
    ClusterReport { has_leader: report.has_leader && is_current, ..report }
}
