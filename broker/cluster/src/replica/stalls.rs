//! Finds the followers that have stalled. A review comes too seldom for that, so each shard has one timer. It
//! runs only while acknowledgements wait for one follower alone.
//!
//! Invariant: a replica with `is_timed` is in `Stalls::timed`, and only once.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::{Notify, now, sleep};
use ringlog_replication::leader::{Leader, MAX_LAG_MS, UsualDelay};
use ringlog_replication::quorum::voter::NodeId;

use super::replicas::Replicas;
use super::role::{Replica, Role};
use super::turn::Turn;

/// The shortest pause of the timer.
const TICK: Duration = Duration::from_millis(1);

/// What a shard knows about the speed of its followers.
pub(super) struct Stalls {
    /// The setting `replica-stall`, in milliseconds.
    least_ms: u64,
    usual: RefCell<BTreeMap<NodeId, UsualDelay>>,
    /// The replicas whose acknowledgements have waited for one follower since the timer last looked.
    timed: RefCell<Vec<Rc<Replica>>>,
    arrived: Notify,
}

impl Stalls {
    pub(super) fn new(least: Duration) -> Stalls {
        let (usual, timed, arrived) = Default::default();
        Stalls { least_ms: least.as_millis() as u64, usual, timed, arrived }
    }

    /// A follower is about to report.
    pub(super) fn note_delay(&self, leader: &Leader, node: NodeId, now_ms: u64) {
        if let Some(ms) = leader.delay_ms(node, now_ms) {
            self.usual.borrow_mut().entry(node).or_insert(UsualDelay::new(ms)).add(ms);
        }
    }

    /// For how long acknowledgements may wait for a node alone. One that has never reported may be far away.
    pub(super) fn limit_ms(&self, node: NodeId) -> u64 {
        self.usual.borrow().get(&node).map_or(MAX_LAG_MS, |usual| usual.limit_ms(self.least_ms))
    }

    /// Call this after each event of a leader.
    pub(super) fn compare(&self, replica: &Rc<Replica>, leader: &mut Leader, now_ms: u64) {
        if self.least_ms < MAX_LAG_MS && leader.compare_followers(now_ms) {
            self.time(replica);
        }
    }

    fn time(&self, replica: &Rc<Replica>) {
        if !replica.is_timed.replace(true) {
            self.timed.borrow_mut().push(Rc::clone(replica));
            self.arrived.notify_all();
        }
    }
}

impl Replicas {
    /// Removes stalled followers from their in-sync sets, for as long as the node runs.
    pub async fn find_stalls(self: Rc<Self>) {
        loop {
            let arrived = self.stalls.arrived.notified();
            if self.stalls.timed.borrow().is_empty() {
                arrived.await;
            }
            let pause = Duration::from_millis(self.check_timed().await).max(TICK);
            let due = now() + pause;
            sleep(pause).await;
            if now() - due > 2 * TICK {
                // This core has stalled itself. The reports that it has missed are in its sockets.
                sleep(TICK).await;
            }
        }
    }

    /// Returns in how many milliseconds the next follower can have stalled.
    async fn check_timed(self: &Rc<Self>) -> u64 {
        let (mut turn, mut next_ms) = (Turn::default(), self.stalls.least_ms);
        for replica in self.stalls.timed.take() {
            turn.step().await;
            let was_timed = replica.is_timed.replace(false);
            assert!(was_timed, "a replica waits for the timer only once");
            let id = replica.partition.id();
            let Role::Leads(leads) = &mut *replica.role.borrow_mut() else { continue };
            let Some(left_ms) = leads.leader.next_stall_ms(self.now_ms(), |node| self.stalls.limit_ms(node))
            else {
                continue;
            };
            if left_ms == 0 && !self.has_due_role(id) {
                self.review_leader(&replica, leads);
                self.watch(&replica);
            }
            self.stalls.time(&replica);
            next_ms = next_ms.min(left_ms);
        }
        next_ms
    }
}
