//! A consumer group: its members, and the offsets that it has committed.

use std::collections::BTreeMap;

use ringlog_broker_base::metadata::topic_table::TopicTable;
use ringlog_kafka::group_log::{Committed, Entry, Generation};
use ringlog_storage::PartitionId;

use super::classic::{ClassicGroup, Phase};
use super::consumer::ConsumerGroup;
use super::described::Described;
use super::member::{CONSUMER, CommitAs};
use crate::coordinators::topic_id::topic_of;
use crate::ops::error::ErrorKind;

/// The members of a group. `mixed.rs` describes how a group changes its protocol.
pub enum Members {
    /// The members assign the partitions among themselves.
    Classic(ClassicGroup),
    /// The broker assigns the partitions.
    Consumer(ConsumerGroup),
}

/// A consumer group: its members, and the offsets that it has committed.
pub struct Group {
    pub members: Members,
    /// The committed offsets, by topic and partition.
    pub offsets: BTreeMap<(String, i32), Committed>,
    /// The offsets that open transactions commit when they end, by producer, topic and partition.
    pub pending: BTreeMap<(i64, String, i32), Committed>,
    /// The time at which the group became empty, in Unix milliseconds.
    pub idle_since_ms: Option<i64>,
}

impl Default for Group {
    fn default() -> Group {
        let members = Members::Classic(ClassicGroup::default());
        Group { members, offsets: BTreeMap::new(), pending: BTreeMap::new(), idle_since_ms: None }
    }
}

impl Group {
    pub fn has_members(&self) -> bool {
        match &self.members {
            Members::Classic(group) => group.has_members(),
            Members::Consumer(group) => group.has_members(),
        }
    }

    /// The number of the group's members, and of its rebalances.
    pub fn size_and_epoch(&self) -> (usize, i32) {
        match &self.members {
            Members::Classic(group) => (group.size(), group.generation()),
            Members::Consumer(group) => (group.size(), group.epoch()),
        }
    }

    /// The members, if they assign the partitions among themselves.
    ///
    /// # Errors
    /// If the broker assigns the partitions, so that the client is not a member.
    pub fn classic(&mut self) -> Result<&mut ClassicGroup, ErrorKind> {
        match &mut self.members {
            Members::Classic(group) => Ok(group),
            Members::Consumer(_) => Err(ErrorKind::UnknownMember),
        }
    }

    /// The members, for a client with the classic protocol that wants to join. An empty group gets that
    /// protocol.
    pub fn joined_by_classic(&mut self) -> &mut Members {
        if let Members::Consumer(group) = &self.members
            && !group.has_members()
        {
            self.members = Members::Classic(ClassicGroup::after(group.epoch()));
        }
        &mut self.members
    }

    /// The members, if the broker assigns their partitions.
    ///
    /// # Errors
    /// If the members assign the partitions, so that the client is not a member.
    pub fn consumers(&mut self) -> Result<&mut ConsumerGroup, ErrorKind> {
        match &mut self.members {
            Members::Consumer(group) => Ok(group),
            Members::Classic(_) => Err(ErrorKind::UnknownMember),
        }
    }

    /// The members whose partitions the broker assigns, for a client that wants to join. A classic group gets
    /// that protocol.
    ///
    /// # Errors
    /// If the broker cannot assign for its members.
    pub fn joined_by_consumer(&mut self, topics: &TopicTable) -> Result<&mut ConsumerGroup, ErrorKind> {
        if let Members::Classic(old) = &mut self.members {
            let new = ConsumerGroup::from_classic(old, topics).ok_or(ErrorKind::OtherGroupProtocol)?;
            old.end();
            self.members = Members::Consumer(new);
        }
        self.consumers()
    }

    /// Whether a client may commit offsets of these partitions. One that is not a member may do so while
    /// there are no members.
    pub fn check_commit(&self, client: CommitAs<'_>, partitions: &[PartitionId]) -> Result<(), ErrorKind> {
        let CommitAs { member, instance, generation } = client;
        // Some clients have an id without being members.
        if generation < 0 && !self.has_members() {
            return Ok(());
        }
        match &self.members {
            Members::Classic(group) => group.check_commit(member, instance, generation),
            Members::Consumer(group) => group.check_commit(member, generation, partitions),
        }
    }

