//! When the authentication of a connection expires, and the renewal that has begun.

use std::cell::Cell;

use ringlog_broker_base::security::login::Login;
use ringlog_reactor::{Instant, Notify, now, timeout};

/// When the authentication of a connection expires, and the renewal that has begun.
#[derive(Default)]
pub struct Renewal {
    /// The authentication that waits for the client's next message.
    pub login: Cell<Option<Login>>,
    /// A message is being checked.
    pub is_checked: Cell<bool>,
    end: Cell<Option<Instant>>,
    changed: Notify,
}

impl Renewal {
    /// Sets the time at which the authentication expires.
    pub fn set_end(&self, end: Option<Instant>) {
        self.end.set(end);
        self.changed.notify_all();
    }

    /// Waits until the authentication is not valid any more.
    pub async fn ended(&self) {
        loop {
            match self.end.get() {
                Some(end) if end <= now() => return,
                Some(end) => drop(timeout(end - now(), self.changed.notified()).await),
                None => self.changed.notified().await,
            }
        }
    }
}
