//! Random runs of one queue. The real state machine runs on models of the partition, the state log and the
//! workers. Any event can follow any other, and `truth` judges each result. A run depends only on its seed.

mod truth;

use std::collections::BTreeMap;

use ringlog_queue::*;
use ringlog_reactor::Random;

use truth::{Delivery, Truth};

const STORM: usize = 1_500;
const WORKERS: u64 = 4;
const MOST_LOCK_MS: u64 = 3_000;
const MOST_DELAY_MS: u64 = 5_000;

/// How often the runs have reached each state.
pub type Seen = BTreeMap<&'static str, u64>;

type Event = fn(&mut World<'_>);

/// The events, with their usual rates.
const EVENTS: [(Event, u64); 14] = [
    (|world| world.produce(), 10),
    (|world| world.scan(), 14),
    (|world| world.take(), 20),
    (|world| world.settle(), 40),
    (|world| world.tick(world.random.below(600)), 6),
    (|world| world.write(world.random.below(8) == 0), 12),
    (|world| world.commit(), 12),
    (|world| world.store_letter(), 4),
    (|world| world.archive(), 4),
    (|world| world.remove_worker(), 2),
    (|world| world.change_leader(), 1),
    (|world| world.retain(), 1),
    (|world| world.compact(), 1),
    (|world| world.change_window(), 1),
];

struct World<'a> {
    random: Random,
    order: Order,
    limits: Limits,
    /// The partition can lose its newest records, as with the ack level `memory`.
    loses_records: bool,
    has_retention: bool,
    queue: Queue,
    truth: Truth,
    now: Now,
    /// Each update, and the offset up to which the partition still has the records that it is about.
    state_log: Vec<(Update, i64)>,
    /// The ticket of each uncommitted update of this leader, and the length of the state log with it.
    uncommitted: Vec<(Ticket, usize)>,
    /// Acknowledged offsets whose reply waits for a ticket.
    replies: Vec<(Ticket, i64)>,
    /// The deliveries that workers have received and not settled. Some of their locks have expired.
    jobs: Vec<Delivery>,
    /// The dead letter that is stored, and not yet reported to the queue.
    letter: Option<Letter>,
    /// The first of the present workers.
    first_worker: u64,
    seen: &'a mut Seen,
}

/// Runs a storm of events, and then finishes all records.
pub fn walk(seed: u64, seen: &mut Seen) {
    let random = Random::new(seed);
    let order = [Order::None, Order::Key][random.below(2) as usize];
    let deliveries = [None, Some(1), Some(2), Some(3), Some(5)][random.below(5) as usize];
    let limits =
        Limits { window: 1 + random.below(16) as usize, delayed: random.below(8) as usize, deliveries };
    let rates = EVENTS.map(|(_, rate)| rate * (1 + random.below(4)));
    let mut world = World {
        loses_records: random.below(3) == 0,
        has_retention: random.below(2) == 0,
        queue: Queue::new(order, limits, Restored::at(0)),
        truth: Truth::new(order, limits),
        now: Now { monotonic_ms: 0, unix_ms: 1_700_000_000_000 },
        state_log: Vec::new(),
        uncommitted: Vec::new(),
        replies: Vec::new(),
        jobs: Vec::new(),
        letter: None,
        first_worker: 0,
        random,
        order,
        limits,
        seen,
    };
    let weighted =
        Vec::from_iter(EVENTS.iter().zip(rates).flat_map(|((event, _), rate)| vec![*event; rate as usize]));
    for _ in 0..STORM {
        weighted[world.index(weighted.len())](&mut world);
        world.truth.check_counts(world.queue.counts());
    }
    world.finish_all();
}

