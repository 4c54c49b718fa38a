//! The members of a group whose partitions the broker assigns (KIP-848). They only send heartbeats, and a
//! change concerns only the members that get or lose partitions.
//!
//! This file reads no clock and writes nothing. The coordinator stores the [`Changes`] before a member gets
//! its reply.
//!
//! Invariants:
//! - A member gets a partition only when no other member has it or must still give it back.
//! - A member gets the group's epoch only when it has given back everything that it must.
//! - The epoch of the group never falls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regex::{Regex, RegexBuilder};
use ringlog_broker_base::limits::{MAX_MEMBERS, MAX_PATTERN_BYTES, MAX_SUBSCRIPTION_BYTES};
use ringlog_broker_base::metadata::topic_table::TopicTable;
use ringlog_broker_base::security::caller::Caller;
use ringlog_kafka::Uuid;
use ringlog_kafka::assignment::PartitionsByName;
use ringlog_kafka::group_log::{Entry, MemberInfo, MemberPartitions, PartitionsByTopic};
use ringlog_kafka::shape::MAX_STRING_BYTES;
use ringlog_reactor::Instant;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::mutant;
use ringlog_storage::PartitionId;

use super::assignor::{Assignor, Wish};
use super::described::DescribedMember;
use super::member::{Heard, Heartbeat};
use crate::coordinators::topic_id::{topic_of, uuid_of};
use crate::ops::error::ErrorKind;

/// A member that is silent for this long is removed, as in Kafka.
pub const SESSION: Duration = Duration::from_secs(45);
/// How often members send heartbeats (Kafka: 5 s).
pub const HEARTBEAT: Duration = Duration::from_secs(3);
/// How often members send heartbeats while partitions move. They learn of a change only from the reply.
const HEARTBEAT_DURING_MOVES: Duration = Duration::from_millis(200);
/// How long a member may take to give partitions back, if it sets no time-out (Kafka's clients: 5 minutes).
const REBALANCE: Duration = Duration::from_secs(300);

/// The epoch in the heartbeat of a member that leaves.
const LEAVES: i32 = -1;
/// The epoch in the heartbeat of a static member that leaves and comes back soon.
const PAUSES: i32 = -2;

/// The members of a group whose partitions the broker assigns (KIP-848).
#[derive(Default)]
pub struct ConsumerGroup {
    epoch: i32,
    pub(super) members: BTreeMap<String, Member>,
    /// The topics that the members want, and the numbers of their partitions, at the last assignment.
    topics: BTreeMap<u64, u32>,
    assignor: Assignor,
    pub(super) changes: Changes,
}

/// What has changed since it was stored.
#[derive(Debug, Default)]
pub struct Changes {
    epoch: bool,
    pub(super) members: BTreeSet<String>,
}

impl Changes {
    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        !self.epoch && self.members.is_empty()
    }
}

#[derive(Default)]
pub(super) struct Member {
    pub(super) info: MemberInfo,
    pub(super) pattern: Option<Regex>,
    /// Topics of the group that the member may not see, so its pattern does not match them.
    pub(super) hidden: BTreeSet<u64>,
    pub(super) epoch: i32,
    pub(super) previous_epoch: i32,
    pub(super) assigned: BTreeSet<PartitionId>,
    /// The epochs with which the member got its partitions. After a restart of the coordinator, its epoch at
    /// that time.
    pub(super) since: BTreeMap<PartitionId, i32>,
    /// The partitions that the member must give back. It may still read them, until it reports that it has
    /// stopped.
    pub(super) revoking: BTreeSet<PartitionId>,
    pub(super) target: BTreeSet<PartitionId>,
    /// The member is removed if it is silent until this time. `None` after a restart of the coordinator,
    /// until the next tick.
    pub(super) alive_until: Option<Instant>,
    /// The member is removed if it has not given back its partitions by this time. A member with the classic
    /// protocol must have joined again by then.
    pub(super) revoke_until: Option<Instant>,
}

impl Member {
    pub(super) fn is_settled(&self, epoch: i32) -> bool {
        self.epoch == epoch && self.revoking.is_empty() && self.assigned == self.target
    }

