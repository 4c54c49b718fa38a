//! Voters, and what they must remember.
//!
//! A voter is a node *and* its data directory. If the disk of a node was lost, or replaced by an older copy,
//! the node has forgotten some of its votes. So its new data directory has a new data id, and is another
//! voter. It has no vote until it is added.

use std::collections::BTreeSet;

use ringlog_reactor::cold::ColdCollect;
use rkyv::{Archive, Deserialize, Serialize};

/// The number of a node in its cluster, from 1.
pub type NodeId = u32;
/// The random id of a data directory.
pub type DataId = u128;
/// A leader epoch of the metadata log.
pub type Epoch = i32;
/// The offset of an entry in the metadata log.
pub type Offset = i64;

/// A node with the data directory that has its votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub struct Voter {
    /// The number of the node.
    pub node: NodeId,
    /// The id of its data directory.
    pub data: DataId,
}

/// The voters of a quorum, sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters(BTreeSet<Voter>);

impl Voters {
    /// Whether `voter` is in this set.
    pub fn contains(&self, voter: Voter) -> bool {
        self.0.contains(&voter)
    }

    /// Whether the node is in this set, with any data directory.
    pub fn contains_node(&self, node: NodeId) -> bool {
        self.iter().any(|voter| voter.node == node)
    }

    /// All voters, by node.
    pub fn iter(&self) -> impl Iterator<Item = Voter> {
        self.0.iter().copied()
    }

    /// The number of voters.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no voters. This is the case on a node that does not know its cluster yet.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The size of a majority. Any two majorities have a common voter.
    pub fn majority(&self) -> usize {
        self.len() / 2 + 1
    }

    /// Whether `agrees` is true for a majority. Without voters there is no majority.
    pub fn has_majority(&self, agrees: impl Fn(Voter) -> bool) -> bool {
        self.iter().filter(|voter| agrees(*voter)).count() >= self.majority()
    }

    /// Whether the two sets are equal except for one voter.
    pub fn differs_by_one(&self, other: &Voters) -> bool {
        self.0.symmetric_difference(&other.0).count() == 1
    }

    /// These voters and one more.
    pub fn with(&self, voter: Voter) -> Voters {
        self.iter().chain([voter]).collect()
    }

    /// These voters without one.
    pub fn without(&self, voter: Voter) -> Voters {
        self.iter().filter(|other| *other != voter).collect()
    }
}

impl FromIterator<Voter> for Voters {
    fn from_iter<I: IntoIterator<Item = Voter>>(voters: I) -> Voters {
        Voters(voters.into_iter().collect_cold())
    }
}

/// The end of a log. The log with the larger end has all committed entries of the other one: a leader has all
/// entries that were committed before its epoch (Raft, 5.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub struct LogEnd {
    /// The epoch of the last entry.
    pub epoch: Epoch,
    /// The offset after the last entry.
    pub offset: Offset,
}

/// A set of voters, and the entry that defined it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VotersEntry {
    /// The offset of the entry; -1 for the first voters of a cluster.
    pub offset: Offset,
    /// The voters from this entry on.
    pub voters: Voters,
}

impl VotersEntry {
    /// The first voters of a cluster, before its log has an entry.
    pub fn first(voters: Voters) -> VotersEntry {
        VotersEntry::before(0, voters)
    }

    /// The voters of a snapshot that ends at this offset.
    pub fn before(end: Offset, voters: Voters) -> VotersEntry {
        VotersEntry { offset: end - 1, voters }
    }
}

/// The state of a node that does not know its cluster yet.
impl Default for VotersEntry {
    fn default() -> VotersEntry {
        VotersEntry::first(Voters::default())
    }
}

/// What a voter must remember after a crash: the content of the file `quorum`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ballot {
    /// The latest epoch that the voter knows.
    pub epoch: Epoch,
    /// The vote in that epoch. A voter votes once in an epoch.
    pub voted_for: Option<Voter>,
    /// The newest voters that are known to be committed. Later ones are in the log.
    pub committed: VotersEntry,
    /// The voter has lost its log, but not its votes. Other voters rely on the entries that it had stored, so
    /// it does not vote until it has the log again.
    pub lacks_log: bool,
}
