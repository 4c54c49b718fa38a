//! The state machine of a voter in the metadata quorum. It elects the leader of the metadata log.
//!
//! ```text
//!              time-out                majority would              persisted, majority votes
//! unattached ------------> prospective --------------> candidate ---------------------------> leader
//! follower                  (asks, epoch stays)         (epoch + 1, votes for itself)           |
//! resigned <------------------------------------------------------------- hears no majority ----+
//! ```
//! In every state, a later epoch leads to *unattached*. A message from the leader of the current epoch leads
//! to *follower*.
//!
//! # Invariants
//! - The epoch never decreases, and a voter votes once in an epoch.
//! - Messages are sent, and roles begin, only when the epoch and the vote that they depend on are on stable
//!   storage.
//! - A node leads in an epoch at most once. After a restart it needs a new election, in a later epoch.
//! - A voter that has lost its log goes to a later epoch than those in which it has stored entries. It votes
//!   when it has a committed entry of a leader of such an epoch, and everything before. So it has all entries
//!   again that were committed with its help.

use std::time::Duration;

use ringlog_reactor::marks::{mutant, reached};

use crate::quorum::commit::Leadership;
use crate::quorum::membership::{Membership, VoterChange, VoterChangeError};
use crate::quorum::message::{Action, Event, Message, Role};
use crate::quorum::voter::{Ballot, Epoch, LogEnd, Offset, Voter, Voters, VotersEntry};

/// A follower that has heard nothing from its leader for this long starts an election. A leader that hears no
/// majority for this long resigns. It must be longer than a usual delay of the disk or of the core.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// A random part of this time is added to the election time-out, so that voters do not start elections at the
/// same time and split the votes.
pub const ELECTION_SPREAD: Duration = Duration::from_secs(1);
/// How often a leader sends [`Message::Leading`].
pub const BEAT_INTERVAL: Duration = Duration::from_millis(250);
/// After a slow write of its ballot, a voter extends its time-out by the duration of that write, because the
/// other voters must write theirs too. This is the longest extension.
const LONGEST_PERSIST: Duration = Duration::from_secs(6);
/// The most messages that wait until the file `quorum` is written. Further ones are dropped, as a network may
/// do.
const MAX_HELD: usize = 64;

/// The state of a voter in its epoch.
#[derive(Clone, Debug)]
enum State {
    /// Knows no leader.
    Unattached,
    /// Asks whether the others would vote for it. If it has been a candidate in this epoch, it still counts
    /// the votes for that candidacy: a voter with a slow disk answers late.
    Prospective { would: Voters, votes: Option<Voters> },
    /// Has asked for votes in a new epoch.
    Candidate { votes: Voters },
    /// Leads in this epoch.
    Leader { leadership: Leadership, next_beat: Duration },
    /// Knows the leader. `heard_at` is `None` if only another voter has named this leader. This node does not
    /// name it to others then. Otherwise voters could confirm a lost leader to each other forever.
    Follower { leader: Voter, heard_at: Option<Duration> },
    /// Has led this epoch, and lets other voters try first.
    Resigned,
}

/// The state machine of a voter, or of a node that may become one.
#[derive(Clone, Debug)]
pub struct Quorum {
    me: Voter,
    epoch: Epoch,
    voted_for: Option<Voter>,
    membership: Membership,
    state: State,
    /// When this node starts an election, if it hears no leader before.
    stands_at: Duration,
    log: LogEnd,
    high_watermark: Offset,
    /// See [`Ballot::lacks_log`].
    lacks_log: bool,
    /// The first epoch after the log was lost. `None` once the corrupt log has been emptied.
    lost_in: Option<Epoch>,
    /// The epoch of a leader, and the end of this log when it first had an entry of that epoch. A voter has
    /// regained a lost log when the log is committed up to this offset.
    regained_at: (Epoch, Offset),
    /// How much of the log is on stable storage.
    durable_end: Offset,
    /// The ballot on stable storage.
    stored: Ballot,
    /// The ballot that is being written, and since when.
    persisting: Option<(Ballot, Duration)>,
    /// Messages that wait until the ballot is on stable storage.
    held: Vec<Action>,
    role: Role,
}

