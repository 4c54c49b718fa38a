//! The offsets that are being stored. A client that reads them meanwhile must ask again: with the earlier
//! offsets, the next member of the group would read records twice.

use std::cell::{Cell, RefCell};
use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::rc::{Rc, Weak};

use bytes::Bytes;
use ringlog_reactor::marks::mutant;

use crate::ops::error::ErrorKind;
use crate::shard::acks::{AckError, AckSink};

/// A group, a topic, and the number of a partition.
pub type Key<'a> = (&'a str, &'a str, i32);

/// The offsets that are being stored.
#[derive(Default)]
pub struct Arriving {
    /// How many offsets are being stored, by the hash of their key. If two keys have one hash, a client asks
    /// again without need.
    counts: RefCell<HashMap<u64, usize>>,
    hasher: RandomState,
}

/// A guard: while it exists, its offsets count as being stored.
pub struct Arrival<'a> {
    arriving: &'a Arriving,
    hashes: Vec<u64>,
}

impl Arriving {
    /// Begins to store these offsets.
    pub fn begin<'k>(&self, keys: impl Iterator<Item = Key<'k>>) -> Arrival<'_> {
        Arrival { arriving: self, hashes: keys.map(|key| self.add(key)).collect() }
    }

    /// Begins to store one offset, until [`Arriving::remove`]. Returns its hash.
    pub fn add(&self, key: Key<'_>) -> u64 {
        let hash = self.hasher.hash_one(key);
        *self.counts.borrow_mut().entry(hash).or_default() += 1;
        hash
    }

    /// Removes an offset whose write has succeeded or failed.
    pub fn remove(&self, key: Key<'_>) {
        self.remove_hash(self.hasher.hash_one(key));
    }

    fn remove_hash(&self, hash: u64) {
        match self.counts.borrow_mut().entry(hash) {
            Entry::Occupied(count) if *count.get() == 1 => drop(count.remove()),
            Entry::Occupied(mut count) => *count.get_mut() -= 1,
            Entry::Vacant(_) => unreachable!("it was added at the beginning"),
        }
    }

    /// Whether no offset is being stored.
    pub fn is_empty(&self) -> bool {
        self.counts.borrow().is_empty()
    }

    /// Whether an offset with this key is being stored.
    pub fn has(&self, key: Key<'_>) -> bool {
        self.counts.borrow().contains_key(&self.hasher.hash_one(key)) && !mutant("arriving-ignored")
    }
}

impl Drop for Arrival<'_> {
    fn drop(&mut self) {
        self.hashes.iter().for_each(|hash| self.arriving.remove_hash(*hash));
    }
}

/// A client that has committed in place.
pub trait CommitSink {
    /// The commit with this ticket is durable and visible, or has failed.
    fn committed(&self, ticket: u64, outcome: Result<(), ErrorKind>);
}

/// The coordinator that handles commits in place.
pub trait Committer {
    /// The batch of a commit is durable, or has failed.
    fn stored(&self, batch: &[u8], is_durable: bool);
}

/// A commit whose batch was appended in place.
pub struct PendingCommit {
    pub number: u64,
    pub batch: Bytes,
    /// Weak, because the shard owns this, and the coordinator owns the shard.
    pub coordinator: Weak<dyn Committer>,
    pub client: (Rc<dyn CommitSink>, u64),
}

/// The commits of one coordinator that wait for the disk, the oldest first.
#[derive(Default)]
pub struct PendingCommits {
    pub all: RefCell<VecDeque<PendingCommit>>,
    pub next_number: Cell<u64>,
}

impl PendingCommits {
    fn end(&self, number: u64, outcome: Result<(), ErrorKind>) {
        let mut all = self.all.borrow_mut();
        let at = all.binary_search_by_key(&number, |commit| commit.number).expect("a commit ends once");
        let PendingCommit { batch, coordinator, client: (sink, ticket), .. } = all.remove(at).expect("found");
        drop(all);
        coordinator.upgrade().inspect(|coordinator| coordinator.stored(&batch, outcome.is_ok()));
        sink.committed(ticket, outcome);
    }
}

impl AckSink for PendingCommits {
    fn ack_due(&self) {}

    fn acked(&self, number: u64, _base_offset: i64, _start_offset: i64) {
        self.end(number, Ok(()));
    }

    fn failed(&self, number: u64, _why: &AckError) {
        self.end(number, Err(ErrorKind::CoordinatorNotAvailable));
    }
}
