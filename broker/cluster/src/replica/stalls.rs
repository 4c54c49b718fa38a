//! What a shard knows about the speed of its followers, and which replicas wait for one of them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::Notify;
use ringlog_reactor::marks::reached;
use ringlog_replication::leader::{Leader, MAX_LAG_MS, UsualDelay};
use ringlog_replication::quorum::voter::NodeId;

use super::role::Replica;

/// A shard logs the stalls of one node at most this often.
const LOG_EVERY_MS: u64 = 10_000;

/// What a shard knows about the speed of its followers.
pub(super) struct Stalls {
    /// The setting `replica-stall`, in milliseconds.
    pub least_ms: u64,
    usual: RefCell<BTreeMap<NodeId, UsualDelay>>,
    /// When a stall of each node was last logged.
    logged_ms: RefCell<BTreeMap<NodeId, u64>>,
    /// The replicas whose acknowledgements have waited for one follower since the timer last checked.
    pub timed: RefCell<Vec<Rc<Replica>>>,
    pub arrived: Notify,
}

impl Stalls {
    pub(super) fn new(least: Duration) -> Stalls {
        Stalls {
            least_ms: least.as_millis() as u64,
            usual: RefCell::default(),
            logged_ms: RefCell::default(),
            timed: RefCell::default(),
            arrived: Notify::new(),
        }
    }

    /// Measures the delay of a follower. Call this before the leader handles its report.
    pub(super) fn note_delay(&self, leader: &Leader, node: NodeId, now_ms: u64) {
        if self.are_sought(leader)
            && let Some(ms) = leader.delay_ms(node, now_ms)
        {
            self.usual.borrow_mut().entry(node).or_insert(UsualDelay::new(ms)).add(ms);
        }
    }

    /// For how long acknowledgements may wait for a node alone. One that has never reported may be far away.
    pub(super) fn limit_ms(&self, node: NodeId) -> u64 {
        self.usual.borrow().get(&node).map_or(MAX_LAG_MS, |usual| usual.limit_ms(self.least_ms))
    }

    /// Call this after each event of a leader.
    pub(super) fn compare(&self, replica: &Rc<Replica>, leader: &mut Leader, now_ms: impl FnOnce() -> u64) {
        if self.are_sought(leader) && leader.compare_followers(now_ms()) {
            self.time(replica);
        }
    }

    /// Whether stalls matter for this leader. If not, its records cost no time here.
    fn are_sought(&self, leader: &Leader) -> bool {
        self.least_ms < MAX_LAG_MS && leader.could_spare_follower()
    }

    /// Logs that a follower has stalled, unless that was logged a moment ago.
    pub(super) fn log(&self, node: NodeId, now_ms: u64) {
        let mut logged_ms = self.logged_ms.borrow_mut();
        if logged_ms.get(&node).is_none_or(|at_ms| now_ms - at_ms >= LOG_EVERY_MS) {
            reached("stall logged");
            logged_ms.insert(node, now_ms);
            let limit_ms = self.limit_ms(node);
            tracing::info!(
                node,
                limit_ms,
                "a follower has stalled; it is out of sync until it keeps up, for 30 s at most (--replica-stall)"
            );
        }
    }

    /// Adds a replica to those that the timer checks next.
    pub(super) fn time(&self, replica: &Rc<Replica>) {
        if !replica.is_timed.replace(true) {
            self.timed.borrow_mut().push(Rc::clone(replica));
            self.arrived.notify_all();
        }
    }
}
