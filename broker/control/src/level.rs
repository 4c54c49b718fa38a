//! The feature level rises when all nodes know the next one. [`levels`] explains what a level is.
//!
//! Invariants:
//! - The metadata log gets a level only after the data directory of each registered node names it. So an
//!   earlier release refuses such a directory, and never meets an entry that it cannot read.
//! - A node that is offline and has not named the next level holds it back, and then no directory changes.
//! - For an hour after the last node was upgraded, all of them can go back to the earlier release. A cluster
//!   whose directories have never had an earlier one does not wait.

use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::limits::{
    DECIDED_WITHIN, DISK_RETRY_AFTER, FIRST_RISE_WITHIN, LEVEL_CHECKED_EVERY, LEVEL_RISES_AFTER,
    LEVEL_RISES_AFTER_IN_TESTS, PEER_BEAT_EVERY,
};
use ringlog_broker_cluster::replica::session::Session;
use ringlog_protocol::messages::NodeUpgrade;
use ringlog_reactor::marks::{reached, shortened};
use ringlog_reactor::{boxed, now, sleep, timeout};
use ringlog_replication::cluster::codec::DecodeError;
use ringlog_replication::cluster::command::Command;
use ringlog_replication::levels::{self, Level};
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::message::Event;
use ringlog_replication::quorum::voter::{NodeId, Offset, Voter};
use ringlog_replication::readiness::Readiness;

use crate::quorum::Quorum;

/// Why the feature level does not rise.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The cluster has the newest level.
    #[error("the cluster has the newest level that this release knows")]
    Newest,
    /// An operator holds the level.
    #[error("it is held; allow it with `ringlog cluster upgrade --hold off`")]
    Held,
    /// A node runs an earlier release.
    #[error("node {node} runs {software}, which knows levels up to {newest}; upgrade it")]
    Earlier {
        /// The node.
        node: NodeId,
        /// The version of its software.
        software: String,
        /// The newest level that the node knows.
        newest: Level,
    },
    /// A node is offline.
    #[error("node {0} does not run; start it, or remove it with `ringlog cluster remove {0}`")]
    Away(NodeId),
    /// Some replicas are not in sync.
    #[error("{0} partitions have replicas that are not in sync")]
    OutOfSync(usize),
    /// The nodes have not stored the level in time.
    #[error(
        "not all nodes have stored it in time; `ringlog cluster upgrade` shows which, and their logs why"
    )]
    NotStored,
}

impl Quorum {
    /// The feature levels that this node knows and has stored, as it reports them to the others.
    pub(crate) fn own_readiness(&self) -> Readiness {
        Readiness {
            software: levels::software().to_owned(),
            newest: levels::newest(),
            stored: self.parts.controller.metadata().node.level,
            wanted: if self.leads() { self.next_level.wanted() } else { 0 },
            hold: self.next_level.stored_hold(),
        }
    }

    /// Notes which levels another node knows and has stored.
    pub(crate) fn note_readiness(&self, session: &Rc<Session>, readiness: Readiness) {
        let is_leader = self.machine.borrow().leader().1 == Some(session.peer);
        if is_leader && !self.leads() {
            self.next_level.set_wanted(readiness.wanted);
        }
        self.next_level.note_readiness(session, readiness);
    }

    /// Whether the cluster has this feature level. The level may be about to rise, so this waits for it.
    #[boxed]
    pub async fn reaches_level(&self, level: Level) -> bool {
        let asked_at = now();
        while self.cluster().level < level {
            let patience = if self.is_being_founded() { FIRST_RISE_WITHIN } else { DECIDED_WITHIN / 2 };
            let left = patience.saturating_sub(now() - asked_at);
            if left.is_zero() {
                return false;
            }
            let _ = timeout(left, self.has_applied.notified()).await;
        }
        true
    }

    /// Whether the level will rise as soon as all founders have registered. A majority of them serves clients
    /// before that.
    fn is_being_founded(&self) -> bool {
        let is_held = matches!(self.next_level_if_free(), Err(Obstacle::Held | Obstacle::Earlier { .. }));
        !is_held && !self.has_restarted_node()
    }

