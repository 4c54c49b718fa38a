//! A worker of a queue, and its settings.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::limits::{LOCK_MS, MAX_JOBS};

use super::error::{QueueError, SettleError};
use super::job::{Job, Shared};
use crate::consumer::plan::WorkerPlan;
use crate::driver::command::CommandSender;
use crate::driver::lock::Lock;
use crate::driver::queues;
use crate::driver::worker::WorkerEnd;
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::name::check_name;
use crate::platform::boxed_lazily;
use crate::position::Position;

/// Settings for a worker of a queue; from [`Client::queue`](crate::Client::queue).
#[derive(Clone, Debug)]
#[must_use = "call build() to get the worker"]
pub struct QueueBuilder {
    pub(super) commands: CommandSender,
    pub(super) plan: WorkerPlan,
    lock: Option<Duration>,
}

impl QueueBuilder {
    pub(crate) fn new(commands: CommandSender, topic: &str, group: &str) -> Self {
        let plan = WorkerPlan {
            topic: topic.into(),
            group: group.to_owned(),
            from: Position::Begin.into(),
            prefetch: 1,
            lock_ms: 0,
            steering: None,
        };
        Self { commands, plan, lock: None }
    }

    /// The most jobs that the worker has at a time, with those that wait for [`Queue::next`]; from 1 to
    /// 10,000, default 1. Raise it to run several jobs at once, or if a job takes less time than a round
    /// trip. The worker takes fewer jobs if the waiting ones have about 32 MiB.
    pub fn prefetch(mut self, jobs: usize) -> Self {
        self.plan.prefetch = jobs;
        self
    }

    /// After this time, the jobs of a worker that hangs or is cut off go to other workers; from 1 second to
    /// 12 hours. Default: the group's `share.record.lock.duration.ms`. Jobs may take longer, because the
    /// client extends their locks.
    pub fn lock_duration(mut self, duration: Duration) -> Self {
        self.lock = Some(duration);
        self
    }

    /// Where the queue begins if it is new: at [`Position::Begin`] (the default), at the end, or at a time.
    pub fn from(mut self, position: Position) -> Self {
        self.plan.from = position.into();
        self
    }

    /// Creates the queue if it is new, and joins it.
    ///
    /// # Cancel safety
    /// If the future is dropped, the queue may be created or not.
    pub async fn build(self) -> Result<Queue, AdminError> {
        let (commands, plan) = self.finish()?;
        Queue::open(commands, plan).await
    }

    /// Checks the settings, and completes the plan.
    fn finish(self) -> Result<(CommandSender, WorkerPlan), AdminError> {
        let Self { commands, mut plan, lock } = self;
        let invalid = |why: String| Refusal::by_client(ErrorCode::InvalidConfig, why);
        check_name("the name of a queue", &plan.group)?;
        if !(1..=MAX_JOBS as usize).contains(&plan.prefetch) {
            return Err(invalid(format!(
                "`prefetch` must be from 1 to {MAX_JOBS}, and not {}",
                plan.prefetch
            ))
            .into());
        }
        if let Some(lock) = lock {
            let ms = u32::try_from(lock.as_millis()).ok().filter(|ms| LOCK_MS.contains(&(*ms).into()));
            plan.lock_ms = ms.ok_or_else(|| {
                invalid(format!("a lock lasts from 1 second to 12 hours, and not {lock:?}"))
            })?;
        }
        Ok((commands, plan))
    }
}

/// A worker of a queue. It gets jobs from all partitions of the topic.
///
/// When the worker is dropped, the jobs that [`Queue::next`] has not returned are given back. The other jobs
/// can still be settled.
pub struct Queue {
    shared: Arc<Shared>,
    pub(super) end: WorkerEnd,
}

impl Queue {
    #[boxed_lazily(Send + Sync)]
    pub(super) async fn open(commands: CommandSender, plan: WorkerPlan) -> Result<Queue, AdminError> {
        let mut own = commands.clone();
        // The event loop owns the worker's task, so that task must not own the loop.
        own.event_loop = None;
        let end = commands.call(|pool| async move { queues::open(&pool, plan, own).await }).await?;
        Ok(Queue {
            shared: Arc::new(Shared { worker: Arc::clone(&end.0), commands, later: Lock::default() }),
            end,
        })
    }

    /// A job or an error that has arrived.
    pub(super) fn take(&self) -> Option<Result<Job, QueueError>> {
        let job = |(number, claim, record)| Job { shared: Arc::clone(&self.shared), number, claim, record };
        self.end.0.take().map(|taken| taken.map(job))
    }

    /// Waits for the next job. While the worker has `prefetch` jobs, there is none.
    ///
    /// # Cancel safety
    /// Cancel safe: no job is lost.
    pub async fn next(&mut self) -> Result<Job, QueueError> {
        self.shared.commands.remember();
        loop {
            let arrived = self.end.0.arrived.notified();
            if let Some(taken) = self.take() {
                return taken;
            }
            arrived.await;
        }
    }

    /// Takes no further jobs, and gives back those that [`Queue::next`] has not returned. Call it when the
    /// process must end while jobs still run, and call [`Queue::close`] after they have finished.
    pub fn stop(&self) {
        self.shared.commands.remember();
        self.end.0.close();
    }

    /// Leaves the queue, and waits for the results of [`Job::ack_later`]. Call it before the process ends:
    /// otherwise the jobs that it has prefetched lose a delivery.
    ///
    /// # Errors
    /// The first acknowledgement of `ack_later` that has failed.
    ///
    /// # Cancel safety
    /// Cancel safe: the worker still leaves, as if it was dropped.
    pub async fn close(self) -> Result<(), SettleError> {
        self.leave().await
    }

    #[boxed_lazily(Send + Sync)]
    async fn leave(self) -> Result<(), SettleError> {
        self.stop();
        let later = std::mem::take(&mut *self.shared.later.lock());
        let mut result = later.first_error.map_or(Ok(()), Err);
        for settling in later.unknown {
            result = result.and(settling.result().await);
        }
        if self.end.0.is_finished() {
            self.end.0.ended().await;
        }
        result
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Queue").field(&self.end).finish()
    }
}
