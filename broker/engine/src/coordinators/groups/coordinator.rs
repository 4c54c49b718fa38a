//! The consumer groups whose log is on this core, and their records.
//!
//! Invariant: a committed offset is visible, and a member gets its partitions, only when they are durable.
//! Tested by `groups_are_the_same_after_a_crash` and `members_go_on_after_the_broker_was_killed`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::limits::{MAX_GROUPS, OFFSETS_KEPT_MS};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_kafka::group_log::{Committed, Entry, Generation};
use ringlog_protocol::batch::{BatchBuilder, Marker, Record};
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Instant, boxed, now, oneshot, sleep, spawn, timeout, wall_clock_ms};
use ringlog_storage::PartitionId;

use super::classic::ClassicGroup;
use super::consumer::ConsumerGroup;
use super::described::Listed;
use super::group::{Group, Members};
use super::member::{CommitAs, Heard, Heartbeat, Join, JoinReply, SyncReply};
use super::pending_commits::{Arrival, Arriving, PendingCommits};
use crate::coordinators::state_machine::Coordinator;
use crate::coordinators::topic_id::topic_of;
use crate::ops::access::{Allowed, may};
use crate::ops::error::ErrorKind;
use crate::ops::owners::is_deleted;
use crate::ops::permissions::to;
use crate::ops::restored::is_restoring;
use crate::ops::state_log::{BATCH_BYTES, StateLog, StateRecord};
use crate::shard::state::Shard;

/// How often groups look for offsets that are too old.
const EXPIRE_EVERY: Duration = Duration::from_secs(600);
/// How long a deletion of offsets waits for the commits in flight. New commits wait meanwhile.
const ARRIVED_WITHIN: Duration = Duration::from_millis(200);
const LOOK_AGAIN: Duration = Duration::from_millis(5);
/// If commits are still in flight after that wait, the deletion is tried again after this time.
const FORGET_AGAIN: Duration = Duration::from_secs(10);

/// The consumer groups whose log is on this core, and their records.
pub struct GroupCoordinator {
    pub(super) log: StateLog,
    pub(super) groups: RefCell<BTreeMap<String, Group>>,
    /// The groups that have members, or had a change since the last tick. The others need no ticks.
    active: RefCell<BTreeSet<String>>,
    /// The groups whose changes are being stored.
    pub(super) storing: RefCell<BTreeSet<String>>,
    /// The producers whose offsets are being stored, as parts of their transactions.
    pending_writes: RefCell<Vec<i64>>,
    pub(super) arriving: Arriving,
    pub(super) pending: Rc<PendingCommits>,
    pub(super) scratch: RefCell<Scratch>,
    /// Offsets are being deleted. Commits wait until that is done.
    pub(super) is_forgetting: Cell<bool>,
    /// When to look for offsets of deleted topics. `None`: there are none.
    forget_at: Cell<Option<Instant>>,
    /// The revision of the topic table at the last tick.
    topics_seen: Cell<u64>,
    /// When to look for old offsets again.
    expire_at: Cell<Instant>,
    /// The ids of the topics whose offsets the latest restore has committed to this log.
    restored: RefCell<BTreeSet<u64>>,
}

/// Buffers that each commit in place reuses.
pub(super) struct Scratch {
    pub builder: BatchBuilder,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    pub place: (String, i32),
}

impl Coordinator for GroupCoordinator {
    const TOPIC: &'static str = GROUPS_TOPIC;
    const UNNAMED: ErrorKind = ErrorKind::InvalidGroupId;

    fn new(log: StateLog) -> GroupCoordinator {
        let (builder, (key, value, place)) = (BatchBuilder::new(BATCH_BYTES), Default::default());
        GroupCoordinator {
            log,
            groups: RefCell::default(),
            active: RefCell::default(),
            storing: RefCell::default(),
            pending_writes: RefCell::default(),
            arriving: Arriving::default(),
            pending: Rc::default(),
            scratch: RefCell::new(Scratch { builder, key, value, place }),
            is_forgetting: Cell::new(false),
            forget_at: Cell::new(None),
            topics_seen: Cell::new(0),
            expire_at: Cell::new(now() + EXPIRE_EVERY),
            restored: RefCell::default(),
        }
    }

