//! Decides which member of a group reads which partitions.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_storage::PartitionId;

/// A way to assign partitions, with Kafka's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Each member gets about the same number of partitions, and keeps its current ones if possible.
    #[default]
    Uniform,
    /// Each member gets a range of neighbouring partitions of each topic. So in topics with the same number
    /// of partitions, records with the same key go to the same member.
    Range,
}

impl Assignor {
    /// The assignor with this name.
    pub fn find(name: &str) -> Option<Assignor> {
        [Assignor::Uniform, Assignor::Range].into_iter().find(|known| known.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// Assigns the partitions of all topics. `topics` has the number of partitions of each topic. Returns the
    /// partitions of each member, in the order of the members.
    pub fn assign(self, members: &[Wish<'_>], topics: &BTreeMap<u64, u32>) -> Vec<BTreeSet<PartitionId>> {
        let wanted = topics.iter().map(|(topic, partitions)| {
            let readers = (0..members.len()).filter(|at| members[*at].topics.contains(topic));
            (*topic, *partitions, readers.collect::<Vec<_>>())
        });
        let wanted: Vec<Wanted> = wanted.filter(|(.., readers)| !readers.is_empty()).collect();
        match self {
            Assignor::Uniform => uniform(members, &wanted),
            Assignor::Range => range(members.len(), &wanted),
        }
    }
}

/// The subscription of a member, and its current partitions.
pub struct Wish<'a> {
    pub topics: BTreeSet<u64>,
    /// The partitions that the member has.
    pub has: &'a BTreeSet<PartitionId>,
}

/// A topic, the number of its partitions, and the members that want it.
type Wanted = (u64, u32, Vec<usize>);

fn uniform(members: &[Wish<'_>], wanted: &[Wanted]) -> Vec<BTreeSet<PartitionId>> {
    let mut assigned = vec![BTreeSet::new(); members.len()];
    let partitions: usize = wanted.iter().map(|(_, partitions, _)| *partitions as usize).sum();
    let (share, mut left_over) = (partitions / members.len().max(1), partitions % members.len().max(1));
    let is_wanted = |member: &Wish<'_>, id: &PartitionId| {
        // `wanted` is sorted by topic id, so a binary search works.
        let topic = wanted.binary_search_by_key(&id.topic, |(topic, ..)| *topic);
        member.topics.contains(&id.topic) && topic.is_ok_and(|at| id.partition < wanted[at].1)
    };
    let mut taken = BTreeSet::new();
    for (member, assigned) in members.iter().zip(&mut assigned) {
        let mut kept = member.has.iter().filter(|id| is_wanted(member, id) && !taken.contains(*id));
        assigned.extend(kept.by_ref().take(share));
        if left_over > 0
            && let Some(one_more) = kept.next()
        {
            assigned.insert(*one_more);
            left_over -= 1;
        }
        taken.extend(assigned.iter().copied());
    }
    for (topic, partitions, readers) in wanted {
        let ids = (0..*partitions).map(|partition| PartitionId { topic: *topic, partition });
        for id in ids.filter(|id| !taken.contains(id)) {
            let least = readers.iter().min_by_key(|at| assigned[**at].len());
            assigned[*least.expect("a wanted topic has readers")].insert(id);
        }
    }
    assigned
}

fn range(members: usize, wanted: &[Wanted]) -> Vec<BTreeSet<PartitionId>> {
    let mut assigned = vec![BTreeSet::new(); members];
    for (topic, partitions, readers) in wanted {
        let count = readers.len() as u32;
        let (share, left_over) = (partitions / count, partitions % count);
        let mut next = 0;
        for (at, reader) in (0..).zip(readers) {
            let end = next + share + u32::from(at < left_over);
            assigned[*reader].extend((next..end).map(|partition| PartitionId { topic: *topic, partition }));
            next = end;
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(topic: u64, partitions: impl IntoIterator<Item = u32>) -> BTreeSet<PartitionId> {
        partitions.into_iter().map(|partition| PartitionId { topic, partition }).collect()
    }

    fn wishes(has: &[BTreeSet<PartitionId>]) -> Vec<Wish<'_>> {
        has.iter().map(|has| Wish { topics: [1, 2].into(), has }).collect()
    }

    #[test]
    fn members_keep_what_they_have_as_far_as_all_get_as_many() {
        let topics = BTreeMap::from([(1, 5), (2, 2)]);
        let mut has = vec![BTreeSet::new()];
        for members in 1..=9 {
            has.resize(members, BTreeSet::new());
            let assigned = Assignor::Uniform.assign(&wishes(&has), &topics);
            let counts: Vec<usize> = assigned.iter().map(BTreeSet::len).collect();
            assert_eq!(counts.iter().sum::<usize>(), 7, "each partition once");
            assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
            let moved: usize = has.iter().zip(&assigned).map(|(has, now)| now.difference(has).count()).sum();
            let newest = if members == 1 { 7 } else { assigned[members - 1].len() };
            assert!(moved <= newest.max(1), "{members}: {has:?} {assigned:?}");
            has = assigned;
        }
    }

    #[test]
    fn a_member_gets_only_topics_that_it_wants() {
        let none = BTreeSet::new();
        let old = ids(1, [0, 9]);
        let wishes = [Wish { topics: [1].into(), has: &none }, Wish { topics: [2].into(), has: &old }];
        let assigned = Assignor::Uniform.assign(&wishes, &BTreeMap::from([(1, 4), (2, 1), (3, 1)]));
        assert_eq!(assigned, [ids(1, 0..4), ids(2, [0])]);
    }

    #[test]
    fn a_range_has_neighbours() {
        let none = [BTreeSet::new(), BTreeSet::new()];
        let assigned = Assignor::Range.assign(&wishes(&none), &BTreeMap::from([(1, 5), (2, 2)]));
        let both = |a: BTreeSet<PartitionId>, b| a.union(&b).copied().collect::<BTreeSet<_>>();
        assert_eq!(assigned, [both(ids(1, 0..3), ids(2, [0])), both(ids(1, 3..5), ids(2, [1]))]);
    }
}
