//! The only thing that memory budgets know about the users of their memory: they can be disconnected.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlog_reactor::{Instant, now};

use crate::limits::{SLOW_CLIENT_GRACE, SLOWEST_BYTES_PER_SECOND};

/// Something that holds memory of a budget.
pub trait Holder {
    /// Disconnects the client, which frees the memory.
    fn disconnect(&self);
}

type Deadline = (Instant, Weak<dyn Holder>);

/// When the holders of a budget must have sent or received their bytes.
#[derive(Default)]
pub(super) struct Deadlines {
    due: RefCell<BTreeMap<u64, Deadline>>,
    next: Cell<u64>,
}

impl Deadlines {
    /// Sets the deadline for a holder to transfer `bytes` bytes. Returns the number of the deadline.
    pub fn add(&self, bytes: usize, holder: Weak<dyn Holder>) -> u64 {
        let number = self.next.replace(self.next.get() + 1);
        let within =
            SLOW_CLIENT_GRACE + Duration::from_secs_f64(bytes as f64 / SLOWEST_BYTES_PER_SECOND as f64);
        self.due.borrow_mut().insert(number, (now() + within, holder));
        number
    }

    pub fn remove(&self, number: u64) {
        self.due.borrow_mut().remove(&number);
    }

    /// Removes the deadlines that have passed, and returns their holders.
    pub fn take_late(&self) -> impl Iterator<Item = Rc<dyn Holder>> {
        let now = now();
        let late: Vec<_> = self.due.borrow_mut().extract_if(.., |_, (due, _)| *due < now).collect();
        late.into_iter().filter_map(|(_, (_, holder))| holder.upgrade())
    }
}
