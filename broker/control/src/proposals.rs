//! Proposals for the metadata log.
//!
//! Invariants:
//! - A proposal is answered when its entry is committed and applied here.
//! - All proposals that have arrived are appended together, and none has a task of its own. So the failure of
//!   a node with ten thousand partitions costs a few commits.
//! - A snapshot has the state after all entries before it.

use std::rc::Rc;

use ringlog_broker_base::limits::{
    DECIDED_WITHIN, DISK_FULL_FOR, JOURNAL_FULL_FOR, METADATA_BATCH_BYTES, PEER_RETRY_AFTER,
    SNAPSHOT_AFTER_BYTES,
};
use ringlog_broker_cluster::replica::proposals::Answer;
use ringlog_broker_cluster::replica::session::Session;
use ringlog_protocol::Ack;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, now, sleep, timeout, yield_now};
use ringlog_replication::cluster::codec::{decode, encode};
use ringlog_replication::cluster::command::{Command, Refusal};
use ringlog_replication::levels::{self, Level};
use ringlog_replication::packet::{Decision, Packet};
use ringlog_replication::quorum::membership::{VoterChange, VoterChangeError};
use ringlog_replication::quorum::message::Event;
use ringlog_replication::quorum::voter::{NodeId, Voters};
use ringlog_storage::{AppendError, Health};

use crate::cluster_topics::find_topic;
use crate::decisions::{Decisions, Proposal};
use crate::log_entries::{self, batch_of};
use crate::quorum::Quorum;
use crate::quorum_error::QuorumError;

impl Quorum {
    /// Asks the leader of the quorum to append a command, and waits until it is applied there.
    pub async fn propose(&self, command: Command) -> Decision {
        self.propose_all(&[command]).await[0]
    }

    /// Proposes many commands. Returns the decisions in their order.
    pub async fn propose_all(&self, commands: &[Command]) -> Vec<Decision> {
        let until = now() + DECIDED_WITHIN;
        let mut decisions = vec![Decision::NotLeader; commands.len()];
        loop {
            let open = decisions.iter().enumerate().filter(|(_, decision)| **decision == Decision::NotLeader);
            let open: Vec<usize> = open.map(|(place, _)| place).collect();
            let proposed = open.iter().map(|place| &commands[*place]);
            let made = match self.leader().1 {
                Some(leader) if leader == self.me().node => {
                    // A registration is encoded for the cluster's feature level, so that must be known.
                    if !self.standing.is_registered() {
                        self.applies_earlier_entries().await;
                    }
                    self.decide_all(proposed).await
                }
                Some(leader) => self.ask(leader, proposed).await,
                None => Vec::new(),
            };
            open.iter().zip(made).for_each(|(place, decision)| decisions[*place] = decision);
            if !decisions.contains(&Decision::NotLeader) || now() > until {
                return decisions;
            }
            sleep(PEER_RETRY_AFTER).await;
        }
    }

    /// Changes the cluster. When this returns, the change is applied on this node too.
    ///
    /// # Errors
    /// See [`QuorumError`].
    pub async fn change(&self, command: Command) -> Result<(), QuorumError> {
        QuorumError::check(self.change_all(&[command]).await[0])
    }

    /// Changes the cluster with many commands. When this returns, the changes are applied on this node too.
    #[boxed]
    pub async fn change_all(&self, commands: &[Command]) -> Vec<Decision> {
        let decisions = self.propose_all(commands).await;
        let applied = decisions.iter().filter_map(|decision| match decision {
            Decision::Applied(offset) => Some(*offset),
            _ => None,
        });
        if let Some(last) = applied.max() {
            self.applied(last).await;
        }
        decisions
    }

    /// Sends commands to the leader, which is another node, and waits for its decisions.
    async fn ask(&self, leader: NodeId, commands: impl ExactSizeIterator<Item = &Command>) -> Vec<Decision> {
        let Some(session) = self.parts.replicas.session_with(leader) else { return Vec::new() };
        let decisions = Decisions::new(commands.len());
        let numbers = self.proposals.take_numbers(commands.len());
        // This node may not know the cluster's feature level yet. The leader encodes the entry again.
        let level = session.newest.min(levels::newest());
        for (place, command) in commands.enumerate() {
            let number = numbers.start + place as u64;
            self.proposals.ask(number, decisions.answer(place));
            session.send(&Packet::Propose { number, command: encode(command, level) });
            session.outbox().wait_for_room().await;
        }
        let until = now() + DECIDED_WITHIN;
        loop {
            let all_made = decisions.all_made();
            // A leader that hangs does not answer, and its connection is lost only later.
            let is_replaced = self.leader().1.is_some_and(|known| known != leader);
            if decisions.are_made() || session.has_ended() || is_replaced || now() > until {
                self.proposals.forget_asked(numbers);
                return decisions.so_far();
            }
            let _ = timeout(PEER_RETRY_AFTER, all_made).await;
        }
    }

