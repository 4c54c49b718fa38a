//! Threads for computations that would block a core's thread for too long.
//!
//! Invariants:
//! - Work starts in the order in which it was queued, and the queue has at most [`QUEUED`] entries.
//! - Workers do not slow down the cores much: they have a lower priority, and may run on any CPU of the
//!   process.
//!
//! Tested by `work_begins_in_its_order_and_more_than_the_queue_holds_waits` and
//! `a_worker_has_a_low_priority_and_is_not_pinned`.
//!
//! A simulation has no threads. Work is done at once, and its result is returned after a random time.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::clock::random_u64;
use crate::core;
use crate::timer::sleep;
use crate::{affinity, oneshot, sys, threads};

/// The most jobs in the queue. Further callers wait.
const QUEUED: usize = 64;
/// The nice value of the workers: a core gets about nine times as much CPU time.
const NICE: i32 = 10;
/// The longest time for a result in a simulation, in microseconds.
const SIMULATED_MICROS: u64 = 5_000;

type Work = Box<dyn FnOnce() + Send>;

/// A group of threads with one queue. The threads start with the first work.
#[derive(Debug)]
pub struct Workers {
    name: &'static str,
    /// The largest number of threads.
    most: usize,
    queue: Mutex<Option<flume::Sender<Work>>>,
}

impl Workers {
    /// A group of at most `most` threads, and at most half as many as the process has CPUs, but at least one.
    /// `name` is the name of the threads, as `top -H` shows it (15 bytes).
    pub const fn new(name: &'static str, most: usize) -> Workers {
        Workers { name, most, queue: Mutex::new(None) }
    }

    /// Runs `work` on a worker thread and waits for the result. If this future is dropped, the work is still
    /// done.
    ///
    /// # Errors
    /// If no thread can be started, or `work` panics.
    pub async fn run<T, F>(&self, work: F) -> io::Result<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        if core::is_simulated() {
            let result = work();
            sleep(Duration::from_micros(random_u64() % SIMULATED_MICROS)).await;
            return Ok(result);
        }
        let (sender, receiver) = oneshot::channel();
        let work: Work = Box::new(move || sender.send(work()));
        self.enqueue(work).await?;
        receiver.await.ok_or_else(|| io::Error::other("the work could not be done"))
    }

    async fn enqueue(&self, work: Work) -> io::Result<()> {
        self.queue()?.send_async(work).await.map_err(|_| io::Error::other("the workers have ended"))
    }

    /// The queue. The first call starts the threads.
    fn queue(&self) -> io::Result<flume::Sender<Work>> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(queue) = &*queue {
            return Ok(queue.clone());
        }
        let (sender, receiver) = flume::bounded::<Work>(QUEUED);
        let cpus = affinity::cpus_of_process()?.len();
        let mut started = Ok(());
        for number in 0..(cpus / 2).clamp(1, self.most) {
            let receiver = receiver.clone();
            match threads::start(self.name, move || work_on(&receiver)) {
                Ok(()) => {}
                // If at least one thread has started, the group can work.
                Err(_) if number > 0 => break,
                Err(error) => started = Err(error),
            }
        }
        started?;
        *queue = Some(sender.clone());
        Ok(sender)
    }
}

/// Lets this thread run on all CPUs of the process, with a lower priority than the cores.
pub fn run_in_background() {
    // These calls only help the cores, so errors are ignored.
    let _ = affinity::unpin();
    let _ = sys::lower_priority(NICE);
}

fn work_on(queue: &flume::Receiver<Work>) {
    run_in_background();
    for work in queue {
        // After a panic the result's channel is closed, which the waiting task notices.
        let _ = catch_unwind(AssertUnwindSafe(work));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CoreConfig;

    #[test]
    fn a_worker_has_a_low_priority_and_is_not_pinned() {
        static WORKERS: Workers = Workers::new("worker-test", 1);
        let work = || {
            // SAFETY: it takes no pointers; 0 is the calling thread.
            let nice = unsafe { libc::getpriority(libc::PRIO_PROCESS, 0) };
            (nice, affinity::allowed_cpus().unwrap(), affinity::cpus_of_process().unwrap())
        };
        // A new thread inherits the CPU of the core that starts it.
        let config = CoreConfig { cpu: Some(affinity::allowed_cpus().unwrap()[0]), ..CoreConfig::default() };
        let core = std::thread::spawn(move || crate::run(config, WORKERS.run(work)).unwrap().unwrap());
        let (nice, allowed, of_process) = core.join().unwrap();
        assert!(nice >= NICE, "{nice}");
        assert_eq!(allowed, of_process);
    }
}
