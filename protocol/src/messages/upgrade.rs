//! The releases of a cluster's nodes, and the feature level that they share.

use rkyv::{Archive, Deserialize, Serialize};

/// A request to the leader of the metadata quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Upgrade {
    /// What to do.
    pub action: UpgradeAction,
}

/// What to do about the feature level of the cluster. Each reply describes the state after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum UpgradeAction {
    /// Only describe the feature level.
    Describe,
    /// Raise the feature level now.
    Now,
    /// Do not raise the feature level.
    Hold,
    /// Allow the feature level to rise automatically.
    Allow,
}

/// The reply to `Upgrade`.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct UpgradeReply {
    /// The feature level of the cluster.
    pub level: u8,
    /// Whether an operator holds the feature level.
    pub is_held: bool,
    /// In how many seconds the feature level rises; `None` if something holds it back.
    pub rises_in_s: Option<u32>,
    /// A human-readable message: what prevents a higher feature level, and what to do.
    pub obstacle: String,
    /// All nodes.
    pub nodes: Vec<NodeUpgrade>,
}

/// A node of a cluster that is upgraded.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct NodeUpgrade {
    /// The node's number.
    pub node: u32,
    /// The version of its software; empty if unknown.
    pub software: String,
    /// The newest feature level that the node knows; 0 if unknown.
    pub newest: u8,
    /// The feature level that is stored in the node's data directory; 0 if unknown.
    pub stored: u8,
}
