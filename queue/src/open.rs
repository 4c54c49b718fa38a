//! The *open* records of a queue: those that were read from the log and are not done. A done record has no
//! entry, so the memory for a slow job does not grow with the number of finished jobs after it.
//!
//! Invariants:
//! - Each index has exactly the records that its comment names. Only `index` changes one.
//! - A worker has at most one suspect.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_reactor::marks::mutant;

use crate::stored::{Cause, Stored};

/// A worker. A leader must not use the same number for another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Worker(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Ready,
    Out { worker: Worker, since_ms: u64, until_ms: u64 },
    Delayed { due_ms: i64 },
    Archiving(Cause),
    Parked,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Record {
    pub state: State,
    /// The number of deliveries, including the current one if the record is out.
    pub deliveries: u32,
    /// The hash of the record's key, if the queue has key order.
    pub key: Option<u64>,
    pub is_suspect: bool,
    /// The record's last change is not committed yet.
    pub is_unsaved: bool,
}

impl Record {
    /// A record that was just read from the log, with its state from the state log.
    pub fn new(key: Option<u64>, stored: Option<Stored>) -> Record {
        let (state, deliveries, is_suspect) = match stored {
            None => (State::Ready, 0, false),
            Some(Stored::Ready { deliveries, is_suspect }) => (State::Ready, deliveries, is_suspect),
            Some(Stored::Delayed { deliveries, due_ms }) => (State::Delayed { due_ms }, deliveries, false),
            Some(Stored::Archiving { deliveries, cause }) => (State::Archiving(cause), deliveries, false),
            Some(Stored::Parked { deliveries }) => (State::Parked, deliveries, false),
            Some(Stored::Done) => unreachable!("a done record is not opened"),
        };
        Record { state, deliveries, key, is_suspect, is_unsaved: false }
    }

