//! A set of items that one task has to process.

use std::cell::RefCell;
use std::collections::BTreeSet;

use ringlog_reactor::Notify;

/// A set of items that one task has to process. An item that is added twice before that is processed once.
pub struct Pending<T> {
    items: RefCell<BTreeSet<T>>,
    arrived: Notify,
}

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Pending { items: RefCell::default(), arrived: Notify::new() }
    }
}

impl<T: Ord> Pending<T> {
    pub fn add(&self, item: T) {
        self.items.borrow_mut().insert(item);
        self.arrived.notify_all();
    }

    /// Waits for an item, and takes it.
    pub async fn next(&self) -> T {
        loop {
            if let Some(item) = self.items.borrow_mut().pop_first() {
                return item;
            }
            self.arrived.notified().await;
        }
    }
}
