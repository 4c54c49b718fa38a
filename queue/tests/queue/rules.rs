//! One test for each rule of a queue that a user can notice.

use std::ops::Range;

use ringlog_queue::*;

const LOCK_MS: u64 = 30_000;
const A: Worker = Worker(1);
const B: Worker = Worker(2);

/// A queue with its two logs. Each call reads what it needs, and commits what it has changed.
struct Partition {
    queue: Queue,
    order: Order,
    limits: Limits,
    /// The key of each record.
    keys: Vec<Option<u64>>,
    state: Restored,
    now: Now,
}

impl Partition {
    fn new(order: Order, limits: Limits, keys: Vec<Option<u64>>) -> Partition {
        let queue = Queue::new(order, limits, Restored::at(0));
        Partition { queue, order, limits, keys, state: Restored::at(0), now: Now::default() }
    }

    fn of(records: usize, limits: Limits) -> Partition {
        Partition::new(Order::None, limits, vec![None; records])
    }

    fn commit(&mut self) {
        if let Some((ticket, update)) = self.queue.update() {
            self.state.apply(&update, i64::MAX);
            self.queue.committed(ticket);
        }
    }

    fn take(&mut self, worker: Worker, most: usize) -> Vec<i64> {
        if let Some(wanted) = self.queue.wanted() {
            let offsets = wanted..self.keys.len() as i64;
            self.queue.scan(
                offsets.clone(),
                offsets.map(|offset| Found { offset, key: self.keys[offset as usize] }),
            );
        }
        self.commit();
        self.queue.take(worker, most, LOCK_MS, self.now).into_iter().flat_map(|piece| piece.offsets).collect()
    }

    fn try_settle(&mut self, worker: Worker, offsets: Range<i64>, outcome: Outcome) -> Result<(), Refused> {
        self.queue.settle(worker, &[Settlement { offsets, deliveries: None, outcome }], self.now).map(drop)
    }

    fn settle(&mut self, worker: Worker, offsets: impl IntoIterator<Item = i64>, outcome: Outcome) {
        offsets.into_iter().for_each(|offset| self.try_settle(worker, offset..offset + 1, outcome).unwrap());
        self.commit();
    }

    /// Acknowledges all that a worker can get. Returns how many records those were.
    fn drain(&mut self, worker: Worker) -> usize {
        let mut round = || {
            let taken = self.take(worker, 100);
            self.settle(worker, taken.clone(), Outcome::Acknowledge);
            Some(taken.len()).filter(|count| *count > 0)
        };
        std::iter::from_fn(&mut round).sum()
    }

    fn wait(&mut self, ms: u64) {
        self.now = Now { monotonic_ms: self.now.monotonic_ms + ms, unix_ms: self.now.unix_ms + ms as i64 };
        self.queue.tick(self.now);
    }

    fn change_leader(&mut self) {
        self.queue = Queue::new(self.order, self.limits, self.state.clone());
    }
}

fn window(window: usize) -> Limits {
    Limits { window, ..Limits::default() }
}

#[test]
fn a_stuck_job_holds_up_no_other() {
    let mut partition = Partition::of(50_000, window(100));
    assert_eq!(partition.take(A, 1), [0]);
    assert_eq!(partition.drain(B), 49_999);
    assert_eq!((partition.queue.start(), partition.queue.lag(50_000)), (0, 1));
    assert_eq!(partition.queue.snapshot().spans, [(1..50_000, Stored::Done)]);
    partition.change_leader();
    assert_eq!((partition.queue.lag(50_000), partition.drain(B)), (1, 1));
}

#[test]
fn a_late_or_repeated_acknowledgement_is_refused() {
    let mut partition = Partition::of(1, Limits::default());
    assert_eq!(partition.take(A, 1), [0]);
    partition.wait(LOCK_MS);
    assert_eq!(partition.take(A, 1), [0]);
    let mut acknowledge = |worker, deliveries| {
        let settlement =
            Settlement { offsets: 0..1, deliveries: Some(deliveries), outcome: Outcome::Acknowledge };
        partition.queue.settle(worker, &[settlement], partition.now).is_ok()
    };
    assert_eq!(
        [(A, 1), (B, 2), (A, 2), (A, 2)].map(|(by, count)| acknowledge(by, count)),
        [false, false, true, false]
    );
}

