//! The metadata log of this node is corrupt, and another node has it.
//!
//! Invariant: a node whose log was emptied does not vote until it has it again. The rules are in
//! `replication/src/quorum/election.rs`.
//!
//! Tested by `a_node_without_its_metadata_log_elects_no_one` and
//! `voters_agree_during_faults_and_elect_a_leader_after_them`.

use ringlog_reactor::marks::reached;
use ringlog_replication::quorum::message::Event;

use crate::quorum::Quorum;

impl Quorum {
    /// Gives up a corrupt log. The node follows the next leader, and copies the log from it. If no other node
    /// votes, that is not possible, and the node ends its work.
    pub(crate) fn lose_log(&self) {
        if self.machine.borrow().lost_in().is_some() || self.standing.is_retired() {
            return;
        }
        if self.machine.borrow().voters().iter().eq([self.me()]) {
            let words = "the metadata log of this node is damaged, and no other node votes; stop it, and see `ringlog cluster recover --help`";
            tracing::error!("{words}");
            self.standing.note_refusal(words.to_owned());
            self.has_applied.notify_all();
            return self.run(async |quorum| quorum.storage_failed().await);
        }
        reached("metadata log given up");
        tracing::warn!(
            "the metadata log of this node is damaged: it is copied from the leader that the other voters elect, and this node votes when it has it again; the damaged files are kept"
        );
        self.snapshot_at.set(0);
        self.step(Event::LogLost);
    }
}