    /// Checks a commit in a transaction. A producer that is not a member may always commit, and a member
    /// also while the leader assigns the partitions.
    pub fn check_transaction(
        &self,
        client: CommitAs<'_>,
        partitions: &[PartitionId],
    ) -> Result<(), ErrorKind> {
        let CommitAs { member, instance, generation } = client;
        match &self.members {
            _ if generation < 0 && member.is_empty() => Ok(()),
            Members::Classic(group) if group.has_members() => {
                group.check(member, instance, generation).map(drop)
            }
            _ => self.check_commit(client, partitions),
        }
    }

    /// Whether a client may read the offsets. Members of a KIP-848 group send their id and epoch.
    pub fn check_read(&self, member: Option<&(String, i32)>) -> Result<(), ErrorKind> {
        match (&self.members, member) {
            (Members::Consumer(group), Some((id, epoch))) => group.check_epoch(id, *epoch),
            _ => Ok(()),
        }
    }

    /// Whether offsets can be deleted, at least of topics that no member reads.
    ///
    /// # Errors
    /// If there are members whose subscriptions are unknown.
    pub fn check_delete(&self) -> Result<(), ErrorKind> {
        let (_, members, _) = self.summary();
        if members != CONSUMER && self.has_members() { Err(ErrorKind::GroupInUse) } else { Ok(()) }
    }

    /// Whether there are members that read a topic with this name and id.
    pub fn reads(&self, topic: &str, id: u64) -> bool {
        match &self.members {
            Members::Classic(group) => group.reads(topic),
            Members::Consumer(group) => group.reads(id),
        }
    }

    /// The offsets that the group does not need any more, as in Kafka. `is_old` returns whether a time is
    /// older than the retention of offsets. A group without members must have been empty for that long too.
    /// The offsets of topics that members read never expire.
    pub fn expired(&self, is_old: impl Fn(i64) -> bool) -> impl Iterator<Item = &(String, i32)> {
        let is_due = match &self.members {
            _ if !self.has_members() => self.idle_since_ms.is_some_and(&is_old),
            // While the members change, it is not known what they read.
            Members::Classic(group) => group.phase() == Phase::Stable,
            Members::Consumer(_) => true,
        };
        let is_read = |name: &str, committed: &Committed| {
            self.has_members() && topic_of(committed.topic).is_none_or(|id| self.reads(name, id))
        };
        let offsets = self.offsets.iter().filter(move |((topic, partition), committed)| {
            is_due
                && is_old(committed.committed_ms)
                && !is_read(topic, committed)
                && !self.has_pending(topic, *partition)
        });
        offsets.map(|(place, _)| place)
    }

    /// Whether an open transaction has an offset for this partition.
    pub fn has_pending(&self, topic: &str, partition: i32) -> bool {
        self.pending.keys().any(|(_, name, number)| name == topic && *number == partition)
    }

    /// Kafka's names for the group's state, for the kind of its members, and for its protocol.
    pub fn summary(&self) -> (&'static str, &str, &'static str) {
        match &self.members {
            Members::Classic(group) => (group.phase().name(), group.protocol_type(), "classic"),
            Members::Consumer(group) => (group.state(), CONSUMER, CONSUMER),
        }
    }

    /// Describes the group and its members.
    pub fn describe(&self, topics: &TopicTable) -> Described {
        match &self.members {
            Members::Classic(group) => group.describe(),
            Members::Consumer(group) => Described {
                state: group.state(),
                is_classic: false,
                protocol_type: CONSUMER.to_owned(),
                assignor: group.assignor().to_owned(),
                epoch: group.epoch(),
                members: group.describe(topics),
            },
        }
    }

    /// All records of the group.
    pub fn entries(&self, name: &str) -> Vec<Entry> {
        let mut entries = match &self.members {
            Members::Classic(group) => {
                let changed_ms = self.idle_since_ms.unwrap_or(-1);
                let value = Generation { changed_ms, ..group.snapshot() };
                vec![Entry::Group { group: name.to_owned(), value: Some(value) }]
            }
            Members::Consumer(group) => group.all_entries(name),
        };
        entries.extend(self.offsets.iter().map(|(place, one)| Entry::offset(name, place, Some(one.clone()))));
        entries.extend(self.pending.iter().map(|(key, one)| Entry::pending(name, key, Some(one.clone()))));
        entries
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use ringlog_broker_base::metadata::topic::Topic;
    use ringlog_reactor::{now, oneshot};

    use super::super::member::{Heartbeat, Join};
    use super::*;
    use crate::coordinators::topic_id::uuid_of;

    fn commit_as(member: &str, generation: i32) -> CommitAs<'_> {
        CommitAs { member, instance: None, generation }
    }