    /// How long the member may be silent.
    pub(super) fn session(&self) -> Duration {
        self.info.classic.as_ref().map_or(SESSION, |classic| Duration::from_millis(classic.session_ms as u64))
    }

    pub(super) fn rebalance(&self) -> Duration {
        match self.info.rebalance_ms {
            ms @ 1.. => Duration::from_millis(ms as u64),
            _ => REBALANCE,
        }
    }
}

impl ConsumerGroup {
    /// A group without members that begins after an earlier epoch.
    pub fn after(epoch: i32) -> ConsumerGroup {
        ConsumerGroup { epoch, ..ConsumerGroup::default() }
    }

    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    /// The number of the group's members.
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// How the group's partitions are assigned.
    pub fn assignor(&self) -> &'static str {
        self.assignor.name()
    }

    pub fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    /// Kafka's name for the group's current state.
    pub fn state(&self) -> &'static str {
        match self.is_settled() {
            _ if self.members.is_empty() => "Empty",
            true => "Stable",
            false => "Reconciling",
        }
    }

    /// Whether no partition has to move. Members that come back soon do not count.
    fn is_settled(&self) -> bool {
        self.members.values().all(|member| member.epoch == PAUSES || member.is_settled(self.epoch))
    }

    /// Describes the members.
    pub fn describe(&self, topics: &TopicTable) -> Vec<DescribedMember> {
        let describe = |(id, member): (&String, &Member)| DescribedMember {
            id: id.clone(),
            instance: member.info.instance.clone(),
            client: member.info.client.clone(),
            host: member.info.host.clone(),
            rack: member.info.rack.clone(),
            epoch: member.epoch,
            topics: member.info.topics.clone(),
            pattern: member.info.pattern.clone(),
            is_classic: member.info.classic.is_some(),
            partitions: by_name(&member.assigned, topics),
            target: by_name(&member.target, topics),
            ..DescribedMember::default()
        };
        self.members.iter().map(describe).collect()
    }

    /// Handles the heartbeat of a member. Members also join and leave with a heartbeat.
    ///
    /// # Errors
    /// If the member must join again, or asks for something that is not possible.
    pub fn heartbeat(
        &mut self,
        heartbeat: Heartbeat,
        topics: &TopicTable,
        now: Instant,
        may_see: impl Fn(&str) -> bool,
    ) -> Result<Heard, ErrorKind> {
        let Heartbeat { member: ref id, epoch, .. } = heartbeat;
        // The log records of a member cannot store a longer string.
        if id.len().max(heartbeat.instance.as_ref().map_or(0, String::len)) > MAX_STRING_BYTES {
            return Err(ErrorKind::InvalidRequest);
        }
        if epoch < 0 {
            return self.leave(&heartbeat, topics);
        }
        self.admit(&heartbeat)?;
        let (id, owned) = (id.clone(), heartbeat.owned.clone());
        // A client that joins, or has not got the last reply, sends all fields again.
        let knows_nothing =
            epoch == 0 || (heartbeat.topics.is_some() && owned.is_some() && heartbeat.rebalance.is_some());
        if self.update(heartbeat, now)? {
            self.assign(topics, true);
        }
        self.hide_topics(&id, topics, may_see);
        let has_moved = self.reconcile(&id, owned.as_ref(), now);
        let member = &self.members[&id];
        // The client may not have got an earlier reply.
        let knows_others = owned.as_ref().is_some_and(|owned| *owned != member.assigned);
        let has_news = knows_nothing || knows_others || member.epoch != epoch || has_moved;
        Ok(Heard {
            epoch: member.epoch,
            next: self.next_heartbeat(),
            partitions: has_news.then(|| member.assigned.clone()),
        })
    }

    /// Handles a heartbeat that has only the member's id, instance and epoch, if nothing changes for the
    /// member. Returns the time until its next heartbeat.
    pub fn stay(
        &mut self,
        (id, instance, epoch): (&str, Option<&str>, i32),
        caller: &Caller,
        now: Instant,
    ) -> Option<Duration> {
        let member = self.members.get_mut(id).filter(|_| self.changes.is_empty() && epoch > 0)?;
        let MemberInfo { client, host, .. } = &member.info;
        let is_same = *client == caller.client
            && caller.has_host(host)
            && (instance.is_none() || instance == member.info.instance.as_deref());
        // The topics that a pattern matches depend on the current ACLs.
        if !is_same || member.pattern.is_some() || epoch != self.epoch || !member.is_settled(epoch) {
            return None;
        }
        member.alive_until = Some(now + SESSION);
        Some(self.next_heartbeat())
    }

    fn next_heartbeat(&self) -> Duration {
        if self.is_settled() { HEARTBEAT } else { HEARTBEAT_DURING_MOVES }
    }

    /// Limits a member's pattern to the topics that the ACLs show it now.
    fn hide_topics(&mut self, id: &str, table: &TopicTable, may_see: impl Fn(&str) -> bool) {
        let Some(member) = self.members.get_mut(id).filter(|member| member.pattern.is_some()) else { return };
        let is_hidden = |topic: &u64| table.find(*topic).is_some_and(|topic| !may_see(&topic.name));
        let hidden = self.topics.keys().chain(&member.hidden).copied().filter(is_hidden).collect_cold();
        if member.hidden != hidden {
            member.hidden = hidden;
            self.assign(table, false);
        }
    }

    /// Finds the member, or adds it.
    fn admit(&mut self, heartbeat: &Heartbeat) -> Result<(), ErrorKind> {
        let Heartbeat { member: id, epoch, instance, owned, .. } = heartbeat;
        if let Some(instance) = instance {
            let is_same = |member: &Member| member.info.instance.as_ref() == Some(instance);
            let earlier = self.members.iter().find(|(known, member)| *known != id && is_same(member));
            if let Some((earlier, member)) = earlier {
                match member.epoch {
                    _ if *epoch > 0 => return Err(ErrorKind::FencedInstance),
                    PAUSES => {}
                    // A member with the classic protocol does not report that it stops.
                    _ if heartbeat.takes_over || member.info.classic.is_some() => {}
                    _ => return Err(ErrorKind::UnreleasedInstance),
                }
                // The member gets the partitions that it had before its restart.
                let earlier = earlier.clone();
                let member = self.members.remove(&earlier).expect("it was just found");
                self.changes.members.extend([earlier, id.clone()]);
                self.members.insert(id.clone(), Member { epoch: 0, ..member });
            }
        }
        match self.members.get(id) {
            None if *epoch > 0 => Err(ErrorKind::UnknownMember),
            None if self.members.len() >= MAX_MEMBERS => Err(ErrorKind::GroupTooLarge),
            None => {
                self.members.insert(id.clone(), Member::default());
                Ok(())
            }
            Some(member) => {
                let is_known = |owned: &BTreeSet<PartitionId>| owned.is_subset(&member.assigned);
                // The reply with the present epoch may have been lost.
                let has_missed_reply = *epoch == member.previous_epoch && owned.as_ref().is_none_or(is_known);
                match *epoch == 0 || *epoch == member.epoch || has_missed_reply {
                    true => Ok(()),
                    false => Err(ErrorKind::FencedMember),
                }
            }
        }
    }

    /// Updates a member from its heartbeat. Returns whether the partitions must be assigned again.
    fn update(&mut self, heartbeat: Heartbeat, now: Instant) -> Result<bool, ErrorKind> {
        let member = self.members.get_mut(&heartbeat.member).expect("it was just admitted");
        let is_new = member.alive_until.is_none() && member.info == MemberInfo::default();
        let pattern = match check(&heartbeat) {
            Ok(pattern) => pattern,
            Err(code) => {
                if is_new {
                    self.members.remove(&heartbeat.member);
                }
                return Err(code);
            }
        };
        let Heartbeat {
            member: id, instance, rack, client, host, rebalance, topics, assignor, classic, ..
        } = heartbeat;
        let before = &member.info;
        let mut info = MemberInfo {
            // Null means unchanged. Some clients send these fields only when they join.
            instance: instance.or(before.instance.clone()),
            rack: rack.or(before.rack.clone()),
            client,
            host,
            topics: topics.unwrap_or_else(|| before.topics.clone()),
            pattern: before.pattern.clone(),
            rebalance_ms: rebalance.map_or(before.rebalance_ms, |time| time.as_millis() as i32),
            assignor: assignor.or(before.assignor.clone()).filter(|_| classic.is_none()),
            classic,
        };
        if let Some((text, regex)) = pattern {
            (info.pattern, member.pattern) = (text, regex);
        }
        let has_changed = is_new || info != *before;
        let has_other_wishes = is_new
            || (&info.topics, &info.pattern, &info.assignor)
                != (&before.topics, &before.pattern, &before.assignor);
        member.info = info;
        member.alive_until = Some(now + member.session());
        self.changes.members.extend(has_changed.then_some(id));
        Ok(has_other_wishes)
    }

    /// Assigns all partitions again. The epoch grows if that changes anything, or if it `must`.
    pub(super) fn assign(&mut self, table: &TopicTable, must: bool) {
        let wanted = self.wanted(table);
        self.topics = partition_counts(&wanted, table);
        self.assignor = self.choose_assignor();
        let members = self.members.values().zip(wanted);
        let wishes: Vec<Wish<'_>> =
            members.map(|(member, topics)| Wish { topics, has: &member.assigned }).collect();
        let targets = self.assignor.assign(&wishes, &self.topics);
        let mut has_changed = must;
        for (member, target) in self.members.values_mut().zip(targets) {
            has_changed |= member.target != target;
            member.target = target;
        }
        if has_changed {
            self.epoch += 1;
            self.changes.epoch = true;
        }
    }

    /// The topics that each member wants.
    fn wanted(&self, table: &TopicTable) -> Vec<BTreeSet<u64>> {
        // Many members have the same pattern.
        let mut by_pattern: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        let mut wanted = Vec::with_capacity(self.members.len());
        for member in self.members.values() {
            let named = member.info.topics.iter().filter_map(|name| table.get(name));
            let mut topics: BTreeSet<u64> = named.map(|topic| topic.id).collect_cold();
            if let (Some(text), Some(regex)) = (&member.info.pattern, &member.pattern) {
                let found = by_pattern.entry(text).or_insert_with(|| {
                    table.iter().filter(|topic| regex.is_match(&topic.name)).map(|topic| topic.id).collect()
                });
                topics.extend(found.iter().filter(|topic| !member.hidden.contains(topic)));
            }
            wanted.push(topics);
        }
        wanted
    }

    /// The assignor that most members want.
    fn choose_assignor(&self) -> Assignor {
        let mut votes: BTreeMap<Assignor, usize> = BTreeMap::new();
        let named = self.members.values().filter_map(|member| member.info.assignor.as_deref());
        named.filter_map(Assignor::find).for_each(|assignor| *votes.entry(assignor).or_default() += 1);
        let most = votes.into_iter().max_by_key(|(assignor, votes)| (*votes, std::cmp::Reverse(*assignor)));
        most.map_or(Assignor::default(), |(assignor, _)| assignor)
    }

    /// Moves a member towards its target. Returns whether that has changed anything.
    fn reconcile(&mut self, id: &str, owned: Option<&BTreeSet<PartitionId>>, now: Instant) -> bool {
        let has_released = |partitions: &BTreeSet<PartitionId>| {
            partitions.is_empty() || owned.is_some_and(|owned| owned.is_disjoint(partitions))
        };
        let member = self.members.get_mut(id).expect("it was just admitted");
        if member.is_settled(self.epoch) || !has_released(&member.revoking) {
            return false;
        }
        let mut has_changed = !member.revoking.is_empty() || member.epoch != self.epoch;
        (member.revoking, member.revoke_until) = (BTreeSet::new(), None);
        let surplus: BTreeSet<_> = member.assigned.difference(&member.target).copied().collect();
        if !surplus.is_empty() {
            has_changed = true;
            member.assigned.retain(|partition| !surplus.contains(partition));
        }
        if !has_released(&surplus) {
            member.revoking = surplus;
            member.revoke_until = Some(now + member.rebalance());
            self.changes.members.insert(id.to_owned());
            return true;
        }
        let missing: Vec<_> = member.target.difference(&member.assigned).copied().collect();
        let is_free = |partition: &PartitionId| {
            let gives_it_back =
                |other: &Member| other.revoking.contains(partition) && !mutant("revoked-given-early");
            let has_it = |other: &Member| other.assigned.contains(partition) || gives_it_back(other);
            !self.members.iter().any(|(other, member)| other != id && has_it(member))
        };
        let free: Vec<_> = missing.into_iter().filter(is_free).collect();
        let member = self.members.get_mut(id).expect("it was just admitted");
        has_changed |= !free.is_empty();
        if has_changed {
            self.changes.members.insert(id.to_owned());
        }
        member.assigned.extend(free.iter().copied());
        member.since.retain(|partition, _| member.assigned.contains(partition));
        member.since.extend(free.iter().map(|partition| (*partition, self.epoch)));
        if member.epoch != self.epoch {
            (member.previous_epoch, member.epoch) = (member.epoch, self.epoch);
        }
        let has = |member: &&Member, id| member.assigned.contains(id) || member.revoking.contains(id);
        let readers = |id| self.members.values().filter(|member| has(member, id)).count();
        assert!(free.iter().all(|id| readers(id) == 1), "a partition has one reader");
        has_changed
    }

    fn leave(&mut self, heartbeat: &Heartbeat, topics: &TopicTable) -> Result<Heard, ErrorKind> {
        let Heartbeat { member: id, epoch, instance, .. } = heartbeat;
        let member = self.members.get_mut(id).ok_or(ErrorKind::UnknownMember)?;
        self.changes.members.insert(id.clone());
        if *epoch == PAUSES && instance.is_some() {
            // The member keeps its partitions until its session ends.
            member.epoch = PAUSES;
            member.assigned.append(&mut member.revoking);
        } else {
            self.members.remove(id);
            self.assign(topics, true);
        }
        Ok(Heard { epoch: (*epoch).clamp(PAUSES, LEAVES), next: HEARTBEAT, partitions: None })
    }

    /// Removes a member that has not asked to leave. An operator may know only its instance id.
    ///
    /// # Errors
    /// If there is no such member, or the instance has another id now.
    pub fn expel(&mut self, id: &str, instance: Option<&str>, topics: &TopicTable) -> Result<(), ErrorKind> {
        let is_meant = |(known, member): &(&String, &Member)| match instance {
            Some(_) => member.info.instance.as_deref() == instance,
            None => *known == id,
        };
        let (known, _) = self.members.iter().find(is_meant).ok_or(ErrorKind::UnknownMember)?;
        if !id.is_empty() && known != id {
            return Err(ErrorKind::FencedInstance);
        }
        let known = known.clone();
        self.members.remove(&known);
        self.changes.members.insert(known);
        self.assign(topics, true);
        Ok(())
    }

    /// Removes members that have timed out, and assigns the partitions again if topics have changed.
    pub fn tick(&mut self, topics: &TopicTable, now: Instant) {
        let mut lost = Vec::new();
        for (id, member) in &mut self.members {
            let session = member.session();
            let alive_until = *member.alive_until.get_or_insert(now + session);
            if !member.revoking.is_empty() && member.revoke_until.is_none() {
                // The deadline was not stored, and the coordinator has restarted.
                member.revoke_until = Some(now + member.rebalance());
            }
            if alive_until <= now || member.revoke_until.is_some_and(|until| until <= now) {
                lost.push(id.clone());
            }
        }
        for id in &lost {
            self.members.remove(id);
        }
        if !lost.is_empty() {
            self.changes.members.extend(lost);
            self.assign(topics, true);
        }
    }

    /// Topics were created, changed or deleted.
    pub fn topics_changed(&mut self, topics: &TopicTable) {
        if partition_counts(&self.wanted(topics), topics) != self.topics {
            self.assign(topics, false);
        }
    }

    /// Whether the group's members read a topic.
    pub fn reads(&self, topic: u64) -> bool {
        self.topics.contains_key(&topic)
    }

    /// Checks whether a member may commit offsets of these partitions. An earlier epoch is accepted if the
    /// member had all of them in that epoch: the reply with the current epoch may still be on its way
    /// (KIP-1251).
    pub fn check_commit(&self, id: &str, epoch: i32, partitions: &[PartitionId]) -> Result<(), ErrorKind> {
        let member = self.members.get(id).ok_or(ErrorKind::UnknownMember)?;
        let had = |partition| member.since.get(partition).is_some_and(|since| *since <= epoch);
        match epoch < member.epoch && !partitions.is_empty() && partitions.iter().all(had) {
            true => Ok(()),
            false => self.check_epoch(id, epoch),
        }
    }

    /// Checks whether a member may read offsets.
    pub fn check_epoch(&self, member: &str, epoch: i32) -> Result<(), ErrorKind> {
        match self.members.get(member).ok_or(ErrorKind::UnknownMember)? {
            known if known.epoch == epoch => Ok(()),
            known if known.info.classic.is_some() => Err(ErrorKind::EarlierGeneration),
            _ => Err(ErrorKind::StaleMember),
        }
    }

    // The log.

    /// Whether something has to be stored.
    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Takes the changes that must be stored. If storing fails, call [`ConsumerGroup::put_back`].
    pub fn take_changes(&mut self) -> Changes {
        std::mem::take(&mut self.changes)
    }

    /// Marks these changes as unstored again, after their write has failed.
    pub fn put_back(&mut self, changes: Changes) {
        self.changes.epoch |= changes.epoch;
        self.changes.members.extend(changes.members);
    }

    /// The records of these changes.
    pub fn entries(&self, group: &str, changes: &Changes) -> Vec<Entry> {
        let epoch = changes.epoch.then(|| Entry::Epoch { group: group.to_owned(), value: Some(self.epoch) });
        let members = changes.members.iter().flat_map(|id| {
            let member = self.members.get(id);
            let partitions = member.map(|member| MemberPartitions {
                epoch: member.epoch,
                previous_epoch: member.previous_epoch,
                assigned: by_topic(&member.assigned),
                revoking: by_topic(&member.revoking),
            });
            let (group, id) = (group.to_owned(), id.clone());
            let info = member.map(|member| member.info.clone());
            [
                Entry::Member { group: group.clone(), member: id.clone(), value: info },
                Entry::Partitions { group, member: id, value: partitions },
            ]
        });
        epoch.into_iter().chain(members).collect()
    }

    /// All records of the group.
    pub fn all_entries(&self, group: &str) -> Vec<Entry> {
        self.entries(group, &Changes { epoch: true, members: self.members.keys().cloned().collect_cold() })
    }

    /// Restores the epoch from the log.
    pub fn restore_epoch(&mut self, epoch: i32) {
        self.epoch = epoch;
    }

    /// Restores a member from the log. Members that are still alive send heartbeats.
    pub fn restore_member(&mut self, id: String, info: Option<MemberInfo>) {
        let Some(info) = info else { return drop(self.members.remove(&id)) };
        let member = self.members.entry(id).or_default();
        member.pattern = info.pattern.as_deref().and_then(|pattern| compile(pattern).ok());
        member.info = info;
    }

    /// Restores the partitions of a member from the log.
    pub fn restore_partitions(&mut self, id: &str, partitions: Option<MemberPartitions>) {
        if let Some((member, partitions)) = self.members.get_mut(id).zip(partitions) {
            (member.epoch, member.previous_epoch) = (partitions.epoch, partitions.previous_epoch);
            member.assigned = ids_of(&partitions.assigned);
            member.revoking = ids_of(&partitions.revoking);
            member.target = member.assigned.clone();
            member.since = member.assigned.iter().map(|partition| (*partition, member.epoch)).collect();
        }
    }
}

