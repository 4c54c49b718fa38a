//! The state that a producer's application threads share with the driver: the batches being filled, and the
//! byte budget.
//!
//! Invariants:
//! - `used_bytes` is the sum of the charges of all batches that are not complete. It exceeds the budget only
//!   if a single record is larger than the whole budget, and then that record is alone.
//! - Senders are admitted in the order in which they began to wait.
//! - A partition with new batches that the driver has not seen is in `dirty`, and the doorbell has been rung
//!   for it (`rung`).
//! - A record without key and partition goes to a partition that accepts records, if there is one.
//! - The lock is held while one record is added or one batch is taken, never for compression or checksums.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use ringlog_protocol::Ack;
use ringlog_protocol::batch::{BatchBuilder, Compression, Header};
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_protocol::partitioner::partition_for_key;

use super::budget::{Admission, Admitted, SharedBudget, Waiting};
use super::delivery::{Delivery, Outcome};
use super::failures::{FailedBatch, Failures};
use super::identity::Identity;
use super::in_order::InOrder;
use super::topic_rules::{BatchLimits, TopicRules};
use crate::block_on::Polled;
use crate::driver::doorbell::Shared;
use crate::error::{DeliveryError, SendError};
use crate::limits::{LEAST_BATCH_BYTES, MODEST_BATCH_BYTES, SENT_AT_ONCE_BYTES};
use crate::platform::Instant;
use crate::record::Record;
use crate::statistics::Counters;

/// The settings of a producer.
#[derive(Clone, Debug)]
pub(crate) struct ProducerSettings {
    pub ack: Ack,
    pub linger: Duration,
    pub batch_bytes: usize,
    pub compression: Compression,
    pub buffer_bytes: usize,
    pub delivery_timeout: Duration,
    pub max_in_flight: usize,
    pub stop_on_failure: bool,
    /// Whether the records go to the schedule logs.
    pub is_scheduled: bool,
    pub identity: Identity,
    pub failures: Arc<Failures>,
    pub rules: Option<TopicRules>,
    /// A budget that several topics share. If it is set, `buffer_bytes` limits them together.
    pub budget: Option<Arc<SharedBudget>>,
    pub polled: Option<Polled>,
}

/// The state of one producer.
#[derive(Debug)]
pub(crate) struct Accumulator {
    pub topic: Arc<str>,
    /// The topic's id; a topic created later with the same name has another one.
    pub topic_id: u64,
    pub settings: ProducerSettings,
    /// The largest batch that the broker accepts for this topic, compressed as it is sent. It never
    /// decreases: if the topic's limit is lowered, the broker refuses the waiting batches, and they are split
    /// then.
    max_batch_bytes: AtomicUsize,
    counters: Counters,
    is_outdated: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    partitions: Vec<Queue>,
    dirty: Vec<u32>,
    rung: bool,
    /// The largest batch of several records: the setting, or less if the topic's limit was lowered.
    batch_bytes: usize,
    /// Upper limit of `usual_bytes`, so that one large record does not make all later batches start large,
    /// and many partitions do not reserve much more than the budget.
    most_usual_bytes: usize,
    /// The partition for records without a key, until its open batch is closed.
    sticky: u32,
    used_bytes: usize,
    /// Number of records admitted so far.
    admitted: u64,
    waiting: Waiting,
    /// Which batches are complete, by sequence number.
    progress: InOrder,
    /// Batches with a lower sequence number do not linger.
    flush_before: u64,
    flushing: Vec<Flushing>,
    last_flush: u64,
    closing: bool,
    orphaned: bool,
}

/// A `flush` that waits until every batch before `mark` is complete.
#[derive(Debug)]
struct Flushing {
    id: u64,
    mark: u64,
    waker: Waker,
}

