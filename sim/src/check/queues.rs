//! Invariants 17 to 23, which are about queues.
//!
//! A leader that has been replaced may still deliver a record, but it cannot confirm an outcome. So the
//! confirmed outcomes show whether a record was delivered again.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::Facts;
use crate::history::{Event, Fate, History, Stored, Task};
use crate::invariant::{Invariant, Violation};

/// The clocks of the machines differ by less than this.
const CLOCKS_DIFFER_MS: i64 = 500;

type Record = (u32, i64);

/// What the workers have seen, with the numbers of the events.
#[derive(Default)]
struct Seen {
    acked: BTreeSet<u32>,
    first_delivery: BTreeMap<Record, usize>,
    first_acknowledgement: BTreeMap<Record, usize>,
    confirmed: BTreeSet<(Record, u32)>,
    ended: BTreeMap<Record, Fate>,
}

fn require(holds: bool, invariant: Invariant, seen: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation::new(invariant, seen())) }
}

pub fn check(history: &History, _: &Facts<'_>) -> Result<(), Violation> {
    let mut seen = Seen::default();
    for (at, (_, event)) in history.events().iter().enumerate() {
        let Event::Task(task) = event else { continue };
        match *task {
            Task::Acked(number) => _ = seen.acked.insert(number),
            Task::Delivered { record, early_ms } => {
                seen.first_delivery.entry(record).or_insert(at);
                require(early_ms < CLOCKS_DIFFER_MS, Invariant::InTime, || {
                    format!("{record:?} came {early_ms} ms early")
                })?;
            }
            Task::Settling { record, fate: Fate::Acknowledged } => {
                _ = seen.first_acknowledgement.entry(record).or_insert(at)
            }
            Task::Settling { .. } => {}
            Task::Settled { record, fate, deliveries } => {
                let is_first = fate == Fate::Retried || seen.ended.insert(record, fate).is_none();
                require(is_first, Invariant::StaysDone, || format!("{record:?} was done twice"))?;
                let is_new = seen.confirmed.insert((record, deliveries));
                require(is_new, Invariant::Tries, || {
                    format!("delivery {deliveries} of {record:?} was settled twice")
                })?;
            }
            Task::NoneLeft { ref records, has_order, ref letters } => {
                seen.check_end(records, has_order, &letters.iter().copied().collect())?;
            }
        }
    }
    Ok(())
}

impl Seen {
    fn check_end(
        &self,
        records: &[Stored],
        has_order: bool,
        letters: &BTreeSet<Record>,
    ) -> Result<(), Violation> {
        // `before` has, by key, the last record that needed an acknowledgement, and when that was first sent.
        let (mut numbers, mut before) = (BTreeSet::new(), BTreeMap::new());
        for &Stored { record, number, key, is_dated } in records {
            require(numbers.insert(number), Invariant::InTime, || {
                format!("task {number} is in its topic twice")
            })?;
            require(is_dated, Invariant::InTime, || {
                format!("{record:?} has a timestamp before its due time")
            })?;
            let (is_dead, acknowledged) =
                (letters.contains(&record), self.first_acknowledgement.get(&record));
            let fate = self.ended.get(&record);
            let has_right_letter = fate.is_none_or(|fate| is_dead == (*fate == Fate::Rejected));
            require(has_right_letter, Invariant::DeadLetters, || {
                format!("{record:?} was {fate:?}; letter: {is_dead}")
            })?;
            require(is_dead || acknowledged.is_some(), Invariant::NothingLost, || {
                format!("{record:?} was skipped")
            })?;
            if let (Some(&(earlier, done)), Some(delivered)) =
                (before.get(&key), self.first_delivery.get(&record))
            {
                require(!has_order || done < *delivered, Invariant::KeyOrder, || {
                    format!("{record:?} came before {earlier:?} was done")
                })?;
            }
            before.extend(acknowledged.filter(|_| !is_dead).map(|done| (key, (record, *done))));
        }
        let missing = self.acked.difference(&numbers).next();
        require(missing.is_none(), Invariant::NothingLost, || format!("task {missing:?} is not in its topic"))
    }
}
