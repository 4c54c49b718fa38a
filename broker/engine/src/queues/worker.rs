//! A worker of a queue in one partition.
//!
//! Invariants:
//! - A worker that is dropped releases all its records.
//! - A worker gets no record after it has lost its permission for the topic or the group.
//!
//! Tested by `the_jobs_of_a_killed_worker_go_to_another_one_at_once` and
//! `a_worker_ends_when_it_loses_its_permission`.

use std::cell::Cell;
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::select;
use ringlog_broker_base::limits::LEAST_WINDOW;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_protocol::limits::{LOCK_MS, MAX_REASON_BYTES};
use ringlog_queue::{Outcome, Piece, Refused, Settlement};
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{Notify, boxed, yield_now};
use ringlog_storage::ReadError;

use super::agenda::SettleSink;
use super::consumers::Role;
use super::error::QueueError;
use super::live::LiveQueue;
use super::registry::Queues;
use crate::ops::access::{Allowed, check};
use crate::ops::error::ErrorKind;
use crate::ops::owners::led;
use crate::ops::partitions::Reader;
use crate::ops::permissions::to;
use crate::shard::state::Shard;

/// A worker of a queue in one partition.
pub struct Worker {
    shard: Rc<Shard>,
    reader: Reader,
    queue: Rc<LiveQueue>,
    number: ringlog_queue::Worker,
    role: Role,
    /// The worker gets no further records.
    is_retired: Cell<bool>,
    lock_ms: u64,
    /// The leader epoch in which the worker has joined.
    epoch: i32,
    turn: Notify,
    /// The version of the ACLs that allow the worker to use the group.
    checked: Cell<Option<u64>>,
    /// The worker ends in an orderly way, so it has settled all records that it has begun to process.
    is_leaving: Cell<bool>,
    /// The offsets that the worker's last call still awaits from the object store.
    loading: Cell<Option<Range<i64>>>,
}

/// What a call for records waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Waits {
    /// The call returns at least one record.
    ForRecords,
    /// The call returns no record only if the partition has none.
    ForStore,
    /// The call does not even wait for the object store, because its caller holds locks in other partitions.
    Never,
}

/// Records that are locked for a worker.
#[derive(Default)]
pub struct Jobs {
    pub pieces: Vec<Piece>,
    /// The batches may have other records too, and lack those that compaction has removed.
    pub batches: Vec<Bytes>,
    /// The partition probably has more records for workers.
    pub has_more: bool,
}

impl Worker {
    /// Joins the queue of a group. Without `lock_ms`, its locks last as long as the group's settings say.
    #[boxed]
    pub async fn join(
        queues: &Queues,
        reader: Reader,
        group: Allowed<to::UseGroup, String>,
        (lock_ms, role): (Option<u64>, Role),
    ) -> Result<Worker, QueueError> {
        if let Some(ms) = lock_ms.filter(|ms| !LOCK_MS.contains(ms)) {
            return Err(QueueError::invalid(format!(
                "a lock lasts from 1 second to 12 hours, and not {ms} ms"
            )));
        }
        let queue = queues.queue(reader.log().id(), &group).await?;
        if role != Role::Guest {
            queue.shed().await?;
        }
        let (shard, number) = (Rc::clone(queues.shard()), queues.next_worker());
        if !queue.consumers.add(number, role) {
            let words =
                format!("queue `{}` has a consumer, and one of the two is exclusive", group.escape_debug());
            return Err(QueueError(ErrorKind::GroupInUse, words));
        }
        queue.workers.set(queue.workers.get() + 1);
        let lock_ms = lock_ms.unwrap_or(queue.config().lock_ms);
        let epoch = reader.log().leader_epoch();
        Ok(Worker {
            shard,
            reader,
            queue,
            number,
            role,
            is_retired: Default::default(),
            lock_ms,
            epoch,
            turn: Notify::new(),
            checked: Default::default(),
            is_leaving: Default::default(),
            loading: Default::default(),
        })
    }

    /// How long the worker's locks last.
    pub fn lock_ms(&self) -> u64 {
        self.lock_ms
    }

