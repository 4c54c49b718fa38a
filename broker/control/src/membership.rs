//! What this node knows about the members of its cluster: about itself, and about the others as their leader.
//! `registration.rs`, `taking_part.rs` and `members.rs` have the rules.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use ringlog_reactor::{Instant, now};
use ringlog_replication::cluster::state::{NodeInfo, PartitionId};
use ringlog_replication::introduction::Start;
use ringlog_replication::quorum::voter::{DataId, Epoch, NodeId, Voter};

/// This node as a member. All but `hands_over` and `full_shards` stay set until the node's next start.
#[derive(Default)]
pub struct Standing {
    is_registered: Cell<bool>,
    is_retired: Cell<bool>,
    hands_over: Cell<bool>,
    refusal: OnceCell<String>,
    lost_track: OnceCell<String>,
    /// The shards that have had no space for a while.
    full_shards: RefCell<BTreeSet<u32>>,
}

impl Standing {
    /// Whether the cluster has accepted this start.
    pub fn is_registered(&self) -> bool {
        self.is_registered.get()
    }

    pub fn note_registered(&self) {
        self.is_registered.set(true);
    }

    /// Whether this node leads nothing any more.
    pub fn is_retired(&self) -> bool {
        self.is_retired.get()
    }

    /// Retires the node. Returns false if it was retired already.
    pub fn retire(&self) -> bool {
        !self.is_retired.replace(true)
    }

    /// Whether this node is to be fenced once, so that others lead its partitions.
    pub fn hands_over(&self) -> bool {
        self.hands_over.get()
    }

    pub fn set_hands_over(&self, hands_over: bool) {
        self.hands_over.set(hands_over);
    }

    /// Why the cluster does not accept this node.
    pub fn refusal(&self) -> Option<&String> {
        self.refusal.get()
    }

    /// Notes why the cluster does not accept this node. The first reason stays.
    pub fn note_refusal(&self, reason: String) {
        let _ = self.refusal.set(reason);
    }

    /// Why this node cannot apply the metadata log any more.
    pub fn lost_track(&self) -> Option<&String> {
        self.lost_track.get()
    }

    /// Notes why this node cannot apply the metadata log, and retires the node.
    pub fn lose_track(&self, reason: String) {
        let _ = self.lost_track.set(reason);
        self.retire();
    }

    pub fn is_disk_full(&self) -> bool {
        !self.full_shards.borrow().is_empty()
    }

    pub fn note_disk(&self, shard: u32, is_full: bool) {
        let mut full = self.full_shards.borrow_mut();
        if is_full {
            full.insert(shard)
        } else {
            full.remove(&shard)
        };
    }
}

/// What the leader of the quorum needs to supervise all nodes.
pub struct Members {
    /// The newest start of each data directory that the cluster has accepted. Some may not be committed; they
    /// happened all the same.
    accepted: RefCell<BTreeMap<DataId, Start>>,
    /// When other nodes have last reported that they hear a leader of the quorum.
    hear_leader: RefCell<BTreeMap<Voter, Instant>>,
    /// The epoch in which this node leads, and since when.
    leads_since: Cell<(Epoch, Instant)>,
    /// Nodes that this leader is fencing.
    fencing: RefCell<BTreeSet<NodeId>>,
    is_changing_voters: Cell<bool>,
    /// Partitions with other replicas, or in another order, that their first node may not lead yet.
    reassigned: RefCell<BTreeSet<PartitionId>>,
}

impl Members {
    pub fn new(accepted: BTreeMap<DataId, Start>) -> Members {
        Members {
            accepted: RefCell::new(accepted),
            hear_leader: RefCell::default(),
            leads_since: Cell::new((0, now())),
            fencing: RefCell::default(),
            is_changing_voters: Cell::new(false),
            reassigned: RefCell::default(),
        }
    }

    pub fn accepted_start(&self, data: DataId) -> Option<Start> {
        self.accepted.borrow().get(&data).copied()
    }

    /// Notes a start that the cluster has accepted.
    pub fn note_start(&self, info: &NodeInfo) {
        let start = Start::of(info);
        if self.accepted_start(info.data).is_none_or(|known| known.generation <= start.generation) {
            self.accepted.borrow_mut().insert(info.data, start);
        }
    }

    /// Notes that this node leads in this epoch.
    pub fn note_epoch(&self, epoch: Epoch) {
        if self.leads_since.get().0 != epoch {
            self.leads_since.set((epoch, now()));
        }
    }

    pub fn note_hears_leader(&self, node: Voter) {
        self.hear_leader.borrow_mut().insert(node, now());
    }

    /// When a node last reported that it hears a leader, if it ever has. The time before this leader's epoch
    /// does not count.
    pub fn has_heard_leader_at(&self, node: Voter) -> Option<Instant> {
        self.hear_leader.borrow().get(&node).map(|at| (*at).max(self.leads_since.get().1))
    }

    /// Forgets that these nodes have heard a leader.
    pub fn forget_reports(&self, is_meant: impl Fn(&NodeId) -> bool) {
        self.hear_leader.borrow_mut().retain(|voter, _| !is_meant(&voter.node));
    }

    /// Notes that a fence of the node begins. Returns false if one is under way.
    pub fn begin_fence(&self, node: NodeId) -> bool {
        self.fencing.borrow_mut().insert(node)
    }

    pub fn end_fence(&self, node: NodeId) {
        self.fencing.borrow_mut().remove(&node);
    }

    pub fn forget_fences(&self) {
        self.fencing.borrow_mut().clear();
    }

    /// Notes that a change of the voters begins. Returns false if one is under way.
    pub fn begin_change_of_voters(&self) -> bool {
        !self.is_changing_voters.replace(true)
    }

    pub fn end_change_of_voters(&self) {
        self.is_changing_voters.set(false);
    }

    pub fn note_reassigned(&self, partition: PartitionId) {
        self.reassigned.borrow_mut().insert(partition);
    }

    /// Takes the reassigned partitions whose move has ended.
    pub fn take_moved(&self, is_moving: impl Fn(&PartitionId) -> bool) -> Vec<PartitionId> {
        self.reassigned.borrow_mut().extract_if(.., |id| !is_moving(id)).collect()
    }
}
