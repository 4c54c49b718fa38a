//! A model node: a process, and its replica of each log of the partition.

use std::collections::VecDeque;

use ringlog_replication::leader::Leader;

use super::controller::PartitionState;
use super::replica::{Replica, Role};

/// A message from the metadata quorum to a node.
#[derive(Debug)]
pub enum News {
    State(PartitionState),
    Refused(u64),
}

pub struct Node {
    pub id: u32,
    pub incarnation: u64,
    pub is_up: bool,
    pub down_since_ms: u64,
    /// The disk was replaced, and the node has not been in sync since.
    pub has_lost_disk: bool,
    pub inbox: VecDeque<News>,
    /// One replica for each log. If the node does not know a log yet, its replica is empty and has no role.
    pub replicas: Vec<Replica>,
}

impl Node {
    pub fn new(id: u32, replicas: Vec<Replica>) -> Node {
        let inbox = VecDeque::new();
        Node { id, incarnation: 1, is_up: true, down_since_ms: 0, has_lost_disk: false, inbox, replicas }
    }

    /// The leader of each log, if the node leads.
    pub fn leaders(&mut self) -> Vec<&mut Leader> {
        let roles = self.replicas.iter_mut().map(|replica| &mut replica.role);
        roles.filter_map(|role| if let Role::Leads(leader) = role { Some(leader) } else { None }).collect()
    }
}