    fn log(&self) -> &StateLog {
        &self.log
    }

    fn restore(&self, record: &Record<'_>) -> bool {
        Entry::decode(record.key.unwrap_or_default(), record.value).map(|entry| self.apply(entry)).is_some()
    }

    fn state(&self) -> Vec<StateRecord> {
        let groups = self.groups.borrow();
        let entries = groups.iter().flat_map(|(name, group)| group.entries(name));
        entries.map(|entry| entry.encode()).collect()
    }

    async fn tick(self: &Rc<Self>) {
        let now_ms = wall_clock_ms();
        let (entries, changed) = self.tick_active(now_ms);
        for group in changed {
            let this = Rc::clone(self);
            // If this fails, the next tick tries it again.
            spawn(async move { this.store_changes(&group).await }).detach();
        }
        if !entries.is_empty() {
            // If this fails, the next coordinator waits for the members, until they time out.
            let _ = self.write(&entries).await;
        }
        if self.expire_at.get() <= now() {
            self.expire_at.set(now() + EXPIRE_EVERY);
            self.forget(|| self.expired()).await;
        }
        if self.forget_at.get().is_some_and(|at| at <= now()) {
            let is_done = self.forget(|| self.of_deleted_topics()).await;
            self.forget_at.set((!is_done).then(|| now() + FORGET_AGAIN));
        }
    }

    fn end(&self) {
        self.groups.borrow_mut().clear();
    }
}

impl GroupCoordinator {
    pub(super) fn apply(&self, entry: Entry) {
        self.has_changed(entry.group());
        let mut groups = self.groups.borrow_mut();
        match entry {
            Entry::Offset { group, topic, partition, value } => {
                let offsets = &mut groups.entry(group).or_default().offsets;
                match value {
                    Some(value) => offsets.insert((topic, partition), value),
                    None => offsets.remove(&(topic, partition)),
                };
            }
            Entry::Pending { producer, group, topic, partition, value } => {
                let pending = &mut groups.entry(group).or_default().pending;
                match value {
                    Some(value) => pending.insert((producer, topic, partition), value),
                    None => pending.remove(&(producer, topic, partition)),
                };
            }
            Entry::Group { group, value: Some(generation) } => {
                let group = groups.entry(group).or_default();
                // Skip the record of an empty group if members of the other protocol joined before it was
                // written. A record with members counts: the group was then removed and created again, with
                // new numbers.
                if generation.members.is_empty()
                    && matches!(&group.members, Members::Consumer(later) if later.epoch() > generation.number)
                {
                    return;
                }
                group.idle_since_ms = Some(generation.changed_ms).filter(|ms| *ms >= 0);
                let mut members = ClassicGroup::default();
                members.restore(generation, now());
                group.members = Members::Classic(members);
            }
            Entry::Group { group, value: None } => drop(groups.remove(&group)),
            Entry::Epoch { group, value: Some(epoch) } => {
                let group = groups.entry(group).or_default();
                group.idle_since_ms = None;
                match &mut group.members {
                    Members::Consumer(members) => members.restore_epoch(epoch),
                    // A late record must not replace the members that have joined since.
                    Members::Classic(later) if later.has_members() && later.generation() >= epoch => {}
                    Members::Classic(_) => group.members = Members::Consumer(ConsumerGroup::after(epoch)),
                }
            }
            Entry::Epoch { group, value: None } => drop(groups.remove(&group)),
            Entry::Member { group, member, value } => {
                if let Some(Ok(members)) = groups.get_mut(&group).map(Group::consumers) {
                    members.restore_member(member, value);
                }
            }
            Entry::Partitions { group, member, value } => {
                if let Some(Ok(members)) = groups.get_mut(&group).map(Group::consumers) {
                    members.restore_partitions(&member, value);
                }
            }
        }
    }