/// A new pattern, as text and compiled; `None` if the member has none any more.
type Pattern = (Option<String>, Option<Regex>);

/// Checks what a member wants. Returns the pattern, if the heartbeat has one.
fn check(heartbeat: &Heartbeat) -> Result<Option<Pattern>, ErrorKind> {
    let assignor = heartbeat.assignor.as_deref().filter(|name| !name.is_empty());
    if assignor.is_some_and(|name| Assignor::find(name).is_none()) {
        return Err(ErrorKind::UnsupportedAssignor);
    }
    let names: usize = heartbeat.topics.iter().flatten().map(String::len).sum();
    if names + heartbeat.pattern.as_ref().map_or(0, String::len) > MAX_SUBSCRIPTION_BYTES {
        return Err(ErrorKind::InvalidRequest);
    }
    match heartbeat.pattern.as_deref() {
        None => Ok(None),
        Some("") => Ok(Some((None, None))),
        Some(pattern) => Ok(Some((Some(pattern.to_owned()), Some(compile(pattern)?)))),
    }
}

/// Compiles a pattern for whole names.
fn compile(pattern: &str) -> Result<Regex, ErrorKind> {
    let whole = format!("^(?:{pattern})$");
    let compiled = RegexBuilder::new(&whole).size_limit(MAX_PATTERN_BYTES).build();
    compiled.map_err(|_| ErrorKind::InvalidPattern)
}

