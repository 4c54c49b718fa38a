//! The members of a group with Kafka's classic protocol: they agree on a generation, one of them assigns the
//! partitions, and each gets its own.
//!
//! This file reads no clock and writes nothing. The coordinator stores a generation before its members get
//! their partitions ([`ClassicGroup::sync`], [`ClassicGroup::assigned`]).
//!
//! Invariants:
//! - All members of a generation have the same protocol.
//! - A member of an earlier generation can neither commit offsets nor get partitions.
//! - A member that waits for a reply does not time out, because it cannot send heartbeats.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::limits::{MAX_MEMBERS, MAX_SUBSCRIPTION_BYTES, MAX_WISHES_BYTES};
use ringlog_kafka::assignment;
use ringlog_kafka::group_log::Generation;
use ringlog_kafka::shape::MAX_STRING_BYTES;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{Instant, oneshot, random_u64};

use super::described::{Described, DescribedMember};
use super::member::{Join, JoinReply, Joined, Member, SyncReply};
use crate::ops::error::ErrorKind;

/// The first generation of a group waits this long for more members (Kafka: 3 s).
const FIRST_JOIN_WAIT: Duration = Duration::from_millis(300);
/// What [`new_id`] adds to the name of a client. The id must fit into a string of the log.
const ID_SUFFIX_BYTES: usize = 33;
/// The allowed session time-outs, as in Kafka.
pub const SESSION: std::ops::RangeInclusive<Duration> = Duration::from_secs(6)..=Duration::from_secs(1800);

/// The state of a classic group in its rebalance cycle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// The group has no members.
    #[default]
    Empty,
    /// The group's members join for the next generation.
    Joining {
        /// The next generation does not begin before this time.
        from: Instant,
        /// Members that have not joined by this time are removed.
        until: Instant,
    },
    /// The group's leader assigns the partitions.
    Syncing {
        /// Members that have not asked for their partitions by this time are removed.
        until: Instant,
    },
    /// Every member has its partitions.
    Stable,
}

impl Phase {
    /// Kafka's name for this phase.
    pub fn name(self) -> &'static str {
        match self {
            Phase::Empty => "Empty",
            Phase::Joining { .. } => "PreparingRebalance",
            Phase::Syncing { .. } => "CompletingRebalance",
            Phase::Stable => "Stable",
        }
    }
}

/// The members of a group with Kafka's classic protocol.
#[derive(Default)]
pub struct ClassicGroup {
    phase: Phase,
    generation: i32,
    protocol_type: String,
    protocol: String,
    leader: String,
    /// The members, in the order in which they joined.
    members: Vec<Member>,
    /// The ids given to clients that must join again with them (KIP-394), each with its deadline.
    expected: BTreeMap<String, Instant>,
    /// The partitions that the leader has assigned, until they are stored.
    assigning: BTreeMap<String, Bytes>,
    /// The last members have left since the group was stored.
    has_emptied: bool,
}

impl ClassicGroup {
    /// A group without members that begins after an earlier generation.
    pub fn after(generation: i32) -> ClassicGroup {
        ClassicGroup { generation, ..ClassicGroup::default() }
    }

    /// Restores the group from its stored generation. Members that are still alive send heartbeats.
    pub fn restore(&mut self, stored: Generation, now: Instant) {
        self.generation = stored.number;
        self.protocol_type = stored.protocol_type;
        let protocol = stored.protocol;
        self.members =
            stored.members.into_iter().map(|one| Member::restored(one, protocol.as_ref(), now)).collect();
        self.protocol = protocol.unwrap_or_default();
        self.leader = stored.leader.unwrap_or_default();
        self.phase = if self.members.is_empty() { Phase::Empty } else { Phase::Stable };
    }

    /// A group whose members have their partitions from the broker. They join again, and elect a leader.
    pub(super) fn without_leader(generation: Generation, now: Instant) -> ClassicGroup {
        let mut group = ClassicGroup::default();
        group.restore(generation, now);
        group.begin_joining(now);
        group
    }

    pub(super) fn members(&self) -> &[Member] {
        &self.members
    }

