//! Invariant 14: readers of committed records see all records of a transaction or none, and each once. One
//! producer at a time has a transactional id. Offsets of a consumer group are committed with the records of
//! their transaction, so each record is copied once.

use std::collections::{BTreeMap, BTreeSet};

use super::acked::seconds;
use super::facts::Facts;
use crate::history::{Event, History, Spot, Transacted, Trust};
use crate::invariant::{Invariant, Violation};
use crate::workloads::transactions::TRANSFERS;

fn broken(seen: String) -> Result<(), Violation> {
    Err(Violation::new(Invariant::Transactions, seen))
}

pub fn check(history: &History, _: &Facts<'_>) -> Result<(), Violation> {
    if history.trust() != Trust::Sound {
        return Ok(());
    }
    let all = history.events().iter().filter_map(|(_, event)| match event {
        Event::Transacted(transacted) => Some((transacted.number, transacted)),
        _ => None,
    });
    let all: BTreeMap<u32, &Transacted> = all.collect();
    if let Some(one) = all.values().find(|one| one.is_fenced && one.is_commit == Some(true)) {
        return broken(format!(
            "transaction {} was committed after another producer had its transactional id",
            one.number
        ));
    }
    let mut seen: BTreeSet<u32> = BTreeSet::new();
    // The records that each reader got from each partition.
    let mut reads: BTreeMap<(u32, &'static str, u32), BTreeMap<i64, Option<i64>>> = BTreeMap::new();
    for (at, event) in history.events() {
        let Event::ReadCommitted { reader, spot, record } = event else { continue };
        let (at, Spot { topic, partition, offset }) = (seconds(*at), *spot);
        let Some(record) = record else {
            return broken(format!("at {at} {spot} was not what was sent"));
        };
        let of_partition = reads.entry((*reader, topic, partition)).or_default();
        if of_partition.insert(offset, record.copy_of).is_some() {
            return broken(format!("at {at} {spot} was read twice"));
        }
        let number = record.number;
        seen.insert(number);
        let Some(transacted) = all.get(&number) else { continue };
        if transacted.is_commit == Some(false) {
            return broken(format!("at {at} a reader got transaction {number}, which was aborted"));
        }
        if transacted.is_commit == Some(true) && !transacted.spots.contains(spot) {
            return broken(format!("transaction {number} is also at {spot}"));
        }
    }
    let is_committed = |one: &&&Transacted| one.is_commit == Some(true) || seen.contains(&one.number);
    let committed = all.values().filter(is_committed).flat_map(|one| &one.spots);
    let committed: BTreeSet<Spot> = committed.copied().collect();
    for ((reader, topic, partition), read) in &reads {
        // All readers begin with the first record.
        let last = *read.last_key_value().expect("it has a record").0;
        let mut passed = between(&committed, topic, *partition, -1, last);
        if let Some(missed) = passed.find(|spot| !read.contains_key(&spot.offset)) {
            return broken(format!("reader {reader} did not get {missed}, which is committed"));
        }
        if *topic != TRANSFERS {
            check_copies(&committed, (topic, *partition), read.values().flatten().copied())?;
        }
    }
    Ok(())
}

/// Checks that the source offsets of a partition's copies increase, and skip no committed record.
fn check_copies(
    committed: &BTreeSet<Spot>,
    (topic, partition): (&str, u32),
    sources: impl Iterator<Item = i64>,
) -> Result<(), Violation> {
    let mut before = -1;
    for source in sources {
        if source <= before {
            return broken(format!(
                "offset {source} of partition {partition} was copied to `{topic}` after offset {before}, but each transaction has committed how far it was"
            ));
        }
        if let Some(missed) = between(committed, TRANSFERS, partition, before, source).next() {
            return broken(format!("{missed} was not copied to `{topic}`, although offset {source} was"));
        }
        before = source;
    }
    Ok(())
}

/// The committed records after the offset `after` and before `until`.
fn between<'a>(
    committed: &'a BTreeSet<Spot>,
    topic: &'static str,
    partition: u32,
    after: i64,
    until: i64,
) -> impl Iterator<Item = &'a Spot> {
    let spot = |offset| Spot { topic, partition, offset };
    committed.range(spot(after + 1)..spot(until.max(after + 1)))
}
