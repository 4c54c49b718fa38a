//! A model of the metadata quorum for one partition: registrations, fencing, in-sync sets and elections. It
//! receives requests in any order, and some of them twice.

use ringlog_reactor::marks::mutant;
use ringlog_replication::isr::{InSyncState, Member, Proposal};
use ringlog_replication::messages::Level;
use ringlog_replication::minimum::Minimum;

use super::dice::Dice;

#[derive(Debug, Clone, Copy, Default)]
struct Node {
    /// The incarnation of the node's last registration; 0 before the first one.
    incarnation: u64,
    is_fenced: bool,
}

/// The state of the partition that is sent to the nodes.
#[derive(Debug, Clone)]
pub struct PartitionState {
    pub leader: Option<u32>,
    pub leader_epoch: i32,
    pub in_sync: InSyncState,
    /// In a topic with ack level `memory`: the epoch of the last leader that was elected after it had
    /// crashed. Records that were only in its memory may be lost.
    pub lossy_epoch: i32,
    /// How many logs the partition has. The number only grows.
    pub logs: usize,
}

#[derive(Debug)]
pub struct Controller {
    level: Level,
    minimum: Minimum,
    nodes: Vec<Node>,
    pub state: PartitionState,
    /// The eligible replicas. They left the in-sync set when it was too small to commit anything, so they
    /// have all committed records.
    pub eligible: Vec<u32>,
    /// Eligible replicas of a topic with ack level `memory` that have crashed since. They have the records
    /// that were acknowledged at `disk`. One of them leads if no other replica has more (KIP-966: last known
    /// ELR).
    crashed: Vec<u32>,
}

/// Which acknowledged records a node still has when it leaves the in-sync set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keeps {
    All,
    Durable,
    Nothing,
}

impl Controller {
    /// Starts with all nodes registered with incarnation 1, and in sync.
    pub fn new(level: Level, minimum: Minimum, nodes: u32) -> Controller {
        let members = (0..nodes).map(|node| Member { node, incarnation: 1 }).collect();
        let in_sync = InSyncState { version: 1, members };
        Controller {
            level,
            minimum,
            nodes: (0..nodes).map(|_| Node { incarnation: 1, is_fenced: false }).collect(),
            state: PartitionState { leader: Some(0), leader_epoch: 100, in_sync, lossy_epoch: 0, logs: 1 },
            eligible: Vec::new(),
            crashed: Vec::new(),
        }
    }

    fn node(&mut self, node: u32) -> &mut Node {
        &mut self.nodes[usize::try_from(node).expect("a small number")]
    }

    pub fn is_in_sync(&self, node: u32) -> bool {
        self.state.in_sync.members.iter().any(|member| member.node == node)
    }

    pub fn is_registered(&self, node: u32, incarnation: u64) -> bool {
        self.nodes[usize::try_from(node).expect("a small number")].incarnation == incarnation
    }

    /// A node has started. `lost`: it has a new disk.
    pub fn register(&mut self, node: u32, incarnation: u64, lost: bool, dice: &mut Dice) -> bool {
        if incarnation <= self.node(node).incarnation {
            return false;
        }
        *self.node(node) = Node { incarnation, is_fenced: false };
        let keeps = match self.level {
            _ if mutant("elr-kept-after-damage") => Keeps::All,
            _ if lost => Keeps::Nothing,
            Level::Disk => Keeps::All,
            Level::Memory => Keeps::Durable,
        };
        if self.eligible.contains(&node) && keeps != Keeps::All {
            self.eligible.retain(|other| *other != node);
            self.retire(&[node], keeps);
        }
        if lost {
            self.crashed.retain(|other| *other != node);
        }
        self.remove(node, keeps);
        self.elect(dice);
        true
    }

    /// Fences a node that is unreachable, or seems to be.
    pub fn fence(&mut self, node: u32, dice: &mut Dice) {
        self.node(node).is_fenced = true;
        self.remove(node, Keeps::All);
        self.elect(dice);
    }

