//! The lag of the consumer groups that this node coordinates.
//!
//! The core of each coordinator copies the committed offsets. The core that owns a partition here then finds
//! out what is left to read, or asks the node that leads it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Instant;

use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::limits::MAX_NAMED_GROUPS;
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::inside::ByBroker;
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::groups::group::Group;
use ringlog_broker_engine::coordinators::registry::Coordinators;
use ringlog_broker_engine::ops::backlogs;
use ringlog_broker_engine::ops::owners::{locate, logs_on};
use ringlog_broker_engine::ops::restored::check_restored;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_replication::backlog::{Backlog, Reader};
use ringlog_storage::PartitionId;

use super::pace::Pace;

/// The name for the sum of the groups that have no series of their own.
const OTHERS: &str = "other";
/// A group name with more bytes is truncated.
const NAME_BYTES: usize = 256;

/// The lag of all groups.
#[derive(Default)]
pub struct Lags {
    /// The lag of each group, by its name.
    pub groups: BTreeMap<String, GroupLag>,
    /// The backlogs by partition and committed offset. The next measurement reuses them.
    backlogs: BTreeMap<(PartitionId, i64), Backlog>,
    waits: Waits,
}

/// For each group with members, by partition and committed offset: the time since which the group has had lag
/// at that offset.
type Waits = BTreeMap<String, BTreeMap<(PartitionId, i64), Instant>>;

/// The lag of one group.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct GroupLag {
    pub members: usize,
    pub rebalances: u64,
    /// The lag by topic id. `None`: the lag of some partition is unknown.
    pub topics: BTreeMap<u64, Option<TopicLag>>,
    /// For a group without any offset: all records of the partitions that its members have.
    pub uncommitted: TopicLag,
}

/// What a group has left to read in the partitions of a topic for which it has committed an offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicLag {
    pub records: i64,
    /// The timestamp of the oldest of those records, in Unix milliseconds.
    pub oldest_ms: Option<i64>,
    /// The earliest time since which a partition has had members, records left, and the same offset.
    pub standing_since: Option<Instant>,
    /// The number of those partitions, and the sum of the offsets that the group reads next in them.
    pub place: (u32, i64),
}

impl TopicLag {
    fn with(self, backlog: &Backlog, standing_since: Option<Instant>) -> TopicLag {
        TopicLag {
            records: self.records.saturating_add(backlog.end.saturating_sub(backlog.next)),
            oldest_ms: self.oldest_ms.into_iter().chain(backlog.oldest_ms).min(),
            standing_since: self.standing_since.into_iter().chain(standing_since).min(),
            place: (self.place.0 + 1, self.place.1.wrapping_add(backlog.next)),
        }
    }

    /// How many records the group has read since an earlier measurement, and how many were appended. `None`:
    /// the two measurements do not cover the same partitions.
    pub fn read_and_written(&self, before: &TopicLag) -> Option<(i64, i64)> {
        let read = self.place.1.wrapping_sub(before.place.1);
        let written = read.saturating_add(self.records - before.records);
        (self.place.0 > 0 && self.place.0 == before.place.0).then_some((read.max(0), written.max(0)))
    }

    /// For how many seconds an offset has not moved.
    pub fn standing(&self) -> f64 {
        self.standing_since.map_or(0.0, |since| since.elapsed().as_secs_f64())
    }

    /// The age of the oldest unread record. Producers set its timestamp, so it may be in the future.
    pub fn seconds(&self, now_ms: i64) -> f64 {
        self.oldest_ms.map_or(0.0, |oldest| now_ms.saturating_sub(oldest).max(0) as f64 / 1000.0)
    }
}

/// A group's committed offsets, as its coordinator has copied them.
#[derive(Default)]
struct Committed {
    name: String,
    members: usize,
    epoch: i32,
    offsets: Vec<(PartitionId, i64)>,
    /// The group has no offset, so `offsets` has the beginning of each partition that a member has.
    is_new: bool,
}

