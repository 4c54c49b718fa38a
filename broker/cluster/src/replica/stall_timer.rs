//! Finds the followers that have stalled. A review comes too seldom for that, so each shard has one timer.
//! The timer runs only while acknowledgements wait for one follower alone.
//!
//! Invariant: a replica with `is_timed` is in `Stalls::timed`, and only once.

use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::{boxed, now, sleep};

use super::replicas::Replicas;
use super::role::Role;
use super::turn::Turn;

/// The shortest pause of the timer.
const TICK: Duration = Duration::from_millis(1);

impl Replicas {
    /// Removes stalled followers from their in-sync sets, for as long as the node runs.
    #[boxed]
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
                // This core has stalled itself, so it first reads the reports that wait in its sockets.
                sleep(TICK).await;
            }
        }
    }

    /// Returns in how many milliseconds the next follower can have stalled.
    async fn check_timed(self: &Rc<Self>) -> u64 {
        let mut turn = Turn::default();
        let mut next_ms = self.stalls.least_ms;
        for replica in self.stalls.timed.take() {
            turn.step().await;
            let was_timed = replica.is_timed.replace(false);
            assert!(was_timed, "a replica waits for the timer only once");
            let id = replica.partition.id();
            let left_ms = match &mut *replica.role.borrow_mut() {
                Role::Leads(leads) => {
                    leads.leader.next_stall_ms(self.now_ms(), |node| self.stalls.limit_ms(node))
                }
                Role::Idle | Role::Follows(_) => None,
            };
            let Some(left_ms) = left_ms else { continue };
            if left_ms == 0 && !self.roles.is_due(id) {
                self.review_leader(id);
                self.watchlist.watch(&replica);
            }
            self.stalls.time(&replica);
            next_ms = next_ms.min(left_ms);
        }
        next_ms
    }
}
