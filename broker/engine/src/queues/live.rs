//! One queue in one partition, while this node leads it: the state machine, and the workers that wait for it.
//!
//! Invariant: after each change of the machine, the agenda has its update, its dead letters and its next
//! tick. Only [`LiveQueue::change`] changes it. Tested by `a_job_whose_lock_expires_goes_to_another_worker`.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::limits::{
    LEAST_WINDOW, MAX_DELAYED_RECORDS, MAX_OPEN_RECORDS, QUEUE_TICK_WITHIN_MS,
};
use ringlog_broker_base::metadata::group_config::GroupConfig;
use ringlog_queue::{Limits, Now, Order, Queue, Restored};
use ringlog_reactor::{Notify, oneshot};

use super::agenda::{Agenda, SettleSink, present};
use super::consumers::Consumers;
use super::error::QueueError;
use super::line::Line;
use super::records::Records;
use crate::ops::error::ErrorKind;

pub(super) struct LiveQueue {
    /// The id of the queue's entry in the metadata.
    pub id: u64,
    pub group: Arc<str>,
    pub records: Records,
    agenda: Rc<Agenda>,
    /// Notified when a worker may have work, or the queue has ended.
    pub changed: Notify,
    pub line: Line,
    pub workers: Cell<u32>,
    pub consumers: Consumers,
    /// Whether a task is checking for records that have expired or exceed the queue's length limit.
    pub is_shedding: Cell<bool>,
    /// The last record that the shedding task has checked, and the time at which it expires.
    pub last_expiry: Cell<Option<(i64, Option<i64>)>>,
    /// Why workers have rejected records, until their dead letters are stored. A crash loses the reasons.
    pub reasons: RefCell<BTreeMap<i64, String>>,
    /// Whether a task is storing the queue's dead letters.
    pub is_archiving: Cell<bool>,
    /// Why the dead letters cannot be stored.
    pub trouble: RefCell<String>,
    /// The start of the queue's last update that is committed.
    pub stored_start: Cell<i64>,
    machine: RefCell<Queue>,
    config: RefCell<GroupConfig>,
    /// The time of the queue's next tick in the agenda.
    timer: Cell<Option<u64>>,
    ended: RefCell<Option<Box<QueueError>>>,
}

fn limits(config: &GroupConfig, lacks_memory: bool) -> Limits {
    let window = if lacks_memory { config.window.min(LEAST_WINDOW) } else { config.window };
    Limits { window, delayed: MAX_DELAYED_RECORDS, deliveries: config.deliveries }
}

impl LiveQueue {
    /// Creates a queue with this state. Its first update goes on the agenda.
    pub fn new(
        (id, group): (u64, Arc<str>),
        config: GroupConfig,
        state: Restored,
        records: Records,
        agenda: &Rc<Agenda>,
    ) -> Rc<LiveQueue> {
        let order = match config.has_key_order {
            true if config.is_strict => Order::KeyStrict,
            true => Order::Key,
            false => Order::None,
        };
        let queue = Rc::new(LiveQueue {
            id,
            group,
            records,
            agenda: Rc::clone(agenda),
            changed: Notify::new(),
            line: Line::default(),
            workers: Cell::new(0),
            consumers: Consumers::new(),
            is_shedding: Cell::new(false),
            last_expiry: Cell::new(None),
            reasons: RefCell::default(),
            is_archiving: Cell::new(false),
            trouble: RefCell::default(),
            stored_start: Cell::new(0),
            machine: RefCell::new(Queue::new(order, limits(&config, false), state)),
            config: RefCell::new(config),
            timer: Cell::new(None),
            ended: RefCell::default(),
        });
        queue.change(|_, _| ());
        queue
    }

