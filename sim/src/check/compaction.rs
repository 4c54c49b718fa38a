//! Invariant 15: a reader of a compacted topic gets the newest record of each key, in order, and no key that
//! was deleted. Records of aborted transactions do not count.

use std::collections::BTreeMap;

use super::acked::seconds;
use super::facts::Facts;
use crate::history::{Event, History, Nanos, Put, Trust};
use crate::invariant::{Invariant, Violation};
use crate::workloads::compaction::DELETIONS_KEPT;

/// The records of a key, by their numbers.
type OfKey<'a> = Vec<&'a Sent>;

struct Sent {
    put: Put,
    at: Nanos,
    offset: Option<i64>,
}

/// What a reader got from a partition.
#[derive(Default)]
struct Reading {
    begun: Nanos,
    ended: Nanos,
    last: i64,
    /// The newest record of each key.
    newest: BTreeMap<u64, i64>,
}

fn broken(seen: String) -> Result<(), Violation> {
    Err(Violation::new(Invariant::Compaction, seen))
}

pub fn check(history: &History, _: &Facts<'_>) -> Result<(), Violation> {
    if history.trust() != Trust::Sound {
        return Ok(());
    }
    let mut sent: BTreeMap<u32, Sent> = BTreeMap::new();
    for (at, event) in history.events() {
        match event {
            Event::Putting(put) => drop(sent.insert(put.version, Sent { put: *put, at: *at, offset: None })),
            Event::PutAcked { version, offset } => {
                sent.entry(*version).and_modify(|sent| sent.offset = Some(*offset));
            }
            Event::PutAborted(version) => drop(sent.remove(version)),
            _ => {}
        }
    }
    let mut readings: BTreeMap<(u32, u32), Reading> = BTreeMap::new();
    for (at, event) in history.events() {
        let Event::ReadCompacted { reader, spot, put } = event else { continue };
        let found = put.and_then(|put| sent.get(&put.version).filter(|sent| sent.put == put));
        let Some(found) = found.filter(|found| found.offset.is_none_or(|offset| offset == spot.offset))
        else {
            return broken(format!("at {} {spot} was not what was sent", seconds(*at)));
        };
        let first = || Reading { begun: *at, last: -1, ..Reading::default() };
        let reading = readings.entry((*reader, spot.partition)).or_insert_with(first);
        if spot.offset <= reading.last {
            return broken(format!("at {} {spot} came after offset {}", seconds(*at), reading.last));
        }
        (reading.last, reading.ended) = (spot.offset, *at);
        reading.newest.insert(found.put.key, spot.offset);
    }
    let mut keys: BTreeMap<(u32, u64), OfKey<'_>> = BTreeMap::new();
    for sent in sent.values() {
        keys.entry((sent.put.partition, sent.put.key)).or_default().push(sent);
    }
    for ((partition, key), of_key) in &keys {
        let of_partition = readings.iter().filter(|((_, of), _)| of == partition);
        for ((reader, _), reading) in of_partition {
            check_key(of_key, reading, reading.newest.get(key).copied()).or_else(|seen| {
                broken(format!("reader {reader} of partition {partition}: key {key} {seen}"))
            })?;
        }
    }
    Ok(())
}

/// Checks one key. `got` is the offset of the newest record of that key that the reader received.
fn check_key(all: &OfKey<'_>, reading: &Reading, got: Option<i64>) -> Result<(), String> {
    let passed = |sent: &&&Sent| sent.offset.is_some_and(|offset| offset < reading.last);
    let Some(newest) = all.iter().filter(passed).max_by_key(|sent| sent.offset) else { return Ok(()) };
    let newest_offset = newest.offset.unwrap_or_default();
    // Compaction may have removed `newest` because of a later record, or one with an unknown offset.
    let may_be_replaced = all
        .iter()
        .any(|sent| sent.at < reading.ended && sent.offset.is_none_or(|offset| offset > newest_offset));
    if may_be_replaced || got.is_some_and(|got| got >= newest_offset) {
        return Ok(());
    }
    match got {
        _ if !newest.put.is_deletion => {
            Err(format!("has a value at offset {newest_offset}, but the last one was at {got:?}"))
        }
        Some(got) if reading.ended - reading.begun < DELETIONS_KEPT.as_nanos() as u64 => {
            Err(format!("was deleted at offset {newest_offset}, but is still at {got}"))
        }
        _ => Ok(()),
    }
}