#[derive(Debug, Default)]
struct Queue {
    full: VecDeque<Filling>,
    open: Option<Filling>,
    in_dirty: bool,
    /// The records of the open batch break the topic's rules.
    breaks_rules: bool,
    /// The partition refuses records; records that may go to any partition go to another one.
    refusing: bool,
    /// The partition was opened once, so the value of `refusing` is known.
    known: bool,
    /// The number of the last record that was admitted to this partition.
    last_admitted: u64,
    /// The sequence number of the next record, if the producer has a name.
    next_sequence: i32,
    /// The size of the last batch. The next one starts with that much memory, so that it rarely grows while
    /// the lock is held.
    usual_bytes: usize,
}

#[derive(Debug)]
struct Filling {
    sequence: u64,
    builder: BatchBuilder,
    outcome: Arc<Outcome>,
    opened_at: Instant,
    /// Holds a record with a key or a partition, so the batch cannot move to another partition.
    bound: bool,
    /// The offset that the batch's first record must get.
    at_offset: Option<i64>,
    /// The number of the batch's first record.
    first_admitted: u64,
}

/// A batch that the driver has taken. If it is dropped without `complete`, its deliveries fail.
#[derive(Debug)]
pub(crate) struct Batch {
    owner: Arc<Accumulator>,
    sequence: u64,
    outcome: Arc<Outcome>,
    charge: usize,
    /// How many records the batch has.
    pub records: u32,
    /// When the first record of the batch was admitted.
    pub opened_at: Instant,
    /// The offset that the batch's first record must get.
    pub at_offset: Option<i64>,
    /// The records, until the batch is encoded.
    pub builder: BatchBuilder,
    /// True as soon as the batch may have been sent.
    pub sent: bool,
    completed: bool,
    /// For a part of a split batch: how many parts are not complete. The last one frees the budget.
    parts_left: Option<Arc<AtomicUsize>>,
}

/// The next batch of a partition.
#[derive(Debug)]
pub(crate) enum Take {
    Batch(Box<Batch>),
    /// The open batch lingers until this time.
    NotBefore(Instant),
    Nothing,
}

/// The last application endpoint was dropped: closes the producer, and the driver removes it.
impl Shared for Accumulator {
    fn release(&self) -> bool {
        self.lock().orphaned = true;
        self.close()
    }
}

impl Accumulator {
    pub fn new(
        topic: Arc<str>,
        topic_id: u64,
        partitions: u32,
        settings: ProducerSettings,
        limits: BatchLimits,
        sticky: u32,
        counters: Counters,
    ) -> Arc<Self> {
        let batch_bytes = settings.batch_bytes.min(limits.before(settings.compression));
        let state = State {
            partitions: (0..partitions)
                .map(|partition| {
                    let first = settings.identity.first_stamp(partition);
                    Queue { next_sequence: first.map_or(0, |stamp| stamp.sequence), ..Queue::default() }
                })
                .collect(),
            dirty: Vec::new(),
            rung: false,
            batch_bytes,
            most_usual_bytes: batch_bytes
                .min((settings.buffer_bytes / partitions.max(1) as usize).max(MODEST_BATCH_BYTES)),
            sticky: sticky % partitions.max(1),
            used_bytes: 0,
            admitted: 0,
            waiting: Waiting::default(),
            progress: InOrder::default(),
            flush_before: 0,
            flushing: Vec::new(),
            last_flush: 0,
            closing: false,
            orphaned: false,
        };
        Arc::new(Self {
            topic,
            topic_id,
            settings,
            max_batch_bytes: AtomicUsize::new(limits.sent),
            counters,
            is_outdated: AtomicBool::new(false),
            state: Mutex::new(state),
        })
    }

    /// How many partitions the topic has.
    pub fn partitions(&self) -> u32 {
        self.lock().partitions.len() as u32
    }

    /// Adds the state for the topic's new partitions.
    pub fn grow(&self, partitions: u32) {
        let mut state = self.lock();
        let count = state.partitions.len().max(partitions as usize);
        state.partitions.resize_with(count, Queue::default);
    }

    pub fn max_batch_bytes(&self) -> usize {
        self.max_batch_bytes.load(Ordering::Relaxed)
    }

    /// Applies the topic's current limits for batches.
    pub fn limit_batches(&self, limits: BatchLimits) {
        self.max_batch_bytes.fetch_max(limits.sent, Ordering::Relaxed);
        self.lock().batch_bytes = self.settings.batch_bytes.min(limits.before(self.settings.compression));
    }

