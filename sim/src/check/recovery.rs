//! Invariant 6: a second recovery gives the same result as the first, no corrupt record is served, and no
//! file is deleted because of corruption.

use std::collections::BTreeMap;

use super::acked::seconds;
use super::facts::Facts;
use crate::history::{Census, Dump, Event, History, Place, Trust};
use crate::invariant::{Invariant, Violation};

pub fn check(history: &History, facts: &Facts<'_>) -> Result<(), Violation> {
    for (at, event) in history.events() {
        if let Event::Garbage { place, offset, what } = event {
            let seen = format!("at {} a reader got offset {offset} of {place}: {what}", seconds(*at));
            return Err(Violation::new(Invariant::Recovery, seen));
        }
        if let Event::Up { removed, .. } = event
            && !removed.is_empty()
        {
            let seen =
                format!("at {} a start has removed damaged files: {}", seconds(*at), removed.join(", "));
            return Err(Violation::new(Invariant::Recovery, seen));
        }
    }
    if history.trust() == Trust::Sound {
        no_damage(history)?;
    }
    same_batches(history)?;
    let mut first: BTreeMap<Place, &Census> = BTreeMap::new();
    for (_, census) in facts.censuses.iter().filter(|(_, census)| census.copy > 0 && !census.damaged) {
        let one = *first.entry(census.place).or_insert(census);
        if (one.start, one.end, &one.records) != (census.start, census.end, &census.records) {
            return Err(Violation::new(Invariant::Recovery, difference(one, census)));
        }
    }
    Ok(())
}

/// Recovery changes no byte of a batch, and none of its leader epochs.
fn same_batches(history: &History) -> Result<(), Violation> {
    let mut first: BTreeMap<Place, &Dump> = BTreeMap::new();
    for (_, event) in history.events() {
        let Event::Dumped(dump) = event else { continue };
        let one = *first.entry(dump.place).or_insert(dump);
        if let Some((batch, again)) = one.difference(dump) {
            let place = dump.place;
            let seen = format!("recovered once, {place} stores {batch:?}; recovered again, {again:?}");
            return Err(Violation::new(Invariant::Recovery, seen));
        }
    }
    Ok(())
}

/// On a reliable disk, a broker must not report corruption.
fn no_damage(history: &History) -> Result<(), Violation> {
    for (at, event) in history.events() {
        let seen = match event {
            Event::Up { damage, quarantined, .. } if !damage.is_empty() || !quarantined.is_empty() => {
                format!("the broker reports damage ({}) and quarantines {quarantined:?}", damage.join("; "))
            }
            Event::Census(census) if census.damaged => {
                format!("{} cannot be read because of damage", census.place)
            }
            _ => continue,
        };
        let seen = format!("at {} {seen}, although the disk is reliable", seconds(*at));
        return Err(Violation::new(Invariant::Recovery, seen));
    }
    Ok(())
}

fn difference(one: &Census, other: &Census) -> String {
    let differing = one.records.iter().zip(&other.records).find(|(one, other)| one != other);
    let place = one.place;
    match differing {
        Some(((offset, stamp), (again, instead))) => format!(
            "recovered once, {place} has {} at offset {offset}; recovered again, {} at offset {again}",
            stamp.record, instead.record,
        ),
        None => format!(
            "recovered once, {place} has offsets {}..{} with {} records; recovered again, {}..{} with {}",
            one.start,
            one.end,
            one.records.len(),
            other.start,
            other.end,
            other.records.len(),
        ),
    }
}
