//! Positive controls: each changes one thing in a correct history, and the checker of that invariant must
//! find it.

mod queues;

use std::collections::{BTreeMap, BTreeSet};

use ringlog_client::{Ack, Position};

use crate::history::{
    Census, Event, Fate, History, Job, Nanos, Outcome, Place, Remaining, SegmentGone, Trust,
};
use crate::invariant::{Invariant, Violation};
use crate::record::RecordId;
use crate::run::{self, Order};

/// One change, and the invariant that it breaks.
pub struct Control {
    /// The invariant that the checker must report.
    pub invariant: Invariant,
    /// A description of the change.
    pub change: &'static str,
    /// Changes the history. Returns false if the history has nothing suitable.
    pub apply: fn(&mut History) -> bool,
}

/// At least one control for every invariant that a history can show.
pub const CONTROLS: &[Control] = &[
    Control {
        invariant: Invariant::Acked,
        change: "an acknowledged record is missing at the end",
        apply: lose_acked,
    },
    Control { invariant: Invariant::Acked, change: "a created topic is not listed", apply: lose_topic },
    Control {
        invariant: Invariant::Offset,
        change: "a consumer gets another record at an offset",
        apply: two_at_one_offset,
    },
    Control {
        invariant: Invariant::Offset,
        change: "a record is read at two offsets",
        apply: one_at_two_offsets,
    },
    Control {
        invariant: Invariant::Reads,
        change: "a record is read although its producer got an error for it",
        apply: read_failed,
    },
    Control { invariant: Invariant::Reads, change: "a record is read that was not sent", apply: never_sent },
    Control {
        invariant: Invariant::NoLoss,
        change: "a record that was read is missing at the end",
        apply: lose_read,
    },
    Control { invariant: Invariant::Order, change: "a consumer skips an offset", apply: skip_read },
    Control {
        invariant: Invariant::Order,
        change: "a consumer from the beginning begins one record late",
        apply: begin_late,
    },
    Control {
        invariant: Invariant::Order,
        change: "two records of a producer are acknowledged in the wrong order",
        apply: swap_acks,
    },
    Control {
        invariant: Invariant::Recovery,
        change: "the second recovery finds one record less",
        apply: recover_less,
    },
    Control {
        invariant: Invariant::Recovery,
        change: "the second recovery gives a batch another leader epoch",
        apply: recover_in_epoch,
    },
    Control { invariant: Invariant::Recovery, change: "a reader gets damaged data", apply: garbage },
    Control {
        invariant: Invariant::Recovery,
        change: "a start removes a damaged file",
        apply: remove_damaged,
    },
    Control { invariant: Invariant::Liveness, change: "a record has no outcome", apply: unresolved },
    Control {
        invariant: Invariant::Liveness,
        change: "a client gives up a record although there are no faults",
        apply: give_up,
    },
    Control {
        invariant: Invariant::Liveness,
        change: "clients wait long although only one broker failed",
        apply: follow_late,
    },
    Control { invariant: Invariant::Retention, change: "a segment is removed too early", apply: remove_kept },
    Control {
        invariant: Invariant::Retention,
        change: "a log begins in the middle of a segment",
        apply: begin_in_segment,
    },
    Control {
        invariant: Invariant::Retention,
        change: "a record is not removed long after its time",
        apply: keep_overdue,
    },
    Control { invariant: Invariant::Protocol, change: "a push exceeds the credit", apply: push_too_much },
    Control {
        invariant: Invariant::Epochs,
        change: "a leader epoch is the same as before the start",
        apply: keep_epoch,
    },
    Control { invariant: Invariant::Groups, change: "a group loses a commit", apply: lose_commit },
    Control { invariant: Invariant::Groups, change: "a partition gets a second reader", apply: read_both },
    Control {
        invariant: Invariant::Groups,
        change: "a member that has left is in the next generation",
        apply: stay_after_leaving,
    },
    Control {
        invariant: Invariant::Transactions,
        change: "a record of an aborted transaction is read",
        apply: read_aborted,
    },
    Control {
        invariant: Invariant::Transactions,
        change: "a reader does not get a record of a committed transaction",
        apply: tear_transaction,
    },
    Control {
        invariant: Invariant::Transactions,
        change: "a producer commits after another got its id",
        apply: commit_fenced,
    },
    Control { invariant: Invariant::Transactions, change: "a record is processed twice", apply: copy_twice },
    Control {
        invariant: Invariant::Compaction,
        change: "an aborted record of a compacted topic is read",
        apply: read_aborted_put,
    },
    Control {
        invariant: Invariant::Compaction,
        change: "a reader does not get the newest record of a key",
        apply: lose_newest,
    },
    Control { invariant: Invariant::Processed, change: "a group skips a record", apply: skip_job },
    Control {
        invariant: Invariant::StaysDone,
        change: "a task is done twice",
        apply: |history| queues::settle_again(history, Fate::Acknowledged),
    },
    Control {
        invariant: Invariant::Tries,
        change: "a delivery is settled twice",
        apply: |history| queues::settle_again(history, Fate::Retried),
    },
    Control {
        invariant: Invariant::KeyOrder,
        change: "all tasks are delivered at once",
        apply: queues::deliver_at_once,
    },
    Control { invariant: Invariant::NothingLost, change: "a task is skipped", apply: queues::skip_task },
    Control {
        invariant: Invariant::DeadLetters,
        change: "the dead letters are missing",
        apply: queues::lose_letters,
    },
    Control {
        invariant: Invariant::InTime,
        change: "a task is in its topic twice",
        apply: queues::double_task,
    },
];