    /// The broker has refused a batch of `refused_bytes` before compression. Returns the size of its parts.
    /// Later batches are as small, until the topic's limit is looked up again.
    pub fn shrink_batches(&self, refused_bytes: usize) -> usize {
        let (mut state, half) = (self.lock(), refused_bytes / 2);
        state.batch_bytes = state.batch_bytes.min(half.clamp(LEAST_BATCH_BYTES, MODEST_BATCH_BYTES));
        state.batch_bytes.min(half)
    }

    /// Whether the client's only batch is a small one of this producer. With others in flight, more records
    /// will probably follow, and can share a system call.
    pub fn is_worth_sending_at_once(&self) -> bool {
        self.counters.unfinished_batches.load(Ordering::Relaxed) == 1
            && self.settings.compression == Compression::None
            && (1..=SENT_AT_ONCE_BYTES).contains(&self.lock().used_bytes)
    }

    /// Admits a record if there is room and no other sender waits.
    pub fn try_admit(&self, record: Record) -> Admission {
        let mut state = self.lock();
        if !state.waiting.is_first(None) {
            return Admission::Full(record);
        }
        self.admit(&mut state, record)
    }

    /// Admits a record when it is the caller's turn. `ticket` is the caller's place in the queue; a caller
    /// that stops waiting must return it with `cancel_wait`. The flag says whether to ring the doorbell.
    pub fn poll_admit(
        &self,
        waiting: &mut Option<Record>,
        ticket: &mut Option<u64>,
        context: &mut Context<'_>,
    ) -> Poll<Admitted> {
        let mut state = self.lock();
        if state.closing || state.waiting.is_first(*ticket) {
            let record = waiting.take().expect("a send is not polled after its end");
            match self.admit(&mut state, record) {
                Admission::Full(record) => *waiting = Some(record),
                Admission::Admitted { delivery, ring } => {
                    state.waiting.leave(ticket.take());
                    return Poll::Ready(Ok((delivery, ring)));
                }
                Admission::Refused(error) => {
                    state.waiting.leave(ticket.take());
                    return Poll::Ready(Err(error));
                }
            }
        }
        state.waiting.enter(ticket, context.waker());
        Poll::Pending
    }

    /// Admits a record if it fits beside the `used_bytes` of a shared budget, and adds its bytes to them.
    pub fn admit_within(&self, used_bytes: &mut usize, record: Record) -> Admission {
        let mut state = self.lock();
        let of_others = *used_bytes - state.used_bytes;
        state.used_bytes += of_others;
        let admission = self.admit(&mut state, record);
        *used_bytes = state.used_bytes;
        state.used_bytes -= of_others;
        admission
    }

    /// Whether a batch has failed because the topic was deleted and created again.
    pub fn is_outdated(&self) -> bool {
        self.is_outdated.load(Ordering::Relaxed)
    }

    /// Removes a caller from the queue.
    pub fn cancel_wait(&self, ticket: u64) {
        self.lock().waiting.leave(Some(ticket));
    }

