//! An operator can stop the feature level from rising (a hold). Earlier releases could not read that in the
//! metadata log, so each node has the decision in a file, and takes over the newest one from the others.

use ringlog_broker_base::limits::{DECIDED_WITHIN, DISK_RETRY_AFTER, QUORUM_TICK};
use ringlog_broker_base::metadata::hold_file;
use ringlog_reactor::{now, sleep};
use ringlog_replication::readiness::Hold;

use crate::quorum::Quorum;
use crate::quorum_error::QuorumError;

impl Quorum {
    /// Holds the feature level, or lets it rise again. Returns when all connected nodes have stored that.
    pub(crate) async fn hold_level(&self, is_on: bool) -> Result<(), QuorumError> {
        let decide = || self.next_level.note_hold(Hold { number: self.next_level.hold().number + 1, is_on });
        decide();
        let until = now() + DECIDED_WITHIN;
        while now() < until {
            sleep(QUORUM_TICK).await;
            if self.next_level.hold().is_on != is_on {
                // Another node had a decision with a higher number.
                decide();
            } else if self.next_level.all_have_stored_the_hold() {
                return Ok(());
            }
        }
        Err(QuorumError::Undecided)
    }

    /// Reads what an operator has decided before this start, and stores later decisions from then on.
    pub(crate) async fn load_hold(&self) {
        match hold_file::load(&self.parts.data_dir).await {
            Ok(hold) => {
                self.next_level.note_stored_hold(hold);
            }
            Err(error) => tracing::warn!(%error, "whether the level of the cluster is held is unknown"),
        }
        self.run(async |quorum| quorum.store_holds().await);
    }

    async fn store_holds(&self) {
        loop {
            let hold = self.next_level.hold_to_store().await;
            if let Err(error) = hold_file::store(hold, &self.parts.data_dir).await {
                tracing::error!(%error, "the decision about the level of the cluster cannot be written; it tries again");
                sleep(DISK_RETRY_AFTER).await;
            } else {
                self.next_level.note_stored_hold(hold);
            }
        }
    }
}