    fn has_restarted_node(&self) -> bool {
        self.cluster().nodes.values().any(|known| known.info.generation != 1)
    }

    /// Raises the level now, unless it is the newest one.
    pub(crate) async fn raise_level_now(&self) -> Result<(), Obstacle> {
        let before = self.cluster().level;
        let until = now() + DECIDED_WITHIN;
        let result = loop {
            self.next_level.set_asked(true);
            match self.next_level_if_free() {
                _ if self.cluster().level > before => break Ok(()),
                Err(Obstacle::Newest) => break Ok(()),
                Err(obstacle) => break Err(obstacle),
                Ok(_) if now() > until => break Err(Obstacle::NotStored),
                Ok(_) => sleep(LEVEL_CHECKED_EVERY / 4).await,
            }
        };
        self.next_level.set_asked(false);
        result
    }

    /// Raises the cluster's feature level while this node leads the quorum. Also raises the feature level of
    /// this data directory when the leader asks for that.
    pub(crate) async fn raise_level_regularly(&self) {
        self.load_hold().await;
        loop {
            sleep(LEVEL_CHECKED_EVERY).await;
            if self.leads() {
                self.raise_level().await;
            } else {
                self.next_level.note_free(false);
            }
            let wanted = self.next_level.wanted();
            // After a failure, the next round tries again only if the level is still wanted.
            if wanted <= levels::newest() {
                self.try_to_name(wanted).await;
            }
        }
    }

    /// Stores a feature level in the data directory before it gets data of that level. Retries on errors.
    pub(crate) async fn name_level(&self, level: Level) {
        while !self.try_to_name(level).await {
            sleep(DISK_RETRY_AFTER).await;
        }
        assert!(self.own_readiness().stored >= level, "the folder names level {level}");
    }

    async fn try_to_name(&self, level: Level) -> bool {
        let named = self.parts.controller.raise_level(level).await;
        if let Err(error) = &named {
            tracing::error!(%error, level, "the new level of the cluster cannot be written into the data folder; it tries again");
        }
        named.is_ok()
    }

    /// The next level, if it is time for it, and each node was heard a moment ago.
    fn due_level(&self) -> Option<Level> {
        let is_heard = |member| self.said_by(member, Session::is_alive).is_some();
        let is_due = self.rises_in()?.is_zero() && self.members().into_iter().all(is_heard);
        self.next_level_if_free().ok().filter(|_| is_due)
    }

    async fn raise_level(&self) {
        if self.due_level().is_some_and(|next| next != self.next_level.wanted()) {
            // A directory with the level cannot be downgraded, so first leave time to notice a failed node.
            sleep(3 * PEER_BEAT_EVERY).await;
        }
        let Some(next) = self.due_level().filter(|_| self.leads()) else {
            return self.next_level.set_wanted(0);
        };
        self.next_level.set_wanted(next);
        if !self.may_rise_to(next) {
            return;
        }
        if let Decision::Applied(_) = self.decide(&Command::SetLevel(next)).await {
            reached("level of the cluster raised");
            tracing::info!(level = next, "all nodes know the next level, so the cluster has it now");
        }
    }

    /// How long this leader waits until the level rises. `None` if something holds it back.
    pub fn rises_in(&self) -> Option<Duration> {
        let since = self.next_level.note_free(self.next_level_if_free().is_ok())?;
        let is_due = self.is_new() || self.awaits_level() || self.next_level.is_asked();
        let wait = shortened(LEVEL_RISES_AFTER, LEVEL_RISES_AFTER_IN_TESTS);
        Some(if is_due { Duration::ZERO } else { wait.saturating_sub(now() - since) })
    }

    /// Whether no node has ever run another release: all founders are present, and none has restarted.
    fn is_new(&self) -> bool {
        let founding = self.parts.file.founding().expect("a node starts when its cluster is founded");
        let nodes = &self.cluster().nodes;
        let is_there =
            |voter: Voter| nodes.get(&voter.node).is_some_and(|known| known.info.data == voter.data);
        founding.voters.iter().all(is_there) && !self.has_restarted_node()
    }