    pub fn machine(&self) -> Ref<'_, Queue> {
        self.machine.borrow()
    }

    pub fn config(&self) -> Ref<'_, GroupConfig> {
        self.config.borrow()
    }

    /// Applies new settings. Returns false if they need a new state machine, which reads the log again.
    pub fn configure(&self, config: &GroupConfig) -> bool {
        let reading = |config: &GroupConfig| (config.has_key_order, config.is_strict, config.reads_committed);
        let is_possible = reading(config) == reading(&self.config());
        if is_possible && *config != *self.config() {
            self.config.replace(config.clone());
            self.last_expiry.take();
            self.change_and_wake(|_, _| ());
        }
        is_possible
    }

    /// Whether the queues of this core have used up their memory.
    pub fn lacks_memory(&self) -> bool {
        self.agenda.open_on_core.get() > MAX_OPEN_RECORDS
    }

    /// The timestamp of the oldest batch that is not done.
    pub async fn oldest_ms(&self) -> Option<i64> {
        let (start, lag) = self.change(|machine, _| (machine.start(), machine.lag(self.records.end())));
        if lag == 0 { None } else { self.records.log().time_at(start).await.filter(|ms| *ms >= 0) }
    }

    /// Changes the state machine, after giving it the current limits and the start of the log.
    pub fn change<T>(&self, change: impl FnOnce(&mut Queue, Now) -> T) -> T {
        let (mut machine, now) = (self.machine.borrow_mut(), present());
        let before = machine.counts().open;
        machine.set_limits(limits(&self.config(), self.lacks_memory()));
        machine.log_starts_at(self.records.log().start_offset());
        let result = change(&mut machine, now);
        self.agenda.open_on_core.update(|all| all + machine.counts().open - before);
        if self.ended.borrow().is_some() {
            return result;
        }
        if machine.has_update() && self.agenda.changed.borrow_mut().insert(self.id) {
            self.agenda.has_work.notify_all();
        }
        let needs_task = !self.is_archiving.get() && machine.letters().next().is_some();
        if needs_task && self.agenda.with_letters.borrow_mut().insert(self.id) {
            self.agenda.has_work.notify_all();
        }
        // A timer that is too early stays, so a stream of jobs does not move it.
        let due = machine.next_tick_ms(now).map(|ms| now.monotonic_ms + ms.min(QUEUE_TICK_WITHIN_MS));
        if let Some(due) = due.filter(|due| self.timer.get().is_none_or(|set| *due < set)) {
            self.clear_timer();
            self.timer.set(Some(due));
            self.agenda.timers.borrow_mut().insert((due, self.id));
            self.agenda.has_work.notify_all();
        }
        result
    }

    /// As [`LiveQueue::change`], and wakes the workers, because they may have work afterwards.
    pub fn change_and_wake<T>(&self, change: impl FnOnce(&mut Queue, Now) -> T) -> T {
        self.changed.notify_all();
        self.change(change)
    }

    /// Notifies `sink` when all changes so far are on stable storage.
    pub fn when_stored(&self, sink: Box<dyn SettleSink>) {
        if let Err(ended) = self.check_running() {
            return sink.stored(Err(&ended));
        }
        self.agenda.replies.borrow_mut().push(sink);
        self.agenda.changed.borrow_mut().insert(self.id);
        self.agenda.has_work.notify_all();
    }

    /// Waits until all changes so far are on stable storage.
    pub async fn stored(&self) -> Result<(), QueueError> {
        let (done, stored) = oneshot::channel();
        self.when_stored(Box::new(done));
        stored.await.ok_or(ErrorKind::ShuttingDown)?
    }

    /// Runs the queue's timer, which is due.
    pub fn tick(&self) {
        self.clear_timer();
        self.change_and_wake(Queue::tick);
    }

    fn clear_timer(&self) {
        if let Some(set) = self.timer.take() {
            self.agenda.timers.borrow_mut().remove(&(set, self.id));
        }
    }

    /// Ends the queue's workers. The queue stores nothing after this.
    pub fn end(&self, why: QueueError) {
        self.clear_timer();
        self.ended.replace(Some(Box::new(why)));
        self.changed.notify_all();
    }

    /// # Errors
    /// Why the queue has ended.
    pub fn check_running(&self) -> Result<(), QueueError> {
        self.ended.borrow().as_deref().cloned().map_or(Ok(()), Err)
    }
}

impl Drop for LiveQueue {
    fn drop(&mut self) {
        self.agenda.open_on_core.update(|all| all - self.machine.get_mut().counts().open);
    }
}
