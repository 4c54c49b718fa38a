//! The queues of one partition, and the task that writes their state log and runs their timers.
//!
//! Invariants:
//! - A reply waits for a write that began after its outcome. A write that has failed is repeated before any
//!   later one, so the log has no gap.
//! - A queue begins only when the whole state log was read. State with an unknown id is dropped.
//!
//! Tested by `acknowledged_jobs_stay_done_after_crashes` and
//! `a_queue_that_is_deleted_and_created_again_begins_again`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select;
use ringlog_broker_base::limits::{DISK_RETRY_AFTER, QUEUE_LOG_BYTES};
use ringlog_broker_base::metadata::group::{QueueEntry, QueueStart};
use ringlog_broker_base::metadata::group_config::GroupConfig;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_queue::{Restored, Schedule, Target, Update};
use ringlog_reactor::{Notify, sleep, spawn, timeout};
use ringlog_storage::{Health, Partition, PartitionId};

use super::agenda::{Agenda, present};
use super::dead_letters;
use super::error::QueueError;
use super::live::LiveQueue;
use super::records::Records;
use super::restoring::{SCHEDULE, end_of, id_of_copied, read_states};
use super::scanning::catch_up;
use super::scheduler::Scheduler;
use super::shedding;
use crate::ops::error::ErrorKind;
use crate::ops::offsets::first_record_since;
use crate::ops::owners::{is_deleted, led};
use crate::ops::partitions::readable_end;
use crate::ops::state_log::{StateLog, StateRecord};
use crate::shard::state::Shard;

pub(super) struct PartitionQueues {
    log: Rc<Partition>,
    state_log: StateLog,
    /// The queues, by their ids.
    queues: RefCell<BTreeMap<u64, Rc<LiveQueue>>>,
    /// The starts that a mirror has last given the queues, by their ids.
    pub copied_starts: RefCell<BTreeMap<u64, i64>>,
    agenda: Rc<Agenda>,
    /// The scheduler, if the partition has a schedule log.
    scheduler: RefCell<Option<Rc<Scheduler>>>,
    schedule_added: Notify,
    has_ended: Cell<bool>,
}

impl PartitionQueues {
    /// Reads the state log, and resumes the queues that are stored in it.
    pub async fn load(
        shard: &Rc<Shard>,
        id: PartitionId,
        open_on_core: Rc<Cell<usize>>,
    ) -> Result<PartitionQueues, QueueError> {
        let (log, of_state) = (led(ByBroker, shard, id)?, led(ByBroker, shard, id.state_log())?);
        if log.config().is_restoring {
            return Err(QueueError(ErrorKind::NotLeader, "the topic is being restored".to_owned()));
        }
        let failed = |why: String| {
            let words = format!(
                "the state of the queues of partition {} of `{}` cannot be read: {why}",
                id.partition,
                log.topic_name()
            );
            QueueError(ErrorKind::Quarantined, words)
        };
        if let Some(why) = of_state.quarantined() {
            return Err(failed(format!("{why}; `ringlog check` names the damage")));
        }
        let state_log = StateLog::new(shard, of_state);
        let (mut states, progress) =
            read_states(&state_log, &log).await?.map_err(|why| failed(why.to_string()))?;
        let agenda = Rc::new(Agenda { open_on_core, ..Agenda::default() });
        let all = PartitionQueues {
            log,
            state_log,
            queues: Default::default(),
            copied_starts: Default::default(),
            agenda,
            scheduler: Default::default(),
            schedule_added: Default::default(),
            has_ended: Default::default(),
        };
        if let Some((progress, epoch)) = progress {
            let of_schedule = led(ByBroker, shard, id.schedule_log())?;
            let valid_end =
                |target| end_of(epoch, if target == Target::Records { &all.log } else { &of_schedule });
            all.begin_schedule(Rc::clone(&of_schedule), Schedule::new(progress, valid_end));
        }
        let groups = Vec::from_iter(shard.groups().borrow().on_topic(id.topic).cloned());
        for group in groups {
            let (entry, config) = all.entry_of(&group).expect("the table has just named it");
            let copied = states.get(&id_of_copied(entry.id)).map(|copied| (entry.id, copied.start()));
            all.copied_starts.borrow_mut().extend(copied);
            if let Some(state) = states.remove(&entry.id) {
                all.begin((entry.id, group), config, state);
            }
        }
        Ok(all)
    }

