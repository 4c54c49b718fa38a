//! Fetch sessions (KIP-227): the broker remembers which partitions a client reads. Then the client sends only
//! what has changed, and the broker replies only for partitions that have changed.
//!
//! A session belongs to a connection, which has at most one. A client whose session has ended sends
//! everything again, in a new one. Without a session, the partitions of the last fetch are kept, so that the
//! next fetch can reuse their memory.
//!
//! Invariant: from the second fetch of a session on, its partitions are sorted, and each occurs once.

use std::cell::Cell;
use std::rc::Rc;

use ringlog_broker_base::limits::MAX_SESSION_PARTITIONS;
use ringlog_kafka::fetch::{Asked, Fetch};
use ringlog_kafka::{Code, Topic, Uuid};
use ringlog_protocol::TopicName;

/// The epoch of a request that begins a session. A request outside of a session has a negative epoch.
const BEGINS: i32 = 0;
/// Without a session, memory for this many partitions stays after a fetch.
const KEPT: usize = 256;

/// A partition that a client reads.
#[derive(Clone, Debug)]
pub struct Wanted {
    name: Rc<str>,
    id: Uuid,
    /// The partition's number.
    pub partition: i32,
    /// The first wanted offset.
    pub offset: i64,
    /// The most bytes, unless the first batch is larger.
    pub most: usize,
    /// The epoch of the leader that the client knows. Negative if it knows none.
    pub leader_epoch: i32,
    /// The high watermark and the start offset that the client knows.
    pub known: Cell<Option<(i64, i64)>>,
    /// Partitions are read in the order of this number.
    turn: u64,
}

impl Wanted {
    fn new(asked: &Asked<'_>, name: Rc<str>, turn: u64) -> Wanted {
        let &Asked { topic: Topic { id, .. }, partition, leader_epoch, offset, max_bytes } = asked;
        let most = max_bytes.max(1) as usize;
        Wanted { name, id, partition, offset, most, leader_epoch, known: Cell::new(None), turn }
    }

    pub fn topic(&self) -> Topic<'_> {
        Topic { name: &self.name, id: self.id }
    }

    fn key(&self) -> (Topic<'_>, i32) {
        (self.topic(), self.partition)
    }
}

/// The sessions of one core, and how many partitions they have.
#[derive(Default)]
pub struct SessionBudget {
    partitions: Rc<Cell<usize>>,
    last: Cell<i32>,
}

/// The session of a connection, if it has one.
#[derive(Default)]
pub struct FetchSession {
    /// The rack in the last request. Usually empty.
    pub rack: String,
    /// The session's number; 0: there is none.
    id: i32,
    /// The epoch of the next request.
    epoch: i32,
    partitions: Vec<Wanted>,
    /// The indexes of the partitions, in the order in which they are read.
    order: Vec<usize>,
    next_turn: u64,
    is_incremental: bool,
    /// The request names topics that cannot exist. Their names may be long, and would need much memory.
    has_invalid_names: bool,
    /// The core's budget, and the part of it that this session has.
    counted: Option<(Rc<Cell<usize>>, usize)>,
}

impl FetchSession {
    /// The session's number; 0: there is none.
    pub fn id(&self) -> i32 {
        self.id
    }

    /// Whether the client gets only the partitions that have changed.
    pub fn is_incremental(&self) -> bool {
        self.is_incremental
    }

    /// The partitions of the present fetch, in the order in which they are read.
    pub fn partitions(&self) -> impl Iterator<Item = &Wanted> + Clone {
        self.order.iter().map(|at| &self.partitions[*at])
    }

    /// Updates the session with the partitions of a request.
    ///
    /// # Errors
    /// If the client must send everything again.
    pub fn begin(&mut self, asked: &Fetch<'_>, budget: &SessionBudget) -> Result<(), Code> {
        if self.rack != asked.rack {
            asked.rack.clone_into(&mut self.rack);
        }
        if asked.epoch <= BEGINS {
            self.count(0);
            (self.id, self.is_incremental, self.counted) = (0, false, None);
            self.replace_from(0, asked.partitions);
            self.partitions.shrink_to(KEPT.max(2 * self.partitions.len()));
            self.put_in_order();
            let has_room = budget.partitions.get() + self.partitions.len() <= MAX_SESSION_PARTITIONS;
            if asked.epoch == BEGINS && has_room && !self.has_invalid_names && !self.partitions.is_empty() {
                // The number only has to differ from that of an earlier session of this client.
                budget.last.set(budget.last.get().checked_add(1).unwrap_or(1));
                (self.id, self.epoch) = (budget.last.get(), 1);
                self.counted = Some((Rc::clone(&budget.partitions), 0));
                self.count(self.partitions.len());
            }
            return Ok(());
        }
        if self.id == 0 || asked.session != self.id {
            return Err(Code::FetchSessionIdNotFound);
        }
        if asked.epoch != self.epoch {
            return Err(Code::InvalidFetchSessionEpoch);
        }
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        if !std::mem::replace(&mut self.is_incremental, true) {
            self.sort();
        }
        self.forget(asked);
        self.change(asked);
        if self.has_invalid_names || budget.partitions.get() > MAX_SESSION_PARTITIONS {
            *self = FetchSession::default();
            return Err(Code::FetchSessionIdNotFound);
        }
        Ok(())
    }