impl Quorum {
    /// The state after a start. `stored` is the content of the file `quorum`. `log` is the end of the node's
    /// log, which is all durable, and `in_log` has the entries with voters in it. If the log begins with a
    /// snapshot that is newer than the voters in the file, `stored` must have the snapshot's voters.
    ///
    /// A cluster with one voter elects it at the first [`Event::Tick`].
    pub fn new(me: Voter, stored: Ballot, log: LogEnd, in_log: Vec<VotersEntry>) -> Quorum {
        Quorum {
            me,
            // The log can have entries of a later epoch only if the file was lost. The log's epoch is used
            // then.
            epoch: stored.epoch.max(log.epoch),
            voted_for: stored.voted_for.filter(|_| stored.epoch >= log.epoch),
            membership: Membership::new(stored.committed.clone(), in_log),
            state: State::Unattached,
            stands_at: Duration::MAX,
            log,
            // After a crash, the log can end before an entry that is known to be committed.
            high_watermark: log.offset.min(stored.committed.offset + 1),
            lacks_log: stored.lacks_log,
            lost_in: None,
            regained_at: (-1, 0),
            durable_end: log.offset,
            stored,
            persisting: None,
            held: Vec::new(),
            role: Role::Idle,
        }
    }

    /// Handles one event. `now` is the time since any fixed moment and never goes back, `draw` is a random
    /// number.
    pub fn step(&mut self, now: Duration, draw: u64, event: Event) -> Vec<Action> {
        match event {
            Event::Tick => self.tick(now, draw),
            Event::Received { from, message } => self.receive(now, draw, from, message),
            Event::Persisted => self.persisted(now, draw),
            Event::LogChanged { end, durable_end } => self.log_changed(now, end, durable_end),
            Event::SnapshotInstalled { end, voters } => self.snapshot_installed(end, voters),
            Event::VotersAppended { offset, voters } => {
                self.membership.append(VotersEntry { offset, voters });
            }
            Event::Progress { from, epoch, durable_end } => {
                self.adopt(now, draw, epoch);
                if let State::Leader { leadership, .. } = &mut self.state
                    && epoch == self.epoch
                {
                    leadership.report(now, from, durable_end);
                }
            }
            Event::HighWatermark(offset) => {
                self.high_watermark = self.high_watermark.max(offset.min(self.log.offset));
                self.membership.commit(self.high_watermark);
                self.look_for_log();
            }
            Event::Resign => self.resign(now, draw),
            Event::LogLost => self.log_lost(now, draw),
        }
        self.commit(now, draw);
        self.actions(now)
    }

    /// The epoch, and its leader if this node knows it.
    pub fn leader(&self) -> (Epoch, Option<Voter>) {
        let leader = match &self.state {
            State::Leader { .. } => Some(self.me),
            State::Follower { leader, .. } => Some(*leader),
            _ => None,
        };
        (self.epoch, leader)
    }

    /// The epoch and its leader, if this node hears it. Other nodes may learn of the leader from this one.
    pub fn heard_leader(&self, now: Duration) -> Option<(Epoch, Voter)> {
        self.leader().1.filter(|_| self.hears_leader(now)).map(|leader| (self.epoch, leader))
    }

    /// The offset after the last entry that this node knows to be committed.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Whether this node has lost its log, and does not vote until it has it again.
    pub fn lacks_log(&self) -> bool {
        self.lacks_log
    }

    /// If the corrupt log was not emptied yet: the epoch that must be on stable storage before that.
    pub fn lost_in(&self) -> Option<Epoch> {
        self.lost_in
    }

    /// The present voters, committed or not.
    pub fn voters(&self) -> &Voters {
        self.membership.current()
    }