/// Partitions by the id of their topic.
pub fn by_topic(partitions: &BTreeSet<PartitionId>) -> PartitionsByTopic {
    let partitions: Vec<_> = partitions.iter().collect();
    let topics = partitions.chunk_by(|a, b| a.topic == b.topic);
    topics.map(|of| (uuid_of(of[0].topic), of.iter().map(|id| id.partition as i32).collect())).collect()
}

/// Partitions by the name of their topic. A deleted topic has no name any more.
pub(super) fn by_name(partitions: &BTreeSet<PartitionId>, table: &TopicTable) -> PartitionsByName {
    let named = |(topic, numbers)| Some((table.find(topic_of(topic)?)?.name.clone(), numbers));
    by_topic(partitions).into_iter().filter_map(named).collect()
}

/// The ids of partitions. Those of topics from other clusters do not exist here.
pub fn ids_of<'a>(topics: impl IntoIterator<Item = &'a (Uuid, Vec<i32>)>) -> BTreeSet<PartitionId> {
    let ids = topics.into_iter().filter_map(|(topic, numbers)| Some((topic_of(*topic)?, numbers)));
    let id = |topic, number: &i32| Some(PartitionId { topic, partition: u32::try_from(*number).ok()? });
    ids.flat_map(|(topic, numbers)| numbers.iter().filter_map(move |number| id(topic, number))).collect()
}