    /// Removes the members that have timed out. Returns what must be stored: entries, and the groups that
    /// have changes of their own.
    fn tick_active(&self, now_ms: i64) -> (Vec<Entry>, Vec<String>) {
        let (mut entries, mut changed) = (Vec::new(), Vec::new());
        let revision = self.log.shard().topics().borrow().revision();
        let has_other_topics = self.topics_seen.replace(revision) != revision;
        if has_other_topics {
            self.forget_at.set(Some(now()));
        }
        let mut groups = self.groups.borrow_mut();
        self.active.borrow_mut().retain(|name| {
            let Some(group) = groups.get_mut(name) else { return false };
            match &mut group.members {
                Members::Classic(members) => {
                    members.tick(now());
                    if let Some(emptied) = members.take_emptied() {
                        let value = Some(Generation { changed_ms: now_ms, ..emptied });
                        entries.push(Entry::Group { group: name.clone(), value });
                    }
                }
                Members::Consumer(members) => {
                    let topics = self.log.shard().topics().borrow();
                    members.tick(&topics, now());
                    if has_other_topics {
                        members.topics_changed(&topics);
                    }
                    if members.has_changes() {
                        changed.push(name.clone());
                    } else if !self.storing.borrow().contains(name)
                        && let Some(classic) = members.to_classic(&topics, now())
                    {
                        // The next generation of the classic group replaces what the log has.
                        group.members = Members::Classic(classic);
                    }
                }
            }
            group.idle_since_ms = match group.has_members() {
                true => None,
                false => group.idle_since_ms.or(Some(now_ms)),
            };
            let has_offsets = !group.offsets.is_empty() || !group.pending.is_empty();
            let is_changing = changed.last() == Some(name) || self.storing.borrow().contains(name);
            let is_active = group.has_members() || is_changing;
            if !is_active && !has_offsets {
                groups.remove(name);
            }
            is_active
        });
        (entries, changed)
    }

    /// Refuses a new group if the limit of groups is reached, or if a queue has its name.
    pub(super) fn check_room(&self, group: &str) -> Result<(), ErrorKind> {
        let groups = self.groups.borrow();
        match groups.len() < MAX_GROUPS {
            _ if groups.contains_key(group) => Ok(()),
            _ if self.shard().groups().borrow().has_queue(group) => Err(ErrorKind::IsQueue),
            true => Ok(()),
            false => Err(ErrorKind::GroupTooLarge),
        }
    }

    /// Notes that a restore has committed all offsets that the groups of this log have in these topics.
    pub fn note_restored(&self, _: ByBroker, topics: BTreeSet<u64>) {
        self.restored.replace(topics);
    }

    /// Refuses a request about all offsets of a group, if it has or may get one in a topic that is being
    /// restored. The other groups need not wait for the restore.
    pub(crate) fn check_restored(&self, group: &str) -> Result<(), ErrorKind> {
        let table = self.shard().topics().borrow();
        let restored = self.restored.borrow();
        let is_open = self.look_at(group, |group| {
            let has_offset = |topic: &String| {
                let first = group.offsets.range((topic.clone(), 0)..).next();
                first.is_some_and(|((name, _), _)| name == topic)
            };
            let mut closed = table.iter().filter(|topic| is_restoring(topic));
            closed.all(|topic| restored.contains(&topic.id) && !has_offset(&topic.name))
        });
        if is_open { Ok(()) } else { Err(ErrorKind::Restoring) }
    }

    /// Marks a group as active, so that the next tick checks it.
    pub(super) fn has_changed(&self, group: &str) {
        if !self.active.borrow().contains(group) {
            self.active.borrow_mut().insert(group.to_owned());
        }
    }

    /// Writes entries, and waits until they are durable.
    async fn write(&self, entries: &[Entry]) -> Result<(), ErrorKind> {
        self.log.write(entries.iter().map(Entry::encode).collect()).await
    }

    /// Writes entries, and applies them when they are durable.
    async fn write_and_apply(&self, entries: Vec<Entry>) -> Result<(), ErrorKind> {
        self.write(&entries).await?;
        entries.into_iter().for_each(|entry| self.apply(entry));
        Ok(())
    }

