//! An operator holds the level of the cluster. Earlier releases could not read that in the metadata log, so
//! each node has the decision in a file, and takes over the newest one from the others.
//!
//! Invariant: a node passes a decision on only after it has stored it.

use ringlog_broker_base::limits::{DECIDED_WITHIN, DISK_RETRY_AFTER, QUORUM_TICK};
use ringlog_broker_base::metadata::hold_file;
use ringlog_reactor::{now, sleep};
use ringlog_replication::readiness::Hold;

use super::quorum::Quorum;
use super::quorum_error::QuorumError;

impl Quorum {
    /// Holds the level, or lets it rise again. Returns when all connected nodes have stored that.
    pub(super) async fn hold_level(&self, is_on: bool) -> Result<(), QuorumError> {
        let decide = || self.note_hold(Hold { number: self.next_level.hold.get().number + 1, is_on });
        decide();
        let until = now() + DECIDED_WITHIN;
        while now() < until {
            sleep(QUORUM_TICK).await;
            let (hold, others) = (self.next_level.hold.get(), self.next_level.others.borrow());
            let mut connected =
                others.values().filter(|(session, _)| session.upgrade().is_some_and(|it| !it.has_ended()));
            if hold.is_on != is_on {
                // Another node had a decision with a higher number.
                decide();
            } else if self.next_level.stored_hold.get() == hold
                && connected.all(|(_, said)| said.hold == hold)
            {
                return Ok(());
            }
        }
        Err(QuorumError::Undecided)
    }

    /// Takes over a decision, if it is newer. Of two with the same number, the one that holds the level wins.
    pub(super) fn note_hold(&self, hold: Hold) {
        if hold > self.next_level.hold.get() {
            self.next_level.hold.set(hold);
            self.next_level.has_hold.notify_all();
        }
    }

    /// Reads what an operator has decided before this start, and stores later decisions from then on.
    pub(super) async fn load_hold(&self) {
        match hold_file::load(&self.parts.data_dir).await {
            Ok(hold) => {
                self.next_level.stored_hold.set(hold);
                self.note_hold(hold);
            }
            Err(error) => tracing::warn!(%error, "whether the level of the cluster is held is unknown"),
        }
        self.run(async |quorum| quorum.store_holds().await);
    }

    async fn store_holds(&self) {
        loop {
            let (hold, stored) = (self.next_level.hold.get(), self.next_level.stored_hold.get());
            assert!(stored <= hold, "an older decision never replaces {stored:?}");
            if hold == stored {
                self.next_level.has_hold.notified().await;
            } else if let Err(error) = hold_file::store(hold, &self.parts.data_dir).await {
                tracing::error!(%error, "the decision about the level of the cluster cannot be written; it tries again");
                sleep(DISK_RETRY_AFTER).await;
            } else {
                self.next_level.stored_hold.set(hold);
            }
        }
    }
}
