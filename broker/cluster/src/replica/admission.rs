//! Which nodes may connect to this one.
//!
//! Invariant: a data directory that has forgotten an accepted start takes part in nothing, and neither does a
//! second process with a copy of a directory. Both have the identity of a voter and of replicas, without
//! their votes and records.
//!
//! Tested by `an_old_copy_of_a_disk_is_refused_each_time_and_elects_no_one` and
//! `a_copy_of_a_running_node_takes_part_in_nothing`.

use ringlog_broker_base::metadata::identity::OtherNode;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_replication::introduction::{Denial, Start};
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::Voter;

use super::replicas::Replicas;

/// Why a connection is not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotAdmitted {
    /// This shard does not know the cluster yet. The other node tries again.
    NotReady,
    /// The other node gets this answer.
    Denied(Denial),
}

impl Replicas {
    /// Decides whether to accept a node that has introduced itself.
    ///
    /// # Errors
    /// See [`NotAdmitted`].
    pub(super) fn check_node(&self, other: &OtherNode) -> Result<(), NotAdmitted> {
        let OtherNode { voter, history, .. } = other;
        let denied = |reason: String| Err(NotAdmitted::Denied(Denial { is_final: true, reason }));
        let accepted = match self.metadata_log() {
            Some(log) => log.accepted_start(voter.data),
            None if self.cores.own() == 0 || self.cluster().nodes.is_empty() => {
                return Err(NotAdmitted::NotReady);
            }
            None => self.registered_start(*voter),
        };
        if accepted.is_some_and(|accepted| history.lacks(accepted)) && !mutant("old-copy-admitted") {
            reached("old copy of a disk refused by another node");
            return denied(
                "a later start of this data folder is known: the folder is an old copy; start with an empty one".into(),
            );
        }
        let level = self.cluster().level;
        if other.newest < level {
            reached("earlier release refused by another node");
            return denied(format!(
                "the cluster has level {level}, and the software of node {} knows levels up to {}: start it with the version of the other nodes, which is {} here",
                voter.node, other.newest, self.introduction.software
            ));
        }
        let was_accepted = history.was_accepted || accepted.is_some();
        if was_accepted && self.is_taken(*voter) {
            return denied(format!(
                "another data folder belongs to node {} now: to add this one again, choose an empty folder and a free number",
                voter.node
            ));
        }
        let is_accepted = accepted.is_some_and(|accepted| accepted.is(history.present()));
        let inbound = self.sessions.inbound();
        let copies = inbound.iter().filter(|session| session.peer == *voter && session.is_alive());
        for copy in copies.filter(|session| !session.history.present().is(history.present())) {
            if !is_accepted {
                reached("copy of a running node refused");
                return denied(format!(
                    "another process runs as node {} with this data folder, or with a copy of it: stop one of them, and start it with an empty folder",
                    voter.node
                ));
            }
            copy.end();
        }
        Ok(())
    }

    /// Notes the address of a node that has connected, unless its number belongs to another node that runs.
    pub(super) fn introduced(&self, other: &OtherNode) {
        if let Some(address) = other.address.as_ref().filter(|_| !self.is_taken(other.voter)) {
            self.addresses.introduce(other.voter.node, address);
        }
    }

    /// Handles another node's report that the cluster can never accept this data directory.
    pub(super) fn denied(&self, reason: String) {
        if let Some(log) = self.metadata_log() {
            log.denied(reason);
        }
    }

    /// Whether a node is connected, and knows only the first feature level.
    pub fn has_first_level(&self, node: Voter) -> bool {
        self.sessions.inbound().iter().any(|session| session.peer == node && session.newest == levels::FIRST)
    }

    /// Ends the sessions of nodes that do not know the cluster's feature level. Such nodes have not
    /// registered.
    pub(super) fn end_earlier_sessions(&self) {
        let level = self.cluster().level;
        self.sessions.end_inbound(|session| session.newest < level);
    }

    /// Ends the sessions of nodes whose number has another data directory or a later start now.
    pub(super) fn end_replaced_sessions(&self) {
        self.sessions.end_inbound(|session| {
            self.registered_start(session.peer).is_some_and(|start| session.history.lacks(start))
        });
    }

    /// Whether this process is the one that is registered with this node's number. Another process may have
    /// replaced it while it was paused.
    pub(super) fn is_member(&self) -> bool {
        self.registered_start(self.identity.me) == Some(self.identity.start())
    }

    /// The start with which a node has registered with this data directory. `None` for an old disk, and for a
    /// new one whose registration this shard has not applied yet.
    pub(super) fn registered_start(&self, voter: Voter) -> Option<Start> {
        let cluster = self.cluster();
        let known = cluster.nodes.get(&voter.node).filter(|known| known.info.data == voter.data);
        known.map(|known| Start::of(&known.info))
    }
}