    async fn write_generation(&self, group: &str, generation: Generation) -> Result<(), ErrorKind> {
        self.write(&[Entry::Group { group: group.to_owned(), value: Some(generation) }]).await
    }

    /// The shard of this core.
    pub fn shard(&self) -> &Rc<Shard> {
        self.log.shard()
    }

    // Requests of clients.

    /// A client with the classic protocol joins a group.
    #[boxed]
    pub async fn join(&self, group: Allowed<to::UseGroup, &str>, caller: &Caller, join: Join) -> JoinReply {
        let (group, may_see) = (*group, |topic: &str| may::<to::DescribeTopic>(self.shard(), caller, topic));
        let (reply, joined) = oneshot::channel();
        let member = join.member.clone();
        self.has_changed(group);
        let refusal = |code| (code, member.clone());
        self.check_room(group).map_err(refusal)?;
        let (by_broker, to_store) =
            match self.groups.borrow_mut().entry(group.to_owned()).or_default().joined_by_classic() {
                Members::Classic(members) => (None, members.join(join, now(), reply)),
                Members::Consumer(members) => {
                    (Some(members.classic_join(join, &self.shard().topics().borrow(), now(), may_see)?), None)
                }
            };
        if let Some(joined) = by_broker {
            return self.store_changes(group).await.map(|()| joined).map_err(refusal);
        }
        if let Some((joined, generation)) = to_store {
            return self.write_generation(group, generation).await.map(|()| joined).map_err(refusal);
        }
        joined.await.unwrap_or(Err((ErrorKind::NotCoordinator, member)))
    }

    /// Returns the partitions of a member, after they are stored.
    #[boxed]
    pub async fn sync(
        &self,
        group: Allowed<to::UseGroup, &str>,
        (member, instance, generation): (&str, Option<&str>, i32),
        assignments: Vec<(String, Bytes)>,
    ) -> SyncReply {
        let group = *group;
        let client = CommitAs { member, instance, generation };
        let by_broker = |members: &mut ConsumerGroup| {
            members.classic_sync(client, &self.shard().topics().borrow(), now())
        };
        if let Some(assigned) = self.with_consumers(group, by_broker) {
            return self.store_changes(group).await.and(assigned);
        }
        let (reply, assigned) = oneshot::channel();
        let sync =
            |members: &mut ClassicGroup| Ok(members.sync(member, instance, generation, assignments, reply));
        if let Some(to_store) = self.with(group, sync)? {
            let stored = self.write_generation(group, to_store).await;
            let _ = self.with(group, |members| {
                members.assigned(generation, stored, now());
                Ok(())
            });
        }
        assigned.await.unwrap_or(Err(ErrorKind::NotCoordinator))
    }

    /// Handles the heartbeat of a member with the classic protocol.
    ///
    /// # Errors
    /// If the member must join again.
    pub fn classic_heartbeat(
        &self,
        group: Allowed<to::UseGroup, &str>,
        (member, instance, generation): (&str, Option<&str>, i32),
    ) -> Result<(), ErrorKind> {
        let client = CommitAs { member, instance, generation };
        self.with_consumers(*group, |members| members.classic_heartbeat(client, now())).unwrap_or_else(|| {
            self.with(*group, |members| members.heartbeat(member, instance, generation, now()))
        })
    }

    /// Changes the members of a classic group that must exist.
    ///
    /// # Errors
    /// The error of `change`, or [`ErrorKind::UnknownMember`] if there is no such group.
    pub(crate) fn with<T>(
        &self,
        group: &str,
        change: impl FnOnce(&mut ClassicGroup) -> Result<T, ErrorKind>,
    ) -> Result<T, ErrorKind> {
        let mut groups = self.groups.borrow_mut();
        groups.get_mut(group).ok_or(ErrorKind::UnknownMember)?.classic().and_then(change)
    }

