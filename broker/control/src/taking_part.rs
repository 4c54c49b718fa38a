//! Whether this node asks the cluster for partitions to lead, or leaves them to others because it is sick.
//!
//! A sick node fences itself, and unfences itself when it is healthy. Meanwhile it is no candidate in
//! elections of the quorum, and refuses its clients (`contact.rs`).
//!
//! Invariant: one task proposes the fences and unfences of this node, one after the other. So a sick node
//! never ends up unfenced.

use ringlog_broker_base::health::Cause;
use ringlog_broker_base::limits::{DISK_KNOWN_WITHIN, PEER_BEAT_EVERY};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{now, sleep};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::notice::Symptom;
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::election::ELECTION_TIMEOUT;
use ringlog_replication::quorum::message::Event;
use ringlog_replication::quorum::voter::{Offset, Voter};

use crate::quorum::Quorum;

impl Quorum {
    /// Registers this node, and lets it lead whenever it can.
    pub(crate) async fn stay_registered(&self) {
        if !self.register().await {
            return;
        }
        assert!(self.standing.is_registered(), "only an accepted start asks to lead");
        // A node whose disk hangs cannot apply its own fence.
        let mut has_fenced_itself = false;
        let mut was_active = false;
        while !self.standing.is_retired() {
            if !self.is_current() {
                return self.replaced("it was removed, or another process has its number");
            }
            if self.standing.hands_over() || self.steps_aside() && !has_fenced_itself {
                reached("sick node steps aside");
                has_fenced_itself = matches!(self.propose(self.own_fence()).await, Decision::Applied(_));
                if has_fenced_itself {
                    self.standing.set_hands_over(false);
                }
                was_active = false;
            } else if !self.parts.replicas.health.is_down(self.me().node) {
                has_fenced_itself = false;
                was_active = self.report_state(was_active).await;
            }
            sleep(PEER_BEAT_EVERY).await;
        }
    }

    /// Proposes what the cluster does not know about this node. Returns whether it takes part.
    async fn report_state(&self, was_active: bool) -> bool {
        let node = self.me().node;
        let generation = self.parts.info.generation;
        let known = self.cluster().nodes.get(&node).map(|node| (node.is_fenced, node.is_disk_full));
        // A node that cannot create a replica has no room for its records either.
        let lacks_replica = !self.not_created.borrow().is_empty();
        let is_full = self.standing.is_disk_full() || lacks_replica;
        match known {
            Some((true, _)) => {
                if was_active {
                    tracing::warn!("the other nodes did not hear this one for a while; it takes part again");
                }
                self.propose(Command::Unfence { node, generation }).await;
                return false;
            }
            // After a start, the disk may still be full, and the storage learns that later.
            Some((_, true)) if !is_full && now() - self.started_at < DISK_KNOWN_WITHIN => {}
            Some((_, was_full)) if was_full != is_full => {
                self.propose(Command::DiskFull { node, generation, is_full }).await;
            }
            _ => {}
        }
        true
    }

    /// Whether this node is sick, and leaves its work to the others.
    pub(crate) fn steps_aside(&self) -> bool {
        self.parts.replicas.health.is_down(self.me().node) && self.has_majority_without_me()
    }

    /// Whether the quorum works without this node. If it does not, no other node can be elected for anything.
    /// Then this one serves what it can, as when the disks of all nodes are slow.
    pub fn has_majority_without_me(&self) -> bool {
        let replicas = &self.parts.replicas;
        let is_well = |voter: Voter| {
            voter != self.me()
                && replicas.silence_of(voter) < ELECTION_TIMEOUT
                && !replicas.health.is_down(voter.node)
        };
        self.machine.borrow().voters().has_majority(is_well)
    }

    /// Whether the quorum is large enough to lose a node, and cannot lose this one now.
    pub fn needs_me(&self) -> bool {
        let may_lose_one = self.machine.borrow().voters().has_majority(|voter| voter != self.me());
        may_lose_one && !self.has_majority_without_me()
    }

    /// Lets other nodes lead all that this one leads. This node follows them at once.
    pub fn hand_over(&self) {
        self.standing.set_hands_over(true);
        if self.has_majority_without_me() {
            self.step(Event::Resign);
        }
    }

    /// The symptom of a disk that has had no space for a while.
    pub fn full_disk(&self) -> Option<Symptom> {
        let words =
            || "its disk is full; add space, delete a topic, or lower the retention of one".to_owned();
        self.standing.is_disk_full().then(|| Cause::DiskFull.symptom(words()))
    }

    /// The symptom of the replicas that this node could not create.
    pub fn missing_replicas(&self) -> Option<Symptom> {
        let not_created = self.not_created.borrow();
        let (topic, why) = not_created.first_key_value()?;
        let name = self.cluster().topics.get(topic)?.name.clone();
        Some(
            Cause::ReplicaMissing
                .symptom(format!("it cannot create its replicas of topic `{name}`, and tries again: {why}")),
        )
    }

    /// The symptom of a named listener that another running node has, and this one lacks.
    pub fn missing_listener(&self, me: u32) -> Option<Symptom> {
        let cluster = self.cluster();
        let own = &cluster.nodes.get(&me)?.info.listeners;
        let running = cluster.nodes.iter().filter(|(_, node)| !node.is_fenced);
        let all = running.flat_map(|(number, node)| node.info.listeners.keys().map(move |key| (number, key)));
        let mut lacking = all.filter(|(_, key)| !own.contains_key(*key));
        let (other, (_, name)) = lacking.find_map(|(number, key)| Some((number, key.split_once('.')?)))?;
        Some(Cause::ListenerMissing.symptom(format!(
            "it lacks a listener `{name}` that node {other} has, so the clients of that one cannot reach its partitions"
        )))
    }

    /// How far this node has applied the metadata log, and how far it knows it to be committed.
    pub fn metadata_progress(&self) -> (Offset, Offset) {
        (self.applied.get(), self.log.high_watermark())
    }
}
