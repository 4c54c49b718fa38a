//! What this node knows about the next feature level of its cluster. `level.rs` has the rules.
//!
//! Invariant: a node passes a hold on only after it has stored it, and never stores an older one.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use ringlog_broker_cluster::replica::session::Session;
use ringlog_reactor::{Instant, Notify, now};
use ringlog_replication::levels::Level;
use ringlog_replication::quorum::voter::Voter;
use ringlog_replication::readiness::{Hold, Readiness};

/// The state of a rise of the feature level.
#[derive(Default)]
pub struct NextLevel {
    /// What each other node has last reported, and in which session.
    others: RefCell<BTreeMap<Voter, (Weak<Session>, Readiness)>>,
    /// The level that each data directory has to name next. 0: none.
    wanted: Cell<Level>,
    /// The newest decision of an operator.
    hold: Cell<Hold>,
    /// Notified when there is a newer decision.
    has_hold: Notify,
    /// The decision in the data directory.
    stored_hold: Cell<Hold>,
    /// Since when nothing holds the next level back, as far as this leader knows.
    free_since: Cell<Option<Instant>>,
    /// An operator has asked to raise the feature level without the usual wait.
    is_asked: Cell<bool>,
}

impl NextLevel {
    /// Notes which levels another node knows and has stored.
    pub fn note_readiness(&self, session: &Rc<Session>, readiness: Readiness) {
        self.note_hold(readiness.hold);
        self.others.borrow_mut().insert(session.peer, (Rc::downgrade(session), readiness));
    }

    /// What a node has last reported, with its session if that still exists.
    pub fn said_by(&self, node: Voter) -> Option<(Option<Rc<Session>>, Readiness)> {
        self.others.borrow().get(&node).map(|(session, said)| (session.upgrade(), said.clone()))
    }

    pub fn wanted(&self) -> Level {
        self.wanted.get()
    }

    pub fn set_wanted(&self, level: Level) {
        self.wanted.set(level);
    }

    pub fn is_asked(&self) -> bool {
        self.is_asked.get()
    }

    pub fn set_asked(&self, is_asked: bool) {
        self.is_asked.set(is_asked);
    }

    /// Notes whether nothing holds the next level back now. Returns since when that is so.
    pub fn note_free(&self, is_free: bool) -> Option<Instant> {
        self.free_since.set(is_free.then(|| self.free_since.get().unwrap_or_else(now)));
        self.free_since.get()
    }

    pub fn hold(&self) -> Hold {
        self.hold.get()
    }

    pub fn stored_hold(&self) -> Hold {
        self.stored_hold.get()
    }

    /// Takes over a decision, if it is newer. Of two with the same number, the one that holds the level wins.
    pub fn note_hold(&self, hold: Hold) {
        if hold > self.hold.get() {
            self.hold.set(hold);
            self.has_hold.notify_all();
        }
    }

    /// Notes that this decision is stored in the data directory.
    pub fn note_stored_hold(&self, hold: Hold) {
        let before = self.stored_hold.replace(hold);
        assert!(before <= hold, "an older decision never replaces {before:?}");
        self.note_hold(hold);
    }

    /// Waits for a decision that the data directory lacks.
    pub async fn hold_to_store(&self) -> Hold {
        while self.hold.get() == self.stored_hold.get() {
            self.has_hold.notified().await;
        }
        self.hold.get()
    }

    /// Whether this node and all connected ones have stored the newest decision.
    pub fn all_have_stored_the_hold(&self) -> bool {
        let hold = self.hold.get();
        let others = self.others.borrow();
        let mut connected =
            others.values().filter(|(session, _)| session.upgrade().is_some_and(|it| !it.has_ended()));
        self.stored_hold.get() == hold && connected.all(|(_, said)| said.hold == hold)
    }
}
