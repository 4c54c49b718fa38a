//! What a node must remember as a voter of the metadata quorum: the file `quorum`. Only nodes of a cluster
//! have it.
//!
//! Invariants:
//! - The file is written before the node's file has the metadata log. So a data directory belongs to a
//!   cluster before it has any data of that cluster.
//! - A vote is on stable storage before it is sent.
//!
//! Tested by `what_a_voter_stores_it_reads` and `voters_agree_during_faults_and_elect_a_leader_after_them`.

use std::net::SocketAddr;
use std::path::Path;

use ringlog_reactor::boxed;
use ringlog_replication::cluster::codec::DecodeError;
use ringlog_replication::cluster::state::Cluster;
use ringlog_replication::quorum::bootstrap::Founding;
use ringlog_replication::quorum::voter::{Ballot, Voter, Voters, VotersEntry};
use serde::{Deserialize, Serialize};

use crate::metadata::copied_file::{CopiedFile, ReadCopies};
use crate::metadata::error::MetadataError;
use crate::metadata::random_id::RandomId;

/// `quorum` and its copy. Format 2 has a state that the next start must use, or a voter without its log.
/// Earlier versions would ignore that, so they must not start. All others are written in format 1.
pub const QUORUM_FILE: CopiedFile = CopiedFile { names: ["quorum", "quorum.copy"], format: 2 };

/// A voter: its number, and the id of its data directory.
type StoredVoter = (u32, RandomId);

/// What a node must remember as a voter of the metadata quorum: the file `quorum`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuorumFile {
    /// Grows with every write, and shows which of the two copies is newer.
    pub revision: u64,
    /// The number of this node.
    pub node: u32,
    /// The id of this data directory.
    pub data_id: RandomId,
    /// The id of the cluster, and its first voters. `None` until the first nodes have found each other.
    pub founding: Option<(RandomId, Vec<StoredVoter>)>,
    /// If this node has joined with `--join`: the first nodes' addresses, in the order of their numbers.
    pub first_nodes: Vec<SocketAddr>,
    /// The latest epoch that the node knows.
    pub epoch: i32,
    /// The node's vote in that epoch.
    pub voted_for: Option<StoredVoter>,
    /// The offset of the entry with the newest committed voters; -1 for the first voters.
    pub voters_offset: i64,
    /// The newest committed voters.
    pub voters: Vec<StoredVoter>,
    /// The metadata log was corrupt, and this node does not vote until it has it again: see
    /// [`Ballot::lacks_log`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_log: bool,
    /// The state, as hex digits, with which `ringlog cluster recover` has made this data directory a cluster
    /// of its own. The next start writes it into the metadata log, and removes it here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    recovered: Option<String>,
}

impl QuorumFile {
    /// The file of a new node.
    pub fn new(node: u32) -> QuorumFile {
        QuorumFile {
            revision: 0,
            node,
            data_id: RandomId::draw(),
            founding: None,
            first_nodes: Vec::new(),
            epoch: 0,
            voted_for: None,
            voters_offset: -1,
            voters: Vec::new(),
            lacks_log: false,
            recovered: None,
        }
    }

    /// Reads the file. `None` if the data directory has none.
    ///
    /// # Errors
    /// If neither copy can be read.
    #[boxed]
    pub async fn load(data_dir: &Path) -> Result<Option<QuorumFile>, MetadataError> {
        Ok(QuorumFile::read(data_dir).await?.map(|read| read.newest))
    }

    /// Reads the file, and also returns the copy that is corrupt.
    ///
    /// # Errors
    /// If neither copy can be read.
    #[boxed]
    pub async fn read(data_dir: &Path) -> Result<Option<ReadCopies<QuorumFile>>, MetadataError> {
        QUORUM_FILE.load_optional(data_dir, |file: &QuorumFile| file.revision).await
    }

    /// Writes both copies durably.
    ///
    /// # Errors
    /// If one cannot be written. Each copy then has its old or its new contents.
    #[boxed]
    pub async fn store(&mut self, data_dir: &Path) -> Result<(), MetadataError> {
        self.revision += 1;
        let format = if self.is_recovered() || self.lacks_log { QUORUM_FILE.format } else { 1 };
        CopiedFile { format, ..QUORUM_FILE }.store(data_dir, self).await
    }

