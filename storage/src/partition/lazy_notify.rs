//! A [`Notify`] that needs only a pointer until a task waits for it. Each partition has several of them.

use std::cell::OnceCell;

use ringlog_reactor::{Notified, Notify};

#[derive(Default)]
pub(crate) struct LazyNotify(OnceCell<Notify>);

impl LazyNotify {
    /// Wakes all tasks that wait. The first call of `notified` creates the [`Notify`], so without it no task
    /// waits.
    pub(crate) fn notify_all(&self) {
        if let Some(notify) = self.0.get() {
            notify.notify_all();
        }
    }

    pub(crate) fn notified(&self) -> Notified {
        self.get().notified()
    }

    pub(crate) fn get(&self) -> &Notify {
        self.0.get_or_init(Notify::new)
    }
}
