//! The in-sync set of a partition, as its leader knows it: the committed set, and the leader's proposal.
//!
//! A member of the committed set may be elected at any moment. So may a proposed member, because the quorum
//! may have committed the proposal already. So the leader waits for all of them. Together they are the
//! *maximal* in-sync set (KIP-497).
//!
//! Invariants:
//! - The maximal set contains every set that the metadata can have in this leadership: a removal takes effect
//!   when it is committed, an addition as soon as it is proposed.
//! - Only a newer version of the committed set ends a proposal. A refusal does not end it, because a second
//!   copy of the message may still be accepted. After a refusal, the leader proposes the unchanged set. That
//!   gives the set a new version, with which all copies are refused.
//! - Each partition has at most one pending change.

use crate::minimum::Minimum;

/// A proposal without an answer is sent again after this time, in milliseconds.
const RESEND_MS: u64 = 500;

/// A replica, and the start of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member {
    /// The node.
    pub node: u32,
    /// The number of the node's start. After a restart, a node may lack records that it had in memory, or on
    /// a lost disk. So a proposal with an earlier incarnation must be refused (KIP-903).
    pub incarnation: u64,
}

/// The in-sync set in the metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InSyncState {
    /// The partition epoch: it grows with every change of the partition.
    pub version: u64,
    /// The in-sync replicas, including the leader.
    pub members: Vec<Member>,
}

/// The leader's request to the metadata quorum. The quorum must refuse it if the leader epoch or the version
/// has changed, or if a member is fenced or has another incarnation. If the quorum accepts it, the set gets a
/// new version, even if nothing changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// The epoch of the leadership that proposes.
    pub leader_epoch: i32,
    /// The proposed set, and the version that it is based on.
    pub state: InSyncState,
}

#[derive(Debug, Clone)]
struct Pending {
    members: Vec<Member>,
    sent_at_ms: Option<u64>,
}

/// The in-sync set of a partition, as its leader knows it: the committed set, and the leader's proposal.
#[derive(Debug, Clone)]
pub struct InSyncSet {
    committed: InSyncState,
    /// Members that were proposed since that version, and are not in the committed set.
    joining: Vec<Member>,
    pending: Option<Pending>,
    minimum: Minimum,
    /// Whether the committed set is below the minimum.
    is_too_small: bool,
}

impl InSyncSet {
    /// Starts with the committed set at an election.
    pub fn new(committed: InSyncState, minimum: Minimum) -> InSyncSet {
        let nodes = committed.members.iter().map(|member| member.node);
        let is_met = minimum.is_met(nodes);
        InSyncSet { committed, joining: Vec::new(), pending: None, minimum, is_too_small: !is_met }
    }

    /// The in-sync replicas that the topic's settings demand.
    pub fn minimum(&self) -> &Minimum {
        &self.minimum
    }

    /// Whether there are too few in-sync replicas to commit anything. Otherwise the loss of one disk could
    /// lose acknowledged records.
    pub fn is_too_small(&self) -> bool {
        self.is_too_small
    }

    /// The incarnation of `node` that the high watermark waits for. `None`: it does not wait for this node.
    pub fn awaited(&self, node: u32) -> Option<u64> {
        incarnation_of(node, &self.committed.members).or_else(|| incarnation_of(node, &self.joining))
    }

    /// The committed set.
    pub fn committed(&self) -> &InSyncState {
        &self.committed
    }

    /// Whether both sets wait for the same replicas, and have the same minimum.
    pub fn is_like(&self, other: &InSyncSet) -> bool {
        let ours = (&self.committed, &self.joining);
        let theirs = (&other.committed, &other.joining);
        ours == theirs && self.is_pending() == other.is_pending() && self.minimum == other.minimum
    }

    /// The members of the committed set.
    pub fn members(&self) -> &[Member] {
        &self.committed.members
    }

    /// Whether a change is pending.
    pub fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Proposes a new set.
    ///
    /// # Panics
    /// If a change is pending.
    pub fn propose(&mut self, members: Vec<Member>) {
        assert!(self.pending.is_none(), "one change at a time");
        let known = |member: &Member| self.committed.members.contains(member);
        self.joining.extend(members.iter().filter(|member| !known(member)));
        self.pending = Some(Pending { members, sent_at_ms: None });
    }

