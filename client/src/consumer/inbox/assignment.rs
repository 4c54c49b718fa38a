//! The partitions of a member of a group: they are assigned, revoked or lost, and their offsets are
//! committed.
//!
//! Invariants:
//! - A revoked partition is free only when the application had its chance to finish the records that it got:
//!   see [`Queues::free`].
//! - If records were returned and their partition goes without their commit, the next commit says so, and a
//!   transaction refuses its offsets. Tested by
//!   `a_transaction_does_not_commit_what_other_members_read_again`.

use std::collections::BTreeSet;
use std::sync::Arc;

use ringlog_protocol::messages::{GroupPartition, Position};

use super::progress::Progress;
use super::queue::{Announced, Queue, QueueId, Round};
use super::{Assignment, Queues};
use crate::consumer::event::{ConsumerEvent, TopicPartition};
use crate::error::AdminError;
use crate::limits::MARKS_AWAITED_FOR;
use crate::platform::Instant;
use crate::platform::cold::ColdSort;

/// An offset to commit.
#[derive(Clone, Debug)]
pub(crate) struct Offset {
    queue: QueueId,
    pub name: TopicPartition,
    pub topic_id: u64,
    pub offset: i64,
}

/// The offsets of one commit.
#[derive(Debug)]
pub(crate) struct Snapshot {
    resets: u64,
    pub offsets: Vec<Offset>,
}

impl Queue {
    fn in_group(&self) -> GroupPartition {
        GroupPartition { topic_id: self.topic_id, partition: self.name.partition }
    }

    fn offset_to_commit(&self, queue: QueueId, offset: i64) -> Offset {
        Offset { queue, name: self.name.clone(), topic_id: self.topic_id, offset }
    }
}

impl Queues {
    // For the driver.

    /// The partitions that have a queue.
    pub fn owned(&self) -> BTreeSet<GroupPartition> {
        self.all.values().map(Queue::in_group).collect()
    }

    /// Wakes the application, which must check for an event or an error before its next record.
    pub fn announce(&mut self) {
        self.assignment.has_news = true;
        self.wake_consumer();
        self.changed.notify_all();
    }

    /// The application gets this error next.
    pub fn refused(&mut self, failure: AdminError) {
        self.assignment.failure = Some(failure);
        self.assignment.has_news = true;
        self.wake_consumer();
    }

    /// Revokes all partitions except those in `kept`.
    pub fn revoke_all_but(&mut self, kept: &BTreeSet<GroupPartition>, now: Instant) {
        let is_due = |queue: &Queue| queue.revoked_at.is_none() && !kept.contains(&queue.in_group());
        for id in Vec::from_iter(self.all.iter().filter(|(_, queue)| is_due(queue)).map(|(id, _)| *id)) {
            self.all.entry(id).and_modify(|queue| queue.revoked_at = Some(now));
            self.end_round(id);
            self.announce();
        }
    }

    /// The member is about to leave: no partition returns more records, and each waits for its marks.
    pub fn stop_all(&mut self, now: Instant) {
        self.assignment.is_stopping = true;
        self.revoke_all_but(&BTreeSet::new(), now);
    }

    /// The revoked partitions that can be given back, and whether there are others.
    ///
    /// An application that has seen the assignment, or commits manually, must first get the chance to react.
    /// A record in process is awaited until the group's rebalance time-out. Marks are awaited only for
    /// `MARKS_AWAITED_FOR`, because a mark may never come.
    pub fn free(&self, now: Instant) -> (Vec<QueueId>, bool) {
        let commits = self.reading.commits.expect("only members have revoked partitions");
        let is_free = |queue: &Queue| {
            let needs_turn =
                queue.announced != Announced::Nothing || commits.is_manual && queue.progress.is_at_risk();
            let is_late =
                commits.needs_marks && queue.revoked_at.is_some_and(|at| now - at >= MARKS_AWAITED_FOR);
            (queue.is_given_up || !needs_turn) && (queue.progress.first_open().is_none() || is_late)
        };
        let revoked =
            self.all.iter().filter(|(_, queue)| queue.revoked_at.is_some() && !self.assignment.is_stopping);
        let free: Vec<QueueId> =
            revoked.clone().filter(|(_, queue)| is_free(queue)).map(|(id, _)| *id).collect();
        let has_others = revoked.count() > free.len();
        (free, has_others)
    }