    /// Appends a command as the leader, and waits until it is applied.
    pub(crate) async fn decide(&self, command: &Command) -> Decision {
        self.decide_all([command].into_iter()).await[0]
    }

    /// Appends many commands as the leader. Returns the decisions in their order.
    pub(crate) async fn decide_all(
        &self,
        commands: impl ExactSizeIterator<Item = &Command>,
    ) -> Vec<Decision> {
        let decisions = Decisions::new(commands.len());
        for (place, command) in commands.enumerate() {
            self.append_soon(command.clone(), decisions.answer(place));
        }
        loop {
            let all_made = decisions.all_made();
            if decisions.are_made() {
                return decisions.so_far();
            }
            all_made.await;
        }
    }

    /// Appends a command as the leader. If this node does not lead, the answer is [`Decision::NotLeader`].
    pub(crate) fn append_soon(&self, command: Command, answer: Answer) {
        let encoded = encode(&command, self.entry_level());
        self.proposals.add(Proposal { command, encoded, answer });
    }

    /// Appends a command as the leader, before all that wait.
    pub(crate) fn append_first(&self, command: Command, answer: Answer) {
        let encoded = encode(&command, self.entry_level());
        self.proposals.add_first(Proposal { command, encoded, answer });
    }

    /// The feature level for which entries are encoded.
    fn entry_level(&self) -> Level {
        self.cluster().level
    }

    /// Handles a command that another node proposes.
    pub(crate) fn proposed(&self, session: &Rc<Session>, number: u64, encoded: &[u8]) {
        let to = Rc::clone(session);
        let answer = Box::new(move |mut decision| {
            if decision == Decision::Refused(Refusal::CannotApply) && to.newest == levels::FIRST {
                decision = Decision::Refused(Refusal::BadReplicas);
            }
            to.send(&Packet::Decided { number, decision });
        });
        match decode(encoded) {
            // Only this check may have to wait.
            Ok(command @ Command::Register { .. }) => {
                let session = Rc::clone(session);
                self.run(async move |quorum| {
                    // The node asks again. If its release is too old, it is refused when the cluster has that
                    // level.
                    if !quorum.applies_earlier_entries().await || quorum.is_too_old(&session) {
                        return answer(Decision::NotLeader);
                    }
                    quorum.append_if_allowed(&session, command, answer);
                });
            }
            Ok(command) => self.append_if_allowed(session, command, answer),
            Err(why) => {
                tracing::error!(
                    node = session.peer.node,
                    ?why,
                    "a proposal of another node cannot be read; check the versions with `ringlog cluster upgrade`"
                );
                answer(Decision::Refused(Refusal::CannotApply));
            }
        }
    }

    fn append_if_allowed(&self, proposer: &Session, command: Command, answer: Answer) {
        match self.check_proposer(proposer, &command) {
            Ok(()) => self.append_soon(command, answer),
            Err(refusal) => answer(Decision::Refused(refusal)),
        }
    }

    /// Waits until this leader has applied the entries of earlier ones. Before that, it may not know all
    /// nodes, or the level. Returns false if it does not lead, or that takes too long.
    async fn applies_earlier_entries(&self) -> bool {
        let until = now() + DECIDED_WITHIN;
        while self.leads() && now() < until {
            if self.applied.get() > self.leads_from.get() {
                return true;
            }
            let _ = timeout(PEER_RETRY_AFTER, self.has_applied.notified()).await;
        }
        false
    }

    /// Appends the proposals, for as long as the node runs. On a full disk, they wait for room, but not for
    /// long: another voter may have some.
    pub(crate) async fn append_proposals(&self) {
        loop {
            let arrived = self.proposals.arrived();
            let room = self.parts.store.room();
            match self.append_next() {
                Ok(()) if self.proposals.none_waits() => arrived.await,
                Ok(()) => yield_now().await,
                Err(AppendError::Full | AppendError::DiskFull) => {
                    // On a full disk, no checkpoint makes room in the journal.
                    let is_disk_full = self.parts.store.health() == Health::DiskFull;
                    if is_disk_full {
                        self.note_no_room();
                    }
                    let limit = if is_disk_full { DISK_FULL_FOR } else { JOURNAL_FULL_FOR };
                    if timeout(limit, room).await.is_err() {
                        self.step(Event::Resign);
                    }
                }
                Err(error) => {
                    if self.log.quarantined().is_some() {
                        self.lose_log();
                    } else if !matches!(error, AppendError::NotLeader) {
                        self.run(async |quorum| quorum.storage_failed().await);
                    }
                    self.proposals.refuse_waiting();
                }
            }
        }
    }