    /// Ends the classic group after a change of protocol. Waiting members get an error, and join again.
    pub(super) fn end(&mut self) {
        self.members.iter_mut().for_each(|member| member.refuse_waiting(ErrorKind::RebalanceInProgress));
    }

    /// The group's current phase.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// The kind of the group's members.
    pub fn protocol_type(&self) -> &str {
        &self.protocol_type
    }

    /// The group's last generation.
    pub fn generation(&self) -> i32 {
        self.generation
    }

    /// The number of the group's members.
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// Whether the group has members, or clients that are about to join.
    pub fn has_members(&self) -> bool {
        !self.members.is_empty() || !self.expected.is_empty()
    }

    /// Whether the group's members may read a topic. Only the subscriptions of consumers are known.
    pub fn reads(&self, topic: &str) -> bool {
        self.members.iter().any(|member| {
            let wanted = assignment::read_subscription(&member.wants(&self.protocol));
            wanted.is_none_or(|topics| topics.iter().any(|wanted| wanted == topic))
        })
    }

    /// Describes the group.
    pub fn describe(&self) -> Described {
        let describe = |member: &Member| DescribedMember {
            id: member.id.clone(),
            instance: member.instance.clone(),
            client: member.client.clone(),
            host: member.host.clone(),
            is_classic: true,
            classic: (member.wants(&self.protocol), member.assignment.clone()),
            partitions: assignment::read(&member.assignment).unwrap_or_default(),
            ..DescribedMember::default()
        };
        Described {
            state: self.phase.name(),
            is_classic: true,
            protocol_type: self.protocol_type.clone(),
            assignor: self.protocol.clone(),
            epoch: self.generation,
            members: self.members.iter().map(describe).collect(),
        }
    }

    // Joining.

    /// Handles a join. The reply is sent when all members have joined. If a member gets a new id in the
    /// current generation, this returns its reply, to be sent when the returned generation is stored.
    pub fn join(
        &mut self,
        join: Join,
        now: Instant,
        reply: oneshot::Sender<JoinReply>,
    ) -> Option<(Joined, Generation)> {
        match self.take_in(join, now) {
            Ok(Admitted::Now(joined)) => reply.send(Ok(joined)),
            Ok(Admitted::WhenStored(joined)) => return Some((joined, self.snapshot())),
            Ok(Admitted::Next(at)) => {
                // The client has sent its request again.
                if let Some(earlier) = self.members[at].joining.replace(reply) {
                    earlier.send(Err((ErrorKind::RebalanceInProgress, self.members[at].id.clone())));
                }
                if !matches!(self.phase, Phase::Joining { .. }) {
                    self.begin_joining(now);
                }
                self.tick(now);
            }
            Err(refusal) => reply.send(Err(refusal)),
        }
        None
    }

    fn take_in(&mut self, join: Join, now: Instant) -> Result<Admitted, (ErrorKind, String)> {
        let away = |code| Err((code, join.member.clone()));
        if let Err(code) = check_join(&join) {
            return away(code);
        }
        // A static member may join with a new id.
        let is_instance = |member: &Member| member.is_instance(join.instance.as_deref());
        let others = self.members.iter().filter(|member| member.id != join.member && !is_instance(member));
        let of_others: usize = others.map(|member| bytes_of(&member.protocols)).sum();
        if of_others + bytes_of(&join.protocols) > MAX_WISHES_BYTES {
            return away(ErrorKind::GroupTooLarge);
        }
        if join.protocol_type.is_empty() || join.protocols.is_empty() || !self.suits(&join) {
            return away(ErrorKind::OtherGroupProtocol);
        }
        let known = match self.members.iter().position(is_instance) {
            Some(at) if join.member.is_empty() => return Ok(self.replace_instance(at, join, now)),
            Some(at) if self.members[at].id != join.member => return away(ErrorKind::FencedInstance),
            Some(at) => Some(at),
            None => self.members.iter().position(|member| member.id == join.member),
        };
        if let Some(at) = known {
            let is_same = self.members[at].protocols == join.protocols;
            let is_leader = self.members[at].id == self.leader;
            let is_known = is_same
                && match self.phase {
                    Phase::Syncing { .. } => true,
                    // A leader that joins again wants to assign the partitions again.
                    Phase::Stable => !is_leader,
                    Phase::Empty | Phase::Joining { .. } => false,
                };
            self.members[at].rejoin(join, now);
            return Ok(match is_known {
                true => Admitted::Now(self.joined(&self.members[at].id, false)),
                false => Admitted::Next(at),
            });
        }
        if self.members.len() + self.expected.len() >= MAX_MEMBERS {
            return away(ErrorKind::GroupTooLarge);
        }
        let id = match join.member.as_str() {
            "" => {
                let id = new_id(&join.client);
                if join.must_return && join.instance.is_none() {
                    self.expected.insert(id.clone(), now + join.session);
                    return Err((ErrorKind::MemberIdRequired, id));
                }
                id
            }
            known if self.expected.remove(known).is_some() => known.to_owned(),
            _ => return away(ErrorKind::UnknownMember),
        };
        self.protocol_type = join.protocol_type.clone();
        self.members.push(Member::new(id, join, now));
        Ok(Admitted::Next(self.members.len() - 1))
    }