    /// Forgets partitions that other members may read from now on.
    pub fn give_back(&mut self, ids: &[QueueId]) {
        self.assignment.former.retain(|_, (name, _)| name.strong_count() > 0);
        for id in ids {
            let Some(queue) = self.remove(*id) else { continue };
            let topic = &queue.name.topic;
            self.assignment.former.insert(topic.as_ptr().addr(), (Arc::downgrade(topic), queue.topic_id));
            self.assignment.has_lost_some |= queue.progress.is_at_risk();
            if queue.announced != Announced::Nothing && !queue.is_given_up {
                self.assignment.lost.push(queue.name);
            }
        }
    }

    /// Drops all partitions, because the group has already given them to other members.
    pub fn lose_all(&mut self) {
        self.give_back(&Vec::from_iter(self.all.keys().copied()));
        self.assignment.resets += 1;
        self.announce();
    }

    /// The partitions that wait for the offsets of the group.
    pub fn unplaced(&self) -> Vec<(Round, TopicPartition)> {
        let waiting =
            self.all.iter().filter(|(_, queue)| queue.position.is_none() && queue.revoked_at.is_none());
        waiting.map(|(id, queue)| (Round { queue: *id, number: queue.round }, queue.name.clone())).collect()
    }

    /// Sets the start position of a partition, unless its round has ended since the position was requested.
    pub fn place(&mut self, round: Round, position: Position, is_committed: bool) {
        if let Some(queue) = self.in_round(round) {
            queue.move_to(position);
            if let Some(offset) = queue.offset().filter(|_| is_committed) {
                queue.progress.commit(offset);
            }
            queue.changed.notify_all();
        }
    }

    /// Whether the application has processed all records that it has received.
    pub fn is_settled(&self) -> bool {
        self.all.values().all(|queue| queue.progress.first_open().is_none())
    }

    // Commits.

    /// The processed offsets that are not committed, of the queues that `is_meant` selects.
    pub fn snapshot(&self, is_meant: impl Fn(QueueId) -> bool) -> Snapshot {
        let new = self.all.iter().filter(|(id, queue)| is_meant(**id) && !queue.is_over).filter_map(
            |(id, queue)| {
                let offset = queue.processed().filter(|offset| !queue.progress.is_committed(*offset))?;
                Some(queue.offset_to_commit(*id, offset))
            },
        );
        Snapshot { resets: self.assignment.resets, offsets: new.collect() }
    }

    /// A snapshot of the given offsets, for the partitions that the member has. The records before them are
    /// processed.
    pub fn snapshot_of(&mut self, given: &[(TopicPartition, i64)]) -> Snapshot {
        let mut offsets = Vec::new();
        for (name, offset) in given {
            let Some(id) = self.to_mark(&name.topic, name.partition) else { continue };
            self.mark(id, |progress| progress.mark_before(*offset));
            offsets.push(self.all[&id].offset_to_commit(id, *offset));
        }
        Snapshot { resets: self.assignment.resets, offsets }
    }

    /// Removes the offsets that must not be committed any more from a snapshot. Returns false if there were
    /// any.
    pub fn prune(&self, snapshot: &mut Snapshot) -> bool {
        let (before, is_current) = (snapshot.offsets.len(), snapshot.resets == self.assignment.resets);
        snapshot.offsets.retain(|one| is_current && self.all.contains_key(&one.queue));
        snapshot.offsets.len() == before
    }

    /// The group has stored these offsets.
    pub fn committed(&mut self, mut snapshot: Snapshot) {
        self.prune(&mut snapshot);
        for Offset { queue, offset, .. } in snapshot.offsets {
            self.all.entry(queue).and_modify(|queue| queue.progress.commit(offset));
        }
    }

    /// Whether, since the last call, the member has lost partitions with returned but uncommitted records.
    pub fn take_loss(&mut self) -> bool {
        std::mem::take(&mut self.assignment.has_lost_some)
    }

    /// Whether the application's work since its last transaction must be aborted, because its records are
    /// delivered again.
    pub fn must_abort(&self) -> bool {
        self.assignment.has_lost_some || self.assignment.is_rewound
    }

