//! Brings followers that are not in sync up to date, without a long wait for the batches of producers.
//!
//! A cursor whose follower lacked records when it attached has a *backlog*. Backlogs have a queue of their
//! own, the shortest first, and a window of bytes that the follower has not reported yet. `move.rate` limits
//! them further.
//!
//! Invariants:
//! - Only bytes that reduce the follower's lag count against the limits. So a follower catches up, however
//!   fast producers write.
//! - No limit applies to a follower that the high watermark waits for, nor while too few are in sync.
//!
//! Tested by `a_move_keeps_its_rate_and_ends_while_producers_write_faster` and
//! `a_rate_does_not_hold_for_a_replica_that_producers_need`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::limits::{
    CATCH_UP_BYTES, CATCH_UP_BYTES_PER_MS, CATCH_UP_PACKETS, CATCH_UP_REPORTED_WITHIN, FEED_BYTES,
    MOVES_CHECKED_EVERY,
};
use ringlog_broker_base::security::buckets::Bucket;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, Notify, now, sleep, timeout};
use ringlog_replication::quorum::voter::Offset;
use ringlog_storage::PartitionId;

/// A packet of a backlog that the follower has not reported.
struct Unreported {
    partition: PartitionId,
    end: Offset,
    bytes: usize,
    sent_at: Instant,
}

/// The backlogs of one session.
#[derive(Default)]
pub struct CatchUp {
    /// The partitions with a backlog, each with its number of offsets.
    queue: RefCell<BTreeSet<(i64, PartitionId)>>,
    unreported: RefCell<VecDeque<Unreported>>,
    /// The bytes of the unreported packets, and the most that the reads in progress add.
    used: Cell<usize>,
    /// The shortest time from a packet to its report.
    round_trip: Cell<Option<Duration>>,
    /// The rates of the sender and of the receiver, and when they were looked up.
    rates: RefCell<(Vec<Arc<Bucket>>, Option<Instant>)>,
    changed: Notify,
}

impl CatchUp {
    /// Queues the cursor of a partition that has a backlog of `offsets` offsets to send.
    pub fn enqueue(&self, offsets: i64, partition: PartitionId) {
        self.queue.borrow_mut().insert((offsets, partition));
        self.changed.notify_all();
    }

    /// Waits until a packet may be sent, and returns its partition. The packet then has a slot in the window,
    /// until [`CatchUp::read`]. `rates` is asked from time to time.
    pub async fn next(&self, rates: impl AsyncFn() -> Vec<Arc<Bucket>>) -> PartitionId {
        loop {
            let changed = self.changed.notified();
            if self.queue.borrow().is_empty() {
                changed.await;
            } else if !self.has_room() {
                let _ = timeout(CATCH_UP_REPORTED_WITHIN, changed).await;
            } else if let Some(debt) = self.debt(&rates).await {
                reached("backlog waits for its rate");
                sleep(debt.min(MOVES_CHECKED_EVERY)).await;
            } else {
                self.used.set(self.used.get() + FEED_BYTES);
                return self.queue.borrow_mut().pop_first().expect("it is not empty").1;
            }
        }
    }

    fn has_room(&self) -> bool {
        // A follower does not report a packet that it has dropped, so old packets expire.
        self.release(|packet| now() - packet.sent_at >= CATCH_UP_REPORTED_WITHIN);
        let ms = self.round_trip.get().unwrap_or_default().as_millis() as usize;
        let has_bytes = self.used.get() < CATCH_UP_BYTES + ms * CATCH_UP_BYTES_PER_MS;
        has_bytes && self.unreported.borrow().len() < CATCH_UP_PACKETS
    }

    async fn debt(&self, rates: &impl AsyncFn() -> Vec<Arc<Bucket>>) -> Option<Duration> {
        if self.rates.borrow().1.is_none_or(|at| now() - at >= MOVES_CHECKED_EVERY) {
            let buckets = rates().await;
            *self.rates.borrow_mut() = (buckets, Some(now()));
        }
        self.rates.borrow().0.iter().map(|bucket| bucket.debt()).max().filter(|debt| !debt.is_zero())
    }

    /// Notes that the read for a slot in the window has ended. It sent `bytes` bytes, up to offset `end`.
    pub fn read(&self, partition: PartitionId, end: Offset, bytes: usize) {
        self.used.set(self.used.get() - FEED_BYTES + bytes);
        if bytes > 0 {
            self.unreported.borrow_mut().push_back(Unreported { partition, end, bytes, sent_at: now() });
            self.rates.borrow().0.iter().for_each(|bucket| bucket.charge(bytes));
        }
        self.changed.notify_all();
    }

    /// Notes that the follower has stored a partition up to this offset.
    #[inline]
    pub fn reported(&self, partition: PartitionId, end: Offset) {
        if self.used.get() == 0 {
            return;
        }
        self.release(|packet| {
            let is_stored = packet.partition == partition && packet.end <= end;
            if is_stored {
                let took = now() - packet.sent_at;
                self.round_trip.set(Some(self.round_trip.get().map_or(took, |least| least.min(took))));
            }
            is_stored
        });
    }

    fn release(&self, is_done: impl Fn(&Unreported) -> bool) {
        let before = self.used.get();
        self.unreported.borrow_mut().retain(|packet| {
            let is_done = is_done(packet);
            self.used.set(self.used.get() - if is_done { packet.bytes } else { 0 });
            !is_done
        });
        if self.used.get() < before {
            self.changed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn the_shortest_backlog_is_first_and_the_window_waits_for_a_report() {
        Simulation::new(1).run(async {
            let (backlogs, id) = (CatchUp::default(), |partition| PartitionId { topic: 1, partition });
            (0..9).for_each(|partition| backlogs.enqueue(100 - i64::from(partition), id(partition)));
            let send = async |within| {
                let next = timeout(within, backlogs.next(async || Vec::new())).await.ok()?;
                backlogs.read(next, 7, FEED_BYTES);
                Some(next.partition)
            };
            let moment = Duration::from_millis(1);
            for expected in [Some(8), Some(7), Some(6), Some(5), None] {
                assert_eq!(send(moment).await, expected);
            }
            backlogs.reported(id(7), 7);
            assert_eq!(send(moment).await, Some(4));
            while send(moment).await.is_some() {}
            assert!(
                send(3 * CATCH_UP_REPORTED_WITHIN).await.is_some(),
                "a packet that was dropped leaves it too"
            );
        });
    }
}
