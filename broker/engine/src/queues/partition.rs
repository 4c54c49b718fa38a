//! The queues of one partition, and the task that writes their state log and keeps their time.
//!
//! Invariants:
//! - A reply waits for a write that began after its outcome. A write that has failed is repeated before any
//!   later one, so the log has no gap.
//! - A queue begins only when the whole state log was read. State with an unknown id is dropped.
//!
//! Tested by `acknowledged_jobs_stay_done_after_crashes` and
//! `a_queue_that_is_deleted_and_created_again_begins_again`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select;
use ringlog_broker_base::limits::{DISK_RETRY_AFTER, QUEUE_LOG_BYTES};
use ringlog_broker_base::metadata::group::{QueueEntry, QueueStart};
use ringlog_broker_base::metadata::group_config::GroupConfig;
use ringlog_protocol::batch::Record;
use ringlog_queue::{Restored, Unreadable, Update};

use ringlog_reactor::{sleep, spawn, timeout};
use ringlog_storage::{EpochStart, Partition, PartitionId};

use super::agenda::{Agenda, present};
use super::dead_letters;
use super::error::QueueError;
use super::live::LiveQueue;
use super::records::Records;
use super::scanning::catch_up;
use crate::ops::error::ErrorKind;
use crate::ops::offsets::first_record_since;
use crate::ops::owners::led;
use crate::ops::partitions::readable_end;
use crate::ops::state_log::{StateLog, StateRecord};
use crate::shard::state::Shard;

pub(super) struct PartitionQueues {
    log: Rc<Partition>,
    state_log: StateLog,
    /// By their ids.
    queues: RefCell<BTreeMap<u64, Rc<LiveQueue>>>,
    agenda: Rc<Agenda>,
}

impl PartitionQueues {
    /// Reads the state log, and goes on with the queues that it has.
    pub async fn load(shard: &Rc<Shard>, id: PartitionId) -> Result<PartitionQueues, QueueError> {
        let (log, of_state) = (led(shard, id)?, led(shard, id.state_log())?);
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
        let mut states = read_states(&state_log, &log).await?.map_err(|why| failed(why.to_string()))?;
        let all = PartitionQueues { log, state_log, queues: RefCell::default(), agenda: Rc::default() };
        let groups = Vec::from_iter(shard.groups().borrow().on_topic(id.topic).cloned());
        for group in groups {
            let (entry, config) = all.entry_of(&group).expect("the table has just named it");
            if let Some(state) = states.remove(&entry.id) {
                all.begin((entry.id, group), config, state);
            }
        }
        Ok(all)
    }

    fn entry_of(&self, group: &str) -> Option<(QueueEntry, GroupConfig)> {
        let groups = self.state_log.shard().groups().borrow();
        let group = groups.get(group)?;
        Some((*group.queues.get(&self.log.id().topic)?, GroupConfig::of(group)))
    }

    fn begin(&self, (id, group): (u64, Arc<str>), config: GroupConfig, state: Restored) -> Rc<LiveQueue> {
        let records = Records::new(&self.log, &config);
        let queue = LiveQueue::new((id, group), config, state, records, &self.agenda);
        self.queues.borrow_mut().insert(id, Rc::clone(&queue));
        if queue.machine().has_unread_states() {
            spawn(catch_up(Rc::clone(&queue))).detach();
        }
        queue
    }