    fn admit(&self, state: &mut State, record: Record) -> Admission {
        if state.closing {
            return Admission::Refused(SendError::Closed);
        }
        let partition = match state.partition_of(&record) {
            Ok(partition) => partition,
            Err(error) => return Admission::Refused(error),
        };
        let timestamp_ms = record.timestamp_ms.unwrap_or_else(crate::platform::wall_clock_ms);
        if let Some(rules) = &self.settings.rules {
            state.separate(partition, rules.are_broken_by(&record));
        }
        let open = state.partitions[partition as usize].open.as_ref();
        let growth = open.filter(|open| open.takes(record.wanted_offset())).and_then(|open| {
            let joined_bytes = measure(&open.builder, timestamp_ms, &record);
            (joined_bytes <= state.batch_bytes).then(|| joined_bytes - open.builder.len())
        });
        // A batch of several records is within `batch_bytes` before compression. A single large record may be
        // within the limit only after compression.
        let alone_limit = match self.settings.compression {
            Compression::None => self.max_batch_bytes(),
            _ => self.max_batch_bytes().max(MAX_BATCH_BYTES),
        };
        let alone = BatchBuilder::new(alone_limit);
        let needed = growth.unwrap_or_else(|| measure(&alone, timestamp_ms, &record));
        // A record that joins a batch keeps it within `batch_bytes`, which is not more than this limit.
        if growth.is_none() && needed > alone_limit {
            return Admission::Refused(SendError::TooLarge { bytes: needed, limit: alone_limit });
        }
        if state.used_bytes > 0 && state.used_bytes + needed > self.settings.buffer_bytes {
            return Admission::Full(record);
        }
        state.used_bytes += needed;
        state.admitted += 1;
        state.partitions[partition as usize].last_admitted = state.admitted;
        if growth.is_none() {
            state.close_open(partition);
            let room = state.partitions[partition as usize].usual_bytes;
            state.open_new(
                partition,
                alone.with_room(room),
                record.wanted_offset(),
                self.settings.polled.clone(),
            );
            self.counters.unfinished_batches.fetch_add(1, Ordering::Relaxed);
        }
        let queue = &mut state.partitions[partition as usize];
        queue.next_sequence = queue.next_sequence.wrapping_add(1) & i32::MAX;
        let open = queue.open.as_mut().expect("a batch was just opened");
        open.bound |= record.key.is_some() || record.partition.is_some() || record.wanted_offset().is_some();
        open.bound |= !matches!(self.settings.identity, Identity::New);
        let index = push(&mut open.builder, timestamp_ms, &record);
        let delivery = Delivery::new(Arc::clone(&open.outcome), index);
        Admission::Admitted { delivery, ring: state.must_ring() }
    }

    /// Moves the changed partitions into `dirty`, which is empty. The next change rings the doorbell again.
    pub fn take_dirty(&self, dirty: &mut Vec<u32>) {
        let mut state = self.lock();
        state.rung = false;
        std::mem::swap(&mut state.dirty, dirty);
        for partition in &*dirty {
            state.partitions[*partition as usize].in_dirty = false;
        }
    }

    /// Takes the next batch of a partition, if one may be sent now.
    pub fn take(self: &Arc<Self>, partition: u32, now: Instant) -> Take {
        let mut state = self.lock();
        let in_a_hurry = state.closing || self.settings.linger.is_zero();
        let flush_before = state.flush_before;
        let queue = &mut state.partitions[partition as usize];
        let full = queue.full.pop_front();
        if let (None, Some(open)) = (&full, &queue.open) {
            let ready_at = open.opened_at + self.settings.linger;
            if !in_a_hurry && open.sequence >= flush_before && now < ready_at {
                return Take::NotBefore(ready_at);
            }
        }
        match full.or_else(|| state.take_open(partition)) {
            Some(filling) => Take::Batch(Box::new(self.batch(filling))),
            None => Take::Nothing,
        }
    }

    /// When the first record that the driver has not taken was admitted.
    pub fn oldest(&self, partition: u32) -> Option<Instant> {
        let state = self.lock();
        let queue = &state.partitions[partition as usize];
        queue.full.front().or(queue.open.as_ref()).map(|filling| filling.opened_at)
    }

    fn batch(self: &Arc<Self>, filling: Filling) -> Batch {
        Batch {
            owner: Arc::clone(self),
            sequence: filling.sequence,
            charge: filling.builder.len(),
            records: filling.builder.record_count() as u32,
            outcome: filling.outcome,
            opened_at: filling.opened_at,
            at_offset: filling.at_offset,
            builder: filling.builder,
            sent: false,
            completed: false,
            parts_left: None,
        }
    }