    /// Whether a client has the type of the other members, and a protocol that all of them have.
    fn suits(&self, join: &Join) -> bool {
        let others: Vec<_> = self.members.iter().filter(|member| member.id != join.member).collect();
        let has_all = |(name, _): &(String, Bytes)| others.iter().all(|other| has(other, name));
        others.is_empty() || join.protocol_type == self.protocol_type && join.protocols.iter().any(has_all)
    }

    /// Handles the restart of a static member. It gets its partitions back without a new generation, if the
    /// group keeps its protocol.
    fn replace_instance(&mut self, at: usize, join: Join, now: Instant) -> Admitted {
        let (id, can_skip) = (new_id(&join.client), join.can_skip);
        let member = &mut self.members[at];
        member.refuse_waiting(ErrorKind::FencedInstance);
        let old = std::mem::replace(&mut member.id, id.clone());
        member.rejoin(join, now);
        let was_leader = self.leader == old;
        if was_leader {
            self.leader = id.clone();
        }
        // The subscriptions are not compared: Java's consumers put their last generation into them.
        if self.phase == Phase::Stable && self.choose_protocol() == self.protocol {
            let mut joined = self.joined(&id, was_leader && can_skip);
            if was_leader && !can_skip {
                // An older client would assign the partitions again if it knew that it leads.
                (joined.leader, joined.members) = (old, Vec::new());
            }
            return Admitted::WhenStored(joined);
        }
        Admitted::Next(at)
    }

    fn begin_joining(&mut self, now: Instant) {
        let first_wait = if self.phase == Phase::Empty { FIRST_JOIN_WAIT } else { Duration::ZERO };
        let longest = self.longest_rebalance();
        self.phase = Phase::Joining { from: now + first_wait, until: now + longest.max(first_wait) };
        self.assigning.clear();
        self.refuse_syncing(ErrorKind::RebalanceInProgress);
    }

    fn longest_rebalance(&self) -> Duration {
        self.members.iter().map(|member| member.rebalance).max().unwrap_or_default()
    }

    fn refuse_syncing(&mut self, code: ErrorKind) {
        for waiting in self.members.iter_mut().filter_map(|member| member.syncing.take()) {
            waiting.send(Err(code));
        }
    }

    /// Begins the next generation with the members that have joined.
    fn begin_generation(&mut self, now: Instant) {
        // A static member may still come back, so it stays in the group.
        let may_come = |member: &Member| member.instance.is_some();
        self.members.retain(|member| member.joining.is_some() || may_come(member));
        let longest = self.longest_rebalance();
        let Some(first) = self.members.iter().find(|member| member.joining.is_some()) else {
            if self.members.is_empty() {
                return self.become_empty();
            }
            // No member has joined yet, so the group waits for the session time-outs.
            self.phase = Phase::Joining { from: now, until: now + longest.max(FIRST_JOIN_WAIT) };
            return;
        };
        self.generation += 1;
        let leads = |member: &Member| member.id == self.leader && member.joining.is_some();
        if !self.members.iter().any(leads) {
            self.leader = first.id.clone();
        }
        self.protocol = self.choose_protocol();
        let has_it = |member: &Member| has(member, &self.protocol);
        assert!(self.members.iter().all(has_it), "all members of a generation have its protocol");
        self.phase = Phase::Syncing { until: now + longest };
        for at in 0..self.members.len() {
            let Some(reply) = self.members[at].joining.take() else { continue };
            self.members[at].heard(now);
            reply.send(Ok(self.joined(&self.members[at].id, false)));
        }
    }