/// Tries a control. Returns the violations that were found in the changed history, or why it failed.
pub fn try_control(control: &Control, history: &History) -> Result<Vec<Violation>, &'static str> {
    let mut changed = history.clone();
    // The rules are weaker if the disk cannot be trusted.
    if history.trust() != Trust::Sound || !(control.apply)(&mut changed) {
        return Err("the run has nothing to change");
    }
    let violations = run::violations(&changed, &[]);
    match violations.iter().any(|violation| violation.invariant == control.invariant) {
        true => Ok(violations),
        false => Err("the checker did not find the change"),
    }
}

/// Tries every control on the first suitable run, beginning with `seed`. Calls `report` for each control.
/// Returns false if one fails.
pub fn run_all(seed: u64, mut report: impl FnMut(&Control, Result<String, String>)) -> bool {
    let histories: Vec<(u64, History)> = (seed..seed + 12)
        .map(|seed| (seed, run::run_with_history(Order::of(seed))))
        .filter(|(_, (outcome, _))| outcome.violations.is_empty())
        .map(|(seed, (_, history))| (seed, history))
        .collect();
    let mut good = true;
    for control in CONTROLS {
        let mut result = Err("no run is suitable for this change".to_owned());
        for (seed, history) in &histories {
            match try_control(control, history) {
                Ok(_) => result = Ok(format!("seed {seed}")),
                Err("the run has nothing to change") => continue,
                Err(why) => result = Err(format!("seed {seed}: {why}")),
            }
            break;
        }
        good &= result.is_ok();
        report(control, result);
    }
    good
}

/// The last census of the run itself (not of a copy) that has a record for which `is_wanted` is true.
fn last_census(
    history: &mut History,
    is_wanted: impl Fn(&Census, usize) -> bool,
) -> Option<(&mut Census, usize)> {
    let deleted: BTreeSet<u64> = history.events().iter().filter_map(deleted_topic).collect();
    let events = history.events_mut().iter_mut().rev();
    events
        .filter_map(|(_, event)| match event {
            Event::Census(census) if census.copy == 0 && !census.damaged => Some(census),
            _ => None,
        })
        .filter(|census| !deleted.contains(&census.place.topic))
        .find_map(|census| {
            let at = (0..census.records.len()).find(|at| is_wanted(census, *at))?;
            Some((census, at))
        })
}

fn deleted_topic((_, event): &(Nanos, Event)) -> Option<u64> {
    match event {
        Event::Deleting(topic) => Some(*topic),
        _ => None,
    }
}

fn lose_acked(history: &mut History) -> bool {
    // The final records are acknowledged before the last census begins, so the last record of a census must
    // be there.
    let found = last_census(history, |census, at| at + 1 == census.records.len());
    found.map(|(census, at)| census.records.remove(at)).is_some()
}

fn lose_topic(history: &mut History) -> bool {
    let deleted: BTreeSet<u64> = history.events().iter().filter_map(deleted_topic).collect();
    let made = history.events().iter().find_map(|(_, event)| match event {
        Event::Made(made) if !deleted.contains(&made.id) => Some((made.node, made.id)),
        _ => None,
    });
    let Some((home, made)) = made else { return false };
    let listed = history.events_mut().iter_mut().rev().find_map(|(_, event)| match event {
        Event::Listed { node, topics, .. } if *node == home => Some(topics),
        _ => None,
    });
    listed.map(|topics| topics.retain(|topic| *topic != made)).is_some()
}

