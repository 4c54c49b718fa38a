//! The state of a cluster and of its nodes.

use std::collections::BTreeMap;

use ringlog_client::{Admin, AdminError, ClusterHealth, ClusterInfo, ClusterNode};
use ringlog_reactor::cold::ColdSort;
use serde::Serialize;

/// The state of the cluster. If its health is not known, the result has the reason.
pub async fn status(admin: &Admin) -> Result<Status, AdminError> {
    let cluster = admin.cluster(None).await?;
    let health = admin.health().await.map_err(|error| error.to_string());
    // The request `operation` needs the same permission, and a quorum.
    let is_known = health.as_ref().is_ok_and(|health| health.survives.is_some());
    let mut status = Status::of(&cluster).with(health.map(Health::from));
    if is_known && let Ok(mut operation) = admin.operation().await {
        for node in &mut status.nodes {
            (node.rack, node.machine) =
                (operation.racks.remove(&node.node), operation.machines.remove(&node.node));
        }
        (status.crowded, status.settings) = (operation.crowded, operation.settings);
    }
    Ok(status)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Healthy,
    Degraded,
    NoQuorum,
}

#[derive(Serialize)]
pub struct Status {
    pub state: State,
    /// The node that leads the metadata quorum.
    pub controller: Option<u32>,
    pub voters: Vec<u32>,
    pub nodes: Vec<NodeStatus>,
    /// The partitions whose replicas share a machine or a rack, although they need not.
    pub crowded: u32,
    /// The settings of the cluster that are set.
    pub settings: BTreeMap<String, String>,
    #[serde(flatten)]
    pub health: Health,
}

/// What the nodes report about themselves, and how many the cluster can lose.
#[derive(Default, Serialize)]
pub struct Health {
    pub survives: Option<u32>,
    /// What limits `survives`, or why it is not known.
    pub survives_because: String,
    /// The symptoms of the nodes. `None`: not known.
    pub symptoms: Option<Vec<Symptom>>,
}

#[derive(Serialize)]
pub struct Symptom {
    pub node: u32,
    pub cause: String,
    pub fault: bool,
    pub message: String,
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

/// The state of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    Running,
    /// The node leads only the partitions that no other node can lead.
    Drained,
    /// The node's disk has no space.
    Full,
    /// The node runs, but cannot do a part of its work.
    Sick,
    Away,
    /// The broker that answered does not hear the node, and there is no quorum that knows more.
    Unknown,
}

impl NodeState {
    pub fn word(self) -> &'static str {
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
pub struct NodeStatus {
    pub node: u32,
    pub state: NodeState,
    pub running: bool,
    pub draining: bool,
    pub disk_full: bool,
    pub address: String,
    pub shards: u32,
    pub generation: u64,
    pub leads: u32,
    pub replicas: u32,
    pub out_of_sync: u32,
    pub rack: Option<String>,
    pub machine: Option<String>,
}

impl Status {
    /// The state without the health.
    pub fn of(cluster: &ClusterInfo) -> Status {
        // A voter that has never joined is not in the list of the nodes.
        let is_missing = |node: &&u32| cluster.nodes.iter().all(|known| known.node != **node);
        let missing = cluster.voters.iter().filter(is_missing).map(|node| never_seen(*node));
        let mut nodes: Vec<ClusterNode> = cluster.nodes.iter().cloned().chain(missing).collect();
        nodes.sort_cold_by_key(|node| node.node);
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
            rack: None,
            machine: None,
        });
        let controller = (cluster.controller > 0).then_some(cluster.controller);
        Status {
            state,
            controller,
            voters: cluster.voters.clone(),
            nodes: nodes.collect(),
            crowded: 0,
            settings: BTreeMap::new(),
            health: Health::default(),
        }
    }

    /// Adds the health, or why it is not known.
    pub fn with(mut self, health: Result<Health, String>) -> Status {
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
            let symptom = Symptom { node: 1, cause: "disk".into(), fault, message: "its disk".into() };
            let health =
                Health { survives: Some(1), survives_because: "so".into(), symptoms: Some(vec![symptom]) };
            let status = Status::of(&cluster(1, 0)).with(Ok(health));
            assert_eq!((status.state, status.nodes[0].state.word()), (state, word));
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
    }
}
