//! The usual heartbeats and commits, for clients on the coordinator's own core. They need no task and no
//! allocation, and refuse nothing: with `None`, nothing has changed, and the request takes the general path.
//!
//! Invariant: offsets become visible in the order of the log.
//! Tested by `commits_on_both_ways_take_effect_in_the_order_of_the_log`.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::security::caller::Caller;
use ringlog_kafka::group_log::{Committed, Entry, OffsetEntry};
use ringlog_protocol::batch::{BatchHeader, RecordIter, records_section};
use ringlog_reactor::marks::reached;
use ringlog_reactor::now;

use super::coordinator::{GroupCoordinator, Scratch};
use super::member::CommitAs;
use super::pending_commits::{CommitSink, Committer, PendingCommit};
use crate::ops::access::Allowed;
use crate::ops::permissions::to;

/// An offset to commit, with its topic and partition.
pub type Offset<'a> = (Allowed<to::CommitOffset, (&'a str, i32)>, Committed<&'a str>);

impl GroupCoordinator {
    /// Handles a heartbeat of the newer group protocol that changes nothing. Returns the time until the next
    /// one.
    pub fn heartbeat_in_place(
        &self,
        group: Allowed<to::UseGroup, &str>,
        member: (&str, Option<&str>, i32),
        caller: &Caller,
    ) -> Option<Duration> {
        let group = *group;
        let mut groups = self.groups.borrow_mut();
        let members = groups.get_mut(group).filter(|_| !self.storing.borrow().contains(group))?;
        let next = members.consumers().ok()?.stay(member, caller, now())?;
        self.has_changed(group);
        Some(next)
    }

    /// Appends offsets to the log. `client` is notified later. A `None` in `offsets` stands for an offset
    /// that must be refused.
    pub fn commit_in_place<'a>(
        self: &Rc<Self>,
        group: Allowed<to::UseGroup, &str>,
        member: CommitAs<'_>,
        offsets: impl Iterator<Item = Option<Offset<'a>>>,
        client: (Rc<dyn CommitSink>, u64),
    ) -> Option<()> {
        let group = *group;
        if self.is_forgetting.get() || !self.log.takes_in_place(self.pending.all.borrow().len()) {
            return None;
        }
        self.check_room(group).and_then(|()| self.admit_commit(group, member, &[])).ok()?;
        let batch = self.batch_of(group, offsets)?;
        let number = self.pending.next_number.replace(self.pending.next_number.get() + 1);
        self.log.append_in_place(&batch, &self.pending, number)?;
        reached("offsets committed in place");
        for entry in entries_of(&batch) {
            self.arriving.add((entry.group, entry.topic, entry.partition));
        }
        let coordinator = Rc::downgrade(self) as _;
        self.pending.all.borrow_mut().push_back(PendingCommit { number, batch, coordinator, client });
        Some(())
    }

    fn batch_of<'a>(
        &self,
        group: &str,
        mut offsets: impl Iterator<Item = Option<Offset<'a>>>,
    ) -> Option<Bytes> {
        let Scratch { builder, key, value, .. } = &mut *self.scratch.borrow_mut();
        let has_all = offsets.try_for_each(|offset| {
            let (place, committed) = offset?;
            let ((topic, partition), at_ms) = (*place, committed.committed_ms);
            OffsetEntry { group, topic, partition, value: committed }.encode(key, value);
            builder.push(at_ms, Some(key), Some(value), []).ok().map(drop)
        });
        // `finish_plain` empties the builder in any case.
        let batch = (!builder.is_empty()).then(|| builder.finish_plain());
        has_all.and(batch)
    }
}

impl Committer for GroupCoordinator {
    fn stored(&self, batch: &[u8], is_durable: bool) {
        for OffsetEntry { group, topic, partition, value } in entries_of(batch) {
            self.arriving.remove((group, topic, partition));
            if !is_durable {
                continue;
            }
            let (place, mut groups) = (&mut self.scratch.borrow_mut().place, self.groups.borrow_mut());
            topic.clone_into(&mut place.0);
            place.1 = partition;
            if let Some(known) = groups.get_mut(group).and_then(|group| group.offsets.get_mut(place)) {
                *known = value.into_owned();
            } else {
                drop(groups);
                self.apply(Entry::offset(group, place, Some(value.into_owned())));
            }
        }
        self.log.ended(if is_durable { batch.len() } else { 0 });
    }
}

fn entries_of(batch: &[u8]) -> impl Iterator<Item = OffsetEntry<'_>> {
    let header = BatchHeader::parse(batch).expect("it was built as a batch");
    RecordIter::new(&header, records_section(batch)).map(|record| {
        let entry = record.ok().and_then(|record| OffsetEntry::decode(record.key?, record.value?));
        entry.expect("it was built from such entries")
    })
}
