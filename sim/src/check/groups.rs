//! Invariant 13: the offset of a consumer group in a partition never decreases.
//!
//! The members of a run only move forward. So a decreasing offset shows that a commit was lost, or that a
//! member has committed after its partition was given to another one.

use std::collections::BTreeMap;

use super::acked::seconds;
use super::facts::Facts;
use crate::history::{Event, History, Nanos, Place, Trust};
use crate::invariant::{Invariant, Violation};

pub fn check(history: &History, _: &Facts<'_>) -> Result<(), Violation> {
    if history.trust() != Trust::Sound {
        return Ok(());
    }
    // When each new highest offset was known.
    let mut highest: BTreeMap<(&str, Place), Vec<(Nanos, i64)>> = BTreeMap::new();
    for (at, event) in history.events() {
        let Event::GroupAt { group, place, offset, begun } = event else { continue };
        let known = highest.entry((*group, *place)).or_default();
        let before = known.iter().rev().find(|(known_at, _)| known_at < begun);
        if let Some((known_at, before)) = before.filter(|(_, before)| before > offset) {
            let seen = format!(
                "group `{group}` was at offset {before} of {place} at {}, and is at offset {offset} at {}",
                seconds(*known_at),
                seconds(*at)
            );
            return Err(Violation::new(Invariant::Groups, seen));
        }
        if known.last().is_none_or(|(_, last)| last < offset) {
            known.push((*at, *offset));
        }
    }
    Ok(())
}
