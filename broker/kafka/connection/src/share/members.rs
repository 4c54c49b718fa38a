//! The members of the share groups whose coordinator is on this core. They are only in memory: after a
//! restart, each gets an error and joins again.
//!
//! Many members can read one partition, so none has to give a partition up before another gets it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ringlog_broker_base::limits::{MAX_MEMBERS, MAX_SHARE_MEMBERS_BYTES, SHARED_PARTITIONS};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_kafka::Code;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{Instant, now};

/// The epochs with which a member joins and leaves.
pub(crate) const JOIN: i32 = 0;
pub(crate) const LEAVE: i32 = -1;

/// How often members that have timed out are removed from all groups.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

/// Whether Kafka allows this id for a member.
pub fn is_member_id(id: &str) -> bool {
    (1..=36).contains(&id.len())
}

/// Kafka's name for the state of a share group.
pub fn state_of(has_members: bool) -> &'static str {
    if has_members { "Stable" } else { "Empty" }
}

/// The partitions of a member, by the id of their topic.
pub type Assignment = Vec<(u64, Vec<i32>)>;

/// A member of a share group.
#[derive(Clone, Debug)]
pub struct Member {
    /// The group's epoch when the member's assignment was last changed.
    pub epoch: i32,
    /// The client's name.
    pub client: String,
    /// The client's address.
    pub host: String,
    /// The rack that the client has named.
    pub rack: Option<String>,
    /// The topics that the member subscribes to.
    pub topics: BTreeSet<String>,
    /// The partitions that the member fetches from.
    pub assignment: Assignment,
    /// After this time, the member has timed out.
    pub until: Instant,
}

impl Member {
    fn bytes(&self) -> usize {
        let texts = self.topics.iter().chain(&self.rack).chain([&self.client, &self.host]);
        size_of::<Member>() + texts.map(|text| size_of::<String>() + text.len()).sum::<usize>()
    }
}

/// A share group.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// The group's epoch. It grows with each new assignment of a member.
    pub epoch: i32,
    /// The members, by their ids.
    pub members: BTreeMap<String, Member>,
}

/// The share groups of a core.
#[derive(Default)]
pub struct Members {
    groups: BTreeMap<String, Group>,
    /// An upper bound for the memory of all members. A sweep makes it exact.
    bytes: usize,
    next_sweep: Option<Instant>,
}

impl Members {
    /// The groups that have members.
    pub fn groups(&mut self) -> &BTreeMap<String, Group> {
        if self.next_sweep.is_none_or(|due| due <= now()) {
            self.groups.retain(|_, group| {
                group.members.retain(|_, member| now() < member.until);
                !group.members.is_empty()
            });
            let of_group = |(name, group): (&String, &Group)| {
                group.members.values().map(|member| name.len() + member.bytes()).sum::<usize>()
            };
            self.bytes = self.groups.iter().map(of_group).sum();
            self.next_sweep = Some(now() + SWEEP_EVERY);
        }
        &self.groups
    }

    /// Finds a member, and checks its epoch. An earlier epoch is valid too, because the reply with the next
    /// one may have been lost.
    pub fn find(&mut self, group: &str, id: &str, epoch: i32) -> Result<&Member, Code> {
        let member = self.groups().get(group).and_then(|group| group.members.get(id));
        Some(member.ok_or(Code::UnknownMemberId)?)
            .filter(|one| epoch <= one.epoch)
            .ok_or(Code::FencedMemberEpoch)
    }

    /// Adds or replaces a member, and gives it partitions of these topics.
    pub fn set(
        &mut self,
        name: &str,
        id: &str,
        mut member: Member,
        topics: &[&Topic],
    ) -> Result<&Member, Code> {
        let members = self.groups().get(name).map(|group| &group.members);
        let earlier = members.and_then(|members| members.get(id));
        let is_full = earlier.is_none() && members.is_some_and(|members| members.len() >= MAX_MEMBERS);
        let growth =
            (name.len() + member.bytes()).saturating_sub(earlier.map_or(0, |one| name.len() + one.bytes()));
        if is_full || growth > 0 && self.bytes + growth > MAX_SHARE_MEMBERS_BYTES {
            return Err(Code::GroupMaxSizeReached);
        }
        self.bytes += growth;
        let group = self.groups.entry(name.to_owned()).or_default();
        member.assignment = topics.iter().map(|topic| (topic.id, group.partitions_for(id, topic))).collect();
        member.epoch = match group.members.get(id).filter(|earlier| earlier.assignment == member.assignment) {
            Some(earlier) => earlier.epoch,
            None => {
                group.epoch = group.epoch.saturating_add(1);
                group.epoch
            }
        };
        Ok(group.members.entry(id.to_owned()).insert_entry(member).into_mut())
    }

    /// Removes a member, and its group if that has no other.
    pub fn remove(&mut self, name: &str, id: &str) -> Result<(), Code> {
        let group = self.groups.get_mut(name).ok_or(Code::UnknownMemberId)?;
        group.members.remove(id).ok_or(Code::UnknownMemberId)?;
        if group.members.is_empty() {
            self.groups.remove(name);
        }
        Ok(())
    }
}

impl Group {
    /// The partitions of a topic for one member. Each member gets all partitions of a small topic. The
    /// partitions of a large topic are spread over its subscribers.
    fn partitions_for(&self, id: &str, topic: &Topic) -> Vec<i32> {
        let all = topic.partitions as usize;
        if all <= SHARED_PARTITIONS {
            return (0..all as i32).collect();
        }
        let others =
            self.members.iter().filter(|(other, one)| *other != id && one.topics.contains(&topic.name));
        let (before, members) =
            (others.clone().filter(|(other, _)| other.as_str() < id).count(), others.count() + 1);
        let own = (before * all / members..).take(all.div_ceil(members).max(SHARED_PARTITIONS));
        own.map(|partition| (partition % all) as i32).collect_cold::<BTreeSet<_>>().into_iter().collect()
    }
}