    fn begin_schedule(&self, log: Rc<Partition>, schedule: Schedule) {
        let scheduler = Scheduler::new(self.state_log.shard(), log, &self.log, schedule);
        self.scheduler.replace(Some(Rc::new(scheduler)));
        self.schedule_added.notify_all();
    }

    /// Begins, changes or ends the queue of a group to match the metadata. Without a group, it does that for
    /// all queues and for the schedule.
    pub async fn follow(&self, group: Option<Arc<str>>) {
        let (shard, id) = (self.state_log.shard(), self.log.id());
        if let Some(log) =
            shard.store().partition(id.schedule_log()).filter(|_| self.scheduler.borrow().is_none())
        {
            self.begin_schedule(log, Schedule::default());
        }
        let is_meant = |queue: &&Rc<LiveQueue>| group.as_ref().is_none_or(|group| *group == queue.group);
        let is_deleted = |queue: &&Rc<LiveQueue>| {
            self.entry_of(&queue.group).is_none_or(|(entry, _)| entry.id != queue.id)
        };
        let deleted =
            Vec::from_iter(self.queues.borrow().values().filter(is_meant).filter(is_deleted).cloned());
        for queue in deleted {
            self.queues.borrow_mut().remove(&queue.id);
            self.copied_starts.borrow_mut().remove(&queue.id);
            queue.end(QueueError::unknown(&queue.group));
            self.agenda.has_work.notify_all();
        }
        let on_topic = || Vec::from_iter(shard.groups().borrow().on_topic(id.topic).cloned());
        for group in group.map_or_else(on_topic, |group| vec![group]) {
            // If the queue cannot begin now, the first worker tries again.
            let _ = self.queue(&group).await;
        }
    }

    pub fn entry_of(&self, group: &str) -> Option<(QueueEntry, GroupConfig)> {
        let groups = self.state_log.shard().groups().borrow();
        let group = groups.get(group)?;
        Some((*group.queues.get(&self.log.id().topic)?, GroupConfig::of(group)))
    }

    fn begin(&self, (id, group): (u64, Arc<str>), config: GroupConfig, state: Restored) -> Rc<LiveQueue> {
        let records = Records::new(&self.log, &config);
        let queue = LiveQueue::new((id, group), config, state, records, &self.agenda);
        self.queues.borrow_mut().insert(id, Rc::clone(&queue));
        shedding::start(&queue);
        if queue.machine().has_unread_states() {
            spawn(catch_up(Rc::clone(&queue))).detach();
        }
        queue
    }

    /// The queue of a group, with the settings that the metadata has now. This starts the queue if it is new.
    pub async fn queue(&self, group: &str) -> Result<Rc<LiveQueue>, QueueError> {
        let mut found_start = None;
        loop {
            self.check_running()?;
            let (entry, config) = self.entry_of(group).ok_or_else(|| QueueError::unknown(group))?;
            let known = self.queues.borrow().get(&entry.id).cloned();
            let state = match (known, found_start) {
                (Some(queue), _) if queue.configure(&config) => {
                    shedding::start(&queue);
                    return Ok(queue);
                }
                (Some(queue), _) => {
                    queue.end(QueueError(
                        ErrorKind::NotLeader,
                        "the queue has other settings now; join it again".into(),
                    ));
                    let mut state = Restored::at(0);
                    state.apply(&queue.machine().snapshot(), i64::MAX);
                    state
                }
                (None, Some((id, start))) if id == entry.id => Restored::at(start),
                (None, _) => {
                    found_start = Some((entry.id, self.start_of(entry, &config).await?));
                    continue;
                }
            };
            return Ok(self.begin((entry.id, group.into()), config, state));
        }
    }

