//! A mutex for the driver's own state.
//!
//! The driver moves between threads, and threads that wait for it share a few values. Each guard is held only
//! briefly. Never hold one across a call that may lock the same state again.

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