    /// Locks up to `most` records. One call at a time.
    pub async fn next(&self, most: usize, waits: Waits) -> Result<Jobs, QueueError> {
        if self.role == Role::Guest {
            self.queue.consumers.touch();
            // The call allocates, and most queues shed nothing.
            if self.queue.config().sheds() {
                self.queue.shed().await?;
            }
        }
        loop {
            let mut pieces = self.take(most, waits).await?;
            if pieces.is_empty() {
                return Ok(Jobs::default());
            }
            let first = pieces[0].offsets.clone();
            let read =
                self.queue.records.read(&pieces).await.map_err(|error| self.unless_removed(error, &pieces));
            let allowed = self.check();
            let end = read.as_ref().ok().filter(|_| allowed.is_ok()).map_or(0, |(_, end)| *end);
            self.give_back(&mut pieces, end);
            allowed?;
            match read {
                Ok((batches, _)) if batches.is_empty() && waits == Waits::Never => {
                    self.loading.set(Some(first));
                    return Ok(Jobs::default());
                }
                Ok((batches, _)) if batches.is_empty() => self.load(first).await?,
                // Skip compacted records here: a share group member would skip only a few in each poll.
                Ok((batches, _)) if self.queue.records.are_all_removed(&pieces, &batches).await => {
                    pieces.into_iter().for_each(|piece| {
                        _ = self.settle(piece.offsets, piece.deliveries, Outcome::Acknowledge, "")
                    });
                    yield_now().await;
                }
                Ok((batches, _)) => {
                    let log = self.queue.records.log().id();
                    self.shard.meters().read(log.topic, batches.iter().map(Bytes::len).sum());
                    let has_more =
                        self.queue.machine().has_work_for(self.number) || self.queue.unscanned().is_some();
                    return Ok(Jobs { pieces, batches, has_more });
                }
                Err(None) => {}
                Err(Some(error)) => return Err(error.into()),
            }
        }
    }

    /// Waits until the object store has sent these records.
    ///
    /// Invariant: the records stay unlocked. An expired lock counts as a delivery, so an outage would
    /// make them dead. Tested by `a_job_that_waits_for_the_store_uses_up_no_delivery`.
    #[boxed]
    async fn load(&self, offsets: Range<i64>) -> Result<(), ReadError> {
        match self.queue.records.batches(offsets.clone()).await {
            Err(error) if offsets.start >= self.queue.records.log().start_offset() => Err(error),
            _ => Ok(()),
        }
    }

    /// The read error, or `None` if the first record was removed. The machine then counts it as lost.
    fn unless_removed(&self, error: ReadError, pieces: &[Piece]) -> Option<ReadError> {
        (pieces[0].offsets.start >= self.queue.records.log().start_offset()).then_some(error)
    }

    /// Unlocks the records from `end` on, and removes them from `pieces`.
    fn give_back(&self, pieces: &mut Vec<Piece>, end: i64) {
        for Piece { offsets, deliveries } in pieces.iter_mut().filter(|piece| piece.offsets.end > end) {
            let rest = offsets.start.max(end)..offsets.end;
            offsets.end = rest.start;
            // The lock may have expired during the read.
            let _ = self.settle(rest, *deliveries, Outcome::Unread, "");
        }
        pieces.retain(|piece| !piece.offsets.is_empty());
    }

    async fn take(&self, most: usize, waits: Waits) -> Result<Vec<Piece>, QueueError> {
        let (queue, mut place) = (&*self.queue, None);
        let (skips_store, waits) = (waits == Waits::Never, waits == Waits::ForRecords);
        loop {
            if !self.may_take() {
                place = None;
                let changed = queue.changed.notified();
                self.check()?;
                if !waits {
                    return Ok(Vec::new());
                }
                changed.await;
                continue;
            }
            // A worker that holds a suspect record stays out of the line. It would block other workers from
            // the suspects that it may not take itself.
            if waits && place.is_none() && !queue.machine().has_suspect(self.number) {
                place = Some(queue.line.first_place(self.number, &self.turn).await);
            }
            let changes = self.changes();
            self.check()?;
            let mut unscanned = self.queue.unscanned().filter(|_| queue.machine().counts().ready < most);
            self.loading.set(unscanned.take_if(|offsets| skips_store && queue.records.is_loading(offsets)));
            if let Some(offsets) = unscanned.clone() {
                self.queue.scan(offsets).await?;
            }
            let most = if self.is_handed_over() || !self.may_take() { 0 } else { most };
            let pieces = queue.change(|machine, now| machine.take(self.number, most, self.lock_ms, now));
            match unscanned {
                _ if !pieces.is_empty() => {
                    // The shedding task must check the record that is now the oldest.
                    if queue.is_shedding.get() {
                        queue.changed.notify_all();
                    }
                    return Ok(pieces);
                }
                _ if !self.may_take() => {}
                Some(_) if most > 0 => yield_now().await,
                _ if waits => self.wait(changes).await,
                _ => return Ok(pieces),
            }
        }
    }

