//! Readers at a leader that may have been replaced.
//!
//! Such a leader has lost contact with the metadata quorum. If the other nodes have elected a new leader,
//! readers must go there. If a majority of the nodes is lost, there is no new leader, and this one has all
//! committed records. The leader cannot distinguish these cases, but its clients can ask the other nodes. So
//! it refuses each client for some time. A client that still comes back after that may read.

use std::cell::Cell;

use ringlog_broker_base::limits::{READ_ELSEWHERE_FOR, READ_HERE_FOR};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, now};

/// The time at which a client was last refused, so that it would look for a newer leader.
#[derive(Default)]
pub struct LastResort {
    sent_away_at: Cell<Option<Instant>>,
}

impl LastResort {
    /// Whether the client has looked for a newer leader for long enough, and may read here.
    pub fn is_reached(&self) -> bool {
        let tried_for = self.sent_away_at.get().map(|at| now() - at);
        match tried_for.filter(|tried_for| *tried_for < READ_ELSEWHERE_FOR + READ_HERE_FOR) {
            Some(tried_for) if tried_for >= READ_ELSEWHERE_FOR => {
                reached("reader finds no newer leader");
                true
            }
            Some(_) => false,
            None => {
                self.send_away();
                false
            }
        }
    }

    /// Starts the time of refusal again, because the client wants to do more than read.
    pub fn send_away(&self) {
        self.sent_away_at.set(Some(now()));
    }
}