    /// Checks a change that an operator asks for. Returns the voters for the next entry of the log.
    ///
    /// # Errors
    /// See [`VoterChangeError`].
    pub fn change_voters(&self, now: Duration, change: VoterChange) -> Result<Voters, VoterChangeError> {
        let State::Leader { leadership, .. } = &self.state else { return Err(VoterChangeError::NotLeader) };
        // Until an entry of its own epoch is committed, a leader can have a pending change that another
        // leader does not know. The voters of both changes need not have a common member (Ongaro, raft-dev,
        // July 2015).
        if (self.membership.is_changing() || !leadership.has_committed()) && !mutant("voters-changed-early") {
            return Err(VoterChangeError::Busy);
        }
        let since = now.saturating_sub(ELECTION_TIMEOUT);
        let after = self.membership.after(change)?;
        match change {
            VoterChange::Add(voter) if !leadership.is_caught_up(voter, since) => {
                Err(VoterChangeError::NotCaughtUp)
            }
            _ if !after.has_majority(|voter| voter == self.me || leadership.is_heard(voter, since)) => {
                Err(VoterChangeError::NoMajority)
            }
            _ => Ok(after),
        }
    }

    fn tick(&mut self, now: Duration, draw: u64) {
        let since = now.saturating_sub(ELECTION_TIMEOUT);
        let me = self.me;
        if let State::Leader { leadership, next_beat } = &mut self.state {
            let voters = self.membership.current();
            // The others may have elected a leader that this node cannot hear. Requests to this node would
            // then wait forever.
            if !voters.has_majority(|voter| voter == me || leadership.is_heard(voter, since)) {
                reached("leader hears no majority");
                return self.resign(now, draw);
            }
            leadership.forget_lost_observers(since, voters);
            if now >= *next_beat {
                *next_beat = now + BEAT_INTERVAL;
                self.send_to_voters(Message::Leading { epoch: self.epoch });
            }
            return;
        }
        if self.stands_at == Duration::MAX {
            self.stands_at = now + time_out(draw);
        }
        let is_alone = self.membership.current().len() == 1 && self.membership.current().contains(me);
        let stands_already = matches!(self.state, State::Candidate { .. });
        // During a write of the ballot, requests would wait for the disk, and each new epoch would begin
        // another write.
        let is_due = now >= self.stands_at && self.persisting.is_none();
        if is_due || (is_alone && !stands_already) {
            self.ask_first(now, draw);
        }
    }

    /// Asks for pre-votes: whether the others would vote for this node. Only then does it start a new epoch.
    fn ask_first(&mut self, now: Duration, draw: u64) {
        self.stands_at = now + time_out(draw);
        if !self.membership.may_stand(self.me) {
            self.state = State::Unattached;
            return;
        }
        if self.has_no_vote() {
            // This node may have been removed from the voters since. The answers name the leader.
            self.state = State::Unattached;
            return self.send_to_voters(Message::AskPreVote { epoch: self.epoch, log: self.log });
        }
        if !self.membership.current().contains(self.me) {
            reached("removed voter stands");
        }
        let votes = self.votes().cloned();
        self.state = State::Prospective { would: [self.me].into_iter().collect(), votes };
        self.send_to_voters(Message::AskPreVote { epoch: self.epoch, log: self.log });
        self.count(now);
    }

    /// The votes for this node in its epoch, if it has asked for them and may still win.
    fn votes(&mut self) -> Option<&mut Voters> {
        match &mut self.state {
            State::Candidate { votes } => Some(votes),
            State::Prospective { votes, .. } => votes.as_mut(),
            _ => None,
        }
    }

    /// Goes to the next state if a majority has agreed.
    fn count(&mut self, now: Duration) {
        let voters = self.membership.current();
        match &self.state {
            State::Prospective { would, .. } if voters.has_majority(|voter| would.contains(voter)) => {
                self.epoch += 1;
                self.voted_for = Some(self.me);
                // The node's own vote counts only when it is on stable storage.
                self.state = State::Candidate { votes: Voters::default() };
                self.send_to_voters(Message::AskVote { epoch: self.epoch, log: self.log });
            }
            State::Candidate { votes } | State::Prospective { votes: Some(votes), .. }
                if voters.has_majority(|voter| votes.contains(voter)) =>
            {
                let leadership = Leadership::new(now, self.log.offset, self.high_watermark, voters);
                self.state = State::Leader { leadership, next_beat: now + BEAT_INTERVAL };
                self.send_to_voters(Message::Leading { epoch: self.epoch });
            }
            _ => (),
        }
    }