    async fn start_of(&self, entry: QueueEntry, config: &GroupConfig) -> Result<i64, QueueError> {
        let end = self.end_for(config).await?;
        let start = match entry.from {
            _ if self.log.id().partition >= entry.partitions => 0,
            QueueStart::Begin => 0,
            QueueStart::End => end,
            QueueStart::Time(ms) => {
                first_record_since(&self.log, ms).await?.map_or(end, |(offset, _)| offset.min(end))
            }
        };
        Ok(start.max(self.log.start_offset()))
    }

    /// The offset after the last record that a queue may read. A new leader learns it from its followers.
    async fn end_for(&self, config: &GroupConfig) -> Result<i64, QueueError> {
        match self.state_log.shard().end_known(&self.log).await {
            true => Ok(readable_end(&self.log, config.reads_committed)),
            false => Err(QueueError(
                ErrorKind::NotLeader,
                "too few replicas of the partition are in sync".to_owned(),
            )),
        }
    }

    pub fn check_running(&self) -> Result<(), QueueError> {
        if self.state_log.is_current() && !self.has_ended.get() { Ok(()) } else { Err(self.why_ended()) }
    }

    fn why_ended(&self) -> QueueError {
        let shard = self.state_log.shard();
        match shard.replicas().is_none() || is_deleted(shard, self.log.id().topic) {
            true => QueueError(ErrorKind::UnknownTopic, "the topic of the queue was deleted".to_owned()),
            false => ErrorKind::NotLeader.into(),
        }
    }

    /// Replaces the queue of a group by one that starts at this offset, or at the nearer end of the log.
    pub async fn reset(&self, group: &str, start: i64) -> Result<Rc<LiveQueue>, QueueError> {
        let (entry, config) = self.entry_of(group).ok_or_else(|| QueueError::unknown(group))?;
        let start = start.min(self.end_for(&config).await?).max(self.log.start_offset());
        self.check_running()?;
        if let Some(earlier) = self.queues.borrow().get(&entry.id) {
            earlier.end(QueueError(ErrorKind::NotLeader, "the queue was reset; join it again".into()));
        }

        Ok(self.begin((entry.id, group.into()), config, Restored::at(start)))
    }

    /// The topic, and how many records wait for their due time, if the partition has a schedule.
    pub fn scheduled(&self) -> Option<(String, usize)> {
        Some((self.log.topic_name().to_string(), self.scheduler.borrow().as_ref()?.waiting()))
    }

    pub fn scheduler(&self) -> Option<Rc<Scheduler>> {
        self.scheduler.borrow().clone()
    }

    pub fn all(&self) -> Vec<Rc<LiveQueue>> {
        self.queues.borrow().values().cloned().collect()
    }

    /// Runs while this node leads the partition. Returns why that has ended.
    pub async fn run(&self) -> QueueError {
        select(pin!(self.run_queues()), pin!(self.run_schedule())).await;
        let why = self.why_ended();
        self.has_ended.set(true);
        self.scheduler.take();
        self.queues.take().into_values().for_each(|queue| queue.end(why.clone()));
        self.agenda.replies.take().into_iter().for_each(|reply| reply.stored(Err(&why)));
        why
    }

    async fn run_schedule(&self) {
        let scheduler = loop {
            if let Some(scheduler) = self.scheduler.borrow().clone() {
                break scheduler;
            }
            self.schedule_added.notified().await;
        };
        let save = async || {
            self.state_log.write(Vec::from_iter(self.schedule_record())).await?;
            self.shorten().await;
            Ok(())
        };
        // Boxed, so that a partition without a schedule does not have this state.
        Box::pin(scheduler.run(self.state_log.epoch(), save)).await;
    }

    async fn run_queues(&self) {
        while self.state_log.is_current() {
            let (has_work, log_changed) = (self.agenda.has_work.notified(), self.state_log.log_changed());
            let next_tick = self.tick();
            self.hold_records();
            for id in self.agenda.with_letters.take() {
                self.queues
                    .borrow()
                    .get(&id)
                    .inspect(|queue| dead_letters::start(self.state_log.shard(), queue));
            }
            if !self.agenda.changed.borrow().is_empty() {
                self.store().await;
                continue;
            }
            let (has_work, log_changed) = (pin!(has_work), pin!(log_changed));
            match next_tick {
                Some(after) => drop(timeout(after, select(has_work, log_changed)).await),
                None => _ = select(has_work, log_changed).await,
            }
        }
    }

