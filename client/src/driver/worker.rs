//! The jobs that a worker of a queue has, and its requests for more. The application and the driver share it.
//!
//! Invariant: a worker has at most `prefetch` jobs, from all partitions together. What arrives above that
//! goes back unread. Tested by `the_prefetch_counts_for_all_partitions_together`.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

use ringlog_protocol::messages::{JobOutcome, JobRange, Jobs, Want};

use super::lock::Lock;
use super::notify::Notify;
use super::worker_link::{Claim, Link, Settling};
use crate::consumer::plan::{Role, Steering, WorkerPlan};
use crate::limits::{PREFETCHED_JOB_BYTES, STEERED_JOB_BYTES};
use crate::platform::cold::ColdCollect;
use crate::platform::{Instant, now};
use crate::queue::error::QueueError;
use crate::record::ConsumedRecord;

pub(crate) struct Worker {
    state: Lock<State>,
    /// Notified when there is a job or an error for the application, and when a partition is linked.
    pub arrived: Notify,
    /// Notified when the worker is closed and has no job any more, and then when a link ends.
    pub ending: Notify,
}

/// The application's end of a worker. Dropping it closes the worker.
#[derive(Debug)]
pub(crate) struct WorkerEnd(pub Arc<Worker>);

#[derive(Default)]
struct State {
    prefetch: usize,
    steering: Option<Steering>,
    /// How many partitions the topic had at the start.
    partitions: usize,
    /// The state of each linked partition, by its number.
    slots: BTreeMap<u32, Slot>,
    /// The partition that is asked first.
    turn: u32,
    /// The jobs that the application has not taken.
    ready: VecDeque<(Held, ConsumedRecord)>,
    /// The jobs that the application has, by their numbers.
    taken: BTreeMap<u64, Held>,
    last_number: u64,
    error: Option<QueueError>,
    is_closed: bool,
    /// The partitions that are open at the broker.
    open: usize,
}

/// A partition with a link.
struct Slot {
    link: Arc<Link>,
    /// The request that has no answer yet.
    asked: Option<Want>,
    has_more: bool,
    /// When this process was last known to run.
    awake: Instant,
    /// The process has not run for half a lock since the last answer. So the next answer may have waited in
    /// the socket until its locks had expired.
    was_paused: bool,
}

impl Slot {
    fn note_running(&mut self) {
        self.was_paused |= now() - std::mem::replace(&mut self.awake, now()) > self.link.lock / 2;
    }
}

struct Held {
    claim: Claim,
    /// When the job's lock was last taken or extended. `None`: the broker has refused to extend the lock.
    since: Option<Instant>,
}

impl Held {
    fn has_lock(&self) -> bool {
        !self.claim.link.has_ended() && self.since.is_some_and(|since| now() - since < self.claim.link.lock)
    }

    /// Whether the job is from this link, and a quarter of its lock has passed.
    fn is_aging(&self, link: &Arc<Link>) -> bool {
        Arc::ptr_eq(&self.claim.link, link) && self.since.is_some_and(|since| now() - since >= link.lock / 4)
    }
}

impl Worker {
    pub fn new(&WorkerPlan { prefetch, steering, .. }: &WorkerPlan, partitions: usize) -> Arc<Worker> {
        let worker = Worker { state: Lock::default(), arrived: Notify::new(), ending: Notify::new() };
        *worker.state.lock() = State { prefetch, steering, partitions, ..State::default() };
        Arc::new(worker)
    }