    /// The state of the record that the next leader must know.
    pub fn stored(&self) -> Option<Stored> {
        let Record { deliveries, is_suspect, .. } = *self;
        let ready = |deliveries| (deliveries > 0).then_some(Stored::Ready { deliveries, is_suspect });
        match self.state {
            State::Ready => ready(deliveries),
            State::Out { .. } => ready(deliveries - 1),
            State::Delayed { due_ms } => Some(Stored::Delayed { deliveries, due_ms }),
            State::Archiving(cause) => Some(Stored::Archiving { deliveries, cause }),
            State::Parked => Some(Stored::Parked { deliveries }),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Open {
    records: BTreeMap<i64, Record>,
    /// The ready records whose state is committed, and that are the first of their key. Suspects are in
    /// `suspects`, the others in `ready`.
    ready: BTreeSet<i64>,
    suspects: BTreeSet<i64>,
    /// The records that are out: by the end of their lock, and by worker.
    locks: BTreeSet<(u64, i64)>,
    held: BTreeSet<(Worker, i64)>,
    /// The workers that have a suspect.
    with_suspect: BTreeSet<Worker>,
    /// The delayed records, by due time.
    due: BTreeSet<(i64, i64)>,
    /// The archiving records whose state is committed, so that their dead letters may be stored.
    letters: BTreeSet<i64>,
    /// The numbers of archiving records, saved or not, and of parked ones.
    archiving: usize,
    parked: usize,
    /// The records with a key, from `insert` until `free_key`. So this index also has done records.
    keys: BTreeSet<(u64, i64)>,
}

impl Open {
    pub fn len(&self) -> usize {
        self.records.len()
    }

    pub fn out(&self) -> usize {
        self.locks.len()
    }

    pub fn delayed(&self) -> usize {
        self.due.len()
    }

    pub fn archiving(&self) -> usize {
        self.archiving
    }

    pub fn parked(&self) -> usize {
        self.parked
    }

    pub fn ready(&self) -> usize {
        self.ready.len() + self.suspects.len()
    }

    pub fn get(&self, offset: i64) -> Option<&Record> {
        self.records.get(&offset)
    }

    /// All records, in the order of their offsets.
    pub fn iter(&self) -> impl Iterator<Item = (i64, &Record)> {
        self.records.iter().map(|(offset, record)| (*offset, record))
    }

    pub fn first_ready(&self) -> Option<i64> {
        self.ready.first().copied()
    }

    pub fn first_suspect_for(&self, worker: Worker) -> Option<i64> {
        self.suspects.first().copied().filter(|_| !self.has_suspect(worker))
    }

    pub fn has_suspect(&self, worker: Worker) -> bool {
        self.with_suspect.contains(&worker)
    }

    pub fn first_held_by(&self, worker: Worker) -> Option<i64> {
        self.held.range((worker, i64::MIN)..=(worker, i64::MAX)).next().map(|(_, offset)| *offset)
    }

    /// The time at which the next lock ends, and its record.
    pub fn first_lock(&self) -> Option<(u64, i64)> {
        self.locks.first().copied()
    }

    /// The next due time, and its record.
    pub fn first_due(&self) -> Option<(i64, i64)> {
        self.due.first().copied()
    }

    pub fn letters(&self) -> impl ExactSizeIterator<Item = i64> {
        self.letters.iter().copied()
    }

    pub fn insert(&mut self, offset: i64, record: Record) {
        assert!(self.records.insert(offset, record).is_none(), "offset {offset} is opened once");
        self.keys.extend(record.key.map(|key| (key, offset)));
        self.index(offset, &record, true);
    }

    /// Like `insert`, but for a record before other open ones. Later records with its key wait for it again.
    pub fn insert_earlier(&mut self, offset: i64, record: Record) {
        let next =
            record.key.and_then(|key| self.first_of_key(key)).filter(|next| self.records.contains_key(next));
        self.insert(offset, record);
        next.inspect(|next| _ = self.change(*next, |_| {}));
    }

    /// The first record of the key that has the most records.
    pub fn first_of_longest_key(&self) -> Option<i64> {
        let keys = Vec::from_iter(&self.keys);
        keys.chunk_by(|a, b| a.0 == b.0).max_by_key(|same| same.len()).map(|same| same[0].1)
    }

    /// Changes an open record, and returns it.
    pub fn change(&mut self, offset: i64, change: impl FnOnce(&mut Record)) -> Record {
        let record = self.records.get_mut(&offset).expect("the record is open");
        let before = *record;
        change(record);
        let after = *record;
        self.index(offset, &before, false);
        self.index(offset, &after, true);
        after
    }

    /// Removes an open record. Later records with its key still wait until `free_key`.
    pub fn remove(&mut self, offset: i64) -> Record {
        let record = self.records.remove(&offset).expect("the record is open");
        self.index(offset, &record, false);
        self.free_if_empty();
        record
    }

    /// Lets the next record of a key be delivered.
    pub fn free_key(&mut self, key: u64, offset: i64) {
        self.keys.remove(&(key, offset));
        if let Some(next) = self.first_of_key(key).filter(|next| self.records.contains_key(next)) {
            self.change(next, |_| {});
        }
        self.free_if_empty();
    }

    fn first_of_key(&self, key: u64) -> Option<i64> {
        self.keys.range((key, i64::MIN)..=(key, i64::MAX)).next().map(|(_, offset)| *offset)
    }

    /// Frees the memory if nothing is open: an emptied B-tree keeps its last node, and a core may have
    /// thousands of idle queues.
    fn free_if_empty(&mut self) {
        if self.records.is_empty() && self.keys.is_empty() {
            *self = Open::default();
        }
    }

    /// Adds a record to the indexes of its state, or removes it from them.
    fn index(&mut self, offset: i64, record: &Record, add: bool) {
        match record.state {
            State::Ready => {
                let is_first = |key| self.first_of_key(key) == Some(offset) || mutant("keys-ignored");
                let may_go = add && !record.is_unsaved && record.key.is_none_or(is_first);
                put(if record.is_suspect { &mut self.suspects } else { &mut self.ready }, offset, may_go);
            }
            State::Out { worker, until_ms, .. } => {
                put(&mut self.locks, (until_ms, offset), add);
                put(&mut self.held, (worker, offset), add);
                if record.is_suspect {
                    assert!(put(&mut self.with_suspect, worker, add), "{worker:?} has at most one suspect");
                }
            }
            State::Delayed { due_ms } => _ = put(&mut self.due, (due_ms, offset), add),
            State::Archiving(_) => {
                self.archiving = if add { self.archiving + 1 } else { self.archiving - 1 };
                put(&mut self.letters, offset, add && !record.is_unsaved);
            }
            State::Parked => self.parked = if add { self.parked + 1 } else { self.parked - 1 },
        }
    }
}

/// Adds or removes an item. Returns whether that has changed the set.
fn put<T: Ord>(set: &mut BTreeSet<T>, item: T, add: bool) -> bool {
    if add { set.insert(item) } else { set.remove(&item) }
}