    /// The level to which the cluster can rise.
    ///
    /// # Errors
    /// What holds it back.
    pub fn next_level_if_free(&self) -> Result<Level, Obstacle> {
        let next = self.next_level_of_all()?;
        let cluster = self.cluster();
        let lacks = cluster.partitions.values().filter(|known| known.isr.len() < known.replicas.len());
        match lacks.count() {
            _ if self.next_level.hold().is_on => Err(Obstacle::Held),
            0 => Ok(next),
            _ if self.next_level.is_asked() => Ok(next),
            count => Err(Obstacle::OutOfSync(count)),
        }
    }

    /// The newest level that all nodes know.
    fn next_level_of_all(&self) -> Result<Level, Obstacle> {
        let mut next = levels::newest();
        if self.cluster().level >= next {
            return Err(Obstacle::Newest);
        }
        let mut earlier = Obstacle::Newest;
        for NodeUpgrade { node, software, newest, .. } in self.releases() {
            if newest == 0 {
                return Err(Obstacle::Away(node));
            }
            if newest < next {
                next = newest;
                earlier = Obstacle::Earlier { node, software, newest };
            }
        }
        if next > self.cluster().level { Ok(next) } else { Err(earlier) }
    }

    /// The registered nodes, and the voters that have never registered.
    fn members(&self) -> Vec<Voter> {
        let cluster = self.cluster();
        let registered = cluster.nodes.iter().map(|(&node, known)| Voter { node, data: known.info.data });
        let awaited = cluster.voters.iter().filter(|voter| !cluster.nodes.contains_key(&voter.node));
        registered.chain(awaited).collect()
    }

    /// What a node has reported about itself, if it is still connected. A node that has disconnected may come
    /// back with an earlier release, unless its directory refuses that.
    fn said_by(&self, member: Voter, is_there: fn(&Session) -> bool) -> Option<Readiness> {
        if member == self.me() {
            return Some(self.own_readiness());
        }
        let (session, said) = self.next_level.said_by(member)?;
        let is_there = session.is_some_and(|session| is_there(&session));
        (is_there || said.stored > self.cluster().level).then_some(said)
    }

    /// The software of all nodes.
    pub(crate) fn releases(&self) -> Vec<NodeUpgrade> {
        let release = |member: Voter| {
            let (software, newest, stored) = match self.said_by(member, |session| !session.has_ended()) {
                Some(said) => (said.software, said.newest, said.stored),
                None if self.parts.replicas.has_first_level(member) => {
                    ("an earlier release".to_owned(), levels::FIRST, levels::FIRST)
                }
                None => (String::new(), 0, 0),
            };
            NodeUpgrade { node: member.node, software, newest, stored }
        };
        self.members().into_iter().map(release).collect()
    }

    /// Whether the data directory of each node names the level, and no other node is about to register.
    pub(crate) fn may_rise_to(&self, level: Level) -> bool {
        let is_named = self.releases().iter().all(|known| known.stored >= level);
        is_named && self.applied.get() == self.log.log_end()
    }

    /// Whether a node must not register, because its software may not know the next level.
    pub(crate) fn is_too_old(&self, session: &Session) -> bool {
        session.newest < self.cluster().level.max(self.next_level.wanted())
    }

    /// This node cannot read an entry of the metadata log, so it does not know any more who leads and who
    /// votes. It stops voting now, and its process ends.
    pub(crate) fn cannot_apply(&self, offset: Offset, why: DecodeError) {
        let reason = match why {
            DecodeError::Newer { level } => format!(
                "entry {offset} of the metadata log has level {level}, but this version knows levels up to {}; use the version of the other nodes",
                levels::newest()
            ),
            DecodeError::Malformed => {
                format!("entry {offset} of the metadata log is damaged; see `ringlog check`")
            }
        };
        self.refuse(&reason);
        self.standing.lose_track(reason);
    }

    /// Waits until this node meets an entry that it cannot read. Returns the reason, and what to do.
    pub async fn unreadable_entry(&self) -> String {
        loop {
            if let Some(reason) = self.standing.lost_track() {
                self.step(Event::Resign);
                return reason.clone();
            }
            self.has_applied.notified().await;
        }
    }
}
