//! A mutex for the driver's own state.
//!
//! Only one task uses that state at a time, so `lock` never blocks. The mutex is needed because the
//! driver can move to another thread. Never hold a guard across a call that may lock
//! the same state again.

use std::sync::{Mutex, MutexGuard, PoisonError};

#[derive(Debug, Default)]
pub(crate) struct Lock<T>(Mutex<T>);

impl<T> Lock<T> {
    pub fn new(value: T) -> Self {
        Self(Mutex::new(value))
    }

    pub fn lock(&self) -> MutexGuard<'_, T> {
        // A panic ends the driver. The batches dropped then still get a result, so a poisoned lock must stay
        // usable.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