/// Finds the lags. `None`: the node is stopping.
pub async fn measure_all(cores: &Cores, before: &Lags) -> Option<Lags> {
    let mut groups = Vec::new();
    for core in 0..cores.count() {
        groups.extend(cores.call(core, copy_groups).await?);
    }
    let offsets: BTreeSet<_> = groups.iter().flat_map(|group| &group.offsets).copied().collect_cold();
    let reader = |key @ (id, offset): (PartitionId, i64)| Reader {
        partition: cluster_id(id),
        offset,
        known: before.backlogs.get(&key).copied(),
    };
    let backlogs = backlogs::find(ByBroker, cores, offsets.into_iter().map(reader)).await?;
    let waits = waits(&groups, &backlogs, &before.waits, Instant::now());
    Some(Lags { groups: sum(groups, &backlogs, &waits), backlogs, waits })
}

/// Finds since when each group has been waiting at the same offset. Compares offsets and not timestamps,
/// because all records of a batch can have the same timestamp.
fn waits(
    groups: &[Committed],
    backlogs: &BTreeMap<(PartitionId, i64), Backlog>,
    before: &Waits,
    now: Instant,
) -> Waits {
    let of_group = |group: &Committed| {
        let known = before.get(&group.name);
        let left = group.offsets.iter().filter(|key| backlogs.get(key).is_some_and(|it| it.next < it.end));
        let since = left.map(|key| (*key, known.and_then(|known| known.get(key).copied()).unwrap_or(now)));
        (group.name.clone(), since.collect_cold())
    };
    groups.iter().filter(|group| group.members > 0).map(of_group).collect_cold()
}

/// Copies the groups of this core's coordinators. Skips a log that cannot be read now.
async fn copy_groups(coordinators: Rc<Coordinators<GroupCoordinator>>) -> Vec<Committed> {
    let (shard, mut all, mut pace) = (coordinators.shard(), Vec::new(), Pace::new());
    for log in logs_on(shard, GROUPS_TOPIC) {
        let Ok(coordinator) = coordinators.at(log).await else { continue };
        let mut name = String::new();
        while let Some((next, group)) =
            coordinator.look_after(ByBroker, &name, |name, group| copy(shard, name, group))
        {
            name = next;
            all.push(group);
            for _ in 0..=all.last().map_or(0, |group| group.offsets.len()) {
                pace.step().await;
            }
        }
    }
    all
}

fn copy(shard: &Shard, name: &str, group: &Group) -> Committed {
    let offsets = group.offsets.iter().filter(|(_, committed)| committed.offset >= 0);
    // The end of a log says nothing about a lag until its restore is complete.
    let find = |topic: &str, partition: i32| {
        check_restored(shard, topic).and_then(|()| locate(shard, topic, partition)).ok().map(|(_, id)| id)
    };
    let offsets = offsets
        .filter_map(|((topic, partition), committed)| Some((find(topic, *partition)?, committed.offset)));
    let mut offsets = Vec::from_iter(offsets);
    let is_new = offsets.is_empty();
    if is_new {
        let members = group.describe(&shard.topics().borrow()).members;
        for (topic, partitions) in members.iter().flat_map(|member| &member.partitions) {
            offsets.extend(partitions.iter().filter_map(|one| Some((find(topic, *one)?, 0))));
        }
    }
    let (name, (members, epoch)) = (&name[..name.floor_char_boundary(NAME_BYTES)], group.size_and_epoch());
    Committed { name: name.to_owned(), members, epoch, offsets, is_new }
}