    /// Handles the heartbeat of a member whose partitions this broker assigns. Changes are stored before the
    /// reply. `topics` replaces the topics in the heartbeat.
    ///
    /// # Errors
    /// If the member must join again, or asks for something that is not possible.
    #[boxed]
    pub async fn heartbeat(
        &self,
        group: Allowed<to::UseGroup, &str>,
        caller: &Caller,
        heartbeat: Heartbeat,
        topics: Option<Vec<Allowed<to::DescribeTopic, String>>>,
    ) -> Result<Heard, ErrorKind> {
        let (group, may_see) = (*group, |topic: &str| may::<to::DescribeTopic>(self.shard(), caller, topic));
        let topics = topics.map(|all| all.into_iter().map(Allowed::into_inner).collect());
        let heartbeat = Heartbeat { topics, ..heartbeat };
        self.has_changed(group);
        let joins = heartbeat.epoch == 0;
        if joins {
            self.check_room(group)?;
        }
        let heard = {
            let mut groups = self.groups.borrow_mut();
            let (is_new, table) = (!groups.contains_key(group), self.shard().topics().borrow());
            let members = match joins {
                true => groups.entry(group.to_owned()).or_default().joined_by_consumer(&table)?,
                false => groups.get_mut(group).ok_or(ErrorKind::UnknownMember)?.consumers()?,
            };
            let heard = members.heartbeat(heartbeat, &table, now(), may_see);
            if heard.is_err() && is_new {
                // A refused join must not leave a new, empty group.
                groups.remove(group);
            }
            heard?
        };
        self.store_changes(group).await?;
        Ok(heard)
    }

    /// Removes a member from a group.
    ///
    /// # Errors
    /// If there is no such member, or that cannot be stored now.
    #[boxed]
    pub async fn leave(
        &self,
        group: Allowed<to::UseGroup, &str>,
        member: &str,
        instance: Option<&str>,
    ) -> Result<(), ErrorKind> {
        let group = *group;
        self.has_changed(group);
        {
            let mut groups = self.groups.borrow_mut();
            match &mut groups.get_mut(group).ok_or(ErrorKind::UnknownMember)?.members {
                Members::Classic(members) => members.leave(member, instance, now())?,
                Members::Consumer(members) => {
                    members.expel(member, instance, &self.log.shard().topics().borrow())?;
                }
            }
        }
        self.store_changes(group).await
    }

    /// Stores what has changed in the members of a group. If another task does that now, waits for it.
    async fn store_changes(&self, group: &str) -> Result<(), ErrorKind> {
        while self.storing.borrow().contains(group) {
            self.log.changed().await;
        }
        let taken = self.with_consumers(group, |members| {
            let changes = members.take_changes();
            (members.entries(group, &changes), changes)
        });
        let Some((entries, changes)) = taken.filter(|(_, changes)| !changes.is_empty()) else {
            return Ok(());
        };
        self.storing.borrow_mut().insert(group.to_owned());
        let stored = self.write(&entries).await;
        self.storing.borrow_mut().remove(group);
        self.log.notify();
        if stored.is_err() {
            self.with_consumers(group, |members| members.put_back(changes));
            self.has_changed(group);
        }
        stored
    }

    /// Changes the members of a group, if it exists and this broker assigns their partitions.
    fn with_consumers<T>(&self, group: &str, change: impl FnOnce(&mut ConsumerGroup) -> T) -> Option<T> {
        self.groups.borrow_mut().get_mut(group)?.consumers().ok().map(change)
    }

    /// Calls `look` with a group, if it exists.
    pub(crate) fn look<T>(&self, group: &str, look: impl FnOnce(&Group) -> T) -> Option<T> {
        self.groups.borrow().get(group).map(look)
    }

    /// Calls `look` with the next group after `before`, and returns its name too. No group has an empty name.
    /// This lets a caller visit all groups with pauses between them.
    pub fn look_after<T>(
        &self,
        _: ByBroker,
        before: &str,
        look: impl FnOnce(&str, &Group) -> T,
    ) -> Option<(String, T)> {
        let groups = self.groups.borrow();
        let (name, group) = groups.range::<str, _>((Bound::Excluded(before), Bound::Unbounded)).next()?;
        Some((name.clone(), look(name, group)))
    }

