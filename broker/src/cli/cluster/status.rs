//! The state of a cluster, as a table or JSON.

use std::io::Write;

use ringlog_client::{Admin, ClusterHealth, ClusterInfo, ClusterNode, block_on};
use ringlog_reactor::escape::one_line;
use serde::Serialize;

use super::super::failure::Failure;
use super::super::output::{Output, column_width};
use super::moving::names;

/// Shows the state of the cluster. Fails if it is not healthy.
pub fn show(admin: &Admin, json: bool) -> Result<(), Failure> {
    let cluster = block_on(admin.cluster(None))?;
    let mut output = Output::open()?;
    let health = block_on(admin.health()).map_err(|error| error.to_string());
    let status = Status::of(&cluster).with(health.map(Health::from));
    match json {
        true => output.write_json(&status)?,
        false => output.print(|out| status.write(out))?,
    }
    match status.state {
        State::Healthy => Ok(()),
        State::Degraded => Err(Failure::Told(1)),
        State::NoQuorum => Err(Failure::Told(2)),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Healthy,
    Degraded,
    NoQuorum,
}

#[derive(Serialize)]
struct Status {
    state: State,
    /// The node that leads the metadata quorum.
    controller: Option<u32>,
    voters: Vec<u32>,
    nodes: Vec<NodeStatus>,
    #[serde(flatten)]
    health: Health,
}

/// What the nodes report about themselves, and how many the cluster can lose.
#[derive(Default, Serialize)]
struct Health {
    survives: Option<u32>,
    /// What limits that number, or why it is not known.
    survives_because: String,
    /// `None`: not known.
    symptoms: Option<Vec<Symptom>>,
}

#[derive(Serialize)]
struct Symptom {
    node: u32,
    cause: String,
    fault: bool,
    message: String,
}

impl From<ClusterHealth> for Health {
    fn from(health: ClusterHealth) -> Health {
        let symptom = |one: ringlog_client::Symptom| Symptom {
            node: one.node,
            cause: one.cause,
            fault: one.is_fault,
            message: one.message,
        };
        let symptoms = Some(health.symptoms.into_iter().map(symptom).collect());
        Health { survives: health.survives, survives_because: health.limit, symptoms }
    }
}

impl Health {
    fn write(&self, out: &mut impl Write) -> std::io::Result<()> {
        for Symptom { node, message, .. } in self.symptoms.iter().flatten() {
            writeln!(out, "node {node}: {}", one_line(message))?;
        }
        let because = one_line(&self.survives_because);
        match self.survives {
            Some(0) => writeln!(out, "survives the loss of no node: {because}"),
            Some(1) => writeln!(out, "survives the loss of 1 node: {because}"),
            Some(count) => writeln!(out, "survives the loss of {count} nodes: {because}"),
            None if self.symptoms.is_none() => {
                writeln!(out, "symptoms of the nodes: unknown, because {because}")
            }
            None => Ok(()),
        }
    }
}

/// The state of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum NodeState {
    Running,
    /// It leads only what no other node can lead.
    Drained,
    /// Its disk has no space.
    Full,
    /// It runs, and cannot do a part of its work.
    Sick,
    Away,
    /// The broker that answered does not hear it, and there is no quorum that knows more.
    Unknown,
}

impl NodeState {
    fn word(self) -> &'static str {
        match self {
            NodeState::Running => "running",
            NodeState::Drained => "drained",
            NodeState::Full => "full",
            NodeState::Sick => "sick",
            NodeState::Away => "away",
            NodeState::Unknown => "unknown",
        }
    }
}

#[derive(Serialize)]
struct NodeStatus {
    node: u32,
    state: NodeState,
    running: bool,
    draining: bool,
    disk_full: bool,
    address: String,
    shards: u32,
    generation: u64,
    leads: u32,
    replicas: u32,
    out_of_sync: u32,
}

impl Status {
    fn of(cluster: &ClusterInfo) -> Status {
        // A voter that has never joined is not in the list of the nodes.
        let is_missing = |node: &&u32| cluster.nodes.iter().all(|known| known.node != **node);
        let missing = cluster.voters.iter().filter(is_missing).map(|node| never_seen(*node));
        let mut nodes: Vec<ClusterNode> = cluster.nodes.iter().cloned().chain(missing).collect();
        nodes.sort_unstable_by_key(|node| node.node);
        let is_sound = |node: &ClusterNode| node.is_running && !node.is_disk_full && node.out_of_sync == 0;
        let state = match cluster.controller {
            0 => State::NoQuorum,
            _ if nodes.iter().all(is_sound) => State::Healthy,
            _ => State::Degraded,
        };
        let nodes = nodes.iter().map(|node| NodeStatus {
            node: node.node,
            state: match node {
                _ if !node.is_running && state == State::NoQuorum => NodeState::Unknown,
                _ if !node.is_running => NodeState::Away,
                _ if node.is_disk_full => NodeState::Full,
                _ if node.is_draining => NodeState::Drained,
                _ => NodeState::Running,
            },
            running: node.is_running,
            draining: node.is_draining,
            disk_full: node.is_disk_full,
            address: node.address.clone(),
            shards: node.shards,
            generation: node.generation,
            leads: node.leads,
            replicas: node.replicas,
            out_of_sync: node.out_of_sync,
        });
        let controller = (cluster.controller > 0).then_some(cluster.controller);
        Status {
            state,
            controller,
            voters: cluster.voters.clone(),
            nodes: nodes.collect(),
            health: Health::default(),
        }
    }

