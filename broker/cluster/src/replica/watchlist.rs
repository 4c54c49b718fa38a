//! The replicas that the next review checks: see `review.rs`.
//!
//! Invariant: a replica with `is_watched` waits for a review, and only once. If time alone can change
//! something in a replica, then it is watched, at the latest when its turn comes: see [`REVIEWS_FOR_ALL`].

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use ringlog_storage::PartitionId;

use super::role::Replica;
use super::role_table::RoleTable;

/// No event reports corruption that a read has found. So the reviews also check all replicas in turn, and
/// this many reviews cover all of them.
const REVIEWS_FOR_ALL: usize = 20;

/// The replicas that the next review checks.
#[derive(Default)]
pub(super) struct Watchlist {
    watched: RefCell<Vec<Rc<Replica>>>,
    watches_all: Cell<bool>,
    /// The last replica that a review has checked in turn, without an event.
    last_in_turn: Cell<Option<PartitionId>>,
}

impl Watchlist {
    /// Adds a replica to the next review.
    pub(super) fn watch(&self, replica: &Rc<Replica>) {
        if !replica.is_watched.replace(true) {
            self.watched.borrow_mut().push(Rc::clone(replica));
        }
    }

    /// Adds all replicas to the next review, because the state of a node has changed.
    pub(super) fn watch_all(&self) {
        self.watches_all.set(true);
    }

    /// The replicas for one review: the watched ones, and those whose turn it is. A replica can be watched
    /// again once the iterator has returned it, so the review must take all of them.
    pub(super) async fn take(&self, roles: &RoleTable) -> impl Iterator<Item = Rc<Replica>> {
        let count = roles.count() / REVIEWS_FOR_ALL + 1;
        self.last_in_turn
            .set(roles.visit_some(self.last_in_turn.get(), count, |replica| self.watch(replica)));
        if self.watches_all.take() {
            roles.visit_all(|replica| self.watch(replica)).await;
        }
        self.watched.take().into_iter().inspect(|replica| {
            let was_watched = replica.is_watched.replace(false);
            assert!(was_watched, "a replica waits for a review only once");
        })
    }
}