    /// Changes the state, and asks for jobs if there is room then.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock();
        let result = change(&mut state);
        // A prefetch that was lowered does not take jobs from the application.
        let most =
            if state.steering.is_some() { state.prefetch.max(state.taken.len()) } else { state.prefetch };
        assert!(state.held() <= most, "a worker has at most its prefetch");
        state.ask();
        let is_ending = state.is_finished();
        drop(state);
        if is_ending {
            self.ending.notify_all();
        }
        result
    }

    /// The next job with its number, or an error.
    pub fn take(&self) -> Option<Result<(u64, Claim, ConsumedRecord), QueueError>> {
        self.change(|state| {
            while let Some((held, record)) = state.ready.pop_front() {
                if held.has_lock() {
                    let claim = held.claim.clone();
                    state.last_number += 1;
                    state.taken.insert(state.last_number, held);
                    return Some(Ok((state.last_number, claim, record)));
                }
            }
            state.error.take().map(Err)
        })
    }

    /// Changes the prefetch. Jobs above it are given back, unless the application has them.
    pub fn set_prefetch(&self, prefetch: usize) {
        self.change(|state| {
            state.prefetch = prefetch;
            while state.held() > prefetch
                && let Some((held, _)) = state.ready.pop_back()
            {
                state.slots.entry(held.claim.link.partition).and_modify(|slot| slot.has_more = true);
                held.claim.settle(JobOutcome::Unread);
            }
        });
    }

    /// Asks all partitions again, for one more job than the application has.
    pub fn look_for_one(&self) {
        self.change(|state| {
            state.prefetch = state.held().max(state.taken.len() + 1);
            state.slots.values_mut().for_each(|slot| slot.has_more = true);
        });
    }

    pub fn wants_more(&self) -> bool {
        let state = self.state.lock();
        state.room() > 0 && !state.has_enough_bytes()
    }

    /// Whether the worker is linked to all partitions.
    pub fn has_joined(&self) -> bool {
        let state = self.state.lock();
        state.slots.len() >= state.partitions
    }

    /// Whether the last answer of each partition was that it has no further record.
    pub fn has_found_nothing(&self) -> bool {
        self.has_joined() && self.state.lock().slots.values().all(|slot| !slot.has_more)
    }

    /// Closes the worker, and notifies each partition that the worker does not count as a consumer any more.
    pub fn retire(&self) -> Vec<Settling> {
        let retirements = self.state.lock().slots.values().map(|slot| slot.link.retire()).collect();
        self.close();
        retirements
    }

    pub(super) fn is_retired(&self) -> bool {
        let state = self.state.lock();
        state.is_closed && state.steering.is_some()
    }

    pub fn has_lock(&self, job: u64) -> bool {
        self.state.lock().taken.get(&job).is_some_and(Held::has_lock)
    }

    /// Sends the outcome of a job. `None` if it has one already.
    pub fn settle(&self, job: u64, outcome: JobOutcome) -> Option<Settling> {
        self.change(|state| Some(state.taken.remove(&job)?.claim.settle(outcome)))
    }

    /// Keeps an error for the application, unless it has not taken the last one.
    pub fn report(&self, error: QueueError) {
        self.state.lock().error.get_or_insert(error);
        self.arrived.notify_all();
    }

    /// Asks for no more jobs, and returns those that the application has not taken.
    pub fn close(&self) {
        self.change(|state| {
            state.is_closed = true;
            state.ready.drain(..).for_each(|(held, _)| drop(held.claim.settle(JobOutcome::Unread)));
        });
    }

    /// Whether the worker is closed, and the application has no job. The links end then.
    pub fn is_finished(&self) -> bool {
        self.state.lock().is_finished()
    }

    /// Waits until the worker is finished, and the broker has confirmed that.
    pub async fn ended(&self) {
        while let ending = self.ending.notified()
            && (!self.is_finished() || self.state.lock().open > 0)
        {
            ending.await;
        }
    }

    /// A partition is about to be opened at the broker. False: that is not needed any more.
    pub(super) fn opening(&self) -> bool {
        self.change(|state| {
            state.open += usize::from(!state.is_finished());
            !state.is_finished()
        })
    }

    pub(super) fn linked(&self, link: &Arc<Link>) {
        self.change(|state| {
            let has_more = state.asks_in_order();
            let slot =
                Slot { link: Arc::clone(link), asked: None, has_more, awake: now(), was_paused: false };
            state.slots.insert(link.partition, slot);
        });
        self.arrived.notify_all();
    }

    /// The partition is closed again.
    pub(super) fn closed(&self, partition: u32) {
        self.change(|state| {
            state.open -= 1;
            state.slots.remove(&partition);
            state.ready.retain(|(held, _)| held.claim.link.partition != partition);
        });
    }

    /// Handles the answer to a request. `records` has the records of the answer's batches, in order. It is
    /// `None` if they cannot be read, and the jobs are released then.
    pub(super) fn receive(&self, partition: u32, jobs: &Jobs, records: Option<Vec<(ConsumedRecord, i32)>>) {
        self.change(|state| {
            let is_outranked =
                state.asks_in_order() && state.slots.range(partition + 1..).any(|(_, slot)| slot.has_more);
            let room = if state.is_closed || is_outranked { 0 } else { state.room() };
            let Some(slot) = state.slots.get_mut(&partition) else { return };
            (slot.asked, slot.has_more) = (None, jobs.has_more);
            let Some(records) = records else {
                return drop(
                    slot.link.settle(jobs.ranges.iter().map(|range| (*range, JobOutcome::Release)).collect()),
                );
            };
            slot.note_running();
            let room = if std::mem::take(&mut slot.was_paused) { 0 } else { room };
            let (mut records, mut back) = (records.into_iter().peekable(), Vec::new());
            let (most, since) = (state.ready.len() + room, Some(now()));
            for &JobRange { first, count, deliveries } in &jobs.ranges {
                for offset in first..first + i64::from(count) {
                    while records.next_if(|(record, _)| record.offset < offset).is_some() {}
                    let (record, epoch) = records.next_if(|(record, _)| record.offset == offset).unzip();
                    let claim =
                        Claim { link: Arc::clone(&slot.link), offset, deliveries, epoch: epoch.unwrap_or(0) };
                    match record {
                        // Compaction has removed the record.
                        None => back.push((claim.range(), JobOutcome::Acknowledge)),
                        Some(record) if state.ready.len() < most => {
                            state.ready.push_back((Held { claim, since }, record))
                        }
                        Some(_) => {
                            slot.has_more = true;
                            back.push((claim.range(), JobOutcome::Unread));
                        }
                    }
                }
            }
            if !back.is_empty() {
                slot.link.settle(back);
            }
        });
        self.arrived.notify_all();
    }

    /// Extends the locks of the application's jobs. Jobs that it has not taken for a while are given back, so
    /// that a slow job does not delay them.
    pub(super) async fn keep_locks(&self, link: &Arc<Link>) {
        let asked_at = now();
        let (numbers, extensions): (Vec<u64>, Vec<_>) = self.change(|state| {
            state.slots.entry(link.partition).and_modify(Slot::note_running);
            let waiting = state.ready.iter().filter(|(held, _)| held.is_aging(link));
            let unread: BTreeMap<_, _> =
                waiting.map(|(held, _)| (held.claim.offset, held.claim.range())).collect_cold();
            if !unread.is_empty() {
                state.ready.retain(|(held, _)| {
                    !Arc::ptr_eq(&held.claim.link, link) || !unread.contains_key(&held.claim.offset)
                });
                link.settle(unread.into_values().map(|range| (range, JobOutcome::Unread)).collect());
            }
            let aging = state.taken.iter().filter(|(_, held)| held.is_aging(link));
            aging.map(|(number, held)| (*number, (held.claim.range(), JobOutcome::Extend))).unzip()
        });
        if numbers.is_empty() {
            return;
        }
        let Ok(refused) = link.settle(extensions).refused().await else { return };
        let refused: BTreeMap<_, _> = refused.into_iter().collect_cold();
        let mut state = self.state.lock();
        for (index, number) in (0..).zip(numbers) {
            state
                .taken
                .entry(number)
                .and_modify(|held| held.since = (!refused.contains_key(&index)).then_some(asked_at));
        }
    }
}