fn read_aborted(history: &mut History) -> bool {
    let read = history.events().iter().find_map(|(_, event)| match event {
        Event::ReadCommitted { record, .. } => record.map(|record| record.number),
        _ => None,
    });
    let ends = history.events_mut().iter_mut().filter_map(|(_, event)| match event {
        Event::Transacted(transacted) => Some(transacted),
        _ => None,
    });
    ends.filter(|one| Some(one.number) == read).map(|one| one.is_commit = Some(false)).next().is_some()
}

fn read_aborted_put(history: &mut History) -> bool {
    let read = history.events().iter().find_map(|(at, event)| match event {
        Event::ReadCompacted { put, .. } => put.map(|put| (*at, put.version)),
        _ => None,
    });
    read.map(|(at, version)| history.events_mut().push((at, Event::PutAborted(version)))).is_some()
}

/// Removes a record between two others that the same reader got.
fn tear_transaction(history: &mut History) -> bool {
    let committed = history.events().iter().filter_map(|(_, event)| match event {
        Event::Transacted(one) if one.is_commit == Some(true) => Some(one.number),
        _ => None,
    });
    let committed: BTreeSet<u32> = committed.collect();
    let mut reads: BTreeMap<(u32, u32), Vec<(usize, bool)>> = BTreeMap::new();
    for (index, (_, event)) in history.events().iter().enumerate() {
        if let Event::ReadCommitted { reader, spot, record: Some(record) } = event {
            let is_known = committed.contains(&record.number);
            reads.entry((*reader, spot.partition)).or_default().push((index, is_known));
        }
    }
    let within = |reads: &Vec<(usize, bool)>| {
        let last = reads.len().saturating_sub(1);
        reads.get(1..last)?.iter().find(|(_, is_known)| *is_known).map(|(index, _)| *index)
    };
    let Some(index) = reads.values().find_map(within) else { return false };
    history.events_mut().remove(index);
    true
}

/// Lets a producer commit after another one took its id over.
fn commit_fenced(history: &mut History) -> bool {
    let ends = history.events_mut().iter_mut().filter_map(|(_, event)| match event {
        Event::Transacted(one) if one.is_commit == Some(true) => Some(one),
        _ => None,
    });
    ends.take(1).map(|one| one.is_fenced = true).next().is_some()
}

/// Gives a copied record the same source offset as the copy before it.
fn copy_twice(history: &mut History) -> bool {
    let mut before = None;
    for (_, event) in history.events_mut() {
        let Event::ReadCommitted { reader, spot, record: Some(record) } = event else { continue };
        if record.copy_of.is_none() {
            continue;
        }
        let (place, source) = ((*reader, spot.partition), record.copy_of);
        if let Some((_, earlier)) = before.filter(|(earlier, _)| *earlier == place) {
            record.copy_of = earlier;
            return true;
        }
        before = Some((place, source));
    }
    false
}

/// Removes the newest record of a key from what the last reader got.
fn lose_newest(history: &mut History) -> bool {
    let reads = history.events().iter().enumerate().filter_map(|(index, (_, event))| match event {
        Event::ReadCompacted { reader, put: Some(put), .. } => Some((index, *reader, *put)),
        _ => None,
    });
    let reads: Vec<_> = reads.collect();
    let Some((_, last, _)) = reads.last().copied() else { return false };
    let newest = reads.iter().enumerate().rev().find(|(place, (_, reader, put))| {
        let mut later = reads[place + 1..].iter().map(|(_, _, other)| other);
        // The last record of a partition shows how far the reader has read.
        let is_passed = later.clone().any(|other| other.partition == put.partition);
        *reader == last && !put.is_deletion && is_passed && later.all(|other| other.key != put.key)
    });
    let Some((_, (index, ..))) = newest else { return false };
    history.events_mut().remove(*index);
    true
}

fn lose_commit(history: &mut History) -> bool {
    let commits = history.events().iter().rev().filter_map(|(at, event)| match event {
        Event::GroupAt { group, place, offset: 1.., .. } => Some((*at, *group, *place)),
        _ => None,
    });
    let Some((at, group, place)) = commits.take(1).next() else { return false };
    history.events_mut().push((at + 2, Event::GroupAt { group, place, offset: 0, begun: at + 1 }));
    true
}