#[test]
fn wrong_ranges_settle_nothing() {
    let mut partition = Partition::of(4, Limits::default());
    partition.take(A, 3);
    let mut settle = |ranges: &[(i64, i64)]| {
        let acknowledge = |&(first, end)| Settlement {
            offsets: first..end,
            deliveries: None,
            outcome: Outcome::Acknowledge,
        };
        partition.queue.settle(A, &Vec::from_iter(ranges.iter().map(acknowledge)), partition.now).unwrap_err()
    };
    assert_eq!(settle(&[(0, 1), (2, i64::MAX)]), Refused::NotHeld(3));
    assert_eq!(settle(&[(i64::MIN, i64::MAX)]), Refused::NotHeld(i64::MIN));
    for ranges in [&[(0, 2), (1, 3)][..], &[(2, 3), (0, 1)], &[(1, 1)], &[(2, 0)]] {
        assert_eq!(settle(ranges), Refused::BadRanges);
    }
    assert_eq!(partition.queue.counts().out, 3);
}

#[test]
fn a_record_that_crashes_its_workers_dies_alone() {
    for (limit, poison) in [(2, 0), (5, 7), (10, 15)] {
        let mut partition = Partition::of(100, Limits { deliveries: Some(limit), ..Limits::default() });
        loop {
            // The worker fills its prefetch before it begins.
            let jobs = Vec::from_iter((0..16).flat_map(|_| partition.take(A, 1)));
            match jobs.contains(&poison) {
                true => partition.queue.remove_worker(A, false, partition.now),
                false if jobs.is_empty() => break,
                false => partition.settle(A, jobs, Outcome::Acknowledge),
            }
        }
        let letter = Letter { offset: poison, deliveries: limit, cause: Cause::DeliveryLimit };
        assert_eq!(Vec::from_iter(partition.queue.letters()), [letter]);
    }
}

#[test]
fn delayed_records_leave_the_window_and_return_together() {
    let mut partition = Partition::of(1_000, Limits { delayed: 990, deliveries: Some(2), ..window(10) });
    for _ in 0..99 {
        let taken = partition.take(A, 10);
        partition.settle(A, taken, Outcome::RetryAfter(5_000));
    }
    assert_eq!(partition.take(A, 10).len(), 10);
    assert_eq!(partition.try_settle(A, 990..991, Outcome::RetryAfter(1)), Err(Refused::TooManyDelayed(990)));
    partition.settle(A, 990..1_000, Outcome::Acknowledge);
    partition.change_leader();
    assert_eq!(partition.queue.wanted(), Some(1_000), "the log is not read for them");
    partition.wait(4_999);
    assert_eq!((partition.take(A, 10), partition.queue.next_tick_ms(partition.now)), (vec![], Some(1)));
    partition.wait(1);
    assert_eq!(partition.take(A, 100).len(), 10);
}

#[test]
fn a_lock_is_extended_for_twelve_hours_at_most() {
    let mut partition = Partition::of(1, Limits::default());
    partition.take(A, 1);
    partition.wait(LOCK_MS - 1);
    partition.settle(A, [0], Outcome::Extend(u64::MAX));
    partition.wait(MAX_LOCK_MS - LOCK_MS);
    assert_eq!(partition.take(B, 1), []);
    partition.wait(1);
    assert_eq!(partition.take(B, 1), [0]);
}

#[test]
fn a_step_of_the_wall_clock_ends_no_lock() {
    let mut partition = Partition::of(1, Limits::default());
    partition.take(A, 1);
    partition.queue.tick(Now { unix_ms: i64::MAX, ..partition.now });
    partition.settle(A, [0], Outcome::Acknowledge);
}