impl World<'_> {
    fn index(&self, count: usize) -> usize {
        self.random.below(count as u64) as usize
    }

    fn count(&mut self, state: &'static str) {
        *self.seen.entry(state).or_default() += 1;
    }

    fn any_worker(&self) -> Worker {
        Worker(self.first_worker + self.random.below(WORKERS))
    }

    fn produce(&mut self) {
        for _ in 0..=self.random.below(3) {
            let is_marker = self.random.below(8) == 0;
            self.truth.append(is_marker, self.random.below(6).checked_sub(1));
        }
    }

    /// Reads as a broker does: a batch may begin before the wanted offset.
    fn scan(&mut self) {
        let Some(wanted) = self.queue.wanted() else { return self.count("window full") };
        let first = (wanted - self.random.below(3) as i64).max(self.truth.log_start);
        let offsets = first..self.truth.log_end().min(wanted + 1 + self.random.below(8) as i64);
        self.queue.scan(offsets.clone(), self.truth.read(offsets));
    }

    fn take(&mut self) {
        let (worker, most) = (self.any_worker(), 1 + self.index(5));
        let (lock_ms, has_work) = (1 + self.random.below(MOST_LOCK_MS), self.queue.has_work_for(worker));
        let pieces = self.queue.take(worker, most, lock_ms, self.now);
        let taken: usize = pieces.iter().map(|piece| piece.offsets.clone().count()).sum();
        assert!(taken <= most && has_work == (taken > 0), "{pieces:?} for a credit of {most}");
        assert!(taken == 0 || self.queue.counts().out <= self.limits.window, "25 bounds: the window");
        for Piece { offsets, deliveries } in pieces {
            for offset in offsets {
                let job = Delivery { worker, offset, deliveries };
                self.truth.deliver(job, lock_ms, self.now);
                self.jobs.push(job);
                self.count(if deliveries > 1 { "redelivered" } else { "delivered" });
            }
        }
    }

    fn settle(&mut self) {
        if self.jobs.is_empty() {
            return;
        }
        let at = self.index(self.jobs.len());
        let outcome = match self.random.below(12) {
            0 | 1 => Outcome::Release,
            2 | 3 => Outcome::RetryAfter(self.random.below(MOST_DELAY_MS)),
            4 => Outcome::Reject,
            5 => Outcome::Unread,
            6 => Outcome::Extend(self.random.below(MOST_LOCK_MS)),
            _ => Outcome::Acknowledge,
        };
        // A job that stays is settled again later.
        let stays = matches!(outcome, Outcome::Extend(_)) || self.random.below(8) == 0;
        let job = if stays { self.jobs[at] } else { self.jobs.swap_remove(at) };
        self.settle_as(job, 1 + i64::from(self.random.below(4) == 0), outcome);
    }

    /// Settles a job and the offsets after it, which the worker may not have.
    fn settle_as(&mut self, Delivery { worker, offset, deliveries }: Delivery, count: i64, outcome: Outcome) {
        let (offsets, deliveries) =
            (offset..offset + count, Some(deliveries).filter(|_| self.random.below(4) > 0));
        let is_held = offsets.clone().all(|offset| self.truth.holds(worker, offset, deliveries));
        match self.queue.settle(
            worker,
            &[Settlement { offsets: offsets.clone(), deliveries, outcome }],
            self.now,
        ) {
            Ok(ticket) => {
                assert!(is_held, "18 one holder: {worker:?} has settled {offsets:?}");
                for offset in offsets {
                    self.truth.settle(offset, outcome, self.state_log.len(), self.now);
                    match ticket {
                        _ if outcome != Outcome::Acknowledge => {}
                        Some(ticket) => self.replies.push((ticket, offset)),
                        None => self.truth.confirm(offset),
                    }
                }
            }
            Err(Refused::TooManyDelayed(_)) if is_held => self.count("too many delayed"),
            Err(refused) => {
                assert!(!is_held, "18 one holder: {worker:?} has {offsets:?}, but: {refused}");
                self.count("late settlement refused");
            }
        }
    }

    fn tick(&mut self, ms: u64) {
        let next_ms = self.queue.next_tick_ms(self.now);
        self.now = Now { monotonic_ms: self.now.monotonic_ms + ms, unix_ms: self.now.unix_ms + ms as i64 };
        let before = self.queue.counts();
        self.queue.tick(self.now);
        assert_eq!(
            self.queue.counts() != before,
            next_ms.is_some_and(|next| next <= ms),
            "24 progress: the timer"
        );
        self.truth.expire(self.state_log.len(), self.now);
    }

    fn write(&mut self, is_snapshot: bool) {
        if is_snapshot {
            self.state_log.push((self.queue.snapshot(), i64::MAX));
        } else if let Some((ticket, update)) = self.queue.update() {
            self.state_log.push((update, i64::MAX));
            self.uncommitted.push((ticket, self.state_log.len()));
        }
    }

    fn commit(&mut self) {
        let count = self.index(self.uncommitted.len() + 1);
        let Some((ticket, length)) = self.uncommitted.drain(..count).next_back() else { return };
        self.truth.committed = length;
        self.queue.committed(ticket);
        for (_, offset) in self.replies.extract_if(.., |(needed, _)| *needed <= ticket) {
            self.truth.confirm(offset);
        }
    }

    fn store_letter(&mut self) {
        if self.letter.is_none()
            && let Some(letter) = { self.queue.letters().next() }
        {
            self.truth.store_letter(letter);
            self.letter = Some(letter);
            self.count(if letter.cause == Cause::Rejected { "rejected" } else { "delivery limit" });
        }
    }

    fn archive(&mut self) {
        if let Some(letter) = self.letter.take() {
            self.queue.archived(letter);
            self.truth.archive(letter.offset, self.state_log.len());
        }
    }

    fn remove_worker(&mut self) {
        let (worker, are_unread) = (self.any_worker(), self.random.below(4) == 0);
        self.queue.remove_worker(worker, are_unread, self.now);
        let outcome = if are_unread { Outcome::Unread } else { Outcome::Release };
        self.truth.settle_all_of(worker, outcome, self.state_log.len(), self.now);
    }

    /// The next leader has some of the uncommitted updates.
    fn change_leader(&mut self) {
        let kept = self.truth.committed + self.index(self.state_log.len() - self.truth.committed + 1);
        self.state_log.truncate(kept);
        let lost = if self.loses_records { self.random.below(12) as i64 } else { 0 };
        let log_end = (self.truth.log_end() - lost).max(self.truth.log_start);
        self.truth.change_leader(kept, log_end, self.queue.totals());
        let mut restored = Restored::at(0);
        for (update, valid_end) in &mut self.state_log {
            *valid_end = log_end.min(*valid_end);
            restored.apply(update, *valid_end);
        }
        if self.state_log.last().is_some_and(|(update, _)| update.start > log_end) {
            self.count("done records lost");
        }
        self.queue = Queue::new(self.order, self.limits, restored);
        self.queue.log_starts_at(self.truth.log_start);
        (self.uncommitted, self.replies, self.letter) = (Vec::new(), Vec::new(), None);
        self.first_worker += WORKERS;
    }

    fn retain(&mut self) {
        if self.has_retention {
            let before = self.queue.totals().lost;
            self.truth.log_start =
                self.truth.log_end().min(self.truth.log_start + self.random.below(20) as i64);
            self.queue.log_starts_at(self.truth.log_start);
            if self.queue.totals().lost > before {
                self.count("overtaken by retention");
            }
        }
    }

    fn compact(&mut self) {
        self.truth.compact(self.queue.start() + self.random.below(20) as i64);
    }

    fn change_window(&mut self) {
        self.limits.window = 1 + self.index(16);
        self.queue.set_limits(self.limits);
        self.truth.allow_window(self.limits.window);
    }

    /// Without faults, and with workers that acknowledge everything, the queue must become empty.
    fn finish_all(&mut self) {
        let log_end = self.truth.log_end();
        for round in 0.. {
            assert!(round < 100 + 10 * log_end, "24 progress: {:?}", self.queue);
            self.scan();
            self.take();
            for job in std::mem::take(&mut self.jobs) {
                self.settle_as(job, 1, Outcome::Acknowledge);
            }
            self.store_letter();
            self.archive();
            self.tick(500);
            self.write(false);
            self.commit();
            if self.queue.lag(log_end) == 0 && self.uncommitted.is_empty() {
                break;
            }
        }
        assert_eq!((self.queue.start(), self.queue.counts()), (log_end, Counts::default()), "16 one state");
        self.truth.check_end(self.queue.totals());
    }
}