fn sum(
    mut groups: Vec<Committed>,
    backlogs: &BTreeMap<(PartitionId, i64), Backlog>,
    waits: &Waits,
) -> BTreeMap<String, GroupLag> {
    // Only the first groups get series of their own, so groups with members come first.
    groups.sort_cold_by_key(|group| (Reverse(group.members > 0), group.name.clone()));
    let mut all: BTreeMap<String, GroupLag> = BTreeMap::new();
    for (place, Committed { name, members, epoch, offsets, is_new }) in groups.into_iter().enumerate() {
        let waits = waits.get(&name);
        let since = |key| waits.and_then(|waits| waits.get(&key).copied());
        let lag = all.entry(if place < MAX_NAMED_GROUPS { name } else { OTHERS.to_owned() }).or_default();
        lag.members += members;
        lag.rebalances += u64::try_from(epoch).unwrap_or(0);
        if is_new {
            let known = offsets.iter().filter_map(|key| Some((backlogs.get(key)?, since(*key))));
            lag.uncommitted = known.fold(lag.uncommitted, |sum, (backlog, since)| sum.with(backlog, since));
            continue;
        }
        for key in offsets {
            let topic = lag.topics.entry(key.0.topic).or_insert(Some(TopicLag::default()));
            *topic = topic.zip(backlogs.get(&key)).map(|(sum, backlog)| sum.with(backlog, since(key)));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(topic: u64, partition: u32) -> PartitionId {
        PartitionId { topic, partition }
    }

    fn backlogs() -> BTreeMap<(PartitionId, i64), Backlog> {
        let of = |next, end, oldest_ms| Backlog { next, end, high_watermark: end, oldest_ms };
        [
            ((id(1, 0), 5), of(5, 8, Some(70))),
            ((id(1, 1), 0), of(2, 9, Some(60))),
            ((id(2, 0), 4), of(4, 4, None)),
        ]
        .into()
    }

    #[test]
    fn a_topic_has_a_lag_only_if_it_is_known_for_all_partitions() {
        let offsets = vec![(id(1, 0), 5), (id(1, 1), 0), (id(2, 1), 3), (id(2, 0), 4)];
        let all = sum(
            vec![Committed { name: "g".into(), members: 2, epoch: 3, offsets, is_new: false }],
            &backlogs(),
            &Waits::new(),
        );
        let topics = [
            (1, Some(TopicLag { records: 10, oldest_ms: Some(60), place: (2, 7), standing_since: None })),
            (2, None),
        ]
        .into();
        assert_eq!(all["g"], GroupLag { members: 2, rebalances: 3, topics, ..GroupLag::default() });
    }

    #[test]
    fn a_group_stands_only_while_it_has_members_records_left_and_the_same_offset() {
        let (start, mut known) = (Instant::now(), Waits::new());
        let mut standing_since = |second, members, offset, end| {
            let backlog = Backlog { next: offset, end, high_watermark: end, oldest_ms: Some(70) };
            let (key, now) = ((id(1, 0), offset), start + std::time::Duration::from_secs(second));
            let groups =
                vec![Committed { name: "g".into(), members, offsets: vec![key], ..Committed::default() }];
            let backlogs = [(key, backlog)].into();
            known = waits(&groups, &backlogs, &known, now);
            let lag = sum(groups, &backlogs, &known)["g"].topics[&1].unwrap();
            lag.standing_since.map(|since| (since - start).as_secs())
        };
        assert_eq!(standing_since(0, 1, 5, 5), None);
        assert_eq!(standing_since(10, 1, 5, 8), Some(10));
        assert_eq!(standing_since(20, 1, 5, 9), Some(10));
        assert_eq!(standing_since(30, 1, 6, 9), Some(30), "it has moved within one batch");
        assert_eq!(standing_since(40, 0, 6, 9), None);
        assert_eq!(standing_since(50, 1, 6, 9), Some(50));
    }

    #[test]
    fn what_was_read_and_written_is_known_for_the_same_partitions() {
        let lag = |place, records| TopicLag { place, records, ..TopicLag::default() };
        let before = lag((2, 100), 50);
        assert_eq!(lag((2, 130), 60).read_and_written(&before), Some((30, 40)));
        assert_eq!(lag((2, 0), 155).read_and_written(&before), Some((0, 5)), "its offsets were set back");
        assert_eq!(lag((3, 9_000), 50).read_and_written(&before), None);
    }

    #[test]
    fn too_many_groups_become_one_and_those_with_members_keep_their_names() {
        let group = |number: usize| Committed {
            name: format!("{number:05}"),
            members: usize::from(number == MAX_NAMED_GROUPS + 2),
            offsets: vec![(id(1, 0), 5)],
            ..Committed::default()
        };
        let all = sum((0..MAX_NAMED_GROUPS + 3).map(group).collect(), &backlogs(), &Waits::new());
        assert_eq!((all.len(), all[OTHERS].members), (MAX_NAMED_GROUPS + 1, 0));
        assert_eq!(all[OTHERS].topics[&1].map(|lag| lag.records), Some(9));
    }
}