    fn persisted(&mut self, now: Duration, draw: u64) {
        let (stored, since) = self.persisting.take().expect("a file is persisted when that was asked for");
        self.stored = stored;
        if now - since > BEAT_INTERVAL {
            self.stands_at = now + LONGEST_PERSIST.min(now - since) + time_out(draw);
        }
        let is_own_vote = self.stored.epoch == self.epoch && self.stored.voted_for == Some(self.me);
        if let State::Candidate { votes } = &mut self.state
            && is_own_vote
        {
            *votes = votes.with(self.me);
            self.count(now);
        }
    }

    fn receive(&mut self, now: Duration, draw: u64, from: Voter, message: Message) {
        match message {
            Message::AskPreVote { epoch, log } => {
                let answer = match self.heard_leader(now) {
                    Some((epoch, leader)) => Message::Led { epoch, leader },
                    None => Message::PreVote { epoch, granted: !self.has_no_vote() && self.is_behind(log) },
                };
                self.answer(from, epoch, answer);
            }
            Message::AskVote { epoch, log } => {
                self.adopt(now, draw, epoch);
                let may_vote = epoch == self.epoch && !self.has_no_vote();
                let granted = may_vote && self.is_free_for(from) && self.is_behind(log);
                if granted {
                    self.voted_for = Some(from);
                    self.stands_at = now + time_out(draw);
                    if matches!(self.state, State::Prospective { .. }) {
                        self.state = State::Unattached;
                    }
                }
                self.answer(from, epoch, Message::Vote { epoch, granted });
            }
            Message::PreVote { epoch, granted } => {
                if let State::Prospective { would, .. } = &mut self.state
                    && granted
                    && epoch == self.epoch
                {
                    *would = would.with(from);
                    self.count(now);
                }
            }
            Message::Vote { epoch, granted } => {
                if granted
                    && epoch == self.epoch
                    && let Some(votes) = self.votes()
                {
                    *votes = votes.with(from);
                    self.count(now);
                }
            }
            Message::Leading { epoch } => {
                self.adopt(now, draw, epoch);
                self.follow(now, draw, epoch, from, Some(now));
                self.answer(from, epoch, Message::Outdated { epoch: self.epoch });
            }
            Message::Led { epoch, leader } => {
                self.adopt(now, draw, epoch);
                if self.leader().1.is_none() {
                    self.follow(now, draw, epoch, leader, None);
                }
                // If this node is in a later epoch than that leader, it cannot follow it. With this answer,
                // the others learn of the later epoch.
                self.answer(from, epoch, Message::Outdated { epoch: self.epoch });
            }
            Message::Resigned { epoch } => {
                if epoch == self.epoch && self.leader().1 == Some(from) {
                    self.state = State::Unattached;
                    // The voters start elections one after the other, in the order of their numbers. Random
                    // pauses can be equal, and a split vote costs a whole time-out.
                    let is_before = |voter: &Voter| *voter != from && voter.node < self.me.node;
                    let place = self.membership.current().iter().filter(is_before).count() as u32;
                    self.stands_at = now + place * BEAT_INTERVAL;
                }
            }
            Message::Outdated { epoch } => self.adopt(now, draw, epoch),
        }
    }

    /// Goes to a later epoch. The state of the last one ends.
    fn adopt(&mut self, now: Duration, draw: u64, epoch: Epoch) {
        if epoch > self.epoch {
            self.epoch = epoch;
            self.voted_for = None;
            self.state = State::Unattached;
            self.stands_at = now + time_out(draw);
        }
    }

    /// Follows the leader of the current epoch.
    fn follow(&mut self, now: Duration, draw: u64, epoch: Epoch, leader: Voter, heard_at: Option<Duration>) {
        if epoch == self.epoch && leader != self.me && !matches!(self.state, State::Leader { .. }) {
            self.state = State::Follower { leader, heard_at };
            self.stands_at = now + time_out(draw);
        }
    }

