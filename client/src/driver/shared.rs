//! The result of one task that several others wait for. None of them can cancel it.

use super::lock::Lock;
use super::notify::Notify;

pub(crate) struct Shared<T> {
    done: Notify,
    result: Lock<Option<T>>,
}

impl<T> Default for Shared<T> {
    fn default() -> Self {
        Self { done: Notify::new(), result: Lock::default() }
    }
}

impl<T: Clone> Shared<T> {
    /// Passes the result to all waiting tasks.
    pub fn complete(&self, result: T) {
        *self.result.lock() = Some(result);
        self.done.notify_all();
    }

    /// Waits for the result.
    pub async fn wait(&self) -> T {
        loop {
            let done = self.done.notified();
            if let Some(result) = self.result.lock().clone() {
                return result;
            }
            done.await;
        }
    }
}