    /// The pending proposal, if it must be sent now.
    pub fn due(&mut self, leader_epoch: i32, now_ms: u64) -> Option<Proposal> {
        let pending = self.pending.as_mut()?;
        if pending.sent_at_ms.is_some_and(|sent| now_ms < sent + RESEND_MS) {
            return None;
        }
        pending.sent_at_ms = Some(now_ms);
        let state = InSyncState { version: self.committed.version, members: pending.members.clone() };
        Some(Proposal { leader_epoch, state })
    }

    /// The quorum has refused the proposal based on `version`.
    pub fn refused(&mut self, version: u64) {
        let is_confirmation = |pending: &Pending| pending.members == self.committed.members;
        if version != self.committed.version || self.pending.as_ref().is_none_or(is_confirmation) {
            return;
        }
        self.pending = Some(Pending { members: self.committed.members.clone(), sent_at_ms: None });
    }

    /// Applies the set and the minimum from the metadata. They must change together: otherwise the old set
    /// could meet the new minimum while a replica is eligible. Returns false if neither is new.
    pub fn commit(&mut self, state: InSyncState, minimum: Minimum) -> bool {
        if state.version > self.committed.version {
            *self = InSyncSet::new(state, minimum);
        } else if state.version == self.committed.version && minimum != self.minimum {
            let joining = std::mem::take(&mut self.joining);
            let pending = self.pending.take();
            *self = InSyncSet { joining, pending, ..InSyncSet::new(self.committed.clone(), minimum) };
        } else {
            return false;
        }
        true
    }
}

fn incarnation_of(node: u32, members: &[Member]) -> Option<u64> {
    members.iter().find(|member| member.node == node).map(|member| member.incarnation)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(nodes: &[u32]) -> Vec<Member> {
        nodes.iter().map(|node| Member { node: *node, incarnation: 1 }).collect()
    }

    fn set(nodes: &[u32]) -> InSyncSet {
        InSyncSet::new(InSyncState { version: 7, members: members(nodes) }, Minimum::of(2))
    }

    #[test]
    fn a_removed_member_is_awaited_until_the_quorum_has_agreed() {
        let mut set = set(&[1, 2, 3]);
        set.propose(members(&[1, 2]));
        assert_eq!(set.awaited(3), Some(1));
        assert!(set.commit(InSyncState { version: 8, members: members(&[1, 2]) }, Minimum::of(2)));
        assert_eq!(set.awaited(3), None);
    }

    #[test]
    fn a_refused_member_is_awaited_until_a_new_version_voids_all_copies() {
        let mut set = set(&[1, 2]);
        set.propose(members(&[1, 2, 3]));
        assert!(set.due(4, 0).is_some_and(|proposal| proposal.state.members.len() == 3));
        set.refused(7);
        assert_eq!(set.awaited(3), Some(1));
        let proposal = set.due(4, 1).expect("the set as it is");
        assert_eq!(proposal.state, InSyncState { version: 7, members: members(&[1, 2]) });
        assert!(set.commit(InSyncState { version: 8, members: members(&[1, 2]) }, Minimum::of(2)));
        assert_eq!((set.awaited(3), set.is_pending()), (None, false));
    }

    #[test]
    fn a_proposal_without_an_answer_is_sent_again() {
        let mut set = set(&[1, 2]);
        set.propose(members(&[1]));
        assert!(set.due(4, 100).is_some());
        assert!(set.due(4, 100 + RESEND_MS - 1).is_none());
        assert!(set.due(4, 100 + RESEND_MS).is_some());
    }

    #[test]
    fn a_lower_minimum_does_not_count_for_an_earlier_set() {
        let state = |version, nodes| InSyncState { version, members: members(nodes) };
        let mut set = InSyncSet::new(state(7, &[1, 2]), Minimum::of(3));
        assert!(set.commit(state(8, &[1]), Minimum::of(2)) && set.is_too_small());
        assert!(set.commit(state(8, &[1]), Minimum::of(1)) && !set.is_too_small());
    }

    #[test]
    fn an_old_version_changes_nothing() {
        let mut set = set(&[1, 2]);
        set.propose(members(&[1]));
        assert!(!set.commit(InSyncState { version: 7, members: members(&[1, 2]) }, Minimum::of(2)));
        assert!(set.is_pending());
    }
}
