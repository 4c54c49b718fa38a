//! What this node knows about the next level of its cluster. `level.rs` has the rules.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Weak;

use ringlog_reactor::{Instant, Notify};
use ringlog_replication::levels::Level;
use ringlog_replication::quorum::voter::Voter;
use ringlog_replication::readiness::{Hold, Readiness};

use crate::replica::session::Session;

/// See the head of this file.
#[derive(Default)]
pub struct NextLevel {
    /// What the other nodes have said last, and by which session.
    pub others: RefCell<BTreeMap<Voter, (Weak<Session>, Readiness)>>,
    /// The level that each data folder has to name next. 0: none.
    pub wanted: Cell<Level>,
    /// The newest decision of an operator.
    pub hold: Cell<Hold>,
    /// Notified when there is a newer one.
    pub has_hold: Notify,
    /// The one in the data folder.
    pub stored_hold: Cell<Hold>,
    /// Since when nothing holds the next level back, as far as this leader knows.
    pub free_since: Cell<Option<Instant>>,
    /// An operator does not want to wait.
    pub is_asked: Cell<bool>,
}
