//! One round of one broker: its queue, its workers, and the count of their jobs.

use std::cell::Cell;
use std::time::Instant;

use futures_util::future::select_all;

use crate::failure::Failure;
use crate::wire::RECORD_BYTES;

const WORKERS: usize = 32;

/// The value of each job.
pub const VALUE: &[u8] = &[7; RECORD_BYTES];

/// One round of one broker. The first and the last tenth of the jobs are not timed, because the workers start
/// and stop during them.
pub struct Round {
    /// The name of the queue.
    pub name: String,
    pub jobs: u32,
    done: Cell<u32>,
    begun: Cell<Instant>,
    ended: Cell<Instant>,
}

impl Round {
    pub fn new(name: String, jobs: u32) -> Round {
        let [begun, ended] = [Instant::now(); 2].map(Cell::new);
        Round { name, jobs, done: Cell::new(0), begun, ended }
    }

    /// Runs the workers until one of them has ended. Each gets its number.
    pub async fn work(&self, worker: impl AsyncFn(usize) -> Result<(), Failure>) -> Result<(), Failure> {
        select_all((0..WORKERS).map(|number| Box::pin(worker(number)))).await.0
    }

    /// Counts an acknowledged job. False: the round is over.
    pub fn count(&self) -> bool {
        self.done.set(self.done.get() + 1);
        match self.done.get() {
            done if done == self.jobs / 10 => self.begun.set(Instant::now()),
            done if done == self.jobs / 10 * 9 => self.ended.set(Instant::now()),
            _ => {}
        }
        self.done.get() < self.jobs / 10 * 9
    }

    /// Jobs per second.
    pub fn rate(&self) -> f64 {
        f64::from(self.jobs / 10 * 8) / (self.ended.get() - self.begun.get()).as_secs_f64()
    }
}
