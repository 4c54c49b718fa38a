//! Notices when this node may have been fenced without learning of it.
//!
//! A node that the leader of the metadata quorum does not hear is fenced after [`FENCED_AFTER`], and other
//! nodes lead its partitions. So a node that hears no leader for that long must refuse its clients. A node
//! that steps aside does that too: it may not be able to store the entries that name the next leaders.
//!
//! Invariant: the shards learn of a regained contact only when this node has applied everything that was
//! committed before it. So they know already who leads.
//!
//! Operators also get the newest state: if they ask two nodes in turn, the second answer is never older.

use ringlog_broker_base::cores::{ClusterMessage, CoreMessage};
use ringlog_broker_base::limits::{FENCED_AFTER, QUORUM_TICK};
use ringlog_broker_cluster::replica::metadata_log::MetadataLog;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, boxed, now, sleep, timeout};
use ringlog_replication::quorum::election::{ELECTION_SPREAD, ELECTION_TIMEOUT};
use ringlog_replication::quorum::message::Role;
use ringlog_replication::quorum::voter::{NodeId, Voter};

use crate::quorum::Quorum;

impl Quorum {
    /// Informs the shards when this node loses the contact with the quorum, and when it has it again.
    pub(crate) async fn watch_contact(&self) {
        while !self.standing.is_registered() {
            sleep(QUORUM_TICK).await;
        }
        let mut has_contact = true;
        let mut was_heard = true;
        let mut heard_at = now();
        // The role in which the leader has answered. A status asks it again, and may have to wait.
        let mut answered_as = None;
        loop {
            let slept_at = now();
            sleep(QUORUM_TICK).await;
            // The state machine's clock stops while this core is paused, but the leader's clock does not.
            let was_paused = now() - slept_at > FENCED_AFTER && !self.leads();
            // A leader counts as heard for the election time-out after its last message.
            let is_heard = MetadataLog::leader(self).is_some() && !was_paused && !self.steps_aside();
            // A new leader that this node hears, and that does not hear it, answers nothing.
            let has_committed = self.leads() && self.log.high_watermark() > self.leads_from.get();
            if self.committed_before.get().is_some() || has_committed {
                answered_as = Some(self.role.get());
            }
            let is_answered = answered_as == Some(self.role.get());
            if is_heard && (is_answered || !was_heard) {
                heard_at = now();
            }
            if is_heard && !was_heard && matches!(self.role.get(), Role::Follow { .. }) {
                self.committed_before.set(None);
                answered_as = None;
                self.parts.replicas.attach_metadata_again();
            }
            was_heard = is_heard;
            // If a majority is heard, it is about to elect a leader, which still knows this node.
            let patience = if !is_heard && self.hears_majority() {
                ELECTION_SPREAD
            } else {
                FENCED_AFTER - ELECTION_TIMEOUT
            };
            let is_current =
                if has_contact { now() - heard_at < patience } else { is_heard && self.has_caught_up() };
            let is_now = is_current && self.standing.lost_track().is_none() && !self.steps_aside();
            if is_now != has_contact {
                has_contact = is_now;
                self.inform_of_contact(has_contact).await;
            }
        }
    }

    /// Waits until this node has applied everything that was committed before the call. Returns false if that
    /// is not possible now, because it hears no leader of the quorum, or is sick.
    #[boxed]
    pub async fn catch_up(&self) -> bool {
        if self.steps_aside() {
            return false;
        }
        let until = now() + ELECTION_TIMEOUT;
        // A round that is under way may have begun before the call.
        let wanted = self.rounds.get().0 + 1;
        while self.rounds.get().1 < wanted && MetadataLog::leader(self).is_some() && now() < until {
            let has_applied = self.has_applied.notified();
            let (begun, ended) = self.rounds.get();
            if begun > ended {
                let _ = timeout(QUORUM_TICK, has_applied).await;
                continue;
            }
            self.rounds.set((begun + 1, ended));
            self.ask_leader(until).await;
            self.rounds.set((begun + 1, begun + 1));
            self.has_applied.notify_all();
        }
        self.rounds.get().1 >= wanted && self.has_caught_up() && MetadataLog::leader(self).is_some()
    }

    /// Learns from the leader how far the log is committed, and applies it.
    async fn ask_leader(&self, until: Instant) {
        if matches!(self.role.get(), Role::Follow { .. }) {
            self.committed_before.set(None);
            self.parts.replicas.attach_metadata_again();
        } else if self.committed_before.get().is_some() {
            self.committed_before.set(Some(self.log.high_watermark()));
        }
        while !self.has_caught_up() && now() < until {
            let has_applied = self.has_applied.notified();
            if !self.has_caught_up() {
                let _ = timeout(QUORUM_TICK, has_applied).await;
            }
        }
    }

    /// Whether this node has recently heard from another one. Without a quorum leader, it knows nothing else.
    pub fn hears(&self, node: NodeId) -> bool {
        let data = self.cluster().nodes.get(&node).map(|known| known.info.data);
        let is_heard = |data| self.parts.replicas.silence_of(Voter { node, data }) < FENCED_AFTER;
        node == self.me().node || data.is_some_and(is_heard)
    }

    fn hears_majority(&self) -> bool {
        let is_heard = |voter| self.parts.replicas.silence_of(voter) < ELECTION_TIMEOUT;
        let machine = self.machine.borrow();
        machine.voters().has_majority(|voter| voter == self.me() || is_heard(voter))
    }

    /// Whether this node has applied what the leader had committed when this node heard it again.
    fn has_caught_up(&self) -> bool {
        self.committed_before.get().is_some_and(|end| self.applied.get() >= end)
    }

    async fn inform_of_contact(&self, has_contact: bool) {
        assert!(!has_contact || self.has_caught_up(), "the shards know who leads before they serve again");
        match has_contact {
            true => tracing::info!("this node hears the metadata quorum again"),
            false if self.steps_aside() => {}
            false => {
                reached("node without contact to the quorum");
                tracing::warn!(
                    "this node hears no leader of the metadata quorum: others may lead its partitions now, so it sends clients away; check its network, and start the nodes that do not run"
                );
            }
        }
        let cores = &self.parts.cores;
        for shard in 0..cores.count() {
            let message =
                ClusterMessage::Contact { has_contact, unseen_starts: self.parts.replicas.unseen_starts() };
            cores.send(shard, CoreMessage::OfCluster(message)).await;
        }
    }
}