fn read_both(history: &mut History) -> bool {
    let events = history.events_mut();
    let reads =
        |(_, event): &(Nanos, Event)| matches!(event, Event::Reads { places, .. } if !places.is_empty());
    let Some(index) = events.iter().position(reads) else { return false };
    let (at, mut second) = events[index].clone();
    if let Event::Reads { member, .. } = &mut second {
        *member = u32::MAX;
    }
    events.insert(index + 1, (at, second));
    true
}

fn stay_after_leaving(history: &mut History) -> bool {
    let end = history.events().last().map_or(0, |(at, _)| *at);
    let formed = history.events().iter().find_map(|(_, event)| match event {
        Event::Generation { group, members, .. } => Some((*group, members.clone())),
        _ => None,
    });
    let Some((group, members)) = formed.filter(|_| !history.is_of_cluster()) else { return false };
    history.push(end + 1, Event::Left { group, member: members[0].clone(), begun: end + 1 });
    history.push(end + 3, Event::Generation { group, number: i32::MAX, members, begun: end + 2 });
    true
}

fn keep_epoch(history: &mut History) -> bool {
    let mut before = BTreeMap::new();
    let (mut earlier, mut changed) = (BTreeMap::new(), false);
    for (_, event) in history.events_mut() {
        match event {
            Event::Listed { node, copy: 0, epochs, .. } => {
                for (place, epoch) in epochs {
                    if let Some(kept) = earlier.get(place) {
                        (*epoch, changed) = (*kept, true);
                    }
                    before.insert(*place, (*node, *epoch));
                }
            }
            Event::Down { node, .. } => {
                let ended = before.iter().filter(|(_, (home, _))| home == node);
                earlier.extend(ended.map(|(place, (_, epoch))| (*place, *epoch)));
            }
            _ => {}
        }
    }
    changed
}

fn two_at_one_offset(history: &mut History) -> bool {
    let found = last_census(history, |_, at| at > 0);
    found.map(|(census, at)| census.records[at].1 = census.records[at - 1].1).is_some()
}

fn one_at_two_offsets(history: &mut History) -> bool {
    let found = last_census(history, |_, at| at > 0);
    found.map(|(census, at)| census.records[at - 1].1 = census.records[at].1).is_some()
}

fn read_failed(history: &mut History) -> bool {
    let Some((census, at)) = last_census(history, |_, _| true) else { return false };
    let record = census.records[at].1.record;
    let resolved = history.events_mut().iter_mut().find_map(|(_, event)| match event {
        Event::Resolved(id, outcome) if *id == record => Some(outcome),
        _ => None,
    });
    resolved.map(|outcome| *outcome = Outcome::Failed("it was refused".into())).is_some()
}

fn never_sent(history: &mut History) -> bool {
    let Some((census, at)) = last_census(history, |_, _| true) else { return false };
    census.records[at].1.record.producer = u32::MAX;
    true
}

fn lose_read(history: &mut History) -> bool {
    let found = last_census(history, |census, at| at + 1 == census.records.len());
    let Some((census, at)) = found else { return false };
    // Adds a census just before the last one. It still has the record that the last census misses.
    let mut earlier = census.clone();
    earlier.begun -= 1;
    census.records.remove(at);
    let begun = earlier.begun;
    let index = history.events().partition_point(|(time, _)| *time <= begun);
    history.events_mut().insert(index, (begun, Event::Census(earlier)));
    true
}

fn skip_read(history: &mut History) -> bool {
    let deleted: BTreeSet<u64> = history.events().iter().filter_map(deleted_topic).collect();
    let mut readers = BTreeMap::new();
    for (index, (_, event)) in history.events().iter().enumerate() {
        if let Event::Read { reader, place, .. } = event
            && !deleted.contains(&place.topic)
        {
            readers.entry((*reader, *place)).or_insert_with(Vec::new).push(index);
        }
    }
    let Some(indexes) = readers.into_values().find(|indexes| indexes.len() > 2) else { return false };
    history.events_mut().remove(indexes[1]);
    true
}

