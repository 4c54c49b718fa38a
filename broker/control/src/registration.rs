//! This node registers, and the leader of the quorum decides whether a start is accepted.
//!
//! Invariants:
//! - Only an accepted start acts: before that, a node fences nothing and leads nothing.
//! - What a node proposes about itself concerns its own data directory. Another process with the same number
//!   cannot fence it.
//!
//! Tested by `a_start_with_the_number_of_a_running_node_is_refused_and_changes_nothing`.

use ringlog_broker_base::limits::{
    DISK_RETRY_AFTER, LISTENERS_STORED_WITHIN, NUMBER_FREE_WITHIN, PEER_RETRY_AFTER, SAY_WAITING_EVERY,
};
use ringlog_broker_base::metadata::stopped_file::follows_orderly_stop;
use ringlog_broker_cluster::replica::session::Session;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, now, sleep};
use ringlog_replication::cluster::command::{Command, Refusal};
use ringlog_replication::cluster::state::{KAFKA, NATIVE, NODES, NodeInfo};
use ringlog_replication::introduction::Start;
use ringlog_replication::levels;
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::message::Event;
use ringlog_replication::quorum::voter::{NodeId, Voter};

use crate::quorum::Quorum;

impl Quorum {
    /// Waits until the cluster knows this start of the node, and every partition has its role.
    ///
    /// # Errors
    /// If the cluster does not accept the node.
    #[boxed]
    pub async fn registered(&self) -> Result<(), String> {
        loop {
            let has_applied = self.has_applied.notified();
            if let Some(refusal) = self.standing.refusal() {
                return Err(refusal.clone());
            }
            if self.standing.is_registered() {
                return Ok(());
            }
            has_applied.await;
        }
    }

    /// Whether the cluster has accepted this start. Before that, this node may know an old state.
    pub fn has_joined(&self) -> bool {
        self.standing.is_registered()
    }

    /// Registers this start. Returns false if the cluster does not accept it.
    pub(crate) async fn register(&self) -> bool {
        let node = self.me().node;
        self.leader_known().await;
        self.level_for_listeners().await;
        let stopped_in_order = follows_orderly_stop(&self.parts.data_dir, self.parts.info.generation).await;
        let mut taken_since = None;
        while !self.standing.is_registered() {
            if self.standing.refusal().is_some() {
                return false;
            }
            self.remember(None).await;
            let info = self.parts.info.clone();
            let damaged = self.parts.damaged.clone();
            let register = Command::Register { node, info, stopped_in_order, damaged };
            let decision = if self.is_number_of_leader() {
                Decision::Refused(Refusal::NodeIdTaken)
            } else {
                self.propose(register).await
            };
            match decision {
                Decision::Applied(offset) => self.applied(offset).await,
                // This node may have lost its disk and started again before the others noticed its end.
                Decision::Refused(Refusal::NodeIdTaken)
                    if now() - *taken_since.get_or_insert_with(now) < NUMBER_FREE_WITHIN =>
                {
                    sleep(PEER_RETRY_AFTER).await;
                }
                Decision::Refused(refusal) => {
                    self.remember(Some(false)).await;
                    self.refuse(&match refusal {
                        Refusal::UnknownNode => {
                            "it was removed from the cluster; to add it again, choose an empty folder with --data"
                                .to_owned()
                        }
                        refusal => refusal.to_string(),
                    });
                    return false;
                }
                Decision::NotLeader | Decision::Unknown => self.leader_known().await,
            }
        }
        self.remember(Some(true)).await;
        if self
            .cluster()
            .nodes
            .get(&node)
            .is_some_and(|known| known.info.listeners != self.parts.info.listeners)
        {
            tracing::warn!(
                "the cluster has level 1, and cannot store the addresses of --listener; start this node again when `ringlog cluster upgrade` shows level 2"
            );
        }
        true
    }

    /// Whether this node has listeners with names, and its cluster is new and cannot store their addresses
    /// yet.
    pub(crate) fn awaits_level(&self) -> bool {
        let is_named = |key: &String| ![NATIVE, KAFKA, NODES].contains(&key.as_str());
        let cluster = self.cluster();
        cluster.level < levels::SECTIONS
            && cluster.nodes.is_empty()
            && self.parts.info.listeners.keys().any(is_named)
    }

    /// A node registers only once in each start, so the feature level must rise before that.
    async fn level_for_listeners(&self) {
        let until = now() + LISTENERS_STORED_WITHIN;
        while self.awaits_level() && now() < until {
            sleep(PEER_RETRY_AFTER).await;
        }
    }

    /// Whether the quorum is led by another process with the number of this node. Nothing can be proposed to
    /// it: by that number, this node would reach itself.
    fn is_number_of_leader(&self) -> bool {
        let leader = self.machine.borrow().leader().1;
        leader.is_some_and(|leader| leader.node == self.me().node && leader != self.me())
    }

    /// Fails this start, because the cluster does not accept the node for this reason.
    pub(crate) fn refuse(&self, reason: &str) {
        self.standing.note_refusal(format!("the cluster does not accept this node: {reason}"));
        self.has_applied.notify_all();
    }