impl State {
    fn held(&self) -> usize {
        self.ready.len() + self.taken.len()
    }

    fn room(&self) -> usize {
        self.prefetch.saturating_sub(self.held())
    }

    fn is_guest(&self) -> bool {
        self.steering.is_some_and(|steering| steering.role == Role::Guest)
    }

    fn asks_in_order(&self) -> bool {
        self.is_guest() || self.steering.is_some_and(|steering| steering.has_priorities)
    }

    fn is_finished(&self) -> bool {
        self.is_closed && self.taken.is_empty()
    }

    /// Whether the jobs that the application has not taken are large. A sample keeps this quick.
    fn has_enough_bytes(&self) -> bool {
        let bytes =
            |(_, record): &(Held, ConsumedRecord)| record.value.as_ref().map_or(0, |value| value.len());
        let sample = self.ready.front().map_or(0, bytes).midpoint(self.ready.back().map_or(0, bytes));
        sample * self.ready.len()
            >= if self.steering.is_some() { STEERED_JOB_BYTES } else { PREFETCHED_JOB_BYTES }
    }

    /// Asks the highest partition that has more records for `room` jobs. Each higher partition gets a waiting
    /// request, also without room: its answer shows that it has records again, which come first.
    fn ask_in_order(&mut self, room: usize) {
        let may_wait = !self.is_guest();
        for slot in self.slots.values_mut().rev() {
            let records = if slot.has_more { room as u32 } else { may_wait.into() };
            if slot.asked.is_none() && records > 0 {
                let want = *slot.asked.insert(Want { records, waits: !slot.has_more });
                slot.link.connection.want(slot.link.id, want);
            }
            if slot.has_more {
                return;
            }
        }
    }

    /// Divides the room among the partitions that have more records, in turn. The other partitions get a
    /// waiting request. Such requests take no room, because any partition may get the next record.
    fn ask(&mut self) {
        let room = self.room();
        if self.is_closed || self.prefetch == 0 || self.has_enough_bytes() {
            return;
        }
        if self.asks_in_order() {
            return self.ask_in_order(room);
        }
        if room == 0 {
            return;
        }
        let promised = self.slots.values().filter_map(|slot| slot.asked.filter(|want| !want.waits));
        let mut free = room.saturating_sub(promised.map(|want| want.records as usize).sum());
        let mut busy = self.slots.values().filter(|slot| slot.has_more && slot.asked.is_none()).count();
        let (share, turn) = ((room / self.slots.len().max(1)).max(1), self.turn);
        for partitions in [turn..u32::MAX, 0..turn] {
            for (partition, slot) in self.slots.range_mut(partitions).filter(|(_, slot)| slot.asked.is_none())
            {
                let records = if slot.has_more { free.div_ceil(busy) } else { share };
                if records == 0 {
                    continue;
                }
                if slot.has_more {
                    (free, busy, self.turn) = (free - records, busy - 1, partition + 1);
                }
                let want = *slot.asked.insert(Want { records: records as u32, waits: !slot.has_more });
                slot.link.connection.want(slot.link.id, want);
            }
        }
    }
}

impl Drop for WorkerEnd {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").field("prefetch", &self.state.lock().prefetch).finish_non_exhaustive()
    }
}