    /// A registered node can be reached again.
    pub fn unfence(&mut self, node: u32, incarnation: u64, dice: &mut Dice) {
        let known = self.node(node);
        if known.incarnation == incarnation && known.is_fenced {
            known.is_fenced = false;
            self.elect(dice);
        }
    }

    /// Handles a proposal. Returns whether it is accepted.
    pub fn propose(&mut self, proposal: Proposal) -> bool {
        let Proposal { leader_epoch, state: InSyncState { version, members } } = proposal;
        let is_current = leader_epoch == self.state.leader_epoch && version == self.state.in_sync.version;
        let is_sound = |member: &Member| {
            let known = self.nodes[usize::try_from(member.node).expect("a small number")];
            known.incarnation == member.incarnation && !known.is_fenced
        };
        if self.state.leader.is_none() || !is_current || !members.iter().all(is_sound) {
            return false;
        }
        let left = |member: &&Member| !members.contains(member);
        let gone: Vec<u32> = self.state.in_sync.members.iter().filter(left).map(|left| left.node).collect();
        self.state.in_sync.members = members;
        self.state.in_sync.version += 1;
        let is_out = |node: &u32| self.state.in_sync.members.iter().all(|member| member.node != *node);
        self.eligible.retain(is_out);
        self.crashed.retain(is_out);
        self.retire(&gone, Keeps::All);
        true
    }

    /// Removes a node from the in-sync set.
    fn remove(&mut self, node: u32, keeps: Keeps) {
        if self.is_in_sync(node) {
            self.state.in_sync.members.retain(|member| member.node != node);
            self.state.in_sync.version += 1;
            self.retire(&[node], keeps);
        }
    }

    fn retire(&mut self, gone: &[u32], keeps: Keeps) {
        if self.minimum.is_met(self.state.in_sync.members.iter().map(|member| member.node)) {
            // Now more records are committed, and only members have them.
            self.eligible.clear();
            self.crashed.clear();
            return;
        }
        match keeps {
            Keeps::All => self.eligible.extend(gone),
            Keeps::Durable => self.crashed.extend(gone),
            Keeps::Nothing => {}
        }
    }

    /// Elects a leader if there is none, or if the leader has left the in-sync set.
    fn elect(&mut self, dice: &mut Dice) {
        if self.state.leader.is_some_and(|leader| self.is_in_sync(leader)) {
            return;
        }
        let unfenced = |node: &u32| !self.nodes[usize::try_from(*node).expect("small")].is_fenced;
        let members = self.state.in_sync.members.iter().map(|member| member.node);
        let in_sync: Vec<u32> = members.filter(unfenced).collect();
        let eligible: Vec<u32> = self.eligible.iter().copied().filter(unfenced).collect();
        let is_needed = |_: &u32| self.state.in_sync.members.is_empty() && self.eligible.is_empty();
        let crashed: Vec<u32> = self.crashed.iter().copied().filter(unfenced).filter(is_needed).collect();
        let candidates = [in_sync, eligible, crashed];
        let found = candidates.iter().position(|nodes| !nodes.is_empty());
        let leader = found.map(|at| candidates[at][dice.below(candidates[at].len())]);
        if leader.is_none() && self.state.leader.is_none() {
            return;
        }
        self.state.leader = leader;
        self.state.leader_epoch += 1;
        self.state.in_sync.version += 1;
        if found == Some(2) {
            self.state.lossy_epoch = self.state.leader_epoch;
        }
        if let Some(node) = leader.filter(|node| !self.is_in_sync(*node)) {
            let incarnation = self.node(node).incarnation;
            self.state.in_sync.members = vec![Member { node, incarnation }];
            self.eligible.retain(|other| *other != node);
            self.crashed.retain(|other| *other != node);
            self.retire(&[], Keeps::All);
        }
    }
}
