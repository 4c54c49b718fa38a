//! What a shard does for a restore point, step by step. All shards end a step before any begins the next.
//!
//! 1. `hold`: no transaction begins to commit, and those that have begun get all their markers.
//! 2. `note_groups`: the offsets of groups, and the states of queues.
//! 3. `note_ends`: the ends of the logs. The journals and the share are written in the background.
//! 4. `release`: commits continue.
//!
//! Invariants:
//! - No offset of a group and no state of a queue is after the end of its log, because it is noted first.
//! - A transaction is committed in all logs or in none, if no commit has begun between steps 1 and 4.
//!
//! Tested by `each_exact_point_restores_whole_transactions_and_the_offsets_of_their_groups`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::limits::COMMITS_HELD_FOR;
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::groups::group::Group;
use ringlog_broker_engine::coordinators::registry::Coordinators;
use ringlog_broker_engine::coordinators::state_machine::Coordinator;
use ringlog_broker_engine::coordinators::topic_id::topic_of;
use ringlog_broker_engine::coordinators::transactions::coordinator::TransactionCoordinator;
use ringlog_broker_engine::ops::owners::logs_on;
use ringlog_broker_engine::ops::state_log::StateRecord;
use ringlog_broker_engine::queues::registry::Queues;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use ringlog_reactor::{Task, now, sleep, spawn};
use ringlog_remote::point::{Blob, Row, Share};
use ringlog_storage::{Partition, PartitionId};

use super::journaling::{self, InProgress, Noted};
use super::registry::Link;

/// How often a shard checks whether the commits in progress have ended.
const DRAINED_CHECKED_EVERY: Duration = Duration::from_micros(200);

/// The points that a shard takes part in. Only the newest one continues.
#[derive(Default)]
pub struct Drafts(RefCell<Option<Rc<Draft>>>);

/// The share of a shard while it is being made.
pub(super) struct Draft {
    link: Rc<Link>,
    number: u64,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    /// The coordinators of transactions, and the number of commits that had begun when they had all ended.
    held: Option<(Vec<Rc<TransactionCoordinator>>, u64)>,
    share: Share,
    /// The states of the queues of each partition, and the leader epoch then.
    queues: BTreeMap<PartitionId, (i32, Vec<StateRecord>)>,
    writing: Option<Task<()>>,
    /// The name of the share, or why it was not written.
    outcome: Option<Result<String, String>>,
}

impl Drafts {
    /// Begins a point, unless a later one has begun.
    pub(super) fn begin(&self, link: Rc<Link>, number: u64) -> Option<Rc<Draft>> {
        let mut newest = self.0.borrow_mut();
        if newest.as_ref().is_some_and(|known| Rc::ptr_eq(&known.link, &link) && known.number >= number) {
            return None;
        }
        // The journals of one log must be written in the order of their points.
        newest.iter().for_each(|earlier| drop(earlier.state.borrow_mut().writing.take()));
        Some(Rc::clone(newest.insert(Rc::new(Draft { link, number, state: RefCell::default() }))))
    }

    pub(super) fn find(&self, number: u64) -> Option<Rc<Draft>> {
        self.0.borrow().clone().filter(|draft| draft.number == number)
    }
}

/// The coordinators of this shard that can read their logs now.
async fn coordinators<T: Coordinator>(shard: &Shard, topic: &str) -> Vec<Rc<T>> {
    let mut found = Vec::new();
    for (all, id) in shard
        .service::<Coordinators<T>>()
        .iter()
        .flat_map(|all| logs_on(shard, topic).into_iter().map(move |id| (all, id)))
    {
        found.extend(all.at(id).await);
    }
    found
}

impl Draft {
    pub async fn hold(&self) {
        let shard = &self.link.shard;
        // Load the logs of groups now: their first read would take too long while commits are held.
        coordinators::<GroupCoordinator>(shard, GROUPS_TOPIC).await;
        let all = coordinators::<TransactionCoordinator>(shard, TRANSACTIONS_TOPIC).await;
        let commits = shard.commits(ByBroker);
        let until = now() + COMMITS_HELD_FOR;
        commits.hold_until(until);
        while commits.are_in_progress() || all.iter().any(|one| one.has_unmarked_commit()) {
            if now() >= until {
                return;
            }
            sleep(DRAINED_CHECKED_EVERY).await;
        }
        self.state.borrow_mut().held = Some((all, commits.begun()));
    }

