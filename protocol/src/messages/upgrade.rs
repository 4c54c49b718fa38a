//! The releases of a cluster's nodes, and the level that they share.

use rkyv::{Archive, Deserialize, Serialize};

/// For the leader of the metadata quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Upgrade {
    /// What to do.
    pub action: UpgradeAction,
}

/// What to do about the level of the cluster. Each reply describes the state after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum UpgradeAction {
    /// Only describe it.
    Describe,
    /// Raise it now.
    Now,
    /// Do not raise it.
    Hold,
    /// Raise it when it is time.
    Allow,
}

/// The reply to `Upgrade`.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct UpgradeReply {
    /// The level of the cluster.
    pub level: u8,
    /// Whether an operator holds it.
    pub is_held: bool,
    /// In how many seconds it rises; `None` if something holds it back.
    pub rises_in_s: Option<u32>,
    /// What holds it back, and what to do.
    pub obstacle: String,
    /// All nodes.
    pub nodes: Vec<NodeUpgrade>,
}

/// A node of a cluster that is upgraded.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct NodeUpgrade {
    /// Its number.
    pub node: u32,
    /// The version of its software; empty if unknown.
    pub software: String,
    /// The newest level that it knows; 0 if unknown.
    pub newest: u8,
    /// The level that its data folder names; 0 if unknown.
    pub stored: u8,
}