    /// Records whether a partition refuses records. If it does, its waiting batches that may go to any
    /// partition move to one that has no record admitted later than theirs. So each partition keeps the order
    /// of the sends. True if the driver must check the changed partitions.
    pub fn set_refusing(&self, partition: u32, refusing: bool) -> bool {
        let mut state = self.lock();
        let queue = &mut state.partitions[partition as usize];
        (queue.known, queue.refusing) = (true, refusing);
        if !refusing {
            return false;
        }
        let waiting = queue.full.iter().chain(&queue.open);
        let first = waiting.filter(|filling| !filling.bound).map(|filling| filling.first_admitted).next();
        let target = state.next_for_any(|queue| first.is_none_or(|first| queue.last_admitted < first));
        let Some(target) = target else { return false };
        if state.sticky == partition {
            state.sticky = target;
        }
        if first.is_some() {
            state.move_unbound(partition, target);
        }
        state.must_ring()
    }

    /// Ends the linger of all records admitted so far. Returns the mark for `flushed`, and whether to ring
    /// the doorbell.
    pub fn begin_flush(&self) -> (u64, bool) {
        let mut state = self.lock();
        state.flush_before = state.progress.next();
        for partition in 0..state.partitions.len() as u32 {
            if state.partitions[partition as usize].open.is_some() {
                state.mark_dirty(partition);
            }
        }
        let ring = state.must_ring();
        state.check();
        (state.flush_before, ring)
    }

