//! A guard that aborts a task when the guard is dropped.

use tokio::task::AbortHandle;

/// Aborts a task when this value is dropped.
pub struct Cancel(pub AbortHandle);

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.abort();
    }
}