    // For the application.

    /// The queue that a mark is for. `None` if `topic` points to the name in a record of a deleted topic,
    /// because a new topic has other records at the same offsets. A record cannot have a field for its topic
    /// id, because applications construct records too.
    pub fn to_mark(&self, topic: &str, partition: u32) -> Option<QueueId> {
        let id = self.find(topic, partition).ok()?;
        let former = self.assignment.former.get(&topic.as_ptr().addr());
        former.is_none_or(|(_, topic_id)| *topic_id == self.all[&id].topic_id).then_some(id)
    }

    /// One record is processed.
    pub fn mark_one(&mut self, id: QueueId, offset: i64) {
        self.mark(id, |progress| progress.mark(offset));
    }

    /// All records before `next` are processed.
    pub fn mark_before(&mut self, id: QueueId, next: i64) {
        self.mark(id, |progress| progress.mark_before(next));
    }

    fn mark(&mut self, id: QueueId, mark: impl FnOnce(&mut Progress)) {
        let Some(queue) = self.all.get_mut(&id) else { return };
        mark(&mut queue.progress);
        if queue.revoked_at.is_some() && queue.progress.first_open().is_none() {
            self.changed.notify_all();
        }
    }

    /// Takes back the records that the application got last, so that they do not count as processed.
    pub fn put_back(&mut self, id: QueueId) {
        self.all.entry(id).and_modify(Queue::put_back);
    }

    /// How often the progress of all partitions was reset.
    pub fn resets(&self) -> u64 {
        self.assignment.resets
    }

    /// All partitions begin again at the offsets of the group. `is_known`: the application has asked for it.
    pub fn rewind(&mut self, is_known: bool) {
        for id in Vec::from_iter(self.all.keys().copied()) {
            self.all
                .entry(id)
                .and_modify(|queue| (queue.position, queue.progress) = (None, Progress::default()));
            self.end_round(id);
        }
        let Assignment { has_lost_some, is_rewound, resets, has_news, .. } = &mut self.assignment;
        (*has_lost_some, *is_rewound, *resets) = (false, !is_known, *resets + 1);
        *has_news = true;
        self.changed.notify_all();
    }

    /// Notes that the application has asked for more records, so it has seen any rewind.
    pub fn note_asked(&mut self) {
        self.assignment.is_rewound = false;
    }

    /// Whether [`Queues::next_news`] comes before the next record.
    pub fn has_news(&self) -> bool {
        self.assignment.has_news
    }

    /// The next change of the partitions, if the application `wants_events`, or the next failure. With this
    /// call, the application gives up the partitions whose revocation it has already seen, or will never see.
    pub fn next_news(&mut self, wants_events: bool) -> Option<Result<ConsumerEvent, AdminError>> {
        self.note_asked();
        for queue in self.all.values_mut().filter(|queue| queue.revoked_at.is_some() && !queue.is_given_up) {
            queue.is_given_up = !wants_events || queue.announced != Announced::Assigned;
            self.changed.notify_all();
        }
        let lost = std::mem::take(&mut self.assignment.lost);
        let event = match wants_events {
            true if !lost.is_empty() => Some(ConsumerEvent::Lost(lost)),
            true => self.next_change(),
            false => None,
        };
        let news = event.map(Ok).or_else(|| self.assignment.failure.take().map(Err));
        self.assignment.has_news = news.is_some();
        news
    }

    fn next_change(&mut self) -> Option<ConsumerEvent> {
        let mut step = |is_revoked: bool, from: Announced, to: Announced| {
            let is_due = |queue: &&mut Queue| {
                queue.revoked_at.is_some() == is_revoked && queue.announced == from && !queue.is_given_up
            };
            let mut names = Vec::new();
            for queue in self.all.values_mut().filter(is_due) {
                queue.announced = to;
                names.push(queue.name.clone());
            }
            names.sort_cold_by(Ord::cmp);
            Some(names).filter(|names| !names.is_empty())
        };
        let revoked = step(true, Announced::Assigned, Announced::Revoked).map(ConsumerEvent::Revoked);
        revoked.or_else(|| step(false, Announced::Nothing, Announced::Assigned).map(ConsumerEvent::Assigned))
    }
}
