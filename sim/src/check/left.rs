//! Invariant 10, second part: old segments are removed within the time in `docs/on_disk.md`.
//!
//! This is checked at the end of a life without faults. The checker uses the start offsets of the logs.

use std::collections::BTreeMap;

use super::acked::seconds;
use super::facts::{Facts, Sighting};
use crate::history::{Event, History, Nanos, Remaining};
use crate::invariant::{Invariant, Violation};

/// How long a record may stay after its retention time, in addition to one grain.
const ROUNDS_MS: i64 = 30_000;
/// The shortest grain. A grain is a tenth of `retention.ms`; see `docs/on_disk.md`.
const LEAST_GRAIN_MS: i64 = 10_000;
/// How long a round of retention may take, including the removal of files.
const SLACK_MS: i64 = 3_000;

pub fn check(history: &History, facts: &Facts<'_>) -> Result<(), Violation> {
    if !history.is_calm() {
        return Ok(());
    }
    let mut up_since = BTreeMap::new();
    for (at, event) in history.events() {
        match event {
            Event::Up { node, .. } => drop(up_since.insert(*node, *at)),
            Event::Remaining(remaining) => {
                let since = up_since.get(&remaining.node).copied().unwrap_or(0);
                nothing_is_overdue(facts, since, *at, remaining)?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn nothing_is_overdue(
    facts: &Facts<'_>,
    up_since: Nanos,
    at: Nanos,
    remaining: &Remaining,
) -> Result<(), Violation> {
    let wall_ms = |time: Nanos| remaining.wall_ms - (at - time) as i64 / 1_000_000;
    for (place, begin) in &remaining.begins {
        let Some(life) = facts.topics.get(&place.topic).filter(|_| facts.is_clear(place.topic, at)) else {
            continue;
        };
        let Some(keep_ms) = life.made.retention_ms.and_then(|keep_ms| i64::try_from(keep_ms).ok()) else {
            continue;
        };
        let late_ms = (keep_ms / 10).max(LEAST_GRAIN_MS) + ROUNDS_MS + SLACK_MS;
        // A record was written before it was seen. So it is at least this old, whatever timestamp its
        // producer set.
        let over_at = |seen: &Sighting| wall_ms(seen.at).saturating_add(keep_ms).max(wall_ms(up_since));
        let is_overdue = |seen: &&Sighting| {
            seen.place == *place
                && seen.offset >= *begin
                && seen.at < at
                && facts.is_durable(seen)
                && remaining.wall_ms - over_at(seen) > late_ms
        };
        if let Some(seen) = facts.sightings.iter().find(is_overdue) {
            let words = format!(
                "at {} {place} begins at offset {begin}, although the record at {} was there at {} and the topic keeps {keep_ms} ms",
                seconds(at),
                seen.offset,
                seconds(seen.at),
            );
            return Err(Violation::new(Invariant::Retention, words));
        }
    }
    Ok(())
}
