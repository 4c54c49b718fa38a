//! The coordinators of a core, each with the state that one log has.
//!
//! The name of a group or of a transaction decides the partition of its log. The core that owns this
//! partition, on the node that leads it, is its coordinator.
//!
//! Invariant: a coordinator knows everything that the log has before it answers. After a change of the
//! leader, the log is read again.
//! Tested by `groups_are_the_same_after_a_crash` and `a_group_outlives_its_coordinators`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlog_broker_base::metadata::topic::NewTopic;
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::ByBroker;
use ringlog_kafka::shape::MAX_STRING_BYTES;
use ringlog_reactor::{boxed, sleep, spawn};
use ringlog_storage::PartitionId;

use crate::coordinators::state_machine::Coordinator;
use crate::ops::access::Allowed;
use crate::ops::error::ErrorKind;
use crate::ops::owners::{led, log_of, logs_on};
use crate::ops::permissions::Action;
use crate::ops::state_log::StateLog;
use crate::ops::topics;
use crate::shard::state::Shard;

/// How often coordinators run their periodic work.
const TICK: Duration = Duration::from_millis(100);
/// How often [`Coordinators::start_all`] looks for logs that this node has begun to lead.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The coordinators of a core, each with the state that one log has.
pub struct Coordinators<T> {
    shard: Rc<Shard>,
    /// The size at which [`StateLog::shorten`] writes a snapshot.
    log_bytes: usize,
    by_log: RefCell<BTreeMap<PartitionId, Rc<Started<T>>>>,
    /// Spawns [`run`]. With a direct call, each crate that asks a coordinator would compile all of its work.
    start: fn(Weak<Started<T>>, usize),
}

struct Started<T> {
    coordinator: Rc<T>,
    /// The result of reading the log. `None`: it is being read.
    loaded: Cell<Option<Result<(), ErrorKind>>>,
    /// The coordinator has stopped, and does no more periodic work.
    has_ended: Cell<bool>,
}

impl<T: Coordinator> Coordinators<T> {
    /// The coordinators of a core. Each reads its log when the first client asks, or in
    /// [`Coordinators::start_all`].
    pub fn new(shard: &Rc<Shard>, log_bytes: usize) -> Rc<Coordinators<T>> {
        let start = |started, log_bytes| spawn(run(started, log_bytes)).detach();
        Rc::new(Coordinators { shard: Rc::clone(shard), log_bytes, by_log: RefCell::default(), start })
    }

    /// The shard of this core.
    pub fn shard(&self) -> &Rc<Shard> {
        &self.shard
    }

    /// Whether a partition has a log of such coordinators.
    pub fn has(&self, id: PartitionId) -> bool {
        self.shard.topics().borrow().get(T::TOPIC).is_some_and(|topic| topic.id == id.topic)
    }

    /// The coordinator of this name.
    ///
    /// # Errors
    /// If the name is invalid, the coordinator is elsewhere, or the log cannot be read now.
    pub async fn of(&self, name: &str) -> Result<Rc<T>, ErrorKind> {
        if !is_valid(name) {
            return Err(T::UNNAMED);
        }
        self.at(log_of(&self.shard, T::TOPIC, name)?.1).await
    }

    /// The coordinator of this name, if it is on this core and has read its log.
    pub fn ready(&self, name: &str) -> Option<Rc<T>> {
        let (_, id) = log_of(&self.shard, T::TOPIC, name).ok().filter(|_| is_valid(name))?;
        let started = self.by_log.borrow().get(&id).cloned()?;
        let is_ready = !started.has_ended.get() && started.loaded.get() == Some(Ok(()));
        (is_ready && started.coordinator.log().is_current()).then(|| Rc::clone(&started.coordinator))
    }