fn swap_acks(history: &mut History) -> bool {
    let mut last: Option<(u32, Place, usize)> = None;
    let mut pair = None;
    let durable = history.events().iter().filter_map(|(_, event)| match event {
        Event::Sent { stamp, ack: Ack::Disk, .. } => Some(stamp.record),
        _ => None,
    });
    let durable: BTreeSet<RecordId> = durable.collect();
    let deleted: BTreeSet<u64> = history.events().iter().filter_map(deleted_topic).collect();
    for (index, (_, event)) in history.events().iter().enumerate() {
        let Event::Resolved(record, Outcome::Acked(place, Some(_))) = event else { continue };
        if !durable.contains(record) || deleted.contains(&place.topic) {
            continue;
        }
        match last {
            Some((producer, at, before)) if producer == record.producer && at == *place => {
                pair = Some((before, index));
                break;
            }
            _ => last = Some((record.producer, *place, index)),
        }
    }
    let Some((one, other)) = pair else { return false };
    let (Some(first), Some(second)) = (offset_of(history, one), offset_of(history, other)) else {
        return false;
    };
    set_offset(history, one, second);
    set_offset(history, other, first);
    true
}

fn offset_of(history: &History, index: usize) -> Option<i64> {
    match &history.events()[index].1 {
        Event::Resolved(_, Outcome::Acked(_, offset)) => *offset,
        _ => None,
    }
}

fn set_offset(history: &mut History, index: usize, to: i64) {
    if let Event::Resolved(_, Outcome::Acked(_, offset)) = &mut history.events_mut()[index].1 {
        *offset = Some(to);
    }
}

fn recover_less(history: &mut History) -> bool {
    let recovered = history.events_mut().iter_mut().rev().find_map(|(_, event)| match event {
        Event::Census(census) if census.copy > 0 && !census.records.is_empty() => Some(census),
        _ => None,
    });
    recovered.is_some_and(|census| census.records.pop().is_some())
}

fn recover_in_epoch(history: &mut History) -> bool {
    let batch = history.events_mut().iter_mut().rev().find_map(|(_, event)| match event {
        Event::Dumped(dump) => dump.batches.last_mut(),
        _ => None,
    });
    batch.map(|batch| batch.leader_epoch += 1).is_some()
}

fn remove_damaged(history: &mut History) -> bool {
    let mut events = history.events_mut().iter_mut();
    let removed = events.find_map(|(_, event)| match event {
        Event::Up { removed, .. } => Some(removed),
        _ => None,
    });
    removed.is_some_and(|removed| {
        removed.push("journal-0".to_owned());
        true
    })
}

fn give_up(history: &mut History) -> bool {
    if !history.is_calm() {
        return false;
    }
    // The last record of a run is sent in its final part. The broker does not end before that record is
    // acknowledged.
    let events = history.events_mut();
    let is_sent = |(_, event): &(Nanos, Event)| matches!(event, Event::Sent { .. });
    let is_acked = |(_, event): &(Nanos, Event)| matches!(event, Event::Resolved(_, Outcome::Acked(..)));
    let Some(sent) = events.iter().rposition(is_sent) else { return false };
    let Some(last) = events[sent..].iter().position(is_acked).map(|index| sent + index) else {
        return false;
    };
    let Event::Resolved(record, _) = events[last].1 else { return false };
    events[last].1 = Event::Resolved(record, Outcome::Unknown("it took too long".to_owned()));
    events[last..].iter_mut().for_each(|(at, _)| *at += 10_000_000_000);
    true
}

fn garbage(history: &mut History) -> bool {
    let read = history.events().iter().find_map(|(at, event)| match event {
        Event::Read { place, offset, .. } => Some((*at, *place, *offset)),
        _ => None,
    });
    let Some((at, place, offset)) = read else { return false };
    let what = "the value was changed".into();
    let index = history.events().partition_point(|(time, _)| *time <= at);
    history.events_mut().insert(index, (at, Event::Garbage { place, offset, what }));
    true
}

fn unresolved(history: &mut History) -> bool {
    // The records of a killed client need no outcome.
    let events = history.events_mut();
    let killed = events.iter().filter_map(|(_, event)| match event {
        Event::ClientKilled { producers } => Some(producers.clone()),
        _ => None,
    });
    let killed: BTreeSet<u32> = killed.flatten().collect();
    let is_needed =
        |event: &Event| matches!(event, Event::Resolved(record, _) if !killed.contains(&record.producer));
    let index = events.iter().rposition(|(_, event)| is_needed(event));
    index.map(|index| events.remove(index)).is_some()
}

