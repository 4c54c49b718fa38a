//! Limits how many tasks of this core do something at the same time. With one permit it is a lock that may be
//! held across an await.

use std::cell::Cell;
use std::rc::Rc;

use ringlog_reactor::Notify;

use crate::partition::lazy_notify::LazyNotify;

#[derive(Clone)]
pub(crate) struct Permits {
    free: Rc<Cell<usize>>,
    freed: Notify,
}

impl Permits {
    pub(crate) fn new(count: usize) -> Permits {
        Permits { free: Rc::new(Cell::new(count)), freed: Notify::new() }
    }

    /// Waits for a permit. Dropping the permit releases it.
    pub(crate) async fn acquire(&self) -> Permit {
        loop {
            let freed = self.freed.notified();
            if self.free.get() > 0 {
                self.free.set(self.free.get() - 1);
                return Permit { of: self.clone() };
            }
            freed.await;
        }
    }

    /// Whether all permits are taken.
    pub(crate) fn is_held(&self) -> bool {
        self.free.get() == 0
    }
}

pub(crate) struct Permit {
    of: Permits,
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.of.free.set(self.of.free.get() + 1);
        self.of.freed.notify_all();
    }
}

/// Counts the tasks that use the folder of a partition. After [`Activity::close`] the count cannot increase,
/// so the folder can be removed when it is zero.
#[derive(Default)]
pub(crate) struct Activity {
    working: Cell<usize>,
    closed: Cell<bool>,
    ended: LazyNotify,
}

impl Activity {
    /// Counts a task that uses the folder. `None` after [`Activity::close`].
    pub(crate) fn enter(self: &Rc<Self>) -> Option<Working> {
        if self.closed.get() {
            return None;
        }
        self.working.set(self.working.get() + 1);
        Some(Working { of: Rc::clone(self) })
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.get()
    }

    /// Refuses new tasks.
    pub(crate) fn close(&self) {
        self.closed.set(true);
    }

    /// Waits until no task uses the folder.
    pub(crate) async fn left(&self) {
        loop {
            let ended = self.ended.notified();
            if self.working.get() == 0 {
                return;
            }
            ended.await;
        }
    }
}

pub(crate) struct Working {
    of: Rc<Activity>,
}

impl Drop for Working {
    fn drop(&mut self) {
        let left = self.of.working.get().checked_sub(1);
        self.of.working.set(left.expect("a task that leaves was counted"));
        self.of.ended.notify_all();
    }
}