    /// The coordinator with this log.
    ///
    /// # Errors
    /// As [`Coordinators::of`].
    pub async fn at(&self, id: PartitionId) -> Result<Rc<T>, ErrorKind> {
        let log = led(ByBroker, &self.shard, id).map_err(|_| ErrorKind::NotCoordinator)?;
        let known = self.by_log.borrow().get(&id).cloned();
        let is_good = |known: &Rc<Started<T>>| {
            !known.has_ended.get()
                && known.coordinator.log().epoch() == log.leader_epoch()
                && !matches!(known.loaded.get(), Some(Err(_)))
        };
        let started = match known.filter(is_good) {
            Some(known) => known,
            None => {
                let coordinator = Rc::new(T::new(StateLog::new(&self.shard, log)));
                let new =
                    Rc::new(Started { coordinator, loaded: Cell::new(None), has_ended: Cell::new(false) });
                (self.start)(Rc::downgrade(&new), self.log_bytes);
                let earlier = self.by_log.borrow_mut().insert(id, Rc::clone(&new));
                // Requests that wait at the earlier coordinator get an error, and clients send them again.
                if let Some(earlier) = earlier {
                    earlier.coordinator.end();
                }
                new
            }
        };
        loop {
            let changed = started.coordinator.log().changed();
            if let Some(loaded) = started.loaded.get() {
                // Another coordinator may have replaced and ended this one meanwhile.
                if !started.coordinator.log().is_current() {
                    return Err(ErrorKind::NotCoordinator);
                }
                return loaded.map(|()| Rc::clone(&started.coordinator));
            }
            changed.await;
        }
    }

    /// Runs forever, and starts the coordinators that no client has asked for. They may have periodic work.
    pub async fn start_all(&self) {
        loop {
            for id in logs_on(&self.shard, T::TOPIC) {
                // If its log cannot be read now, this tries it again.
                let _ = self.at(id).await;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// All coordinators of this core.
    ///
    /// # Errors
    /// As [`Coordinators::of`].
    pub(crate) async fn all(&self) -> Result<Vec<Rc<T>>, ErrorKind> {
        let mut all = Vec::new();
        for id in logs_on(&self.shard, T::TOPIC) {
            all.push(self.at(id).await?);
        }
        Ok(all)
    }
}

/// Whether a name is valid. The logs store Kafka's strings, so a longer name could not be read back.
pub(crate) fn is_valid(name: &str) -> bool {
    (1..=MAX_STRING_BYTES).contains(&name.len())
}

/// Lets the coordinator of this name do some work, on its core.
///
/// # Errors
/// The errors of the work, and of [`Coordinators::of`].
pub async fn ask<
    T: Coordinator,
    A: Action,
    R: Send + 'static,
    F: Future<Output = Result<R, ErrorKind>> + 'static,
>(
    shard: &Shard,
    name: Allowed<A, &str>,
    work: impl FnOnce(Rc<T>, Allowed<A, String>) -> F + Send + 'static,
) -> Result<R, ErrorKind> {
    // If no core has the log, this core returns the error.
    let core = log_of(shard, T::TOPIC, *name).map_or(shard.index(), |(core, _)| core);
    let name = name.owned();
    let work = async move |all: Rc<Coordinators<T>>| work(all.of(&name).await?, name).await;
    shard.cores().call(core, work).await.unwrap_or(Err(ErrorKind::NotCoordinator))
}

/// Creates the topic with the logs of coordinators, if this is the first client that needs it.
#[boxed]
pub async fn create_logs(shard: &Shard, topic: &'static str) {
    if shard.topics().borrow().get(topic).is_some() {
        return;
    }
    match topics::create_anywhere(shard, NewTopic::internal(topic)).await {
        Ok(()) | Err(TopicError::Exists(_)) => {}
        Err(error) => tracing::warn!(%error, topic, "the topic for coordinators could not be created"),
    }
}

/// Reads the log, and then runs the coordinator's periodic work while this node leads the log.
async fn run<T: Coordinator>(started: Weak<Started<T>>, log_bytes: usize) {
    let Some(this) = started.upgrade() else { return };
    let loaded = this.coordinator.log().read(|record| this.coordinator.restore(record)).await;
    this.loaded.set(Some(loaded));
    this.coordinator.log().notify();
    drop(this);
    if loaded.is_err() {
        // The next request lets another coordinator read the log. This one must write nothing.
        return;
    }
    loop {
        sleep(TICK).await;
        match started.upgrade() {
            Some(this) if this.coordinator.log().is_current() => {
                this.coordinator.tick().await;
                this.coordinator.log().shorten(log_bytes, || this.coordinator.state()).await;
            }
            Some(this) => {
                // This node may lead the log again, in the same epoch.
                this.has_ended.set(true);
                return this.coordinator.end();
            }
            None => return,
        }
    }
}
