//! The state that a session keeps for a worker of a queue.

use std::cell::{Cell, OnceCell};

use ringlog_broker_engine::queues::worker::Worker;
use ringlog_protocol::messages::Want;
use ringlog_reactor::Notify;

/// A worker, and its request for records.
#[derive(Default)]
pub struct Working {
    /// The worker, which is set from the reply to `Work` on.
    pub worker: OnceCell<Worker>,
    want: Cell<Option<Want>>,
    wanted: Notify,
}

impl Working {
    /// Notes a request, unless an earlier one has no answer yet.
    pub fn want(&self, want: Want) {
        self.want.set(self.want.get().or(Some(want)));
        self.wanted.notify_all();
    }

    /// Waits for a request. It stays until [`Working::answered`].
    pub async fn wanted(&self) -> Want {
        loop {
            if let Some(want) = self.want.get() {
                return want;
            }
            self.wanted.notified().await;
        }
    }

    pub fn answered(&self) {
        self.want.set(None);
    }
}