    /// Works like [`look`](Self::look). A group that does not exist has neither members nor offsets.
    pub(crate) fn look_at<T>(&self, group: &str, look: impl FnOnce(&Group) -> T) -> T {
        look(self.groups.borrow().get(group).unwrap_or(&Group::default()))
    }

    pub(super) fn list(&self) -> Vec<Listed> {
        let groups = self.groups.borrow();
        let listed = groups.iter().map(|(name, group)| {
            let (state, protocol_type, kind) = group.summary();
            Listed { name: name.clone(), state, protocol_type: protocol_type.to_owned(), kind }
        });
        listed.collect()
    }

    /// Checks whether a client may commit offsets of these partitions, and counts that as a heartbeat.
    ///
    /// # Errors
    /// If the client may not commit.
    pub(crate) fn admit_commit(
        &self,
        group: &str,
        client: CommitAs<'_>,
        partitions: &[PartitionId],
    ) -> Result<(), ErrorKind> {
        let mut groups = self.groups.borrow_mut();
        let Some(group) = groups.get_mut(group) else { return client.check_without_group() };
        group.check_commit(client, partitions)?;
        match &mut group.members {
            Members::Classic(members) => members.has_committed(client.member, now()),
            Members::Consumer(members) => members.classic_has_committed(client.member, now()),
        }
        Ok(())
    }

    /// Stores offsets. The caller has checked that the client may commit.
    #[boxed]
    pub async fn commit(
        &self,
        _: ByBroker,
        group: &str,
        offsets: Vec<((String, i32), Option<Committed>)>,
    ) -> Result<(), ErrorKind> {
        self.check_room(group)?;
        let _arrival = self.arrive(group, offsets.iter().map(|(place, _)| place)).await;
        let entries: Vec<Entry> =
            offsets.into_iter().map(|(place, value)| Entry::offset(group, &place, value)).collect();
        if !mutant("commit-unstored") {
            self.write(&entries).await?;
        }
        entries.into_iter().for_each(|entry| self.apply(entry));
        Ok(())
    }

    /// Whether the group may have another offset for this partition soon: one is being stored, or is part of
    /// an open transaction.
    pub(crate) fn is_unstable(&self, group: &str, topic: &str, partition: i32) -> bool {
        self.arriving.has((group, topic, partition))
            || self.look(group, |group| group.has_pending(topic, partition)) == Some(true)
    }

    /// Stores offsets that a transaction commits when it ends. The caller has checked that the client may
    /// commit. `join` asks whether the transaction has this log. If it returns false, it is called again.
    ///
    /// # Errors
    /// If the transaction does not have the offsets of this group, or they cannot be stored now.
    pub(crate) async fn commit_in_transaction(
        &self,
        group: &str,
        producer: (i64, i16),
        offsets: Vec<((String, i32), Committed)>,
        join: impl AsyncFn() -> Result<bool, ErrorKind>,
    ) -> Result<(), ErrorKind> {
        self.check_room(group)?;
        let _arrival = self.arrive(group, offsets.iter().map(|(place, _)| place)).await;
        while !join().await? {}
        let entry =
            |((topic, partition), value)| Entry::pending(group, &(producer.0, topic, partition), Some(value));
        let entries: Vec<Entry> = offsets.into_iter().map(entry).collect();
        // If the transaction ends now, it waits for these offsets.
        self.pending_writes.borrow_mut().push(producer.0);
        let stored = self.write_and_apply(entries).await;
        let mut writes = self.pending_writes.borrow_mut();
        let place = writes.iter().position(|writer| *writer == producer.0).expect("it was added above");
        writes.swap_remove(place);
        self.log.notify();
        stored
    }