    /// The reply with the present epoch may still be on its way (KIP-1251).
    #[test]
    fn a_member_commits_with_an_earlier_epoch_only_what_it_had_then() {
        let (mut table, mut group) = (TopicTable::default(), Group::default());
        let topic = Topic { id: 1, name: "read".to_owned(), partitions: 2, config: BTreeMap::new() };
        table.insert(Arc::new(topic));
        let of = |numbers: &[u32]| -> Vec<PartitionId> {
            numbers.iter().map(|&partition| PartitionId { topic: 1, partition }).collect()
        };
        for (member, epoch, owned) in [("a", 0, &[][..]), ("b", 0, &[]), ("a", 1, &[0, 1]), ("a", 1, &[0])] {
            let beat = Heartbeat {
                member: member.to_owned(),
                epoch,
                topics: (epoch == 0).then(|| vec!["read".to_owned()]),
                owned: Some(of(owned).into_iter().collect()),
                ..Heartbeat::default()
            };
            group.joined_by_consumer(&table).unwrap().heartbeat(beat, &table, now(), |_| true).unwrap();
        }
        let commit = |epoch, partition| group.check_commit(commit_as("a", epoch), &of(&[partition]));
        assert_eq!((commit(2, 0), commit(1, 0)), (Ok(()), Ok(())));
        assert_eq!((commit(1, 1), commit(0, 0)), (Err(ErrorKind::StaleMember), Err(ErrorKind::StaleMember)));
    }

    #[test]
    fn a_transaction_commits_offsets_while_the_leader_assigns_the_partitions() {
        let (mut group, begun) = (Group::default(), now());
        let (reply, mut joined) = oneshot::channel();
        let members = group.classic().unwrap();
        assert!(members.join(Join::first(), begun, reply).is_none());
        members.tick(begun + Duration::from_secs(1));
        let joined = joined.try_recv().expect("a reply").expect("it has joined");
        let client = commit_as(&joined.member, joined.generation);
        assert_eq!(group.check_commit(client, &[]), Err(ErrorKind::RebalanceInProgress));
        assert_eq!(group.check_transaction(client, &[]), Ok(()));
        let earlier = commit_as(&joined.member, joined.generation - 1);
        assert_eq!(group.check_transaction(earlier, &[]), Err(ErrorKind::EarlierGeneration));
    }

    #[test]
    fn members_keep_the_old_offsets_only_of_what_they_read() {
        let mut table = TopicTable::default();
        let mut group = Group::default();
        for (id, name) in [(1, "read"), (2, "left")] {
            let topic = Topic { id, name: name.to_owned(), partitions: 1, config: BTreeMap::new() };
            table.insert(Arc::new(topic));
            for (partition, committed_ms) in [(0, 10), (1, 90)] {
                let (topic, metadata) = (uuid_of(id), String::new());
                let committed = Committed { topic, offset: 5, leader_epoch: -1, metadata, committed_ms };
                group.offsets.insert((name.to_owned(), partition), committed);
            }
        }
        let expired = |group: &Group| group.expired(|ms| ms < 50).cloned().collect::<Vec<_>>();
        assert_eq!(expired(&group), [], "it has had no members only since now");
        let joins = Heartbeat {
            member: "a".to_owned(),
            topics: Some(vec!["read".to_owned()]),
            ..Heartbeat::default()
        };
        group.joined_by_consumer(&table).unwrap().heartbeat(joins, &table, now(), |_| true).unwrap();
        assert_eq!(expired(&group), [("left".to_owned(), 0)]);
        group.members = Members::Classic(ClassicGroup::default());
        group.idle_since_ms = Some(20);
        assert_eq!(expired(&group), [("left".to_owned(), 0), ("read".to_owned(), 0)]);
    }
}
