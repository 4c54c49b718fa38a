//! The copy of the scheduled records of one partition, for as long as this node leads it.
//!
//! The schedule log is copied with its offsets, so the progress of the source is valid here too. Nothing is
//! delivered here until the mirror ends.
//!
//! Invariant: a progress of the source counts here only when each record that it has moved is committed here,
//! at its new place. Until then, the record still waits here. Tested by
//! `a_scheduled_record_is_not_skipped_if_the_source_is_lost_before_its_delivery_is_copied`.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_control::inside::ByBroker;
use ringlog_broker_engine::ops::import::Importer;
use ringlog_broker_engine::ops::owners::led;
use ringlog_broker_engine::queues::registry::Queues;
use ringlog_broker_engine::queues::scheduler::Scheduler;
use ringlog_kafka::schedules::SourceSchedule;
use ringlog_protocol::batch::BatchHeader;
use ringlog_queue::Progress;
use ringlog_reactor::Instant;
use ringlog_reactor::marks::{mutant, reached};

use super::copy::{Copy, Fetched, SourceLeader};
use super::progress::PartitionProgress;

/// A special offset: this node has no schedule log, and only asks whether the source has one.
pub const WITHOUT_LOG: i64 = i64::MAX;

/// The copy of the scheduled records of one partition.
pub struct ScheduleCopy {
    pub records: Rc<Copy>,
    /// The copy of the schedule log, as soon as this node has that log.
    log: RefCell<Option<Rc<Copy>>>,
    /// The progress that waits for its records. A newer progress does not replace it, or a copy that always
    /// has a lag would never apply any.
    pending: RefCell<Option<Pending>>,
    /// Whether the source's last answer had no schedule, or had the same progress that applies here.
    is_like_source: Cell<bool>,
    error: RefCell<String>,
}

struct Pending {
    progress: Progress,
    /// The start of the schedule log at the source.
    start: i64,
    /// The ends of the source's log of records and of its schedule log, as in [`SourceSchedule`].
    ends: (i64, i64),
}

impl ScheduleCopy {
    pub fn new(records: Copy) -> ScheduleCopy {
        ScheduleCopy {
            records: Rc::new(records),
            log: Default::default(),
            pending: Default::default(),
            is_like_source: Default::default(),
            error: Default::default(),
        }
    }

    /// The copy of the schedule log, if this node has that log.
    pub fn log(&self) -> Option<Rc<Copy>> {
        let Importer { shard, log: records, .. } = &self.records.importer;
        let log = led(ByBroker, shard, records.id().schedule_log()).ok()?;
        let mut known = self.log.borrow_mut();
        known.take_if(|known| !known.importer.is_for(&log));
        let new = || Rc::new(Copy::new(Importer::new(shard, log), Arc::clone(&self.records.topic)));
        Some(Rc::clone(known.get_or_insert_with(new)))
    }

    fn scheduler(&self) -> Option<Rc<Scheduler>> {
        let Importer { shard, log, .. } = &self.records.importer;
        shard.service::<Queues>()?.scheduler(ByBroker, log.id())
    }

    /// The offset to ask this leader for. `None`: no request is due now.
    pub async fn wanted(&self, leader: SourceLeader) -> Option<i64> {
        let Some(log) = self.log() else { return Some(WITHOUT_LOG) };
        log.set_leader(leader);
        log.wanted().await.filter(|_| !log.progress().is_stopped)
    }

    /// Notes that the source has no scheduled records for this partition.
    pub fn note_none(&self) {
        self.error.take();
        self.is_like_source.set(true);
    }

    /// Notes that the source has a schedule that cannot be copied now.
    pub fn note_error(&self, why: &str) {
        self.error.replace(why.to_owned());
        self.is_like_source.set(false);
    }

    /// Appends the new batches, and applies a progress once its records are here. `is_wanted` is called
    /// before each step.
    pub async fn take(
        &self,
        log: &Copy,
        asked_at: Instant,
        SourceSchedule { range, ends, progress, batches }: SourceSchedule,
        is_wanted: &dyn Fn() -> bool,
    ) {
        let Ok((progress, _)) = Progress::decode(&progress) else {
            return self.note_error("this release cannot read their state; upgrade this cluster");
        };
        self.note_error("");
        // The start can be inside of a batch, and a reply that is full has no batch.
        let first = BatchHeader::parse(&batches).ok().map(|first| first.base_offset);
        if let Some(first) = first.or((range.0 == range.1).then_some(range.0)) {
            log.skip_removed(first.min(range.0), is_wanted).await;
        }
        log.take(Fetched { from: log.importer.log.log_end(), asked_at, batches, range }, is_wanted).await;
        let Some(scheduler) = self.scheduler().filter(|_| is_wanted()) else { return };
        let is_copied = |one: &mut Pending| {
            log.has_up_to(one.ends.1)
                && (self.records.has_up_to(one.ends.0) || mutant("progress-before-its-records"))
        };
        let mut newest = Pending { progress, start: range.0, ends };
        let mut pending = self.pending.borrow_mut();
        if is_copied(&mut newest) {
            *pending = None;
            self.is_like_source.set(true);
            return scheduler.copy(newest.progress, newest.start);
        }
        reached("progress of a schedule waits for its records");
        if let Some(earlier) = pending.take_if(is_copied) {
            scheduler.copy(earlier.progress, earlier.start);
        }
        // A new leader of the source may have cut records that were not committed.
        pending.take_if(|earlier| earlier.ends.0 > ends.0 || earlier.ends.1 > ends.1);
        pending.get_or_insert(newest);
    }

    /// The progress of the partition, with that of its scheduled records.
    pub fn progress(&self) -> PartitionProgress {
        let mut all = self.records.progress();
        let log = self.log().map(|log| log.progress());
        let is_saved = self.scheduler().is_none_or(|scheduler| scheduler.has_saved_copy());
        // A log that the source does not have is never fetched, and never becomes quiet.
        let is_quiet = log.as_ref().is_none_or(|log| log.is_quiet || log.source_end.is_none());
        all.lacks_scheduled = !(self.is_like_source.get() && is_saved && is_quiet);
        all.is_committed &= log.as_ref().is_none_or(|log| log.is_committed);
        all.is_stopped |= log.as_ref().is_some_and(|log| log.is_stopped);
        let mut errors = log.map(|log| log.error).into_iter().chain([self.error.borrow().clone()]);
        if let Some(why) = errors.find(|why| !why.is_empty() && all.error.is_empty()) {
            all.error = format!("its scheduled records are not copied: {why}");
        }
        all
    }
}
