//! The workers of a queue that count as its consumers, in the order in which they joined.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use ringlog_queue::Worker;
use ringlog_reactor::{Instant, now};

/// The role of a worker in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Consumer,
    /// The only consumer of the queue.
    Sole,
    /// The worker takes records, but does not count as a consumer.
    Guest,
}

pub(super) struct Consumers {
    all: RefCell<Vec<(Worker, Role)>>,
    last_used: Cell<Instant>,
}

impl Consumers {
    pub fn new() -> Consumers {
        Consumers { all: RefCell::default(), last_used: Cell::new(now()) }
    }

    /// Adds a worker, unless it is a guest. Returns false if this or another worker wants to be the only
    /// consumer.
    #[must_use]
    pub fn add(&self, worker: Worker, role: Role) -> bool {
        let mut all = self.all.borrow_mut();
        match (role, all.first()) {
            (Role::Guest, _) => {}
            (Role::Sole, Some(_)) | (_, Some((_, Role::Sole))) => return false,
            _ => all.push((worker, role)),
        }
        true
    }

    pub fn remove(&self, worker: Worker) {
        if self.all.borrow_mut().extract_if(.., |(known, _)| *known == worker).next().is_some() {
            self.touch();
        }
    }

    pub fn is_first(&self, worker: Worker) -> bool {
        self.all.borrow().first().is_some_and(|(first, _)| *first == worker)
    }

    pub fn count(&self) -> u32 {
        self.all.borrow().len() as u32
    }

    /// Notes that a client has used the queue now.
    pub fn touch(&self) {
        self.last_used.set(now());
    }

    /// For how long the queue has had no consumer, and no other use.
    pub fn idle(&self) -> Duration {
        if self.count() > 0 { Duration::ZERO } else { now() - self.last_used.get() }
    }
}