    /// Waits until [`Worker::next`] may have records, or an error. It locks none, so a client can wait for
    /// many partitions.
    pub async fn ready(&self) {
        if let Some(offsets) = self.loading.take() {
            // Ignores the error: `Worker::next` gets it again.
            let _ = self.load(offsets).await;
        }
        loop {
            let changes = self.changes();
            let may_find_more = self.queue.machine().counts().ready == 0;
            let has_work = self.queue.machine().has_work_for(self.number);
            let may_take = has_work || may_find_more && self.queue.unscanned().is_some();
            if may_take && self.may_take() && !self.is_handed_over() || self.check().is_err() {
                return;
            }
            self.wait(changes).await;
        }
    }

    fn may_take(&self) -> bool {
        let is_active = || self.role == Role::Guest || self.queue.consumers.is_first(self.number);
        !self.is_retired.get() && (!self.queue.config().has_single_active || is_active())
    }

    /// Retires the worker: it keeps its records, gets no others, and stops being a consumer.
    pub fn retire(&self) {
        self.is_retired.set(true);
        self.queue.consumers.remove(self.number);
        self.queue.changed.notify_all();
    }

    /// Whether another node is about to lead, which would repeat the jobs that begin now.
    fn is_handed_over(&self) -> bool {
        self.shard.replicas().is_some_and(|replicas| replicas.holds_back(self.queue.records.log()))
    }

    /// The next change of the queue, and that of its log.
    fn changes(&self) -> (impl Future, impl Future) {
        (self.queue.changed.notified(), self.queue.records.log().changed())
    }

    async fn wait(&self, (of_queue, of_log): (impl Future, impl Future)) {
        if self.queue.machine().counts().open == 0 {
            self.queue.records.rest();
        }
        select(pin!(of_queue), pin!(of_log)).await;
    }

    /// Checks that the queue still runs, and that the client may still use it.
    pub fn check(&self) -> Result<(), QueueError> {
        self.queue.check_running()?;
        // The task of the partition ends the queue too, but it may be waiting for a write.
        if self.shard.replicas().is_some()
            && led(ByBroker, &self.shard, self.reader.log().id())?.leader_epoch() != self.epoch
        {
            return Err(ErrorKind::NotLeader.into());
        }
        let version = Some(self.shard.security().version());
        if self.checked.get() != version && !mutant("worker-keeps-rights") {
            self.reader.check_again(&self.shard)?;
            check::<to::UseGroup, _>(&self.shard, self.reader.caller(), &*self.queue.group)?;
            self.checked.set(version);
        }
        Ok(())
    }

    /// Records the outcome of one delivery of some records. `reason` is for their dead letters. Returns
    /// whether the reply must wait for [`Worker::when_stored`].
    ///
    /// # Errors
    /// If nothing was settled.
    pub fn settle(
        &self,
        offsets: Range<i64>,
        deliveries: u32,
        outcome: Outcome,
        reason: &str,
    ) -> Result<bool, Refused> {
        if matches!(outcome, Outcome::RetryAfter(_))
            && self.queue.lacks_memory()
            && self.queue.machine().counts().delayed >= LEAST_WINDOW
        {
            return Err(Refused::TooManyDelayed(LEAST_WINDOW));
        }
        let settlement = [Settlement { offsets: offsets.clone(), deliveries: Some(deliveries), outcome }];
        let waits = self.settle_all(&settlement)?;
        if outcome == Outcome::Reject && !reason.is_empty() {
            let reason = &reason[..reason.floor_char_boundary(MAX_REASON_BYTES)];
            self.queue.reasons.borrow_mut().extend(offsets.map(|offset| (offset, reason.to_owned())));
        }
        Ok(waits)
    }

    /// As [`Worker::settle`], for several ranges in ascending order: all of them, or none.
    pub fn settle_all(&self, settlements: &[Settlement]) -> Result<bool, Refused> {
        let ticket =
            self.queue.change_and_wake(|machine, now| machine.settle(self.number, settlements, now))?;
        Ok(ticket.is_some())
    }

    /// Notifies `sink` when all outcomes so far are on stable storage.
    pub fn when_stored(&self, sink: Box<dyn SettleSink>) {
        self.queue.when_stored(sink);
    }

    /// Marks the end of the worker as orderly: the client has settled what it has begun to process, or may
    /// not continue. So its last deliveries do not count.
    pub fn leave(&self) {
        self.is_leaving.set(true);
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.queue.workers.set(self.queue.workers.get() - 1);
        self.queue.consumers.remove(self.number);
        self.queue
            .change_and_wake(|machine, now| machine.remove_worker(self.number, self.is_leaving.get(), now));
        if self.queue.workers.get() == 0 {
            self.queue.records.rest();
        }
    }
}
