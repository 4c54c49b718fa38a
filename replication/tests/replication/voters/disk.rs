//! A model of the files of a node: the metadata log, and the file `quorum`.

use std::collections::VecDeque;

use ringlog_replication::quorum::voter::{Ballot, Epoch, LogEnd, Offset, Voter, Voters, VotersEntry};

use super::below;

/// An entry of the metadata log.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    pub epoch: Epoch,
    pub content: Content,
    /// A hash of this entry and of all before it. Two logs with the same hash are equal up to here.
    pub chain: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    Leader(Voter),
    Voters(Voters),
    Command(u64),
}

/// A log: a snapshot, and the entries after it.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// The end of the snapshot.
    pub begins: LogEnd,
    chain: u64,
    pub voters: Voters,
    entries: Vec<Entry>,
}

impl Log {
    pub fn end(&self) -> LogEnd {
        let offset = self.begins.offset + self.entries.len() as Offset;
        LogEnd { epoch: self.epoch(offset), offset }
    }

    /// The epoch of the last entry before an offset.
    pub fn epoch(&self, offset: Offset) -> Epoch {
        self.before(offset).map_or(self.begins.epoch, |entry| entry.epoch)
    }

    /// The hash of everything before an offset.
    pub fn chain(&self, offset: Offset) -> u64 {
        self.before(offset).map_or(self.chain, |entry| entry.chain)
    }

    fn before(&self, offset: Offset) -> Option<&Entry> {
        self.entries[..self.at(offset)].last()
    }

    fn at(&self, offset: Offset) -> usize {
        usize::try_from(offset - self.begins.offset).expect("the offset is after the snapshot")
    }

    pub fn from(&self, offset: Offset) -> &[Entry] {
        &self.entries[self.at(offset)..]
    }

    pub fn push(&mut self, entry: Entry) {
        self.entries.push(entry);
    }

    pub fn cut(&mut self, to: Offset) {
        self.entries.truncate(self.at(to));
    }

    /// The next entry of a leader.
    pub fn next(&self, epoch: Epoch, content: Content) -> Entry {
        // Random, so that no two entries are equal by chance.
        let mixed = (self.chain(self.end().offset) ^ below(u64::MAX)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        Entry { epoch, content, chain: mixed ^ (mixed >> 29) }
    }

    /// The same log, with a later snapshot.
    pub fn with_snapshot(&self, end: Offset, voters: Voters) -> Log {
        let begins = LogEnd { epoch: self.epoch(end), offset: end };
        Log { begins, chain: self.chain(end), voters, entries: self.from(end).to_vec() }
    }

    /// Only the snapshot.
    pub fn snapshot(&self) -> Log {
        Log { entries: Vec::new(), voters: self.voters.clone(), ..*self }
    }

    pub fn voter_entries(&self) -> Vec<VotersEntry> {
        let entries = (self.begins.offset..).zip(&self.entries);
        entries
            .filter_map(|(offset, entry)| match &entry.content {
                Content::Voters(voters) => Some(VotersEntry { offset, voters: voters.clone() }),
                _ => None,
            })
            .collect()
    }
}

#[derive(Clone, Debug)]
enum Write {
    Append(Entry),
    Cut(Offset),
}

/// The durable data, and the writes that are not durable yet.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    pub ballot: Ballot,
    log: Log,
    writes: VecDeque<Write>,
    replacing: Option<Ballot>,
}

impl Disk {
    pub fn append(&mut self, entry: Entry) {
        self.writes.push_back(Write::Append(entry));
    }

    /// Cuts the log. Everything that was appended before must be durable first.
    pub fn cut(&mut self, to: Offset) {
        self.sync(usize::MAX);
        self.writes.push_back(Write::Cut(to));
    }

    pub fn is_at_rest(&self) -> bool {
        self.writes.is_empty()
    }

    /// Makes the next writes durable, in order.
    pub fn sync(&mut self, count: usize) {
        let count = count.min(self.writes.len());
        for write in self.writes.drain(..count) {
            match write {
                Write::Append(entry) => self.log.push(entry),
                Write::Cut(to) => self.log.cut(to),
            }
        }
    }

    /// How much of the log in memory is on the disk. While a cut is pending, nothing is.
    pub fn durable_end(&self) -> Offset {
        let durable = self.log.end().offset;
        match self.writes.front() {
            Some(Write::Cut(to)) => durable.min(*to),
            _ => durable,
        }
    }

    /// Replaces the log by one with another snapshot.
    pub fn install(&mut self, log: Log) {
        self.writes.clear();
        self.log = log;
    }

    /// The file `quorum` as a node reads it at a start, with the voters of the snapshot if they are later.
    pub fn ballot(&self) -> Ballot {
        let snapshot = VotersEntry::before(self.log.begins.offset, self.log.voters.clone());
        let is_later = snapshot.offset > self.ballot.committed.offset;
        let committed = if is_later { snapshot } else { self.ballot.committed.clone() };
        Ballot { committed, ..self.ballot.clone() }
    }

    /// The voters that a start would find now.
    pub fn newest_voters(&self) -> Voters {
        let committed = self.ballot().committed;
        let last = self.log.voter_entries().pop().filter(|entry| entry.offset > committed.offset);
        last.unwrap_or(committed).voters
    }

    pub fn replace_ballot(&mut self, ballot: Ballot) {
        assert!(self.replacing.replace(ballot).is_none(), "the file is replaced twice at a time");
    }

    pub fn ballot_replaced(&mut self) {
        self.ballot = self.replacing.take().expect("it was being replaced");
    }

    /// The power fails. Of the pending writes, the first ones may have become durable.
    pub fn crash(&mut self) -> Log {
        self.sync(below(self.writes.len() as u64 + 1) as usize);
        self.writes.clear();
        if let Some(ballot) = self.replacing.take()
            && below(2) == 0
        {
            self.ballot = ballot;
        }
        self.log.clone()
    }
}
