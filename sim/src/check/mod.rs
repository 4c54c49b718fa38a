//! The checkers. Each checks one invariant over the whole history of a run.

mod acked;
mod compaction;
mod epochs;
mod facts;
mod groups;
mod kept;
mod left;
mod liveness;
mod loss;
mod members;
mod offsets;
mod order;
mod positions;
mod processed;
mod protocol;
mod queues;
mod reads;
mod recovery;
mod transactions;

use crate::history::History;
use crate::invariant::Violation;
use facts::Facts;

/// A checker returns the first violation of its invariant.
type Checker = fn(&History, &Facts<'_>) -> Result<(), Violation>;

/// All checkers. Liveness is last, because it needs a complete run.
const CHECKERS: [Checker; 18] = [
    reads::check,
    offsets::check,
    acked::check,
    loss::check,
    order::check,
    positions::check,
    recovery::check,
    kept::check,
    left::check,
    protocol::check,
    epochs::check,
    groups::check,
    members::check,
    transactions::check,
    compaction::check,
    processed::check,
    queues::check,
    liveness::check,
];

/// Whether the history of an incomplete run has a violation.
pub fn is_broken(history: &History) -> bool {
    let facts = Facts::of(history);
    CHECKERS[..CHECKERS.len() - 1].iter().any(|check| check(history, &facts).is_err())
}

/// All violations of a history, at most one for each invariant.
pub fn violations(history: &History) -> Vec<Violation> {
    let facts = Facts::of(history);
    let (liveness, others) = CHECKERS.split_last().expect("there are checkers");
    let mut found: Vec<Violation> = others.iter().filter_map(|check| check(history, &facts).err()).collect();
    if found.is_empty() {
        // If a run ended early, many requests have no reply.
        found.extend(liveness(history, &facts).err());
    }
    found
}
