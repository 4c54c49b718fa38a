//! What a leader knows about its replicas. From that it calculates how far the log is committed, and whether
//! a majority still hears the leader.
//!
//! # Invariants
//! - The high watermark never decreases.
//! - It advances only when an entry of the leader's own epoch is committed.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::{mutant, reached};

use crate::quorum::voter::{Offset, Voter, Voters};

/// The state of a leader in one epoch.
#[derive(Clone, Debug)]
pub struct Leadership {
    /// The offset of the first entry of this epoch.
    begins_at: Offset,
    high_watermark: Offset,
    /// The progress of each replica, including the leader itself.
    replicas: BTreeMap<Voter, Progress>,
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    durable_end: Offset,
    heard_at: Duration,
}

impl Leadership {
    /// Starts an epoch, whose first entry will be at `begins_at`. All voters count as heard at the start.
    /// Otherwise the leader would resign before they can answer.
    pub fn new(now: Duration, begins_at: Offset, high_watermark: Offset, voters: &Voters) -> Leadership {
        let unknown = Progress { durable_end: 0, heard_at: now };
        let replicas: BTreeMap<_, _> = voters.iter().map(|voter| (voter, unknown)).collect_cold();
        Leadership { begins_at, high_watermark, replicas }
    }

    /// The offset after the last committed entry.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Stores a replica's report. Reports can arrive in another order, and within an epoch a replica's
    /// durable end never decreases, so the largest one is kept.
    pub fn report(&mut self, now: Duration, replica: Voter, durable_end: Offset) {
        let progress = self.replicas.entry(replica).or_insert(Progress { durable_end, heard_at: now });
        progress.durable_end = progress.durable_end.max(durable_end);
        progress.heard_at = progress.heard_at.max(now);
    }

    /// Advances the high watermark to what a majority has on stable storage, if that includes an entry of
    /// this epoch.
    ///
    /// An entry of an earlier epoch can be on a majority and still be replaced, by a leader whose last entry
    /// is from an epoch in between (Raft, 5.4.2).
    pub fn advance(&mut self, voters: &Voters) {
        let mut ends: Vec<Offset> = voters.iter().map(|voter| self.durable_end(voter)).collect();
        ends.sort_unstable_by(|one, other| other.cmp(one));
        let Some(&committed) = ends.get(voters.majority() - 1) else { return };
        if committed <= self.high_watermark {
            return;
        }
        if committed <= self.begins_at && !mutant("old-epoch-committed-by-count") {
            reached("majority has entries of old epochs alone");
            return;
        }
        self.high_watermark = committed;
        assert!(
            self.has_committed() || mutant("old-epoch-committed-by-count"),
            "only with an entry of this epoch"
        );
    }

    /// Whether an entry of this epoch is committed. Only then does the leader know that no earlier change of
    /// voters is still pending on other nodes.
    pub fn has_committed(&self) -> bool {
        self.high_watermark > self.begins_at
    }

    /// Whether the replica has reported since the time `since`, and has all committed entries.
    pub fn is_caught_up(&self, replica: Voter, since: Duration) -> bool {
        self.is_heard(replica, since) && self.durable_end(replica) >= self.high_watermark
    }

    /// Whether the replica has reported since the time `since`.
    pub fn is_heard(&self, replica: Voter, since: Duration) -> bool {
        self.replicas.get(&replica).is_some_and(|progress| progress.heard_at >= since)
    }

    /// Removes observers that have not reported since the time `since`, so that the list does not grow
    /// forever.
    pub fn forget_lost_observers(&mut self, since: Duration, voters: &Voters) {
        self.replicas.retain(|replica, progress| voters.contains(*replica) || progress.heard_at >= since);
    }

    fn durable_end(&self, replica: Voter) -> Offset {
        self.replicas.get(&replica).map_or(0, |progress| progress.durable_end)
    }
}