#[test]
fn a_delayed_record_blocks_only_its_key() {
    let keys = vec![Some(1), Some(1), Some(2), None, None, Some(2)];
    let mut partition = Partition::new(Order::Key, Limits::default(), keys);
    assert_eq!(partition.take(A, 9), [0, 2, 3, 4]);
    partition.settle(A, [0], Outcome::RetryAfter(10));
    partition.settle(A, [2, 3, 4], Outcome::Acknowledge);
    partition.change_leader();
    assert_eq!(partition.drain(B), 1);
    partition.wait(10);
    assert_eq!(partition.take(B, 9), [0]);
    partition.settle(B, [0], Outcome::Reject);
    assert_eq!(partition.take(B, 9), []);
    let letter = partition.queue.letters().next().unwrap();
    partition.queue.archived(letter);
    assert_eq!(partition.take(B, 9), [1]);
}

#[test]
fn retention_takes_no_record_from_a_worker() {
    let mut partition = Partition::of(100, window(10));
    partition.take(A, 2);
    partition.queue.log_starts_at(50);
    assert_eq!(partition.queue.totals().lost, 48);
    partition.settle(A, [0], Outcome::Acknowledge);
    partition.settle(A, [1], Outcome::Release);
    assert_eq!((partition.queue.totals().lost, partition.queue.start(), partition.drain(A)), (49, 50, 50));
}

#[test]
fn a_record_at_a_reused_offset_is_delivered() {
    let old = Update { is_snapshot: false, start: 1, spans: vec![(2..9, Stored::Done)] };
    let mut partition = Partition::of(6, Limits::default());
    partition.state.apply(&old, 4);
    partition.change_leader();
    assert_eq!(partition.take(A, 9), [1, 4, 5]);

    // The new leader's snapshot protects the reused offsets when the end of the old epoch is not known any
    // more.
    let mut state = Restored::at(0);
    [old, partition.queue.snapshot()].iter().for_each(|update| state.apply(update, i64::MAX));
    partition.state = state;
    partition.change_leader();
    assert_eq!(partition.take(A, 9), [1, 4, 5]);
}

#[test]
fn keys_that_wait_for_a_commit_fill_the_window() {
    let mut partition = Partition::new(Order::Key, window(10), (0..100).map(Some).collect());
    partition.take(A, 10);
    partition.try_settle(A, 0..10, Outcome::Acknowledge).unwrap();
    assert_eq!(partition.queue.wanted(), None);
    partition.commit();
    assert_eq!(partition.queue.wanted(), Some(10));
}

#[test]
fn an_idle_queue_has_no_memory_on_the_heap_and_no_timer() {
    let mut partition =
        Partition::new(Order::Key, Limits::default(), (0..5_000).map(|n| Some(n % 500)).collect());
    let allocated = allocation_counter::measure(|| {
        let taken = partition.take(A, 500);
        partition.settle(A, taken, Outcome::RetryAfter(1));
        partition.change_leader();
        partition.take(A, 0);
        partition.wait(1);
        assert_eq!(partition.drain(A), 5_000);
    });
    assert_eq!((allocated.bytes_current, partition.queue.next_tick_ms(partition.now)), (0, None));
    assert!(size_of::<Queue>() <= 512);
}

#[test]
fn a_purge_leaves_what_workers_have_and_what_waits_for_its_letter() {
    let mut partition = Partition::of(1000, window(10));
    assert_eq!(partition.take(A, 1), [0]);
    assert_eq!([2, 1].map(|offset| partition.queue.shed(offset, true)), [false, true], "only the head");
    assert_eq!((partition.queue.waiting(1000), partition.queue.purge(990)), (998, 988));
    partition.commit();
    partition.change_leader();
    assert_eq!(partition.drain(B), 11, "that of the worker, and those after the purge");
    assert_eq!(partition.queue.lag(1000), 1);
}
