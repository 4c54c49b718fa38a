//! Members with the classic protocol in a group whose partitions the broker assigns. So a group changes its
//! protocol member by member, in both directions (KIP-848, "online upgrade").
//!
//! Such a member is never the leader. A join is its heartbeat with the partitions that it has, a sync brings
//! the reply to that, and its generation is its epoch.
//!
//! Invariant: the change of a group's protocol moves no partition.
//! Tested by `a_group_changes_its_protocol_member_by_member_and_back`.

use std::collections::BTreeSet;
use std::time::Duration;

use ringlog_broker_base::metadata::topic_table::TopicTable;
use ringlog_kafka::assignment::{self, PartitionsByName};
use ringlog_kafka::group_log::{ClassicInfo, Generation, MemberInfo, StoredMember};
use ringlog_reactor::Instant;
use ringlog_reactor::cold::ColdCollect;
use ringlog_storage::PartitionId;

use super::classic::{self, ClassicGroup};
use super::consumer::{ConsumerGroup, Member, by_name};
use super::member::{self, CONSUMER, CommitAs, Heartbeat, Join, JoinReply, Joined, SyncReply};
use crate::ops::error::ErrorKind;

/// The assignors of Kafka's clients. What they add to an assignment is not needed to read partitions.
const USUAL_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

/// Partitions of topics that do not exist are left out.
fn ids_by_name(named: &PartitionsByName, table: &TopicTable) -> BTreeSet<PartitionId> {
    let known = named.iter().filter_map(|(name, numbers)| Some((table.get(name)?.id, numbers)));
    let id = |topic, number: &i32| Some(PartitionId { topic, partition: u32::try_from(*number).ok()? });
    known.flat_map(|(topic, numbers)| numbers.iter().filter_map(move |number| id(topic, number))).collect()
}

fn info_of(session: Duration, protocols: &[(String, bytes::Bytes)]) -> ClassicInfo {
    ClassicInfo::new(session.as_millis() as i32, protocols.iter().map(|(name, _)| name.as_str()))
}

/// Converts a member of a classic group to one whose partitions the broker assigns. The partitions that it
/// reports as owned go into `revoking`. `None`: it is not a consumer, or its assignment has more than
/// partitions, as in Kafka Streams.
fn converted(old: &member::Member, epoch: i32, table: &TopicTable) -> Option<Member> {
    let (assignor, wish) = old.protocols.first()?;
    let (topics, owned) = assignment::read_subscription_and_owned(wish)?;
    let (assigned, has_more) = if old.assignment.is_empty() {
        Default::default()
    } else {
        assignment::read_with_more(&old.assignment)?
    };
    let classic = info_of(old.session, &old.protocols);
    let is_unusual = has_more && !USUAL_ASSIGNORS.contains(&assignor.as_str());
    let info = MemberInfo {
        instance: old.instance.clone(),
        client: old.client.clone(),
        host: old.host.clone(),
        topics,
        rebalance_ms: old.rebalance.as_millis() as i32,
        classic: Some(classic).filter(|classic| !is_unusual && !classic.protocols.is_empty()),
        ..MemberInfo::default()
    };
    let (assigned, revoking) = (ids_by_name(&assigned, table), ids_by_name(&owned, table));
    info.classic.is_some().then(|| Member {
        info,
        epoch,
        previous_epoch: epoch,
        assigned,
        revoking,
        ..Member::default()
    })
}

impl ConsumerGroup {
    /// Converts a classic group, with its members and their partitions. `None`: that is not possible.
    pub fn from_classic(old: &ClassicGroup, table: &TopicTable) -> Option<ConsumerGroup> {
        let mut group = ConsumerGroup::after(old.generation());
        let members =
            old.members().iter().map(|one| Some((one.id.clone(), converted(one, old.generation(), table)?)));
        group.members = members.collect::<Option<Vec<_>>>()?.into_iter().collect_cold();
        if group.members.is_empty() {
            return Some(group);
        }
        // A leader may give a partition to several members. In a cooperative rebalance, it leaves a partition
        // unassigned while the previous owner still has it.
        let mut taken = BTreeSet::new();
        group.members.values_mut().for_each(|member| member.assigned.retain(|id| taken.insert(*id)));
        group.members.values_mut().for_each(|member| member.revoking.retain(|id| taken.insert(*id)));
        group.changes.members.extend(group.members.keys().cloned());
        group.assign(table, true);
        (old.protocol_type() == CONSUMER).then_some(group)
    }

    /// Converts the group to the classic protocol, if all its members use it and no partition moves.
    pub fn to_classic(&self, table: &TopicTable, now: Instant) -> Option<ClassicGroup> {
        let is_ready = |member: &Member| member.info.classic.is_some() && member.is_settled(self.epoch());
        let protocols = &self.members.values().next()?.info.classic.as_ref()?.protocols;
        if !self.members.values().all(is_ready) {
            return None;
        }
        let protocol = protocols.iter().find(|name| self.all_classic_have(name, |_| true))?;
        let stored = |(id, Member { info, assigned, .. }): (&String, &Member)| StoredMember {
            id: id.clone(),
            instance: info.instance.clone(),
            client: info.client.clone(),
            host: info.host.clone(),
            rebalance_ms: info.rebalance_ms,
            session_ms: info.classic.as_ref().map_or(0, |classic| classic.session_ms),
            subscription: assignment::write_subscription(&info.topics),
            assignment: assignment::write(&by_name(assigned, table)),
        };
        let generation = Generation {
            protocol_type: CONSUMER.to_owned(),
            number: self.epoch(),
            protocol: Some(protocol.clone()),
            members: self.members.iter().map(stored).collect(),
            ..Generation::default()
        };
        Some(ClassicGroup::without_leader(generation, now))
    }