    /// The queue of a group, with the settings that the metadata has now. A new one begins.
    pub async fn queue(&self, group: &str) -> Result<Rc<LiveQueue>, QueueError> {
        let mut found_start = None;
        loop {
            let (entry, config) = self.entry_of(group).ok_or_else(|| QueueError::unknown(group))?;
            let known = self.queues.borrow().get(&entry.id).cloned();
            let state = match (known, found_start) {
                (Some(queue), _) if queue.configure(&config) => return Ok(queue),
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
        let end = readable_end(&self.log, config.reads_committed);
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

    /// Replaces the queue of a group by one that starts at this offset, or at the nearer end of the log.
    pub fn reset(&self, group: &str, start: i64) -> Result<Rc<LiveQueue>, QueueError> {
        let (entry, config) = self.entry_of(group).ok_or_else(|| QueueError::unknown(group))?;
        if let Some(earlier) = self.queues.borrow().get(&entry.id) {
            earlier.end(QueueError(ErrorKind::NotLeader, "the queue was reset; join it again".into()));
        }
        let start = start.min(readable_end(&self.log, config.reads_committed)).max(self.log.start_offset());
        Ok(self.begin((entry.id, group.into()), config, Restored::at(start)))
    }

    /// Ends a queue that was deleted.
    pub fn remove(&self, id: u64) {
        if let Some(queue) = self.queues.borrow_mut().remove(&id) {
            queue.end(QueueError::unknown(&queue.group));
        }
    }

    pub fn all(&self) -> Vec<Rc<LiveQueue>> {
        self.queues.borrow().values().cloned().collect()
    }

    /// Runs until the topic is deleted.
    pub async fn run(&self) {
        while self.state_log.is_current() {
            let (has_work, log_changed) = (self.agenda.has_work.notified(), self.state_log.log_changed());
            let next_tick = self.tick();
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
        let deleted = QueueError(ErrorKind::UnknownTopic, "the topic of the queue was deleted".to_owned());
        self.queues.take().into_values().for_each(|queue| queue.end(deleted.clone()));
        self.agenda.replies.take().into_iter().for_each(|reply| reply.stored(Err(&deleted)));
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
                records.push(self.record(id, &update));
                written.push((queue, ticket));
            }
        }
        let mut replies = self.agenda.replies.take();
        while self.state_log.write(records.clone()).await.is_err() {
            let words =
                "the broker cannot write the state of the queue now, and tries again; its disk may be full";
            let error = QueueError(ErrorKind::Undecided, words.to_owned());
            replies.drain(..).chain(self.agenda.replies.take()).for_each(|reply| reply.stored(Err(&error)));
            if !self.state_log.is_current() {
                return;
            }
            sleep(DISK_RETRY_AFTER).await;
        }
        replies.into_iter().for_each(|reply| reply.stored(Ok(())));
        for (queue, ticket) in written {
            queue.change_and_wake(|machine, _| machine.committed(ticket));
        }
        let snapshot = |queue: &Rc<LiveQueue>| self.record(queue.id, &queue.machine().snapshot());
        self.state_log
            .shorten(QUEUE_LOG_BYTES, || self.queues.borrow().values().map(snapshot).collect())
            .await;
    }

    fn record(&self, id: u64, update: &Update) -> StateRecord {
        (id.to_le_bytes().to_vec(), Some(update.encode(self.state_log.epoch())))
    }
}

/// The state of each queue in a state log, by its id.
async fn read_states(
    state_log: &StateLog,
    log: &Partition,
) -> Result<Result<BTreeMap<u64, Restored>, Unreadable>, ErrorKind> {
    let (epochs, log_end) = (log.epochs(), log.log_end());
    let (mut states, mut result) = (BTreeMap::new(), Ok(()));
    let mut apply = |key: &[u8], value: &[u8]| {
        let (update, epoch) = Update::decode(value)?;
        let id = u64::from_le_bytes(key.try_into().map_err(|_| Unreadable::Malformed)?);

        states.entry(id).or_insert_with(|| Restored::at(0)).apply(&update, end_of(epoch, &epochs, log_end));
        Ok(())
    };
    let see = |record: &Record<'_>| {
        result =
            result.and_then(|()| apply(record.key.unwrap_or_default(), record.value.unwrap_or_default()));
        true
    };
    state_log.read(see).await?;
    Ok(result.map(|()| states))
}

/// The offset up to which the log has the records that it had in an epoch. With `ack=memory`, a crash can
/// take records that are done, and others then get their offsets.
fn end_of(epoch: i32, epochs: &[EpochStart], log_end: i64) -> i64 {
    epochs.iter().find(|start| start.leader_epoch > epoch).map_or(log_end, |later| later.first_offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_epoch_ends_where_a_later_one_begins_also_if_it_has_no_records() {
        let epochs =
            [(2, 0), (5, 40)].map(|(leader_epoch, first_offset)| EpochStart { leader_epoch, first_offset });
        assert_eq!([1, 2, 3, 5, 6].map(|epoch| end_of(epoch, &epochs, 90)), [0, 40, 40, 90, 90]);
    }
}