    /// This node as a voter.
    pub fn me(&self) -> Voter {
        Voter { node: self.node, data: self.data_id.bits() }
    }

    /// The cluster and its first voters.
    pub fn founding(&self) -> Option<Founding> {
        let (cluster, voters) = self.founding.as_ref()?;
        Some(Founding { cluster: cluster.bits(), voters: read(voters) })
    }

    /// Joins a cluster.
    pub fn set_founding(&mut self, founding: &Founding) {
        let voters = written(&founding.voters);
        self.founding = Some((RandomId::from_bits(founding.cluster), voters.clone()));
        self.voters = voters;
    }

    /// Begins a cluster with this node alone, in a state of an earlier cluster.
    pub fn begin_alone(&mut self, cluster: RandomId, state: &Cluster) {
        let voters: Voters = [self.me()].into_iter().collect();
        self.set_ballot(&Ballot { committed: VotersEntry::first(voters.clone()), ..Ballot::default() });
        self.set_founding(&Founding { cluster: cluster.bits(), voters });
        self.recovered = Some(state.encode().iter().map(|byte| format!("{byte:02x}")).collect());
    }

    /// Whether the next start begins with the state of an earlier cluster.
    pub fn is_recovered(&self) -> bool {
        self.recovered.is_some()
    }

    /// The state that `cluster recover` has saved, if any.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn recovered(&self) -> Result<Option<Cluster>, DecodeError> {
        let Some(digits) = &self.recovered else { return Ok(None) };
        let byte = |at| digits.get(at..at + 2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        let bytes: Option<Vec<u8>> = (0..digits.len()).step_by(2).map(byte).collect();
        Cluster::decode(&bytes.ok_or(DecodeError::Malformed)?).map(Some)
    }

    /// Removes the recovered state, once the metadata log has it.
    pub fn forget_recovered(&mut self) {
        self.recovered = None;
    }

    /// The ballot for the state machine.
    pub fn ballot(&self) -> Ballot {
        Ballot {
            epoch: self.epoch,
            voted_for: self.voted_for.map(voter),
            committed: VotersEntry { offset: self.voters_offset, voters: read(&self.voters) },
            lacks_log: self.lacks_log,
        }
    }

    /// Takes over a ballot from the state machine.
    pub fn set_ballot(&mut self, ballot: &Ballot) {
        self.epoch = ballot.epoch;
        self.voted_for = ballot.voted_for.map(|voter| (voter.node, RandomId::from_bits(voter.data)));
        (self.voters_offset, self.voters) = (ballot.committed.offset, written(&ballot.committed.voters));
        self.lacks_log = ballot.lacks_log;
    }
}

fn voter((node, data): StoredVoter) -> Voter {
    Voter { node, data: data.bits() }
}

fn read(voters: &[StoredVoter]) -> Voters {
    voters.iter().copied().map(voter).collect()
}

fn written(voters: &Voters) -> Vec<StoredVoter> {
    voters.iter().map(|voter| (voter.node, RandomId::from_bits(voter.data))).collect()
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::fs;
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn what_a_voter_stores_it_reads() {
        Simulation::new(1).run(async {
            let folder = Path::new("/data");
            fs::create_dir_all(folder).await.unwrap();
            assert_eq!(QuorumFile::load(folder).await.unwrap(), None);
            let mut file = QuorumFile::new(2);
            let voters: Voters = [file.me(), Voter { node: 1, data: 7 }].into_iter().collect();
            let founding = Founding { cluster: 5, voters: voters.clone() };
            file.set_founding(&founding);
            let committed = VotersEntry { offset: 4, voters };
            let ballot = Ballot { epoch: 3, voted_for: Some(file.me()), committed, lacks_log: true };
            file.set_ballot(&ballot);
            file.store(folder).await.unwrap();
            let read = QuorumFile::load(folder).await.unwrap().unwrap();
            assert_eq!((read.founding(), read.ballot()), (Some(founding), ballot));
            assert_eq!(read, file);
        });
    }
}