    /// Waits until every batch before `mark` is complete.
    pub fn flushed(&self, mark: u64) -> Flushed<'_> {
        Flushed { shared: self, mark, id: None }
    }

    /// Whether the application has dropped all endpoints.
    pub fn is_orphaned(&self) -> bool {
        self.lock().orphaned
    }

    /// Admits no more records and ends all lingering. True if the caller must ring the doorbell.
    pub fn close(&self) -> bool {
        let mut state = self.lock();
        state.closing = true;
        let refused = state.waiting.take_all();
        for partition in 0..state.partitions.len() as u32 {
            state.mark_dirty(partition);
        }
        let ring = state.must_ring();
        state.check();
        drop(state);
        refused.for_each(Waker::wake);
        ring
    }

    /// Closes the producer, and fails all batches that the driver has not taken.
    pub fn abandon(self: &Arc<Self>) {
        self.close();
        let left: Vec<Filling> = {
            let mut state = self.lock();
            state
                .partitions
                .iter_mut()
                .flat_map(|queue| queue.full.drain(..).chain(queue.open.take()))
                .collect()
        };
        for filling in left {
            self.batch(filling).complete(Err(DeliveryError::Closed));
        }
    }

    #[cold]
    fn batch_failed(&self, batch: &Batch, error: DeliveryError) {
        self.is_outdated.fetch_or(matches!(error, DeliveryError::TopicRecreated { .. }), Ordering::Relaxed);

        let (topic, partition) = (Arc::clone(&self.topic), batch.outcome.partition());
        let failed = FailedBatch { topic, partition, records: batch.records, error };
        let unseen = self.settings.failures.add(&failed, &self.counters);
        batch.outcome.fail(failed.error.clone(), unseen);
        self.settings.failures.call_back(&failed);
    }

    fn batch_completed(&self, batch: &Batch) {
        let mut state = self.lock();
        debug_assert!(state.used_bytes >= batch.charge, "each batch is charged once");
        state.used_bytes -= batch.charge;
        self.counters.unfinished_batches.fetch_sub(1, Ordering::Relaxed);
        state.progress.finish(batch.sequence);
        let admitted = state.waiting.first_waker();
        let State { progress, flushing, .. } = &mut *state;
        let flushed: Vec<_> = flushing.extract_if(.., |one| progress.all_before(one.mark)).collect();
        drop(state);
        if let Some(budget) = &self.settings.budget {
            budget.release(batch.charge);
        }
        admitted.into_iter().chain(flushed.into_iter().map(|one| one.waker)).for_each(Waker::wake);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Accumulator {
    fn drop(&mut self) {
        let state = self.state.get_mut().unwrap_or_else(PoisonError::into_inner);
        for queue in &mut state.partitions {
            for filling in queue.full.drain(..).chain(queue.open.take()) {
                filling.outcome.complete(Err(DeliveryError::Closed));
            }
        }
    }
}

impl State {
    fn partition_of(&self, record: &Record) -> Result<u32, SendError> {
        let partitions = self.partitions.len() as u32;
        match (record.partition, &record.key) {
            (Some(partition), _) if partition >= partitions => {
                Err(SendError::UnknownPartition { partition, partitions })
            }
            (Some(partition), _) => Ok(partition),
            (None, Some(key)) => Ok(partition_for_key(key, partitions)),
            (None, None) => Ok(self.sticky),
        }
    }

    fn open_new(
        &mut self,
        partition: u32,
        builder: BatchBuilder,
        at_offset: Option<i64>,
        polled: Option<Polled>,
    ) {
        let first_sequence = self.partitions[partition as usize].next_sequence;
        let filling = Filling {
            sequence: self.progress.begin(),
            builder,
            outcome: Outcome::new(partition, first_sequence, polled),
            opened_at: crate::platform::now(),
            bound: false,
            at_offset,
            first_admitted: self.admitted,
        };
        self.partitions[partition as usize].open = Some(filling);
        self.mark_dirty(partition);
    }

    /// Closes the open batch if needed, so that records that break the topic's rules never share a batch with
    /// valid records.
    fn separate(&mut self, partition: u32, breaks_rules: bool) {
        let queue = &mut self.partitions[partition as usize];
        if std::mem::replace(&mut queue.breaks_rules, breaks_rules) != breaks_rules && queue.open.is_some() {
            self.close_open(partition);
        }
    }

    fn close_open(&mut self, partition: u32) {
        let closed = self.take_open(partition);
        self.partitions[partition as usize].full.extend(closed);
    }

    fn take_open(&mut self, partition: u32) -> Option<Filling> {
        let queue = &mut self.partitions[partition as usize];
        let filling = queue.open.take()?;
        queue.usual_bytes = filling.builder.len().min(self.most_usual_bytes);
        // If it is not known whether this partition accepts records, it stays the sticky one. Its batches can
        // then still move, because no later record is in another partition.
        if partition == self.sticky && self.partitions[partition as usize].known {
            self.sticky = self.next_for_any(|_| true).unwrap_or(partition);
        }
        Some(filling)
    }

    /// The next partition after the sticky one that `fits` and is not known to refuse records.
    fn next_for_any(&self, fits: impl Fn(&Queue) -> bool) -> Option<u32> {
        let count = self.partitions.len() as u32;
        let mut others = (1..=count).map(|step| (self.sticky + step) % count);
        others.find(|partition| {
            let queue = &self.partitions[*partition as usize];
            !queue.refusing && fits(queue)
        })
    }

    /// Moves the batches without a fixed partition to the end of another partition's queue.
    fn move_unbound(&mut self, from: u32, to: u32) {
        self.close_open(to);
        let queue = &mut self.partitions[from as usize];
        let last_admitted = queue.last_admitted;
        let (bound, mut moving): (VecDeque<Filling>, VecDeque<Filling>) =
            std::mem::take(&mut queue.full).into_iter().partition(|filling| filling.bound);
        queue.full = bound;
        moving.extend(queue.open.take_if(|filling| !filling.bound));
        moving.iter().for_each(|filling| filling.outcome.move_to(to));
        let queue = &mut self.partitions[to as usize];
        queue.full.extend(moving);
        queue.last_admitted = last_admitted;
        self.mark_dirty(to);
    }

    fn mark_dirty(&mut self, partition: u32) {
        let queue = &mut self.partitions[partition as usize];
        if !std::mem::replace(&mut queue.in_dirty, true) {
            self.dirty.push(partition);
        }
    }

    /// Checks the invariants of the changed partitions. It is not called for each record.
    fn check(&self) {
        let marked = self.partitions.iter().filter(|queue| queue.in_dirty).count();
        assert_eq!(marked, self.dirty.len(), "a changed partition is in `dirty` once");
        assert!(self.dirty.is_empty() || self.rung, "the doorbell was rung for changed partitions");
    }

    fn must_ring(&mut self) -> bool {
        !self.dirty.is_empty() && !std::mem::replace(&mut self.rung, true)
    }
}

impl Filling {
    /// Whether a record that must get this offset can be added.
    fn takes(&self, offset: Option<i64>) -> bool {
        let next = |first: i64| first.checked_add(i64::from(self.builder.record_count()));
        offset.is_none() || self.at_offset.filter(|first| *first >= 0).and_then(next) == offset
    }
}

/// See [`Accumulator::flushed`].
pub(crate) struct Flushed<'a> {
    shared: &'a Accumulator,
    mark: u64,
    id: Option<u64>,
}