    /// Stops leading. It waits longer than the longest time-out before it starts an election, so that another
    /// node can lead.
    fn resign(&mut self, now: Duration, draw: u64) {
        if matches!(self.state, State::Leader { .. }) {
            self.state = State::Resigned;
            self.stands_at = now + ELECTION_SPREAD + time_out(draw);
            self.send_to_voters(Message::Resigned { epoch: self.epoch });
        }
    }

    fn has_no_vote(&self) -> bool {
        self.lacks_log && !mutant("votes-without-log")
    }

    /// Handles the loss of the log. Leaders up to the present epoch count on its entries, so this node
    /// follows only later ones.
    fn log_lost(&mut self, now: Duration, draw: u64) {
        self.resign(now, draw);
        self.adopt(now, draw, self.epoch + 1);
        (self.lacks_log, self.lost_in, self.regained_at) = (true, Some(self.epoch), (-1, 0));
        (self.log, self.high_watermark, self.durable_end) = (LogEnd::default(), 0, 0);
        self.membership = Membership::new(self.membership.committed().clone(), Vec::new());
    }

    /// Checks whether a voter that lost its log has regained it, and may vote again.
    fn look_for_log(&mut self) {
        if !self.lacks_log || self.log.epoch != self.epoch {
            return;
        }
        if self.regained_at.0 != self.epoch {
            self.regained_at = (self.epoch, self.log.offset);
        }
        let (_, end) = self.regained_at;
        if self.high_watermark.min(self.durable_end) >= end {
            reached("voter has its log again");
            self.lacks_log = false;
        }
    }

    fn log_changed(&mut self, now: Duration, end: LogEnd, durable_end: Offset) {
        assert!(durable_end <= end.offset, "durable up to {durable_end}, and the log ends at {}", end.offset);
        let is_leader = matches!(self.state, State::Leader { .. });
        assert!(end.epoch <= self.epoch, "an entry of epoch {} in epoch {}", end.epoch, self.epoch);
        if end.offset > self.log.offset {
            assert!(!is_leader || end.epoch == self.epoch, "a leader appends in its own epoch");
        }
        if end.offset < self.log.offset {
            assert!(!is_leader, "a leader only appends");
            assert!(end.offset >= self.high_watermark, "{} is cut below {}", end.offset, self.high_watermark);
            self.membership.cut(end.offset);
        }
        (self.log, self.durable_end, self.lost_in) = (end, durable_end, None);
        if let State::Leader { leadership, .. } = &mut self.state {
            leadership.report(now, self.me, durable_end);
        }
        self.look_for_log();
    }

    fn snapshot_installed(&mut self, end: LogEnd, voters: Voters) {
        assert!(!matches!(self.state, State::Leader { .. }), "a leader has all that is committed");
        assert!(end.offset > self.high_watermark, "a snapshot up to {} is of no use", end.offset);
        self.log = end;
        self.high_watermark = end.offset;
        // A voter that has lost its log may know later voters than those in the snapshot.
        let installed = VotersEntry::before(end.offset, voters);
        if installed.offset > self.membership.committed().offset {
            self.membership = Membership::new(installed, Vec::new());
        }
    }

    /// Advances a leader's high watermark.
    fn commit(&mut self, now: Duration, draw: u64) {
        let State::Leader { leadership, .. } = &mut self.state else { return };
        leadership.advance(self.membership.current());
        self.high_watermark = leadership.high_watermark();
        self.membership.commit(self.high_watermark);
        // A leader that has removed itself leads until the removal is committed.
        if !self.membership.may_stand(self.me) {
            reached("leader removed itself");
            self.resign(now, draw);
        }
    }

    /// Whether this node can vote for `from`: it has not voted in this epoch, or it has voted for `from`
    /// already. That vote may have been lost on the way.
    fn is_free_for(&self, from: Voter) -> bool {
        let is_free = match self.voted_for {
            Some(voted_for) => voted_for == from,
            None => self.leader().1.is_none(),
        };
        if !is_free {
            reached("second vote of an epoch refused");
        }
        is_free || mutant("votes-twice-an-epoch")
    }

    /// Whether the other log has all entries of this one that can be committed. The comparison uses the log's
    /// end in memory, because its last entries may become durable at any moment.
    fn is_behind(&self, log: LogEnd) -> bool {
        let is_behind = self.log <= log || mutant("shorter-log-elected");
        if !is_behind {
            reached("vote refused to a shorter log");
        }
        is_behind
    }