    pub async fn note_groups(&self) {
        let shard = &self.link.shard;
        let mut share = Share::default();
        let mut turn = Turn::default();
        let offsets_of = |_: &str, group: &Group| {
            let all = group.offsets.iter().filter_map(|((_, partition), one)| {
                Some((topic_of(one.topic)?, *partition as u32, one.offset, one.metadata.clone()))
            });
            Vec::from_iter(all)
        };
        for coordinator in coordinators::<GroupCoordinator>(shard, GROUPS_TOPIC).await {
            let mut last = String::new();
            let mut found = Vec::new();
            while let Some((name, offsets)) = coordinator.look_after(ByBroker, &last, offsets_of) {
                last.clone_from(&name);
                found.extend((!offsets.is_empty()).then_some((name, offsets)));
                turn.step().await;
            }
            if coordinator.log().is_current() {
                share.offsets.extend(found);
                share.coordinators.push((coordinator.log().id().partition, coordinator.log().epoch()));
            }
        }
        let queues = match shard.service::<Queues>() {
            Some(queues) => queues.states(ByBroker).await,
            None => BTreeMap::new(),
        };
        let mut state = self.state.borrow_mut();
        (state.share, state.queues) = (share, queues);
    }

    pub async fn note_ends(self: &Rc<Self>) {
        let reading = InProgress::new(&self.link);
        let mut queues = std::mem::take(&mut self.state.borrow_mut().queues);
        let mut noted = Vec::new();
        let mut turn = Turn::default();
        let mut last = None;
        while let Some(log) = self.link.shard.store().partition_after(last) {
            last = Some(log.id());
            if log.id().is_records() {
                noted.extend(self.note_partition(&log, queues.remove(&log.id())));
            }
            turn.step().await;
        }
        let this = Rc::downgrade(self);
        let write = async move {
            let Some(draft) = this.upgrade() else { return };
            let share = std::mem::take(&mut draft.state.borrow_mut().share);
            let outcome = journaling::write(reading, draft.number, noted, share).await;
            draft.state.borrow_mut().outcome = Some(outcome.map_err(|error| error.to_string()));
        };
        self.state.borrow_mut().writing = Some(spawn(write));
    }

    /// Notes the row of a partition. This function does not wait, so the logs of the partition and the
    /// progress of its schedule fit together.
    fn note_partition(&self, log: &Rc<Partition>, queues: Option<(i32, Vec<StateRecord>)>) -> Option<Noted> {
        let link = &self.link;
        let id = log.id();
        let store = self.link.shard.store();
        let schedule = store.partition(id.schedule_log());
        if !link.prepare(log) || schedule.as_ref().is_some_and(|log| !link.prepare(log)) {
            return None;
        }
        let (records, noted, mut is_complete) = journaling::note(link, log, self.number);
        let mut logs = vec![noted];
        let schedule = schedule.map(|log| {
            let (row, noted, reaches_end) = journaling::note(link, &log, self.number);
            logs.push(noted);
            is_complete &= reaches_end;
            row
        });
        let mut state = queues.filter(|(epoch, _)| *epoch == log.leader_epoch()).map(|(_, records)| records);
        is_complete &= state.is_some() || store.partition(id.state_log()).is_none();
        if let Some(records) = &mut state {
            records.extend(link.shard.service::<Queues>().and_then(|all| all.schedule_state(ByBroker, id)));
        }
        let state = state
            .into_iter()
            .flatten()
            .map(|(key, value)| (Blob(key), Blob(value.unwrap_or_default())))
            .collect();
        let row = Row {
            topic: id.topic,
            partition: id.partition,
            epoch: log.leader_epoch(),
            is_complete,
            records,
            schedule,
            state,
        };
        Some((row, logs))
    }

    /// Returns the logs of the coordinators that have committed nothing since step 1, with their epochs.
    pub fn release(&self) -> Vec<(u32, i32)> {
        let commits = self.link.shard.commits(ByBroker);
        commits.release();
        let held = self.state.borrow_mut().held.take();
        let all = held.filter(|(_, begun)| *begun == commits.begun()).map(|(all, _)| all);
        let all = all.into_iter().flatten().filter(|one| one.log().is_current());
        all.map(|one| (one.log().id().partition, one.log().epoch())).collect()
    }

    /// The name of the share, or why it was not written. `None`: the share is being written.
    pub fn outcome(&self) -> Option<Result<String, String>> {
        let state = self.state.borrow();
        state
            .outcome
            .clone()
            .or_else(|| state.writing.is_none().then(|| Err("it has missed a step".to_owned())))
    }
}