impl Future for Flushed<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut state = self.shared.lock();
        if state.progress.all_before(self.mark) {
            return Poll::Ready(());
        }
        let waker = context.waker();
        match state.flushing.iter_mut().find(|one| Some(one.id) == self.id) {
            Some(mine) => mine.waker.clone_from(waker),
            None => {
                state.last_flush += 1;
                let id = state.last_flush;
                state.flushing.push(Flushing { id, mark: self.mark, waker: waker.clone() });
                drop(state);
                self.id = Some(id);
            }
        }
        Poll::Pending
    }
}

impl Drop for Flushed<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.shared.lock().flushing.retain(|one| one.id != id);
        }
    }
}

impl Batch {
    /// Gives all deliveries of the batch their result, and frees its share of the budget.
    pub fn complete(mut self, result: Result<i64, DeliveryError>) {
        self.complete_once(result);
    }

    /// As `complete`, for a batch that must stay in its window. Only the first result counts.
    pub fn complete_once(&mut self, result: Result<i64, DeliveryError>) {
        if std::mem::replace(&mut self.completed, true) {
            return;
        }
        match result {
            Ok(base_offset) => self.outcome.complete(Ok(base_offset)),
            Err(error) => self.owner.batch_failed(self, error),
        }
        if self.parts_left.as_ref().is_none_or(|left| left.fetch_sub(1, Ordering::AcqRel) == 1) {
            self.owner.batch_completed(self);
        }
    }

    /// Whether the batch can be split after a broker has refused it as too large.
    pub fn may_be_split(&self) -> bool {
        self.records > 1 && !self.completed
    }

    pub fn is_part(&self) -> bool {
        self.parts_left.is_some()
    }

    /// Splits the batch. `counts` has the number of records of each part.
    pub fn split(mut self, counts: &[u32]) -> Vec<Batch> {
        assert!(self.may_be_split() && counts.iter().sum::<u32>() == self.records);
        self.completed = true;
        let left = self.parts_left.take().unwrap_or_else(|| Arc::new(AtomicUsize::new(1)));
        left.fetch_add(counts.len() - 1, Ordering::AcqRel);
        let mut at_offset = self.at_offset;
        let part = |(outcome, &records)| {
            let next = at_offset.map(|first| first.wrapping_add(i64::from(records)));
            Batch {
                owner: Arc::clone(&self.owner),
                outcome,
                records,
                at_offset: std::mem::replace(&mut at_offset, next),
                builder: BatchBuilder::new(0),
                sent: false,
                completed: false,
                parts_left: Some(Arc::clone(&left)),
                ..self
            }
        };
        self.outcome.split(counts.iter().copied()).into_iter().zip(counts).map(part).collect()
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        let result = if self.sent { DeliveryError::OutcomeUnknown } else { DeliveryError::Closed };
        self.complete_once(Err(result));
    }
}

fn headers(record: &Record) -> impl Iterator<Item = Header<'_>> + Clone {
    record.headers.iter().map(|header| Header { key: header.name.as_bytes(), value: header.value.as_deref() })
}

fn measure(builder: &BatchBuilder, timestamp_ms: i64, record: &Record) -> usize {
    builder.len_with(timestamp_ms, record.key.as_deref(), record.value.as_deref(), headers(record))
}

fn push(builder: &mut BatchBuilder, timestamp_ms: i64, record: &Record) -> u32 {
    let pushed = builder.push(timestamp_ms, record.key.as_deref(), record.value.as_deref(), headers(record));
    pushed.expect("the record was measured and fits") as u32
}

#[cfg(test)]
mod tests;