    fn become_empty(&mut self) {
        self.generation += 1;
        (self.phase, self.leader, self.protocol) = (Phase::Empty, String::new(), String::new());
        self.has_emptied = true;
    }

    /// Every member votes for its best protocol among those that all have.
    fn choose_protocol(&self) -> String {
        let everybody_has = |name: &str| self.members.iter().all(|member| has(member, name));
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in &self.members {
            if let Some((name, _)) = member.protocols.iter().find(|(name, _)| everybody_has(name)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        let chosen = votes.into_iter().max_by_key(|(_, votes)| *votes);
        chosen.map_or_else(String::new, |(name, _)| name.to_owned())
    }

    fn joined(&self, member: &str, skip_assignment: bool) -> Joined {
        let wants = |one: &Member| (one.id.clone(), one.instance.clone(), one.wants(&self.protocol));
        let is_leader = member == self.leader;
        Joined {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            member: member.to_owned(),
            skip_assignment,
            members: if is_leader { self.members.iter().map(wants).collect() } else { Vec::new() },
        }
    }

    // Assigning.

    /// Handles a member's request for its partitions. The leader's request has the partitions of all members:
    /// then the returned generation must be stored, and [`ClassicGroup::assigned`] must be called.
    pub fn sync(
        &mut self,
        member: &str,
        instance: Option<&str>,
        generation: i32,
        assignments: Vec<(String, Bytes)>,
        reply: oneshot::Sender<SyncReply>,
    ) -> Option<Generation> {
        let answer = match (self.check(member, instance, generation), self.phase) {
            (Err(code), _) => Err(code),
            (Ok(_), Phase::Empty | Phase::Joining { .. }) => Err(ErrorKind::RebalanceInProgress),
            (Ok(at), Phase::Stable) => Ok(self.partitions_of(at)),
            (Ok(at), Phase::Syncing { .. }) => {
                self.members[at].syncing = Some(reply);
                if member != self.leader {
                    return None;
                }
                self.assigning = assignments.into_iter().collect_cold();
                return Some(self.stored(&self.assigning));
            }
        };
        reply.send(answer);
        None
    }

    fn partitions_of(&self, at: usize) -> (String, String, Bytes) {
        (self.protocol_type.clone(), self.protocol.clone(), self.members[at].assignment.clone())
    }

    /// The record of the group, with these partitions.
    fn stored(&self, assignments: &BTreeMap<String, Bytes>) -> Generation {
        let none = Bytes::new();
        let member =
            |member: &Member| member.stored(&self.protocol, assignments.get(&member.id).unwrap_or(&none));
        Generation {
            protocol_type: self.protocol_type.clone(),
            number: self.generation,
            protocol: Some(self.protocol.clone()).filter(|name| !name.is_empty()),
            leader: Some(self.leader.clone()).filter(|name| !name.is_empty()),
            changed_ms: -1,
            members: self.members.iter().map(member).collect(),
        }
    }

    /// Returns the record of an empty group, once after its last member has left. Otherwise the next
    /// coordinator would wait for the old members.
    pub fn take_emptied(&mut self) -> Option<Generation> {
        std::mem::take(&mut self.has_emptied).then(|| self.snapshot())
    }

    /// The record of the group as it is. While a generation begins, it has no members: they join again if
    /// another coordinator reads this.
    pub fn snapshot(&self) -> Generation {
        let assignments =
            self.members.iter().map(|member| (member.id.clone(), member.assignment.clone())).collect_cold();
        let generation = self.stored(&assignments);
        let is_stable = self.phase == Phase::Stable;
        Generation { members: if is_stable { generation.members } else { Vec::new() }, ..generation }
    }

    /// Handles the result of storing the assignment of this generation.
    pub fn assigned(&mut self, generation: i32, stored: Result<(), ErrorKind>, now: Instant) {
        if generation != self.generation || !matches!(self.phase, Phase::Syncing { .. }) {
            return;
        }
        if let Err(code) = stored {
            self.refuse_syncing(code);
            return self.begin_joining(now);
        }
        self.phase = Phase::Stable;
        for at in 0..self.members.len() {
            // A member that the leader has left out of the assignment gets no partitions.
            self.members[at].assignment = self.assigning.remove(&self.members[at].id).unwrap_or_default();
            self.members[at].heard(now);
            if let Some(reply) = self.members[at].syncing.take() {
                reply.send(Ok(self.partitions_of(at)));
            }
        }
        assert!(!self.members.iter().any(Member::waits), "a member that waits would never be lost");
    }

    // Heartbeats and leaving.

    /// Finds a member of the present generation.
    pub fn check(&self, member: &str, instance: Option<&str>, generation: i32) -> Result<usize, ErrorKind> {
        let at = self.find(member, instance)?;
        if generation == self.generation { Ok(at) } else { Err(ErrorKind::EarlierGeneration) }
    }

    fn find(&self, member: &str, instance: Option<&str>) -> Result<usize, ErrorKind> {
        match self.members.iter().position(|known| known.is_instance(instance)) {
            Some(at) if !member.is_empty() && self.members[at].id != member => Err(ErrorKind::FencedInstance),
            Some(at) => Ok(at),
            None => self.members.iter().position(|known| known.id == member).ok_or(ErrorKind::UnknownMember),
        }
    }

    /// Handles the heartbeat of a member.
    ///
    /// # Errors
    /// If the member must join again.
    pub fn heartbeat(
        &mut self,
        member: &str,
        instance: Option<&str>,
        generation: i32,
        now: Instant,
    ) -> Result<(), ErrorKind> {
        let at = self.check(member, instance, generation)?;
        self.members[at].heard(now);
        match self.phase {
            Phase::Joining { .. } => Err(ErrorKind::RebalanceInProgress),
            Phase::Empty | Phase::Syncing { .. } | Phase::Stable => Ok(()),
        }
    }

    /// Removes a member that leaves. The others begin a new generation.
    ///
    /// # Errors
    /// If there is no such member.
    pub fn leave(&mut self, member: &str, instance: Option<&str>, now: Instant) -> Result<(), ErrorKind> {
        if self.expected.remove(member).is_some() {
            return Ok(());
        }
        let leaving = self.members[self.find(member, instance)?].id.clone();
        self.remove(|known| known.id == leaving, now);
        Ok(())
    }

    fn remove(&mut self, is_gone: impl Fn(&Member) -> bool, now: Instant) {
        let gone: Vec<Member> = self.members.extract_if(.., |member| is_gone(member)).collect();
        if gone.is_empty() {
            return;
        }
        for mut member in gone {
            member.refuse_waiting(ErrorKind::UnknownMember);
        }
        match self.phase {
            _ if self.members.is_empty() => self.become_empty(),
            Phase::Joining { .. } => {}
            Phase::Empty | Phase::Syncing { .. } | Phase::Stable => self.begin_joining(now),
        }
        self.tick(now);
    }

    /// Removes members that have timed out, and begins the next generation when it is time.
    pub fn tick(&mut self, now: Instant) {
        self.expected.retain(|_, until| *until > now);
        let is_late = matches!(self.phase, Phase::Syncing { until } if now >= until);
        let is_silent = |member: &Member| member.alive_until <= now;
        let is_lost = |member: &Member| !member.waits() && (is_silent(member) || is_late);
        if self.members.iter().any(is_lost) {
            // `remove` ends with another tick.
            return self.remove(is_lost, now);
        }
        if let Phase::Joining { from, until } = self.phase {
            let has_all = self.expected.is_empty() && self.members.iter().all(|one| one.joining.is_some());
            if has_all && now >= from || now >= until {
                self.begin_generation(now);
            }
        }
    }

    /// Counts a commit as a heartbeat. Some clients send no heartbeats while they commit.
    pub fn has_committed(&mut self, member: &str, now: Instant) {
        if let Some(member) = self.members.iter_mut().find(|known| known.id == member) {
            member.heard(now);
        }
    }

    /// Checks whether a member may commit offsets.
    pub fn check_commit(
        &self,
        member: &str,
        instance: Option<&str>,
        generation: i32,
    ) -> Result<(), ErrorKind> {
        self.check(member, instance, generation)?;
        match self.phase {
            Phase::Syncing { .. } => Err(ErrorKind::RebalanceInProgress),
            Phase::Empty | Phase::Joining { .. } | Phase::Stable => Ok(()),
        }
    }
}

/// When a client gets its reply.
enum Admitted {
    /// With the next generation. The number is the client's index among the members.
    Next(usize),
    /// Now: it is a member of the present generation already, and wants the same as before.
    Now(Joined),
    /// When its new id is stored.
    WhenStored(Joined),
}

/// Checks the limits that do not depend on the group.
pub(super) fn check_join(join: &Join) -> Result<(), ErrorKind> {
    if !SESSION.contains(&join.session) {
        return Err(ErrorKind::InvalidSessionTimeout);
    }
    let fits = join.client.len() + ID_SUFFIX_BYTES <= MAX_STRING_BYTES
        && bytes_of(&join.protocols) < MAX_SUBSCRIPTION_BYTES;
    if fits { Ok(()) } else { Err(ErrorKind::InvalidRequest) }
}

pub(super) fn new_id(client: &str) -> String {
    format!("{client}-{:016x}{:016x}", random_u64(), random_u64())
}

fn bytes_of(protocols: &[(String, Bytes)]) -> usize {
    protocols.iter().map(|(name, wish)| name.len() + wish.len()).sum()
}

fn has(member: &Member, protocol: &str) -> bool {
    member.protocols.iter().any(|(name, _)| name == protocol)
}

#[cfg(test)]
mod tests {
    use ringlog_kafka::group_log::Entry;
    use ringlog_reactor::now;

    use super::*;

    #[test]
    fn a_client_whose_id_would_not_fit_into_the_log_is_refused() {
        let (mut group, now) = (ClassicGroup::default(), now());
        let named = |bytes| Join { client: "c".repeat(bytes), ..Join::first() };
        let refusal = group.take_in(named(MAX_STRING_BYTES - ID_SUFFIX_BYTES + 1), now).err();
        assert_eq!(refusal, Some((ErrorKind::InvalidRequest, String::new())));
        assert!(group.take_in(named(MAX_STRING_BYTES - ID_SUFFIX_BYTES), now).is_ok());
        assert_eq!((group.size(), group.members[0].id.len()), (1, MAX_STRING_BYTES));
        let entry = Entry::Group { group: "g".to_owned(), value: Some(group.stored(&BTreeMap::new())) };
        let (key, value) = entry.encode();
        assert_eq!(Entry::decode(&key, value.as_deref()), Some(entry));
    }

    #[test]
    fn a_member_with_a_name_stays_until_its_session_ends() {
        let (mut group, begun) = (ClassicGroup::default(), now());
        let seconds = Duration::from_secs;
        let join = Join { instance: Some("one".to_owned()), must_return: true, ..Join::first() };
        let (reply, mut joined) = oneshot::channel();
        assert!(group.join(join, begun, reply).is_none());
        group.tick(begun + seconds(1));
        let member = joined.try_recv().expect("a reply").expect("it has joined").member;
        // The member sends heartbeats, but does not join again.
        group.begin_joining(begun + seconds(1));
        for after in 2..200 {
            let now = begun + seconds(after);
            group.tick(now);
            let heard = group.heartbeat(&member, Some("one"), group.generation(), now);
            assert_eq!(heard, Err(ErrorKind::RebalanceInProgress), "after {after} s");
        }
        group.tick(begun + seconds(220));
        assert!(!group.has_members());
    }
}