    fn all_classic_have(&self, protocol: &str, counts: impl Fn(&str) -> bool) -> bool {
        let counted = self.members.iter().filter(|(id, _)| counts(id));
        counted
            .filter_map(|(_, one)| one.info.classic.as_ref())
            .all(|one| one.protocols.iter().any(|name| name == protocol))
    }

    /// The id of the static member with this instance id.
    fn holder_of(&self, instance: Option<&str>) -> Option<&str> {
        let has_it = |(_, member): &(&String, &Member)| {
            instance.is_some() && member.info.instance.as_deref() == instance
        };
        self.members.iter().find(has_it).map(|(id, _)| id.as_str())
    }

    /// A client with the classic protocol joins. It gets partitions only of topics that it may see.
    pub fn classic_join(
        &mut self,
        join: Join,
        table: &TopicTable,
        now: Instant,
        may_see: impl Fn(&str) -> bool,
    ) -> JoinReply {
        let refusal = |code| (code, join.member.clone());
        classic::check_join(&join).map_err(refusal)?;
        let (classic, holder) =
            (info_of(join.session, &join.protocols), self.holder_of(join.instance.as_deref()));
        // The group must be able to go back to the classic protocol.
        let is_other = |id: &str| id != join.member && Some(id) != holder;
        let suits = join.protocol_type == CONSUMER
            && classic.protocols.iter().any(|name| self.all_classic_have(name, is_other));
        let wish = join.protocols.first().and_then(|(_, wish)| assignment::read_subscription_and_owned(wish));
        let (mut topics, owned) = wish.filter(|_| suits).ok_or(refusal(ErrorKind::OtherGroupProtocol))?;
        let id = match join.member.as_str() {
            "" if join.must_return && join.instance.is_none() => {
                return Err((ErrorKind::MemberIdRequired, classic::new_id(&join.client)));
            }
            "" => classic::new_id(&join.client),
            id if holder.is_some_and(|holder| holder != id) => {
                return Err(refusal(ErrorKind::FencedInstance));
            }
            id => id.to_owned(),
        };
        topics.retain(|topic| may_see(topic));
        let protocol = classic.protocols[0].clone();
        let heartbeat = Heartbeat {
            member: id.clone(),
            instance: join.instance.clone(),
            takes_over: true,
            client: join.client.clone(),
            host: join.host.clone(),
            rebalance: Some(join.rebalance),
            topics: Some(topics),
            // The member may take the place of one that had a pattern.
            pattern: Some(String::new()),
            owned: Some(ids_by_name(&owned, table)),
            classic: Some(classic),
            ..Heartbeat::default()
        };
        let generation = self.heartbeat(heartbeat, table, now, may_see).map_err(refusal)?.epoch;
        if let Some(member) = self.members.get_mut(&id).filter(|member| member.revoking.is_empty()) {
            member.revoke_until = None;
        }
        let (protocol_type, leader, members) = (CONSUMER.to_owned(), String::new(), Vec::new());
        Ok(Joined {
            generation,
            protocol_type,
            protocol,
            leader,
            member: id,
            skip_assignment: false,
            members,
        })
    }

    /// Finds a member with the classic protocol, and extends its session.
    fn hear_classic(&mut self, client: CommitAs<'_>, now: Instant) -> Result<&mut Member, ErrorKind> {
        if self.holder_of(client.instance).is_some_and(|holder| holder != client.member) {
            return Err(ErrorKind::FencedInstance);
        }
        let member = self.members.get_mut(client.member).filter(|member| member.info.classic.is_some());
        let member = member.ok_or(ErrorKind::UnknownMember)?;
        if member.epoch != client.generation {
            return Err(ErrorKind::EarlierGeneration);
        }
        member.alive_until = Some(now + member.session());
        Ok(member)
    }

    /// Counts the commit of a member with the classic protocol as a heartbeat.
    pub fn classic_has_committed(&mut self, member: &str, now: Instant) {
        if let Some(member) = self.members.get_mut(member).filter(|member| member.info.classic.is_some()) {
            member.alive_until = Some(now + member.session());
        }
    }

    /// The partitions of a member with the classic protocol.
    pub fn classic_sync(&mut self, client: CommitAs<'_>, table: &TopicTable, now: Instant) -> SyncReply {
        let Member { info, assigned, .. } = self.hear_classic(client, now)?;
        let protocol = info.classic.iter().flat_map(|classic| classic.protocols.first()).cloned().collect();
        Ok((CONSUMER.to_owned(), protocol, assignment::write(&by_name(assigned, table)).into()))
    }

    /// Handles the heartbeat of a member with the classic protocol.
    ///
    /// # Errors
    /// If the member must join again. Only by joining can it give partitions back, or get more.
    pub fn classic_heartbeat(&mut self, client: CommitAs<'_>, now: Instant) -> Result<(), ErrorKind> {
        self.hear_classic(client, now)?;
        let member = &self.members[client.member];
        let is_free = |id: &PartitionId| {
            !self.members.values().any(|one| one.assigned.contains(id) || one.revoking.contains(id))
        };
        let gets_more = member.target.difference(&member.assigned).any(is_free);
        if member.epoch == self.epoch() && member.revoking.is_empty() && !gets_more {
            return Ok(());
        }
        let member = self.members.get_mut(client.member).expect("it was just found");
        member.revoke_until = member.revoke_until.or(Some(now + member.rebalance()));
        Err(ErrorKind::RebalanceInProgress)
    }
}
