//! The voters of the metadata quorum. Entries of the log change them, one voter at a time. So any majority of
//! the old voters and any majority of the new ones have a common member, and two leaders cannot be elected.
//!
//! # Invariants
//! - The newest entry is valid as soon as it is appended, committed or not, unless it is cut off.
//! - Two successive entries differ by one voter. Only a node that joins later starts without voters.

use std::fmt;

use rkyv::{Archive, Deserialize, Serialize};

use crate::quorum::voter::{Offset, Voter, Voters, VotersEntry};

/// The most voters. Three voters tolerate the loss of one, five the loss of two. More would only increase the
/// latency.
pub const MAX_VOTERS: usize = 5;

/// A change that an operator asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterChange {
    /// Adds a voter.
    Add(Voter),
    /// Removes a voter.
    Remove(Voter),
}

/// Why the voters cannot be changed, and what to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum VoterChangeError {
    /// Another node leads: ask that node.
    NotLeader,
    /// The last change, or the first entry of this leader, is not committed yet: try again.
    Busy,
    /// The node is already a voter, with this data directory or an earlier one: remove that voter first.
    NodeVotes,
    /// There are already [`MAX_VOTERS`] voters: remove one first.
    TooMany,
    /// The node does not have all committed entries yet: try again later.
    NotCaughtUp,
    /// There is no such voter: check the list of voters.
    Unknown,
    /// Too few of the remaining voters can be reached. Nothing could be committed after the change, not even
    /// its reversal: start those nodes first.
    NoMajority,
}

impl fmt::Display for VoterChangeError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            VoterChangeError::NotLeader => "another node leads the metadata quorum; try again",
            VoterChangeError::Busy => "another change of the voters is not finished; try again",
            VoterChangeError::NodeVotes => "the node votes already",
            VoterChangeError::TooMany => "there are five voters; remove one first",
            VoterChangeError::NotCaughtUp => "the node does not have all metadata yet; try again",
            VoterChangeError::Unknown => "the node does not vote",
            VoterChangeError::NoMajority => {
                "too few of the remaining voters run; start them first, because nothing could change after this"
            }
        })
    }
}

/// The committed voters, and later entries that may not be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    committed: VotersEntry,
    /// The entries after the committed one, in ascending order of their offsets.
    pending: Vec<VotersEntry>,
}

impl Membership {
    /// The state after a start: the voters in the file `quorum`, and the later entries of the log.
    pub fn new(committed: VotersEntry, in_log: Vec<VotersEntry>) -> Membership {
        let pending = in_log.into_iter().filter(|entry| entry.offset > committed.offset).collect();
        let membership = Membership { committed, pending };
        membership.check();
        membership
    }

    /// The present voters.
    pub fn current(&self) -> &Voters {
        &self.pending.last().unwrap_or(&self.committed).voters
    }

    /// The newest voters that are known to be committed.
    pub fn committed(&self) -> &VotersEntry {
        &self.committed
    }

    /// Whether the newest entry is not known to be committed.
    pub fn is_changing(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether the node may ask for votes. A voter that the newest entry removes may do so until that entry
    /// is committed: it can be the only node that has the entry, and then no other node can be elected
    /// (Ongaro's thesis, 4.2.2).
    pub fn may_stand(&self, me: Voter) -> bool {
        self.current().contains(me) || self.committed.voters.contains(me)
    }

    /// An entry with voters was appended to the log.
    pub fn append(&mut self, entry: VotersEntry) {
        if entry.offset > self.committed.offset {
            self.pending.push(entry);
            self.check();
        }
    }

    /// The log was cut, and ends at `to` now. Entries that were cut off are not valid any more.
    pub fn cut(&mut self, to: Offset) {
        assert!(
            to > self.committed.offset,
            "the committed change of voters at {} is cut off",
            self.committed.offset
        );
        self.pending.retain(|entry| entry.offset < to);
    }

    /// Commits the entries before `high_watermark`.
    pub fn commit(&mut self, high_watermark: Offset) {
        let count = self.pending.iter().take_while(|entry| entry.offset < high_watermark).count();
        if let Some(last) = self.pending.drain(..count).next_back() {
            self.committed = last;
        }
    }

    /// The voters after a change.
    ///
    /// # Errors
    /// See [`VoterChangeError`].
    pub fn after(&self, change: VoterChange) -> Result<Voters, VoterChangeError> {
        let voters = self.current();
        match change {
            VoterChange::Add(voter) if voters.contains_node(voter.node) => Err(VoterChangeError::NodeVotes),
            VoterChange::Add(_) if voters.len() >= MAX_VOTERS => Err(VoterChangeError::TooMany),
            VoterChange::Add(voter) => Ok(voters.with(voter)),
            VoterChange::Remove(voter) if !voters.contains(voter) => Err(VoterChangeError::Unknown),
            VoterChange::Remove(voter) => Ok(voters.without(voter)),
        }
    }

    fn check(&self) {
        let all = || [&self.committed].into_iter().chain(&self.pending);
        for (one, next) in all().zip(&self.pending) {
            assert!(one.offset < next.offset, "voters at {} after those at {}", next.offset, one.offset);
            let is_step = one.voters.is_empty() || one.voters.differs_by_one(&next.voters);
            assert!(is_step, "{:?} after {:?}", next.voters, one.voters);
        }
    }
}