    /// Ends a fetch after its reply. `has_records` yields for each partition whether the client gets records.
    /// Partitions with records are read last next time, as in Kafka, so that all have their turn.
    pub fn end(&mut self, mut has_records: impl Iterator<Item = bool>) {
        if self.id == 0 {
            if self.has_invalid_names || self.partitions.capacity() > KEPT {
                *self = FetchSession::default();
            }
            return;
        }
        let (count, served_from) = (self.order.len(), self.next_turn);
        for place in 0..count {
            if has_records.next() == Some(true) {
                let at = self.order[place];
                self.partitions[at].turn = self.next_turn;
                self.next_turn += 1;
                self.order.push(at);
            }
        }
        let mut places = 0..count;
        self.order.retain(|at| places.next().is_none() || self.partitions[*at].turn < served_from);
    }

    /// Replaces the partitions from `at` on. Each takes the memory for its name from the one that it
    /// replaces, or from the one before it.
    fn replace_from<'a>(&mut self, mut at: usize, all: impl Iterator<Item = Asked<'a>>) {
        let mut last: Option<Topic<'a>> = None;
        for asked in all {
            let name = asked.topic.name;
            let name = match self.partitions.get(at) {
                _ if last.replace(asked.topic).is_some_and(|last| last.is(&asked.topic)) => {
                    Rc::clone(&self.partitions[at - 1].name)
                }
                Some(replaced) if *replaced.name == *name => Rc::clone(&replaced.name),
                _ => {
                    self.has_invalid_names |= !name.is_empty() && TopicName::check(name).is_err();
                    Rc::from(name)
                }
            };
            match self.partitions.get_mut(at) {
                Some(replaced) => *replaced = Wanted::new(&asked, name, self.next_turn),
                None => self.partitions.push(Wanted::new(&asked, name, self.next_turn)),
            }
            self.next_turn += 1;
            at += 1;
        }
        self.partitions.truncate(at);
    }

    fn find(&self, key: (Topic<'_>, i32)) -> Option<usize> {
        self.partitions.binary_search_by(|wanted| wanted.key().cmp(&key)).ok()
    }

    fn forget(&mut self, asked: &Fetch<'_>) {
        let mut forgotten: Vec<usize> = asked.forgotten.filter_map(|key| self.find(key)).collect();
        if !forgotten.is_empty() {
            forgotten.sort_unstable();
            let mut places = 0..;
            self.partitions.retain(|_| places.next().is_some_and(|at| forgotten.binary_search(&at).is_err()));
            self.partitions.shrink_to(2 * self.partitions.len());
            self.sort();
        }
    }

    fn change(&mut self, asked: &Fetch<'_>) {
        let mut added = Vec::new();
        for asked in asked.partitions {
            match self.find((asked.topic, asked.partition)).map(|at| &mut self.partitions[at]) {
                Some(old) => {
                    *old =
                        Wanted { known: old.known.clone(), ..Wanted::new(&asked, old.name.clone(), old.turn) }
                }
                None => added.push(asked),
            }
        }
        if !added.is_empty() {
            self.replace_from(self.partitions.len(), added.into_iter());
            if !self.has_invalid_names {
                self.sort();
            }
        }
    }

    /// Restores the invariant. If a client has named a partition twice, the later one counts.
    fn sort(&mut self) {
        self.partitions.reverse();
        self.partitions.sort_by(|one, other| one.key().cmp(&other.key()));
        self.partitions.dedup_by(|one, other| one.key() == other.key());
        assert!(self.partitions.is_sorted_by(|one, next| one.key() < next.key()), "each is there once");
        self.put_in_order();
        self.count(self.partitions.len());
    }

    fn put_in_order(&mut self) {
        self.order.clear();
        self.order.shrink_to(self.partitions.capacity());
        self.order.extend(0..self.partitions.len());
        self.order.sort_unstable_by_key(|at| self.partitions[*at].turn);
    }

    fn count(&mut self, partitions: usize) {
        if let Some((budget, own)) = &mut self.counted {
            budget.set(budget.get() - std::mem::replace(own, partitions) + partitions);
        }
    }
}

impl Drop for FetchSession {
    fn drop(&mut self) {
        self.count(0);
    }
}
