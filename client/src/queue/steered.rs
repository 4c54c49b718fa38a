//! A worker inside a broker, which passes its jobs on to a client of another protocol. That client changes
//! the prefetch at any time. This is not a stable API.

use ringlog_protocol::messages::JobOutcome;

use super::error::QueueError;
use super::job::Job;
use super::worker::{Queue, QueueBuilder};
use crate::consumer::plan::WorkerPlan;
pub use crate::consumer::plan::{Role, Steering};
use crate::driver::worker_link::Settling;
use crate::error::AdminError;
use crate::record::ConsumedRecord;

/// The worker. Its prefetch is 0 at first.
pub struct Steered(Queue);

impl Steered {
    /// Begins to join a queue that exists.
    pub async fn start(builder: QueueBuilder, steering: Steering) -> Result<Steered, AdminError> {
        let plan = WorkerPlan { prefetch: 0, steering: Some(steering), ..builder.plan };
        Queue::open(builder.commands, plan).await.map(Steered)
    }

    /// Waits until `ends` has a result. It is called with the job that has arrived, if there is one.
    async fn until<T>(&self, ends: impl Fn(Option<Job>) -> Option<T>) -> Result<T, QueueError> {
        loop {
            let arrived = self.0.end.0.arrived.notified();
            if let Some(result) = ends(self.0.take().transpose()?) {
                return Ok(result);
            }
            arrived.await;
        }
    }

    /// Waits until the leaders of all partitions know the worker. Call it while the prefetch is 0.
    pub async fn joined(&self) -> Result<(), QueueError> {
        self.until(|_| self.0.end.0.has_joined().then_some(())).await
    }

    /// Changes how many jobs the worker may have at a time. Prefetched jobs above that are given back.
    pub fn set_prefetch(&self, jobs: usize) {
        self.0.end.0.set_prefetch(jobs);
    }

    /// With priorities: waits until the worker has its full prefetch, or all ready jobs of the queue. Each
    /// priority takes a round trip.
    pub async fn filled(&self) {
        while let arrived = self.0.end.0.arrived.notified()
            && self.0.end.0.wants_more()
            && !self.0.end.0.has_found_nothing()
        {
            arrived.await;
        }
    }

    /// Waits for the next job. Cancel safe.
    pub async fn next(&self) -> Result<Job, QueueError> {
        self.until(|job| job).await
    }

    /// For a [`Role::Guest`]: the next job, if the queue has one now.
    pub async fn next_if_any(&self) -> Result<Option<Job>, QueueError> {
        let worker = &self.0.end.0;
        worker.look_for_one();
        let found = self.until(|job| (job.is_some() || worker.has_found_nothing()).then_some(job)).await;
        worker.set_prefetch(0);
        found
    }

    /// Takes no further jobs, and waits until the leaders know that. Its jobs can still be settled.
    pub async fn retire(&self) {
        for retirement in self.0.end.0.retire() {
            Outcome(retirement).known().await;
        }
    }
}

/// The epoch of the leader that has appended the record of a job.
pub fn leader_epoch(job: &Job) -> i32 {
    job.claim.epoch
}

/// Moves the contents of a record out of its job, which then needs little memory until it is settled.
pub fn take_record(job: &mut Job) -> ConsumedRecord {
    let record = &mut job.record;
    let (key, value, headers) = (record.key.take(), record.value.take(), std::mem::take(&mut record.headers));
    ConsumedRecord { key, value, headers, ..record.clone() }
}

/// Sends the outcome of a job.
pub fn settle(job: Job, outcome: JobOutcome) -> Outcome {
    Outcome(job.settle(outcome))
}

/// An outcome that was sent. If it does not count, the job is delivered again.
pub struct Outcome(Settling);

impl Outcome {
    /// Whether [`Outcome::known`] would not wait.
    pub fn is_known(&self) -> bool {
        self.0.is_known()
    }

    /// Waits for the leader's answer, or for the end of the connection. Returns whether the outcome is on
    /// stable storage.
    pub async fn known(self) -> bool {
        self.0.result().await.is_ok()
    }
}