    /// Lets retention remove only the records that all queues of `retention.queues` have done. A queue that
    /// does not exist counts as having done nothing.
    fn hold_records(&self) {
        let start_of = |group: &String| {
            let id =
                self.state_log.shard().groups().borrow().get(group)?.queues.get(&self.log.id().topic)?.id;
            self.queues.borrow().get(&id).map(|queue| queue.stored_start.get().min(queue.machine().start()))
        };
        let first = self.log.config().retention_queues.iter().map(|group| start_of(group).unwrap_or(0)).min();
        first.inspect(|offset| self.log.hold_from(*offset));
    }

    /// Runs the timers that are due. Returns the time until the next one.
    fn tick(&self) -> Option<Duration> {
        loop {
            let (due_ms, id) = *self.agenda.timers.borrow().first()?;
            match due_ms.saturating_sub(present().monotonic_ms) {
                0 => self.queues.borrow()[&id].tick(),
                ms => return Some(Duration::from_millis(ms)),
            }
        }
    }

    /// Writes the updates of all queues as one batch, and sends the replies that wait for it.
    async fn store(&self) {
        let (mut records, mut written) = (Vec::new(), Vec::new());
        for id in self.agenda.changed.take() {
            let Some(queue) = self.queues.borrow().get(&id).cloned() else { continue };
            if let Some((ticket, update)) = queue.change(|machine, _| machine.update()) {
                records.extend(self.records_of(id, &update));
                written.push((queue, ticket, update.start));
            }
        }
        let mut replies = self.agenda.replies.take();
        while self.state_log.write(records.clone()).await.is_err() {
            let words = "the state of the queue cannot be written now, and the broker tries again; a disk may be full, or too few replicas are in sync";
            let error = QueueError(ErrorKind::Undecided, words.to_owned());
            replies.drain(..).chain(self.agenda.replies.take()).for_each(|reply| reply.stored(Err(&error)));
            if !self.state_log.is_current() {
                return;
            }
            sleep(DISK_RETRY_AFTER).await;
        }
        replies.into_iter().for_each(|reply| reply.stored(Ok(())));
        for (queue, ticket, start) in written {
            queue.stored_start.set(start);
            queue.change_and_wake(|machine, _| machine.committed(ticket));
        }
        if self.state_log.shard().store().health() == Health::DiskFull {
            // Pause on a full disk: the space reserved for outcomes lasts only a few hundred commits.
            self.hold_records();
            return sleep(DISK_RETRY_AFTER).await;
        }
        self.shorten().await;
    }

    async fn shorten(&self) {
        let state = || self.queue_records().into_iter().chain(self.schedule_record()).collect();
        self.state_log.shorten(QUEUE_LOG_BYTES, state).await;
    }

    pub fn state_log(&self) -> &StateLog {
        &self.state_log
    }

    /// The whole state of each queue.
    pub fn queue_records(&self) -> Vec<StateRecord> {
        self.queues
            .borrow()
            .values()
            .flat_map(|queue| self.records_of(queue.id, &queue.machine().snapshot()))
            .collect()
    }

    pub fn schedule_record(&self) -> Option<StateRecord> {
        Some((SCHEDULE.to_vec(), Some(self.scheduler.borrow().as_ref()?.progress(self.state_log.epoch()))))
    }

    /// The log records of an update. Until the mirror ends, a snapshot also has one for the copied start.
    fn records_of(&self, id: u64, update: &Update) -> impl Iterator<Item = StateRecord> + use<> {
        let has_copied = update.is_snapshot && self.log.config().is_imported;
        let start = has_copied.then(|| self.copied_starts.borrow().get(&id).copied()).flatten();
        let copied = start.map(|start| Update { is_snapshot: true, start, spans: Vec::new() });
        copied
            .map(|copied| self.record(id_of_copied(id), &copied))
            .into_iter()
            .chain([self.record(id, update)])
    }

    fn record(&self, id: u64, update: &Update) -> StateRecord {
        (id.to_le_bytes().to_vec(), Some(update.encode(self.state_log.epoch())))
    }
}
