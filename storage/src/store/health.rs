//! Whether a shard's storage accepts appends, and the notifications for changes.
//!
//! Invariant: a failure is final. Tested by `a_failure_stays_when_the_disk_fills_or_has_space_again`.

use std::cell::RefCell;

use ringlog_reactor::Notify;
use ringlog_reactor::marks::reached;

use crate::error::{AppendError, StoreFailure};

/// Whether a store accepts appends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// The store accepts appends.
    Ok,
    /// The disk is full. The store checks for space every second.
    DiskFull,
    /// A write or sync failed. Only a restart helps: it recovers from what is on the disk.
    Failed(String),
}

pub(crate) struct HealthState {
    shard: u32,
    now: RefCell<Health>,
    /// Notified after a failure, and also when the disk becomes full, which can delay the waiting tasks for a
    /// long time.
    held_up: Vec<Notify>,
    /// Notified only after a failure.
    others: Vec<Notify>,
}

impl HealthState {
    /// The state of one shard. A full disk notifies `held_up`; a failure notifies `others` too.
    pub(crate) fn new(shard: u32, held_up: Vec<Notify>, others: Vec<Notify>) -> HealthState {
        HealthState { shard, now: RefCell::new(Health::Ok), held_up, others }
    }

    pub(crate) fn now(&self) -> Health {
        self.now.borrow().clone()
    }

    #[inline]
    pub(crate) fn check_appendable(&self) -> Result<(), AppendError> {
        match &*self.now.borrow() {
            Health::Ok => Ok(()),
            Health::DiskFull => Err(AppendError::DiskFull),
            Health::Failed(reason) => Err(AppendError::Failed(reason.clone())),
        }
    }

    pub(crate) fn failure(&self) -> Option<StoreFailure> {
        match &*self.now.borrow() {
            Health::Failed(reason) => Some(StoreFailure(reason.clone())),
            _ => None,
        }
    }

    /// Fails if the storage has failed.
    pub(crate) fn check(&self) -> Result<(), StoreFailure> {
        self.failure().map_or(Ok(()), Err)
    }

    /// Marks the storage as failed. It acknowledges nothing more until a restart.
    pub(crate) fn fail(&self, reason: String) {
        if self.failure().is_some() {
            return;
        }
        reached("storage failed");
        tracing::error!(
            shard = self.shard,
            reason,
            "the storage has failed; nothing is acknowledged any more"
        );
        *self.now.borrow_mut() = Health::Failed(reason);
        self.held_up.iter().chain(&self.others).for_each(Notify::notify_all);
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        *self.now.borrow() == Health::DiskFull
    }

    pub(crate) fn set_disk_full(&self, full: bool) {
        let next = if full { Health::DiskFull } else { Health::Ok };
        let mut now = self.now.borrow_mut();
        if matches!(*now, Health::Failed(_)) || *now == next {
            return;
        }
        *now = next;
        drop(now);
        if full {
            tracing::error!(shard = self.shard, "the disk is full; appends are refused until there is space");
        } else {
            reached("full disk waited out");
            tracing::info!(shard = self.shard, "there is space on the disk again");
        }
        // Tasks that wait for room get an error now, or try again.
        self.held_up.iter().for_each(Notify::notify_all);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_stays_when_the_disk_fills_or_has_space_again() {
        let health = HealthState::new(0, Vec::new(), Vec::new());
        health.fail("first".to_owned());
        health.fail("second".to_owned());
        for full in [true, false] {
            health.set_disk_full(full);
            assert_eq!(health.now(), Health::Failed("first".to_owned()));
        }
    }
}