    fn hears_leader(&self, now: Duration) -> bool {
        match &self.state {
            State::Leader { .. } => true,
            State::Follower { heard_at, .. } => heard_at.is_some_and(|at| now < at + ELECTION_TIMEOUT),
            _ => false,
        }
    }

    /// Answers a message of `epoch`. If this node's epoch is later, it sends only that, so that the other
    /// node can adopt it.
    fn answer(&mut self, to: Voter, epoch: Epoch, message: Message) {
        if epoch < self.epoch {
            self.send(to, Message::Outdated { epoch: self.epoch });
        } else if !matches!(message, Message::Outdated { .. }) {
            self.send(to, message);
        }
    }

    fn send_to_voters(&mut self, message: Message) {
        let others: Vec<Voter> = self.membership.current().iter().filter(|voter| *voter != self.me).collect();
        others.into_iter().for_each(|voter| self.send(voter, message));
    }

    fn send(&mut self, to: Voter, message: Message) {
        if self.held.len() < MAX_HELD {
            self.held.push(Action::Send { to, message });
        }
    }

    /// Returns the actions for the caller. Messages and new roles wait until the ballot that they depend on
    /// is on stable storage. The end of a role does not wait.
    fn actions(&mut self, now: Duration) -> Vec<Action> {
        let mut actions = Vec::new();
        let ballot = Ballot {
            epoch: self.epoch,
            voted_for: self.voted_for,
            committed: self.membership.committed().clone(),
            lacks_log: self.lacks_log,
        };
        let before = &self.stored;
        assert!(ballot.epoch >= before.epoch, "epoch {} after {}", ballot.epoch, before.epoch);
        let is_stored = ballot == self.stored;
        let is_epoch_stored = self.epoch == self.stored.epoch;
        if !is_stored && self.persisting.is_none() {
            self.persisting = Some((ballot.clone(), now));
            actions.push(Action::Persist(ballot));
        }
        let role = match &self.state {
            State::Leader { .. } if is_epoch_stored => Role::Lead { epoch: self.epoch },
            State::Follower { leader, .. } if is_epoch_stored => {
                Role::Follow { epoch: self.epoch, leader: *leader }
            }
            _ => Role::Idle,
        };
        if role != self.role {
            self.role = role;
            actions.push(Action::Become(role));
        }
        if is_stored || mutant("vote-sent-before-persisted") {
            actions.append(&mut self.held);
        }
        actions
    }
}

