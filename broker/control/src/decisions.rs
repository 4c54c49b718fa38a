//! Proposals for the metadata quorum, and the decisions about them.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use ringlog_broker_cluster::replica::proposals::Answer;
use ringlog_reactor::{Notified, Notify};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::packet::Decision;

/// A command that this node is to append as the leader.
pub struct Proposal {
    /// The command.
    pub command: Command,
    /// The encoded command.
    pub encoded: Vec<u8>,
    /// Takes the decision.
    pub answer: Answer,
}

/// The decisions about commands that were proposed together, in their order.
pub struct Decisions {
    /// Each is [`Decision::Unknown`] until it is made.
    made: RefCell<Vec<Decision>>,
    open: Cell<usize>,
    all_made: Notify,
}

impl Decisions {
    /// Creates one open decision for each command.
    pub fn new(commands: usize) -> Rc<Decisions> {
        let made = RefCell::new(vec![Decision::Unknown; commands]);
        Rc::new(Decisions { made, open: Cell::new(commands), all_made: Notify::new() })
    }

    /// Returns the callback that takes the decision about the command with this index.
    pub fn answer(self: &Rc<Self>, place: usize) -> Answer {
        let this = Rc::clone(self);
        Box::new(move |decision| {
            this.made.borrow_mut()[place] = decision;
            this.open.set(this.open.get() - 1);
            if this.open.get() == 0 {
                this.all_made.notify_all();
            }
        })
    }

    /// Notified when the last decision is made.
    pub fn all_made(&self) -> Notified {
        self.all_made.notified()
    }

    /// Whether all decisions are made.
    pub fn are_made(&self) -> bool {
        self.open.get() == 0
    }

    /// The decisions that are made now.
    pub fn so_far(&self) -> Vec<Decision> {
        self.made.borrow().clone()
    }
}