    /// Appends the next proposals as one batch. After an error, they wait in the queue as before.
    fn append_next(&self) -> Result<(), AppendError> {
        let taken = self.take_valid();
        if taken.is_empty() {
            return Ok(());
        }
        let batch = batch_of(taken.iter().map(|proposal| &proposal.encoded[..]));
        let offset = match self.parts.store.append(&self.log, &batch) {
            Ok(appended) => appended.base_offset,
            Err(error) => {
                self.proposals.put_back(taken);
                return Err(error);
            }
        };
        self.lacks_room_since.set(None);
        let mut voters = None;
        for (offset, Proposal { command, answer, .. }) in (offset..).zip(taken) {
            self.proposals.appended(offset, answer);
            if let Command::Voters(changed) = command {
                voters = Some(Event::VotersAppended { offset, voters: changed });
            }
        }
        self.appended();
        voters.into_iter().for_each(|event| self.step(event));
        Ok(())
    }

    /// Takes the proposals of the next batch out of the queue, and answers those that must not be in the log.
    /// New voters are a batch of their own: the next change of them is valid only with these. So is a new
    /// level.
    fn take_valid(&self) -> Vec<Proposal> {
        let mut taken = Vec::new();
        let mut bytes = 0;
        let is_alone =
            |proposal: &Proposal| matches!(proposal.command, Command::Voters(_) | Command::SetLevel(_));
        while bytes < METADATA_BATCH_BYTES && !taken.last().is_some_and(is_alone) {
            let is_next = |next: &Proposal| taken.is_empty() || !is_alone(next);
            let Some(next) = self.proposals.take_if(is_next) else { break };
            match self.check(&next.command) {
                Ok(()) => {
                    bytes += next.encoded.len();
                    taken.push(next);
                }
                Err(refusal) => (next.answer)(Decision::Refused(refusal)),
            }
        }
        taken
    }

    /// Commits and replicates a new entry of this leader.
    fn appended(&self) {
        reached("batch of the metadata log");
        self.parts.store.request_commit();
        self.parts.replicas.appended(&self.log, Ack::Disk);
    }

    /// Refuses what must not be in the log at all.
    fn check(&self, command: &Command) -> Result<(), Refusal> {
        if !self.leads() {
            return Ok(());
        }
        if let Some((partition, invariant)) = self.cluster().would_break(command) {
            tracing::error!(
                ?command,
                ?partition,
                invariant,
                "a change is refused, because it would break an invariant of the cluster; this is a bug"
            );
            return Err(Refusal::CannotApply);
        }
        match command {
            // A refused entry would stay in the log, and clients may repeat such a request forever.
            Command::CreateTopic { name, .. } if find_topic(&self.cluster(), name).is_ok() => {
                Err(Refusal::TopicExists)
            }
            Command::AlterTopic { topic, seen, .. }
                if self.cluster().topics.get(topic).is_some_and(|known| known.settings != *seen) =>
            {
                Err(Refusal::StaleSettings)
            }
            Command::GrowTopic { topic, present, .. }
                if self.cluster().partitions_of(*topic).count() != *present as usize =>
            {
                Err(Refusal::StaleSettings)
            }
            // A node may have registered since the command was proposed.
            Command::SetLevel(level) if !self.may_rise_to(*level) => Err(Refusal::StaleGeneration),
            // New voters are valid from the moment when they are appended.
            Command::Voters(voters) => self.check_voters(voters).map_err(Refusal::Voters),
            _ => Ok(()),
        }
    }

    fn check_voters(&self, wanted: &Voters) -> Result<(), VoterChangeError> {
        let machine = self.machine.borrow();
        let present = machine.voters();
        let added = wanted.iter().find(|voter| !present.contains(*voter));
        let removed = present.iter().find(|voter| !wanted.contains(*voter));
        let change = match (added, removed) {
            (Some(voter), None) => VoterChange::Add(voter),
            (None, Some(voter)) => VoterChange::Remove(voter),
            _ => return Err(VoterChangeError::Busy),
        };
        machine.change_voters(self.clock(), change).map(drop)
    }

    /// As the leader, appends a snapshot when the log is much longer than one. A node that starts then reads
    /// only what follows it.
    pub(crate) fn append_snapshot(&self) {
        let (snapshot, later) = self.log_bytes.get();
        let is_due = later > SNAPSHOT_AFTER_BYTES + 2 * snapshot;
        let is_complete = self.applied.get() == self.log.log_end() && !self.skips.get();
        // A long snapshot has no place on a full disk, and later entries would wait for it.
        let has_space = self.parts.store.health() == Health::Ok;
        if is_due && has_space && is_complete && self.leads() {
            reached("snapshot of the metadata");
            // If there is no room, the next entry tries again.
            let snapshot = log_entries::snapshot(&self.cluster());
            if let Ok(appended) = self.parts.store.append(&self.log, &snapshot) {
                assert_eq!(appended.base_offset, self.applied.get(), "a snapshot has all entries before it");
                self.appended();
            }
        }
    }
}
