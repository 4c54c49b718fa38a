//! The settings of a node that belongs to a cluster.

use std::time::Duration;

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::units::parse_duration;
use ringlog_replication::leader::MAX_LAG_MS;

use super::error::ConfigError;
use super::node_address::NodeAddress;
use crate::limits::MAX_PLACE_BYTES;

/// How a node finds its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The number of this node, from 1.
    pub node: u32,
    /// The address to listen on for other nodes.
    pub listen: NodeAddress,
    /// How the node finds the other nodes.
    pub begin: Begin,
}

/// How a node with an empty data directory gets into a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Begin {
    /// The node founds a cluster with these nodes. The list has their peer addresses, in the order of their
    /// numbers.
    With(Vec<NodeAddress>),
    /// The node joins the cluster of one of these nodes.
    Join(Vec<NodeAddress>),
}

impl ClusterConfig {
    /// The address of this node for other nodes.
    pub fn peer_address(&self) -> &NodeAddress {
        match &self.begin {
            Begin::With(nodes) => &nodes[self.node as usize - 1],
            Begin::Join(_) => &self.listen,
        }
    }

    /// Checks the settings of a node that joins a cluster.
    ///
    /// # Errors
    /// [`ConfigError::Cluster`] when something is missing.
    pub fn joining(
        nodes: Vec<NodeAddress>,
        node: Option<u32>,
        listen: Option<NodeAddress>,
    ) -> Result<ClusterConfig, ConfigError> {
        let wrong = |why: &str| Err(ConfigError::Cluster(why.to_owned()));
        match (node, listen) {
            (None | Some(0), _) => wrong("give this node a number that no other node has, with --node"),
            (_, None) => wrong("give the address of this node for the other nodes with --peer-listen"),
            (_, Some(listen)) if listen.ip().is_some_and(|ip| ip.is_unspecified()) => {
                wrong("--peer-listen must be an address that the other nodes can reach, not 0.0.0.0")
            }
            (Some(node), Some(listen)) => Ok(ClusterConfig { node, listen, begin: Begin::Join(nodes) }),
        }
    }

    /// Checks the settings. Returns `None` if they name no cluster. `listen` is the node's address in the
    /// list, if it is not set.
    ///
    /// # Errors
    /// [`ConfigError::Cluster`] when the settings contradict each other.
    pub fn new(
        nodes: Vec<NodeAddress>,
        node: Option<u32>,
        listen: Option<NodeAddress>,
    ) -> Result<Option<ClusterConfig>, ConfigError> {
        let wrong = |why: &str| Err(ConfigError::Cluster(why.to_owned()));
        let count = nodes.len();
        let different: std::collections::BTreeSet<_> = nodes.iter().collect_cold();
        match (count, node) {
            (0, None) if listen.is_none() => Ok(None),
            (0, _) => wrong("give the addresses of all nodes with --cluster"),
            (1 | 3 | 5, _) if different.len() < count => wrong("an address is in --cluster twice"),
            (1 | 3 | 5, None) => wrong("say with --node which place in --cluster this node has, from 1"),
            (1 | 3 | 5, Some(node)) => match nodes.get((node as usize).wrapping_sub(1)) {
                Some(own) => {
                    let listen = listen.unwrap_or_else(|| own.clone());
                    Ok(Some(ClusterConfig { node, listen, begin: Begin::With(nodes) }))
                }
                None => wrong(&format!(
                    "--cluster has {count} nodes, and no node {node}; to add a node to a cluster, use --join"
                )),
            },
            _ => wrong(&format!(
                "a cluster begins with 1, 3 or 5 nodes, not {count}: with an even number, one more node must run for each change"
            )),
        }
    }
}

/// Reads the name of a rack or of a machine.
pub(super) fn parse_place(text: &str) -> Result<String, String> {
    match text.trim() {
        name if name.len() <= MAX_PLACE_BYTES && !name.contains(char::is_control) => Ok(name.to_owned()),
        _ => Err(format!(
            "expected a name of at most {MAX_PLACE_BYTES} bytes without control characters, such as `eu-west-1a`"
        )),
    }
}

/// Reads the value of `--replica-stall`.
pub(super) fn parse_replica_stall(text: &str) -> Result<Duration, String> {
    let range = Duration::from_millis(1)..=Duration::from_millis(MAX_LAG_MS);
    if ["off", "false"].iter().any(|word| text.trim().eq_ignore_ascii_case(word)) {
        return Ok(*range.end());
    }
    let within = parse_duration(text).ok().filter(|time| range.contains(time));
    within.ok_or_else(|| "expected a time from 1ms to 2s, such as `20ms`, or `off`".to_owned())
}
