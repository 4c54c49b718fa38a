//! Ties a task to a value.

use tokio::task::AbortHandle;

/// Ends a task when it is dropped.
pub struct Cancel(pub AbortHandle);

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.abort();
    }
}
