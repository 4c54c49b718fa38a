//! The controls for the invariants of a queue: changes of a history that the checker must find.

use crate::history::{Event, Fate, History, Stored, Task};

fn tasks(history: &mut History) -> impl Iterator<Item = &mut Task> {
    history
        .events_mut()
        .iter_mut()
        .filter_map(|(_, event)| if let Event::Task(task) = event { Some(task) } else { None })
}

/// The records, whether the queue has key order, and the dead letters.
type End<'a> = (&'a mut Vec<Stored>, &'a mut bool, &'a mut Vec<(u32, i64)>);

/// The fields of the first `Task::NoneLeft` event that has more than 12 records.
fn end(history: &mut History) -> Option<End<'_>> {
    tasks(history).find_map(|task| match task {
        Task::NoneLeft { records, has_order, letters } if records.len() > 12 => {
            Some((records, has_order, letters))
        }
        _ => None,
    })
}

fn add_first(history: &mut History, task: Task) {
    history.events_mut().insert(0, (0, Event::Task(task)));
}

pub(super) fn settle_again(history: &mut History, wanted: Fate) -> bool {
    let found = tasks(history).find(|task| matches!(task, Task::Settled { fate, .. } if *fate == wanted));
    found.cloned().map(|task| add_first(history, task)).is_some()
}

pub(super) fn deliver_at_once(history: &mut History) -> bool {
    let Some((records, has_order, _)) = end(history) else { return false };
    *has_order = true;
    records
        .clone()
        .iter()
        .for_each(|one| add_first(history, Task::Delivered { record: one.record, early_ms: 0 }));
    true
}

pub(super) fn skip_task(history: &mut History) -> bool {
    let skipped = Stored { record: (9, 0), number: u32::MAX, key: 9, is_dated: true };
    end(history).map(|(records, ..)| records.push(skipped)).is_some()
}

pub(super) fn lose_letters(history: &mut History) -> bool {
    let first = tasks(history).find_map(|task| match task {
        Task::Settled { record, fate: Fate::Rejected, .. } => Some(*record),
        _ => None,
    });
    first.zip(end(history)).map(|(record, (.., letters))| letters.retain(|dead| *dead != record)).is_some()
}

pub(super) fn double_task(history: &mut History) -> bool {
    end(history).map(|(records, ..)| records.push(records[0])).is_some()
}
