//! Invariant 2: an offset of a partition always has the same record, and a record has one offset.
//!
//! A crash may remove records that were only in memory, and their offsets are used again. So two records at
//! one offset are allowed if one of them was only in memory and the broker crashed in between. For the same
//! reason one record may then have two offsets: its producer did not know the outcome, and sent it again.

use std::collections::BTreeMap;

use super::acked::seconds;
use super::facts::{Facts, Sighting};
use crate::history::{History, Place, Trust};
use crate::invariant::{Invariant, Violation};
use crate::record::RecordId;

pub fn check(history: &History, facts: &Facts<'_>) -> Result<(), Violation> {
    if history.trust() == Trust::Lies {
        return Ok(());
    }
    let mut at_offset: BTreeMap<(Place, i64), Vec<&Sighting>> = BTreeMap::new();
    let mut place_of: BTreeMap<RecordId, &Sighting> = BTreeMap::new();
    for sighting in facts.sightings.iter().filter(|seen| facts.is_clear(seen.place.topic, seen.at)) {
        let seen = at_offset.entry((sighting.place, sighting.offset)).or_default();
        // Keeps only the first and the last of equal sightings, separately for durable and volatile ones.
        match seen.iter().rposition(|old| same(facts, old, sighting)) {
            Some(last) if seen[..last].iter().any(|old| same(facts, old, sighting)) => seen[last] = sighting,
            _ => seen.push(sighting),
        }
        let known = place_of.entry(sighting.stamp.record).or_insert(sighting);
        let is_elsewhere = (known.place, known.offset) != (sighting.place, sighting.offset);
        if is_elsewhere && !may_move(facts, known, sighting) {
            return Err(twice(known, sighting));
        }
        *known = sighting;
    }
    for sightings in at_offset.values() {
        for (index, one) in sightings.iter().enumerate() {
            if let Some(other) = sightings[..index].iter().find(|other| contradict(facts, one, other)) {
                return Err(two_records(other, one));
            }
        }
    }
    Ok(())
}

fn same(facts: &Facts<'_>, one: &Sighting, other: &Sighting) -> bool {
    one.stamp == other.stamp && facts.is_durable(one) == facts.is_durable(other)
}

fn contradict(facts: &Facts<'_>, one: &Sighting, other: &Sighting) -> bool {
    if one.stamp == other.stamp {
        return false;
    }
    let from = facts.sent_at(one.stamp.record).min(facts.sent_at(other.stamp.record));
    let both_durable = facts.is_durable(one) && facts.is_durable(other);
    both_durable || !facts.crashed_within(one.place.topic, from, one.at.max(other.at))
}

/// Whether one of the two places was only in memory, and a crash can have removed the record there.
fn may_move(facts: &Facts<'_>, one: &Sighting, other: &Sighting) -> bool {
    let both_durable = facts.is_durable(one) && facts.is_durable(other);
    let sent_at = facts.sent_at(one.stamp.record);
    // A census reads a partition at one time.
    let is_later = one.place == other.place && one.at != other.at;
    is_later && !both_durable && facts.crashed_within(one.place.topic, sent_at, one.at.max(other.at))
}

fn twice(first: &Sighting, second: &Sighting) -> Violation {
    let seen = format!(
        "{} is at offset {} of {} ({}) and at offset {} of {} ({})",
        first.stamp.record,
        first.offset,
        first.place,
        seconds(first.at),
        second.offset,
        second.place,
        seconds(second.at),
    );
    Violation::new(Invariant::Offset, seen)
}

fn two_records(first: &Sighting, second: &Sighting) -> Violation {
    let seen = format!(
        "offset {} of {} is {} ({:?}, {}) and {} ({:?}, {})",
        first.offset,
        first.place,
        first.stamp.record,
        first.by,
        seconds(first.at),
        second.stamp.record,
        second.by,
        seconds(second.at),
    );
    Violation::new(Invariant::Offset, seen)
}
