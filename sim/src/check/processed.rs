//! Invariant 16: a consumer group processes each acknowledged record after its start at least once.
//!
//! A record whose producer got an error is not acknowledged. An error of a member excuses nothing, because a
//! member tries again.

use std::collections::BTreeSet;

use super::acked::seconds;
use super::facts::Facts;
use crate::history::{Event, History, Job};
use crate::invariant::{Invariant, Violation};

pub fn check(history: &History, _: &Facts<'_>) -> Result<(), Violation> {
    let mut has_started = false;
    // `open`: jobs that were sent after the start and are not processed yet. `acked`: acknowledged jobs.
    let (mut open, mut acked) = (BTreeSet::new(), BTreeSet::new());
    for (at, event) in history.events() {
        let Event::Job(job) = event else { continue };
        match job {
            Job::GroupBuilt => has_started = true,
            Job::Sent(job) => open.extend(has_started.then_some(*job)),
            Job::Acked(jobs) => acked.extend(jobs.iter().copied()),
            Job::Processed(job) => drop(open.remove(job)),
            Job::NoneLeft => {
                if let Some(job) = open.intersection(&acked).next() {
                    let at = seconds(*at);
                    let seen = format!("at {at} the group was at the end, but had not processed job {job}");
                    return Err(Violation::new(Invariant::Processed, seen));
                }
            }
        }
    }
    Ok(())
}