/// The numbers of partitions of all topics that members want.
fn partition_counts(wanted: &[BTreeSet<u64>], table: &TopicTable) -> BTreeMap<u64, u32> {
    wanted.iter().flatten().filter_map(|id| Some((*id, table.find(*id)?.partitions))).collect_cold()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ringlog_broker_base::metadata::topic::Topic;
    use ringlog_reactor::now;

    use super::*;

    fn topics() -> TopicTable {
        let mut table = TopicTable::default();
        let topic = Topic { id: 1, name: "orders".to_owned(), partitions: 4, config: BTreeMap::new() };
        table.insert(Arc::new(topic));
        table
    }

    fn owned(partitions: impl IntoIterator<Item = u32>) -> Option<BTreeSet<PartitionId>> {
        Some(partitions.into_iter().map(|partition| PartitionId { topic: 1, partition }).collect())
    }

    /// The heartbeat of a member that sets no rebalance time-out.
    fn beat(member: &str, epoch: i32, owned: Option<BTreeSet<PartitionId>>) -> Heartbeat {
        let topics = (epoch == 0).then(|| vec!["orders".to_owned()]);
        Heartbeat { member: member.to_owned(), epoch, topics, owned, ..Heartbeat::default() }
    }

    /// A heartbeat that is accepted, of a member that may see all topics.
    fn hear(group: &mut ConsumerGroup, heartbeat: Heartbeat) -> Heard {
        group.heartbeat(heartbeat, &topics(), now(), |_| true).unwrap()
    }

    #[test]
    fn a_member_that_has_missed_a_reply_learns_of_its_partitions_with_the_next_one() {
        let mut group = ConsumerGroup::default();
        assert_eq!(hear(&mut group, beat("a", 0, owned([]))).partitions, owned(0..4));
        assert_eq!(hear(&mut group, beat("b", 0, owned([]))).partitions, owned([]));
        for _ in 0..2 {
            let heard = hear(&mut group, beat("a", 1, owned(0..4)));
            assert_eq!((heard.epoch, heard.partitions), (1, owned(0..2)));
        }
        assert_eq!(hear(&mut group, beat("a", 1, owned(0..2))).epoch, 2);
        for _ in 0..2 {
            assert_eq!(hear(&mut group, beat("b", 2, owned([]))).partitions, owned(2..4));
        }
    }

    #[test]
    fn a_member_whose_id_does_not_fit_into_the_log_is_refused() {
        let (mut group, long) = (ConsumerGroup::default(), "m".repeat(MAX_STRING_BYTES + 1));
        let refused = group.heartbeat(beat(&long, 0, None), &topics(), now(), |_| true);
        assert_eq!(refused, Err(ErrorKind::InvalidRequest));
        assert!(!group.has_members() && !group.has_changes());
        // The other strings of a member have compact lengths, so they can be longer.
        let (client, topics) = (long.clone(), Some(vec![long.clone()]));
        hear(&mut group, Heartbeat { client, topics, ..beat(&long[1..], 0, None) });
        for entry in group.all_entries("g") {
            let (key, value) = entry.encode();
            assert_eq!(Entry::decode(&key, value.as_deref()), Some(entry));
        }
    }

    #[test]
    fn a_pattern_matches_only_topics_that_the_member_may_see() {
        let (mut group, table, now) = (ConsumerGroup::default(), topics(), now());
        let joins = Heartbeat { topics: None, pattern: Some(".*".to_owned()), ..beat("a", 0, owned([])) };
        let heard = group.heartbeat(joins, &table, now, |_| false).unwrap();
        assert_eq!(heard.partitions, owned([]));
        let heard = group.heartbeat(beat("a", heard.epoch, owned([])), &table, now, |_| true).unwrap();
        assert_eq!(heard.partitions, owned(0..4));
        let heard = group.heartbeat(beat("a", heard.epoch, owned(0..4)), &table, now, |_| false).unwrap();
        assert_eq!(heard.partitions, owned([]));
    }

    #[test]
    fn a_member_has_minutes_to_give_partitions_back() {
        let (mut group, table, begun) = (ConsumerGroup::default(), topics(), now());
        for member in ["a", "b", "a"] {
            group.heartbeat(beat(member, 0, None), &table, begun, |_| true).unwrap();
        }
        for seconds in (0..400).step_by(10) {
            let now = begun + Duration::from_secs(seconds);
            group.tick(&table, now);
            let known = group.heartbeat(beat("a", 1, None), &table, now, |_| true);
            assert_eq!(known.is_ok(), seconds < REBALANCE.as_secs(), "{seconds}");
            if known.is_err() {
                return;
            }
        }
        panic!("it has them for ever");
    }

    #[test]
    fn a_group_is_the_same_after_its_records_are_read() {
        let mut group = ConsumerGroup::default();
        for heartbeat in [beat("a", 0, owned([])), beat("b", 0, owned([])), beat("a", 1, owned(0..4))] {
            hear(&mut group, heartbeat);
        }
        let mut restored = ConsumerGroup::default();
        for entry in group.all_entries("g") {
            match entry {
                Entry::Epoch { value, .. } => restored.restore_epoch(value.unwrap()),
                Entry::Member { member, value, .. } => restored.restore_member(member, value),
                Entry::Partitions { member, value, .. } => restored.restore_partitions(&member, value),
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(restored.all_entries("g"), group.all_entries("g"));
        let heard = hear(&mut restored, beat("b", 2, owned([])));
        assert_eq!(heard.partitions, None, "the other member may still read them");
        assert_eq!(hear(&mut restored, beat("a", 1, owned(0..2))).epoch, 2);
        let commit = |partition| restored.check_commit("a", 1, &[PartitionId { topic: 1, partition }]);
        assert_eq!((commit(0), commit(3)), (Ok(()), Err(ErrorKind::StaleMember)));
    }
}
