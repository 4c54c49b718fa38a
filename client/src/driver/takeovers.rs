//! Keeps the takeovers of a transactional id or of a producer's name in their order.
//!
//! Invariant: one takeover of a name runs at a time. Otherwise one that the application has dropped could end
//! after the next one, and fence it. Tested by `a_dropped_build_leaves_nothing_in_the_way`.

use std::collections::BTreeSet;

use super::lock::Lock;
use super::notify::Notify;

/// The names that are being taken over.
#[derive(Default)]
pub(super) struct Takeovers {
    running: Lock<BTreeSet<String>>,
    ended: Notify,
}

impl Takeovers {
    /// Runs `takeover` after the earlier ones of this name. The driver drops no such future before its own
    /// end.
    pub async fn in_turn<T>(&self, name: String, takeover: impl Future<Output = T>) -> T {
        loop {
            let ended = self.ended.notified();
            if self.running.lock().insert(name.clone()) {
                break;
            }
            ended.await;
        }
        let outcome = takeover.await;
        self.running.lock().remove(&name);
        self.ended.notify_all();
        outcome
    }
}