    /// Adds the health, or why it is not known.
    fn with(mut self, health: Result<Health, String>) -> Status {
        self.health = health.unwrap_or_else(|why| Health { survives_because: why, ..Health::default() });
        for fault in self.health.symptoms.iter().flatten().filter(|symptom| symptom.fault) {
            let nodes =
                self.nodes.iter_mut().filter(|known| known.node == fault.node && fault.cause != "disk_full");
            nodes.for_each(|known| known.state = NodeState::Sick);
            if self.state == State::Healthy {
                self.state = State::Degraded;
            }
        }
        self
    }

    fn write(&self, out: &mut impl Write) -> std::io::Result<()> {
        let width = column_width("ADDRESS", self.nodes.iter().map(|node| node.address.as_str()));
        writeln!(out, "NODE  STATE    {:width$}  SHARDS  STARTS   LEADS  REPLICAS  OUT OF SYNC", "ADDRESS")?;
        for node in &self.nodes {
            let NodeStatus { node, state, address, shards, generation, leads, replicas, out_of_sync, .. } =
                node;
            // Only the quorum knows who leads, and who is in sync.
            let known = |count: &u32| match self.state {
                State::NoQuorum => "unknown".to_owned(),
                _ => count.to_string(),
            };
            let (state, leads, out_of_sync) = (state.word(), known(leads), known(out_of_sync));
            writeln!(
                out,
                "{node:4}  {state:7}  {address:width$}  {shards:6}  {generation:6}  {leads:>6}  {replicas:8}  {out_of_sync:>11}"
            )?;
        }
        self.health.write(out)?;
        let voters = names(&self.voters);
        match self.controller {
            Some(node) => writeln!(out, "metadata quorum: led by node {node}, voters {voters}"),
            None if self.nodes.iter().any(|node| node.state == NodeState::Sick) => writeln!(
                out,
                "metadata quorum: no leader, so topics and leaders cannot change; a majority of the nodes {voters} must run and be well"
            ),
            None => writeln!(
                out,
                "metadata quorum: no leader, so topics and leaders cannot change; start a majority of the nodes {voters}"
            ),
        }
    }
}

fn never_seen(node: u32) -> ClusterNode {
    ClusterNode {
        node,
        is_running: false,
        is_draining: false,
        is_disk_full: false,
        address: String::new(),
        shards: 0,
        generation: 0,
        leads: 0,
        replicas: 0,
        out_of_sync: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(controller: u32, out_of_sync: u32) -> ClusterInfo {
        let node = ClusterNode { is_running: true, address: "a:7171".into(), out_of_sync, ..never_seen(1) };
        ClusterInfo { controller, voters: vec![1], nodes: vec![node], partitions: Vec::new() }
    }

    #[test]
    fn the_state_is_that_of_the_weakest_part() {
        assert_eq!(Status::of(&cluster(1, 0)).state, State::Healthy);
        assert_eq!(Status::of(&cluster(1, 1)).state, State::Degraded);
        assert_eq!(Status::of(&cluster(0, 1)).state, State::NoQuorum);
    }

    #[test]
    fn a_fault_degrades_the_cluster_and_a_hint_does_not() {
        for (fault, state, word) in [(true, State::Degraded, "sick"), (false, State::Healthy, "running")] {
            let symptom = Symptom { node: 1, cause: "disk".into(), fault, message: "its\x1b disk".into() };
            let health =
                Health { survives: Some(1), survives_because: "so".into(), symptoms: Some(vec![symptom]) };
            let (status, mut shown) = (Status::of(&cluster(1, 0)).with(Ok(health)), Vec::new());
            status.write(&mut shown).unwrap();
            let shown = String::from_utf8(shown).unwrap();
            assert_eq!((status.state, status.nodes[0].state.word()), (state, word));
            assert!(shown.contains("\nnode 1: its") && !shown.contains('\x1b'), "{shown}");
            assert!(shown.contains("\nsurvives the loss of 1 node: so\n"), "{shown}");
        }
    }

    #[test]
    fn a_voter_that_has_never_joined_is_away() {
        let status = Status::of(&ClusterInfo { voters: vec![1, 2], ..cluster(1, 0) });
        let states: Vec<_> = status.nodes.iter().map(|node| (node.node, node.state)).collect();
        assert_eq!(status.state, State::Degraded);
        assert_eq!(states, [(1, NodeState::Running), (2, NodeState::Away)]);
    }

    #[test]
    fn without_a_quorum_a_node_that_is_not_heard_is_unknown() {
        let mut known = cluster(0, 0);
        known.nodes[0].is_running = false;
        let status = Status::of(&known);
        assert_eq!(status.nodes[0].state, NodeState::Unknown);
        let mut shown = Vec::new();
        status.write(&mut shown).unwrap();
        let shown = String::from_utf8(shown).unwrap();
        assert!(shown.lines().nth(1).is_some_and(|line| line.ends_with("unknown")), "{shown}");
    }
}
