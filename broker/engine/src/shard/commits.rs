//! Lets a restore point delay the commits of transactions for a moment.

use std::cell::Cell;

use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, Notify, now, timeout};

/// The commits of the coordinators on one core.
#[derive(Default)]
pub struct Commits {
    held_until: Cell<Option<Instant>>,
    released: Notify,
    begun: Cell<u64>,
    in_progress: Cell<u32>,
}

/// A commit that has begun.
pub struct Commit<'a>(&'a Commits);

impl Commits {
    /// Waits until commits may begin.
    pub async fn begin(&self) -> Commit<'_> {
        while let Some(until) = self.held_until.get().filter(|until| now() < *until) {
            reached("commit held for a restore point");
            let _ = timeout(until - now(), self.released.notified()).await;
        }
        self.begun.update(|count| count + 1);
        self.in_progress.update(|count| count + 1);
        Commit(self)
    }

    /// Blocks new commits until this time, or until [`Commits::release`].
    pub fn hold_until(&self, until: Instant) {
        self.held_until.set(Some(until));
    }

    pub fn release(&self) {
        self.held_until.set(None);
        self.released.notify_all();
    }

    /// The number of all commits that have begun.
    pub fn begun(&self) -> u64 {
        self.begun.get()
    }

    pub fn are_in_progress(&self) -> bool {
        self.in_progress.get() > 0
    }
}

impl Drop for Commit<'_> {
    fn drop(&mut self) {
        self.0.in_progress.update(|count| count - 1);
    }
}