    /// Called when another node has recognised this data directory as an old copy.
    pub(crate) fn found_old(&self, reason: &str) {
        if self.standing.is_registered() {
            self.replaced(reason);
        } else {
            self.refuse(reason);
        }
    }

    /// Waits until the quorum has a leader, and logs what is missing.
    async fn leader_known(&self) {
        let mut said_at = now();
        while self.leader().1.is_none() && self.standing.refusal().is_none() {
            if now() - said_at > SAY_WAITING_EVERY {
                said_at = now();
                tracing::info!("waiting for a majority of the voters: {}", self.missing_voters());
            }
            sleep(PEER_RETRY_AFTER).await;
        }
    }

    /// The voters that are missing, each with the reason.
    pub fn missing_voters(&self) -> String {
        let voters = self.machine.borrow().voters().clone();
        let replicas = &self.parts.replicas;
        let lacks_log = self.machine.borrow().lacks_log();
        let has_other_disk = |voter: &Voter| match voter.node == self.me().node {
            true => *voter != self.me(),
            false => replicas.session_with(voter.node).is_some_and(|session| session.peer != *voter),
        };
        let reason = |voter: Voter| {
            if has_other_disk(&voter) {
                return Some(format!("node {} runs, and the disk with its vote is lost", voter.node));
            }
            if voter == self.me() && lacks_log {
                return Some(format!(
                    "node {} had a damaged metadata log, and needs a leader to copy it",
                    voter.node
                ));
            }
            Some(format!("node {} at {}", voter.node, replicas.addresses().failure(voter.node)?))
        };
        let mut missing: Vec<String> = voters.iter().filter_map(reason).collect();
        if missing.is_empty() {
            let nodes: Vec<NodeId> = voters.iter().map(|voter| voter.node).collect();
            return format!("all of {nodes:?} are reached, and elect a leader");
        }
        if voters.iter().filter(has_other_disk).count() > voters.len() - voters.majority() {
            missing.push(
                "a majority of the disks is lost; if they do not come back, see `ringlog cluster recover --help`"
                    .to_owned(),
            );
        }
        missing.join("; ")
    }

    /// Notes in the data directory that this start asks the cluster to accept it, or what was decided.
    async fn remember(&self, decided: Option<bool>) {
        let data_dir = &self.parts.data_dir;
        let present = Start::of(&self.parts.info);
        loop {
            let mut file = self.starts.borrow().clone();
            let stored = match decided {
                None => file.ask(data_dir, present).await,
                Some(is_accepted) => file.decided(data_dir, present, is_accepted).await,
            };
            match stored {
                Ok(()) => return drop(self.starts.replace(file)),
                Err(error) => {
                    tracing::error!(%error, "this start cannot be noted in the data folder; it tries again");
                    sleep(DISK_RETRY_AFTER).await;
                }
            }
        }
    }

    /// Whether this process is the one that is registered with this node's number, as far as this node has
    /// applied the metadata.
    pub(crate) fn is_current(&self) -> bool {
        self.cluster().nodes.get(&self.me().node).is_some_and(|known| self.is_this_start(&known.info))
    }

    /// Whether a registration is that of this process. It may lack what an earlier feature level cannot
    /// store.
    pub(crate) fn is_this_start(&self, info: &NodeInfo) -> bool {
        info.data == self.me().data && Start::of(info) == Start::of(&self.parts.info)
    }

    pub(crate) fn replaced(&self, reason: &str) {
        if self.standing.retire() {
            reached("replaced node takes part in nothing");
            tracing::error!(
                reason,
                "this node does not belong to the cluster any more, and takes part in nothing: stop it"
            );
            self.step(Event::Resign);
        }
    }

    // The leader of the quorum, for all nodes.

    fn check_registration(&self, session: &Session, node: NodeId, info: &NodeInfo) -> Result<(), Refusal> {
        let is_own = info.data == session.peer.data && node == session.peer.node;
        let accepted = self.members.accepted_start(info.data).unwrap_or(Start::of(info));
        if !is_own || session.history.lacks(accepted) {
            return Err(Refusal::OldGeneration);
        }
        let is_known = self.cluster().nodes.contains_key(&node);
        if !is_known && session.history.was_accepted {
            reached("removed node refused");
            return Err(Refusal::UnknownNode);
        }
        Ok(())
    }

    /// Whether a node may propose this command. A node of the first release with clusters also proposes what
    /// does not concern it, before it is accepted.
    ///
    /// # Errors
    /// The refusal that the node gets.
    pub(crate) fn check_proposer(&self, session: &Session, command: &Command) -> Result<(), Refusal> {
        if !self.leads() {
            return Ok(());
        }
        match command {
            Command::Register { node, info, .. } => self.check_registration(session, *node, info),
            Command::Fence { node, .. }
            | Command::Unfence { node, .. }
            | Command::DiskFull { node, .. }
            | Command::ReplicaDamaged { node, .. }
            | Command::AllocateProducerIds { node, .. } => {
                let cluster = self.cluster();
                let is_meant = |known: &NodeInfo| {
                    known.data == session.peer.data && !session.history.lacks(Start::of(known))
                };
                match cluster.nodes.get(node) {
                    Some(known) if !is_meant(&known.info) => Err(Refusal::StaleGeneration),
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}
