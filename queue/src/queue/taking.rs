//! Gives ready records to a worker.

use std::ops::Range;

use super::Queue;
use crate::open::{State, Worker};
use crate::settings::{MAX_LOCK_MS, Now};

/// Consecutive records that were given to a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The offsets of the records. Compaction may have removed some since they were read: settle those as
    /// done.
    pub offsets: Range<i64>,
    /// The number of this delivery, from 1.
    pub deliveries: u32,
}

impl Queue {
    /// Whether [`Queue::take`] would give this worker a record.
    pub fn has_work_for(&self, worker: Worker) -> bool {
        self.may_deliver() && self.open.first_suspect_for(worker).or(self.open.first_ready()).is_some()
    }

    /// Whether a worker has a suspect. Other workers can then take records that it cannot.
    pub fn has_suspect(&self, worker: Worker) -> bool {
        self.open.has_suspect(worker)
    }

    /// Locks up to `most` records for a worker, the oldest first.
    ///
    /// A record that crashes its worker uses up a delivery of all records that the worker has. So one that
    /// has returned from half of its deliveries is a *suspect*: it is delivered alone, and a worker has at
    /// most one. A record that a worker has delayed is no suspect, because that worker has survived it.
    pub fn take(&mut self, worker: Worker, most: usize, lock_ms: u64, now: Now) -> Vec<Piece> {
        let suspect = self.open.first_suspect_for(worker);
        let most = if suspect.is_some() { most.min(1) } else { most };
        let (since_ms, mut pieces) = (now.monotonic_ms, Vec::<Piece>::new());
        for _ in 0..most {
            let Some(offset) = suspect.or(self.open.first_ready()).filter(|_| self.may_deliver()) else {
                break;
            };
            let locked = self.open.change(offset, |record| {
                record.state = State::Out { worker, since_ms, until_ms: since_ms + lock_ms.min(MAX_LOCK_MS) };
                record.deliveries = record.deliveries.saturating_add(1);
            });
            let deliveries = locked.deliveries;
            self.totals.redelivered += u64::from(deliveries > 1);
            match pieces.last_mut() {
                Some(last) if last.offsets.end == offset && last.deliveries == deliveries => {
                    last.offsets.end += 1
                }
                _ => pieces.push(Piece { offsets: offset..offset + 1, deliveries }),
            }
        }
        pieces
    }

    fn may_deliver(&self) -> bool {
        self.has_begun() && self.open.out() < self.limits.window
    }
}
