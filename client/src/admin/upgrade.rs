//! The releases of a cluster's nodes, and the feature level that they share.

use std::time::Duration;

use ringlog_protocol::messages::{self, UpgradeReply};

/// What to do about the feature level of a cluster. The feature level decides what the nodes may write, so it
/// rises only after all of them were upgraded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UpgradeAction {
    /// Only describe the feature level.
    Describe,
    /// Raise the feature level now. Then no node can go back to the earlier release.
    Now,
    /// Do not raise the feature level.
    Hold,
    /// Raise the feature level an hour after the last node was upgraded. This is the default.
    Allow,
}

/// The releases of a cluster's nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UpgradeInfo {
    /// The feature level of the cluster.
    pub level: u8,
    /// Whether an operator has stopped the feature level from rising.
    pub is_held: bool,
    /// The time until the feature level rises; `None` if something prevents that.
    pub rises_in: Option<Duration>,
    /// What prevents the feature level from rising, and what to do.
    pub obstacle: Option<String>,
    /// All nodes.
    pub nodes: Vec<NodeRelease>,
}

/// The release of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeRelease {
    /// The node's number.
    pub node: u32,
    /// The version of the node's software, if it is known.
    pub software: Option<String>,
    /// The newest feature level that the node knows, if that is known.
    pub newest_level: Option<u8>,
    /// The feature level in the node's data directory, if it is known. Earlier versions refuse the directory.
    pub folder_level: Option<u8>,
}

impl From<UpgradeAction> for messages::UpgradeAction {
    fn from(action: UpgradeAction) -> Self {
        match action {
            UpgradeAction::Describe => Self::Describe,
            UpgradeAction::Now => Self::Now,
            UpgradeAction::Hold => Self::Hold,
            UpgradeAction::Allow => Self::Allow,
        }
    }
}

impl From<UpgradeReply> for UpgradeInfo {
    fn from(reply: UpgradeReply) -> Self {
        let node = |known: messages::NodeUpgrade| NodeRelease {
            node: known.node,
            software: Some(known.software).filter(|software| !software.is_empty()),
            newest_level: Some(known.newest).filter(|level| *level > 0),
            folder_level: Some(known.stored).filter(|level| *level > 0),
        };
        UpgradeInfo {
            level: reply.level,
            is_held: reply.is_held,
            rises_in: reply.rises_in_s.map(|seconds| Duration::from_secs(seconds.into())),
            obstacle: Some(reply.obstacle).filter(|obstacle| !obstacle.is_empty()),
            nodes: reply.nodes.into_iter().map(node).collect(),
        }
    }
}
