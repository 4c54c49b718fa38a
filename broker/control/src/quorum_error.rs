//! Why the metadata quorum has not made a change.

use ringlog_replication::cluster::command::Refusal;
use ringlog_replication::packet::Decision;

/// Why the cluster has not made a change.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum QuorumError {
    /// The change is not possible in the present state.
    #[error("the cluster refuses this: {0}")]
    Refused(#[from] Refusal),
    /// The metadata quorum has no leader. The change may be possible later.
    #[error("a majority of the cluster's nodes does not answer; start them, and try again")]
    NoQuorum,
    /// The change may still be made.
    #[error("the cluster did not answer in time, and may still make the change; look before you try again")]
    Undecided,
}

impl QuorumError {
    /// Whether a change was made.
    ///
    /// # Errors
    /// If it was not, or that is not known.
    pub fn check(decision: Decision) -> Result<(), QuorumError> {
        match decision {
            Decision::Applied(_) => Ok(()),
            Decision::Refused(refusal) => Err(refusal.into()),
            Decision::NotLeader => Err(QuorumError::NoQuorum),
            Decision::Unknown => Err(QuorumError::Undecided),
        }
    }
}
