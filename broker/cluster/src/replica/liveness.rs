//! What one shard knows about whether the other nodes run, and whether this node hears them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::health::NodeHealth;
use ringlog_broker_base::limits::{
    BACK_WITHIN, CLIENTS_MOVE_WITHIN, FENCED_FIRST_WITHIN, PEER_BEAT_EVERY, PEER_RETRY_AFTER,
};
use ringlog_reactor::{Instant, now};
use ringlog_replication::quorum::voter::{NodeId, Voter};

/// What one shard knows about whether the other nodes run.
pub(super) struct Liveness {
    /// Provides the clock that excludes the pauses of this core.
    health: Rc<NodeHealth>,
    started_at: Instant,
    /// When each node last sent anything to this shard.
    heard_at: RefCell<BTreeMap<Voter, Instant>>,
    /// When each node last asked for a log of this shard, or stored a part of one.
    worked_at: RefCell<BTreeMap<NodeId, Instant>>,
    /// When this shard noticed that a node is silent.
    silent_since: RefCell<BTreeMap<NodeId, Instant>>,
    /// The nodes of `silent_since` that are silent for so long that they must leave the in-sync sets.
    lost: RefCell<BTreeSet<NodeId>>,
    /// The followers that this node's records did not reach at the last review.
    unreached: RefCell<BTreeSet<NodeId>>,
    /// When this shard applied the last fence of each node.
    fenced_at: RefCell<BTreeMap<NodeId, Instant>>,
    /// When this shard applied the last unfence of each node.
    unfenced_at: RefCell<BTreeMap<NodeId, Instant>>,
    has_contact: Cell<bool>,
    unseen_starts: Cell<u32>,
}

impl Liveness {
    pub(super) fn new(health: Rc<NodeHealth>) -> Liveness {
        Liveness {
            health,
            started_at: now(),
            heard_at: RefCell::default(),
            worked_at: RefCell::default(),
            silent_since: RefCell::default(),
            lost: RefCell::default(),
            unreached: RefCell::default(),
            fenced_at: RefCell::default(),
            unfenced_at: RefCell::default(),
            has_contact: Cell::new(true),
            unseen_starts: Cell::new(0),
        }
    }

    /// Notes that a node has sent something to this shard.
    #[inline]
    pub(super) fn note_heard(&self, node: Voter, at: Instant) {
        self.heard_at.borrow_mut().insert(node, at);
    }

    /// When a node last sent anything. If it has sent nothing, this is the start of this shard.
    pub(super) fn heard_at(&self, node: Voter) -> Instant {
        self.heard_at.borrow().get(&node).copied().unwrap_or(self.started_at)
    }

    /// Forgets the processes with this node number that have missed a heartbeat, and returns them. So each
    /// end of a process is reported once.
    pub(super) fn take_ended(&self, node: NodeId) -> Vec<Voter> {
        let is_silent = |at: Instant| self.health.attention.since(at) > PEER_BEAT_EVERY + PEER_RETRY_AFTER;
        let mut heard_at = self.heard_at.borrow_mut();
        let ended = heard_at.extract_if(.., |peer, at| peer.node == node && is_silent(*at));
        ended.map(|(peer, _)| peer).collect()
    }

    /// Notes that a follower has asked for a log of this shard, or has stored a part of one.
    #[inline]
    pub(super) fn note_work(&self, node: NodeId, at: Instant) {
        self.worked_at.borrow_mut().insert(node, at);
    }

    /// The time since a follower last asked for a log or stored records, or else since `led_since`.
    pub(super) fn idle_for(&self, node: NodeId, led_since: Instant) -> Duration {
        self.health.attention.since(self.worked_at.borrow().get(&node).copied().unwrap_or(led_since))
    }

    /// Notes which nodes are silent now. Returns whether the set of lost nodes has changed.
    pub(super) fn note_silent(&self, silent: &[NodeId]) -> bool {
        let mut silent_since = self.silent_since.borrow_mut();
        silent_since.retain(|node, _| silent.contains(node));
        let mut lost = BTreeSet::new();
        for node in silent {
            let since = *silent_since.entry(*node).or_insert_with(now);
            if self.health.attention.since(since) > FENCED_FIRST_WITHIN {
                lost.insert(*node);
            }
        }
        let has_changed = *self.lost.borrow() != lost;
        self.lost.replace(lost);
        has_changed
    }

    /// Whether a node has been silent for so long that leaders remove it from their in-sync sets.
    pub(super) fn is_lost(&self, node: NodeId) -> bool {
        self.lost.borrow().contains(&node)
    }

    /// Takes the result of a review: see `unreached.rs`.
    pub(super) fn set_unreached(&self, nodes: BTreeSet<NodeId>) {
        self.unreached.replace(nodes);
    }

    pub(super) fn unreached(&self) -> BTreeSet<NodeId> {
        self.unreached.borrow().clone()
    }

    pub(super) fn note_fence(&self, node: NodeId) {
        self.fenced_at.borrow_mut().insert(node, now());
    }

    pub(super) fn note_unfence(&self, node: NodeId) {
        self.unfenced_at.borrow_mut().insert(node, now());
    }

    /// The time since the last fence of a node, or since the start of this shard if that is shorter.
    pub(super) fn fenced_for(&self, node: NodeId) -> Duration {
        now() - self.fenced_at.borrow().get(&node).copied().unwrap_or(self.started_at)
    }

    /// Whether a node was fenced a moment ago.
    pub(super) fn has_just_left(&self, node: NodeId) -> bool {
        self.fenced_at.borrow().get(&node).is_some_and(|at| now() - *at < CLIENTS_MOVE_WITHIN)
    }

    /// Whether a node was unfenced a moment ago.
    pub(super) fn has_just_come_back(&self, node: NodeId) -> bool {
        self.unfenced_at.borrow().get(&node).is_some_and(|at| self.health.attention.since(*at) < BACK_WITHIN)
    }

    /// Whether this node has contact with the metadata quorum. If not, other nodes may lead its partitions.
    #[inline]
    pub(super) fn has_contact(&self) -> bool {
        self.has_contact.get()
    }

    pub(super) fn set_contact(&self, has_contact: bool) {
        self.has_contact.set(has_contact);
    }

    /// How often this node has met a new start of another node while it had no contact. The count only grows.
    pub(super) fn unseen_starts(&self) -> u32 {
        self.unseen_starts.get()
    }

    /// Counts a connection from a start that the local metadata lacks, if this node has no contact.
    pub(super) fn note_unknown_start(&self) {
        if !self.has_contact() {
            self.unseen_starts.set(self.unseen_starts.get() + 1);
        }
    }

    /// Takes over the count of another shard, if it is higher.
    pub(super) fn raise_unseen_starts(&self, count: u32) {
        self.unseen_starts.set(self.unseen_starts.get().max(count));
    }
}