    /// A transaction has ended: its offsets become visible, or are forgotten.
    pub(crate) async fn end_transaction(&self, marker: &Marker) -> Result<(), ErrorKind> {
        let producer = marker.producer_id;
        self.log.shard().joining().ended(self.log.id(), producer);
        while self.pending_writes.borrow().contains(&producer) && !mutant("offsets-after-end") {
            self.log.changed().await;
        }
        let mut entries = Vec::new();
        for (name, group) in &*self.groups.borrow() {
            let first = (producer, String::new(), i32::MIN);
            let own = group.pending.range(first..).take_while(|((of, ..), _)| *of == producer);
            for (key @ (_, topic, partition), value) in own {
                if marker.is_commit {
                    entries.push(Entry::offset(name, &(topic.clone(), *partition), Some(value.clone())));
                }
                entries.push(Entry::pending(name, key, None));
            }
        }
        // With no entries, the write still checks that the group has not moved to another node.
        self.write_and_apply(entries).await
    }

    /// Deletes a group and its offsets.
    ///
    /// # Errors
    /// If the group has members, does not exist, or is being restored.
    pub(super) async fn delete(&self, group: String) -> Result<(), ErrorKind> {
        self.check_restored(&group)?;
        let mut entries: Vec<Entry> = {
            let groups = self.groups.borrow();
            let found = groups.get(&group).ok_or(ErrorKind::UnknownGroup)?;
            if found.has_members() {
                return Err(ErrorKind::GroupInUse);
            }
            found.offsets.keys().map(|place| Entry::offset(&group, place, None)).collect()
        };
        entries.push(Entry::Group { group: group.clone(), value: None });
        self.write(&entries).await?;
        self.groups.borrow_mut().remove(&group);
        Ok(())
    }

    // Deletion of offsets that are not needed any more.

    /// Waits until no offsets are being deleted, and then marks these offsets as being stored.
    async fn arrive(&self, group: &str, places: impl Iterator<Item = &(String, i32)>) -> Arrival<'_> {
        while self.is_forgetting.get() {
            self.log.changed().await;
        }
        self.arriving.begin(places.map(|(topic, partition)| (group, topic.as_str(), *partition)))
    }

    /// Deletes the offsets that `find` names. Returns whether none of them are left. Otherwise, the next call
    /// tries it again.
    async fn forget(&self, find: impl Fn() -> Vec<Entry>) -> bool {
        if find().is_empty() {
            return true;
        }
        // A newer offset of the same partition must not come before the deletion in the log.
        self.is_forgetting.set(true);
        let all_arrived = async {
            while !self.arriving.is_empty() {
                sleep(LOOK_AGAIN).await;
            }
        };
        let have_arrived = timeout(ARRIVED_WITHIN, all_arrived).await.is_ok();
        let is_done = have_arrived && self.write_and_apply(find()).await.is_ok();
        if is_done {
            reached("offsets that are not needed any more deleted");
        }
        self.is_forgetting.set(false);
        self.log.notify();
        is_done
    }

    /// Offsets that are too old.
    fn expired(&self) -> Vec<Entry> {
        let store = self.log.shard().store();
        let is_old = |noted_ms: i64| store.age_ms(noted_ms) > OFFSETS_KEPT_MS;
        let groups = self.groups.borrow();
        let expired = groups
            .iter()
            .flat_map(|(name, group)| group.expired(is_old).map(|place| Entry::offset(name, place, None)));
        expired.collect()
    }

    /// Offsets of topics that do not exist any more, also if there is a new one with the same name.
    fn of_deleted_topics(&self) -> Vec<Entry> {
        let shard = self.log.shard();
        let is_deleted =
            |committed: &Committed| topic_of(committed.topic).is_some_and(|id| is_deleted(shard, id));
        let mut entries = Vec::new();
        for (name, group) in &*self.groups.borrow() {
            let offsets = group.offsets.iter().filter(|(_, committed)| is_deleted(committed));
            entries.extend(offsets.map(|(place, _)| Entry::offset(name, place, None)));
            let pending = group.pending.iter().filter(|(_, committed)| is_deleted(committed));
            entries.extend(pending.map(|(key, _)| Entry::pending(name, key, None)));
        }
        entries
    }
}
