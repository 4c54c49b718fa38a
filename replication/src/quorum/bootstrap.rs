//! How several new nodes become one cluster.
//!
//! Each node is started with the same list of nodes. The node with the lowest number founds the cluster, when
//! it has heard from every node of the list that its data directory is empty and its list is the same. The
//! other nodes accept that founding. Nodes that joined an earlier cluster are not in the list, so the caller
//! first listens for them, and only sends [`Bootstrap::handshakes`] meanwhile.
//!
//! # Invariants
//! - A data directory accepts one founding and keeps it. A node that has accepted one offers it to others,
//!   and never founds another.
//! - Of two foundings, at most one can elect a leader. A second founding is possible only if the founder has
//!   lost its disk, and with it its vote in the first. Each other voter belongs to only one of the two, so at
//!   most one has a majority.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::{mutant, reached};

use crate::quorum::voter::{NodeId, Voter, Voters};

/// The id and the first voters of a new cluster. A node that is not one of them joins without a vote. It is
/// new, or has lost its disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founding {
    /// The random id of the cluster. It prevents connections between nodes of different clusters.
    pub cluster: u128,
    /// The first voters.
    pub voters: Voters,
}

/// What a node sends to all other nodes of its list at each tick, until it has a founding. After that, it
/// sends this only as an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handshake {
    /// The sender.
    pub from: Voter,
    /// The nodes in the sender's list.
    pub list: BTreeSet<NodeId>,
    /// The founding that the sender has accepted.
    pub founding: Option<Founding>,
}

/// Why a node cannot join the cluster, and what to do. The node stops then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootstrapError {
    /// The other node was started with a different list: use the same list for all nodes.
    DifferentList(NodeId),
    /// Another node has this number: give each node its own number.
    NodeIdTaken,
}

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapAction {
    /// Write the founding into the data directory, and call [`Bootstrap::persisted`] when it is on stable
    /// storage.
    Persist(Founding),
    /// Send the handshake to this node of the list.
    Send(NodeId, Handshake),
}

/// The state machine of a node that was started with an empty data directory and a list of nodes.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    me: Voter,
    list: BTreeSet<NodeId>,
    /// The nodes that have reported an empty data directory.
    heard: BTreeMap<NodeId, Voter>,
    founding: Option<Founding>,
    is_stored: bool,
}

impl Bootstrap {
    /// Starts with the founding in the data directory, if there is one.
    ///
    /// # Panics
    /// If the node is not in its own list.
    pub fn new(me: Voter, list: BTreeSet<NodeId>, stored: Option<Founding>) -> Bootstrap {
        assert!(list.contains(&me.node), "node {} is not in its own list {list:?}", me.node);
        let heard: BTreeMap<_, _> = [(me.node, me)].into_iter().collect_cold();
        Bootstrap { me, list, heard, is_stored: stored.is_some(), founding: stored }
    }

    /// The founding, once it is on stable storage. The quorum can start then.
    pub fn founding(&self) -> Option<&Founding> {
        self.founding.as_ref().filter(|_| self.is_stored || mutant("offered-before-persisted"))
    }

    /// Call this regularly. `draw` is a random number, for the id of a new cluster.
    pub fn tick(&mut self, draw: u128) -> Vec<BootstrapAction> {
        let is_founder = self.list.first() == Some(&self.me.node);
        let has_heard_all = self.heard.len() == self.list.len();
        if self.founding.is_none() && is_founder && has_heard_all {
            return self.take(Founding { cluster: draw, voters: self.heard.values().copied().collect() });
        }
        self.handshakes()
    }

    /// The handshakes that [`Bootstrap::tick`] sends, for a node that must not found a cluster yet.
    pub fn handshakes(&self) -> Vec<BootstrapAction> {
        if self.founding.is_some() {
            return Vec::new();
        }
        let others = self.list.iter().filter(|node| **node != self.me.node);
        others.map(|node| BootstrapAction::Send(*node, self.handshake())).collect()
    }

    /// Handles a handshake from another node.
    ///
    /// # Errors
    /// See [`BootstrapError`].
    pub fn received(&mut self, handshake: Handshake) -> Result<Vec<BootstrapAction>, BootstrapError> {
        let Handshake { from, list, founding } = handshake;
        if from.node == self.me.node {
            return if from == self.me { Ok(Vec::new()) } else { Err(BootstrapError::NodeIdTaken) };
        }
        if self.founding.is_some() {
            // The founding may be offered only when it is on stable storage, so that this node cannot forget
            // it.
            let may_offer = self.founding().is_some() && founding.is_none();
            let offer = may_offer.then(|| BootstrapAction::Send(from.node, self.handshake()));
            return Ok(offer.into_iter().collect());
        }
        match founding {
            Some(founding) => {
                if !founding.voters.contains(self.me) {
                    reached("joined without a vote");
                }
                Ok(self.take(founding))
            }
            None if list != self.list => Err(BootstrapError::DifferentList(from.node)),
            None => {
                // If the data id has changed, the node has a new disk, and only that one counts.
                self.heard.insert(from.node, from);
                Ok(Vec::new())
            }
        }
    }

    /// The founding is on stable storage.
    pub fn persisted(&mut self) {
        self.is_stored = true;
    }

    fn take(&mut self, founding: Founding) -> Vec<BootstrapAction> {
        self.founding = Some(founding.clone());
        vec![BootstrapAction::Persist(founding)]
    }

    fn handshake(&self) -> Handshake {
        let founding = self.founding().cloned();
        Handshake { from: self.me, list: self.list.clone(), founding }
    }
}