fn time_out(draw: u64) -> Duration {
    ELECTION_TIMEOUT + Duration::from_millis(draw % ELECTION_SPREAD.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Voter = Voter { node: 1, data: 1 };
    const TWO: Voter = Voter { node: 2, data: 2 };
    const THREE: Voter = Voter { node: 3, data: 3 };

    fn started(me: Voter, voters: &[Voter]) -> Quorum {
        let committed = VotersEntry::first(voters.iter().copied().collect());
        Quorum::new(me, Ballot { committed, ..Ballot::default() }, LogEnd::default(), Vec::new())
    }

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn received(from: Voter, message: Message) -> Event {
        Event::Received { from, message }
    }

    #[test]
    fn a_cluster_of_one_elects_itself_at_once() {
        let mut quorum = started(ONE, &[ONE]);
        let actions = quorum.step(at(0), 0, Event::Tick);
        assert!(matches!(&actions[..], [Action::Persist(ballot)] if ballot.voted_for == Some(ONE)));
        let actions = quorum.step(at(0), 0, Event::Persisted);
        assert_eq!(actions, [Action::Become(Role::Lead { epoch: 1 })]);
        let end = LogEnd { epoch: 1, offset: 1 };
        quorum.step(at(0), 0, Event::LogChanged { end, durable_end: 0 });
        assert_eq!(quorum.high_watermark(), 0);
        quorum.step(at(0), 0, Event::LogChanged { end, durable_end: 1 });
        assert_eq!(quorum.high_watermark(), 1);
    }

    #[test]
    fn a_follower_that_hears_its_leader_names_it_and_keeps_its_epoch() {
        let mut quorum = started(ONE, &[ONE, TWO, THREE]);
        quorum.step(at(0), 0, received(TWO, Message::Leading { epoch: 1 }));
        quorum.step(at(0), 0, Event::Persisted);
        let ask = Message::AskPreVote { epoch: 1, log: LogEnd::default() };
        let answer = |message| Action::Send { to: THREE, message };
        let actions = quorum.step(at(900), 0, received(THREE, ask));
        assert_eq!(actions, [answer(Message::Led { epoch: 1, leader: TWO })]);
        // The leader has been silent for a time-out, although this node would wait longer before its own
        // election.
        let actions = quorum.step(at(1_000), 0, received(THREE, ask));
        assert_eq!(actions, [answer(Message::PreVote { epoch: 1, granted: true })]);
        assert_eq!(quorum.leader(), (1, Some(TWO)));
    }

    #[test]
    fn a_follower_stands_in_its_turn_when_its_leader_resigns() {
        let mut quorum = started(THREE, &[ONE, TWO, THREE]);
        quorum.step(at(0), 900, received(TWO, Message::Leading { epoch: 1 }));
        quorum.step(at(0), 0, Event::Persisted);
        let actions = quorum.step(at(10), 200, received(TWO, Message::Resigned { epoch: 1 }));
        assert_eq!(actions, [Action::Become(Role::Idle)]);
        assert_eq!(quorum.step(at(250), 0, Event::Tick), []);
        let asks =
            |action: &Action| matches!(action, Action::Send { message: Message::AskPreVote { .. }, .. });
        let actions = quorum.step(at(260), 0, Event::Tick);
        assert!(actions.len() == 2 && actions.iter().all(asks), "{actions:?}");
    }

    #[test]
    fn a_candidate_waits_for_slow_disks_and_counts_a_late_vote() {
        let mut quorum = started(ONE, &[ONE, TWO, THREE]);
        quorum.step(at(0), 0, Event::Tick);
        quorum.step(at(1_000), 0, Event::Tick);
        quorum.step(at(1_000), 0, received(TWO, Message::PreVote { epoch: 0, granted: true }));
        assert_eq!(quorum.step(at(4_000), 0, Event::Tick), []);
        assert_eq!(quorum.step(at(5_000), 0, Event::Persisted).len(), 2, "only the requests for votes");
        assert_eq!(quorum.step(at(9_900), 0, Event::Tick), []);
        assert_eq!(quorum.step(at(10_000), 0, Event::Tick).len(), 2, "it asks for the next epoch");
        quorum.step(at(11_000), 0, received(TWO, Message::Vote { epoch: 1, granted: true }));
        assert_eq!(quorum.leader(), (1, Some(ONE)));
    }

    #[test]
    fn the_last_reachable_majority_cannot_be_removed() {
        let mut quorum = started(ONE, &[ONE, TWO, THREE]);
        quorum.step(at(0), 0, Event::Tick);
        quorum.step(at(1_000), 0, Event::Tick);
        quorum.step(at(1_000), 0, received(TWO, Message::PreVote { epoch: 0, granted: true }));
        quorum.step(at(1_000), 0, Event::Persisted);
        quorum.step(at(1_000), 0, received(TWO, Message::Vote { epoch: 1, granted: true }));
        let end = LogEnd { epoch: 1, offset: 1 };
        quorum.step(at(1_000), 0, Event::LogChanged { end, durable_end: 1 });
        let change = |quorum: &Quorum, voter| quorum.change_voters(at(2_500), VoterChange::Remove(voter));
        assert_eq!(change(&quorum, TWO), Err(VoterChangeError::Busy));
        quorum.step(at(2_500), 0, Event::Progress { from: TWO, epoch: 1, durable_end: 1 });
        // The third voter has not been heard. Without the second, the first would have no majority.
        assert_eq!(change(&quorum, TWO), Err(VoterChangeError::NoMajority));
        assert_eq!(change(&quorum, THREE), Ok([ONE, TWO].into_iter().collect()));
    }
}