/// Finds a topic that has ack level `disk` and no retention, and is never deleted.
fn lasting_topic(history: &History) -> Option<u64> {
    let deleted: BTreeSet<u64> = history.events().iter().filter_map(deleted_topic).collect();
    history.events().iter().find_map(|(_, event)| match event {
        Event::Made(made) if !made.retains() && !made.volatile && !deleted.contains(&made.id) => {
            Some(made.id)
        }
        _ => None,
    })
}

fn begin_late(history: &mut History) -> bool {
    let Some(topic) = lasting_topic(history) else { return false };
    let from_begin = history.events().iter().filter_map(|(_, event)| match event {
        Event::Beginning { reader, from: Position::Begin } => Some(*reader),
        _ => None,
    });
    let from_begin: BTreeSet<u32> = from_begin.collect();
    let mut reads: BTreeMap<(u32, Place), Vec<usize>> = BTreeMap::new();
    for (index, (_, event)) in history.events().iter().enumerate() {
        if let Event::Read { reader, place, .. } = event
            && place.topic == topic
            && from_begin.contains(reader)
        {
            reads.entry((*reader, *place)).or_default().push(index);
        }
    }
    let Some(indexes) = reads.into_values().find(|indexes| indexes.len() > 1) else { return false };
    history.events_mut().remove(indexes[0]);
    true
}

fn add_last(history: &mut History, event: Event) -> bool {
    let end = history.events().last().map_or(0, |(at, _)| *at);
    history.push(end, event);
    true
}

fn remove_kept(history: &mut History) -> bool {
    let Some(topic) = lasting_topic(history) else { return false };
    let place = Place { topic, partition: 0 };
    let gone = SegmentGone { place, base: 0, next: 1, bytes_left: 1 << 40, wall_ms: Some(i64::MAX) };
    // Only segments of the first life are checked: see `check/kept.rs`.
    let events = history.events_mut();
    let Some(down) = events.iter().position(|(_, event)| matches!(event, Event::Down { .. })) else {
        return false;
    };
    let at = events[down].0;
    events.insert(down, (at, Event::SegmentGone(gone)));
    true
}

/// Changes the history so that an hour later, the log still begins at the same offset.
fn keep_overdue(history: &mut History) -> bool {
    const HOUR: u64 = 3_600_000_000_000;
    if !history.is_calm() {
        return false;
    }
    let deleted: BTreeSet<u64> = history.events().iter().filter_map(deleted_topic).collect();
    let kept = history.events().iter().find_map(|(_, event)| match event {
        Event::Made(made) if made.retention_ms.is_some() && !made.volatile && !deleted.contains(&made.id) => {
            Some((made.node, made.id))
        }
        _ => None,
    });
    let Some((node, topic)) = kept else { return false };
    let seen = history.events().iter().rev().find_map(|(_, event)| match event {
        Event::Resolved(_, Outcome::Acked(place, Some(offset))) if place.topic == topic => {
            Some((*place, *offset))
        }
        _ => None,
    });
    let Some((place, offset)) = seen else { return false };
    let end = history.events().last().map_or(0, |(at, _)| *at);
    let remaining = Remaining { node, wall_ms: 0, begins: vec![(place, offset)] };
    history.push(end + HOUR, Event::Remaining(remaining));
    true
}

fn begin_in_segment(history: &mut History) -> bool {
    let is_inside = |census: &Census, at: usize| at == 1 && !census.segments.contains(&census.records[1].0);
    let Some((census, _)) = last_census(history, is_inside) else { return false };
    census.records.remove(0);
    census.start = census.records[0].0;
    true
}

/// Changes the history so that the last acknowledged record of the services is never processed.
fn skip_job(history: &mut History) -> bool {
    let last = history.events().iter().rev().find_map(|(_, event)| match event {
        Event::Job(Job::Acked(jobs)) => jobs.last().copied(),
        _ => None,
    });
    let Some(job) = last else { return false };
    history.events_mut().retain(|(_, event)| *event != Event::Job(Job::Processed(job)));
    true
}

fn follow_late(history: &mut History) -> bool {
    let place = Place { topic: 1, partition: 0 };
    add_last(history, Event::Exchanged { place, took: 5_000_000_001, limit: 5_000_000_000 })
}

fn push_too_much(history: &mut History) -> bool {
    add_last(history, Event::Broken("100 bytes were pushed with a credit of 0".to_owned()))
}
