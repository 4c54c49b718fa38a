//! Observes all nodes, and checks Raft's five properties.

use std::collections::BTreeMap;

use ringlog_replication::quorum::voter::{Epoch, Offset, Voter};

use super::disk::{Entry, Log};

#[derive(Default)]
pub struct Witness {
    leaders: BTreeMap<Epoch, Voter>,
    /// By offset and epoch: the hash of the log up to there.
    entries: BTreeMap<(Offset, Epoch), u64>,
    /// For each committed entry: the hash up to it, and the epoch of the leader that committed it.
    committed: Vec<(u64, Epoch)>,
}

impl Witness {
    /// Election safety: an epoch has one leader, which is elected once. Leader completeness: it has all
    /// entries that earlier leaders have committed.
    pub fn leads(&mut self, epoch: Epoch, leader: Voter, log: &Log) {
        let before = self.leaders.insert(epoch, leader);
        assert_eq!(before, None, "epoch {epoch} is led again, by {leader:?}");
        let earlier = self.committed.iter().take_while(|(_, by)| *by < epoch).count();
        let end = (earlier as Offset).max(log.begins.offset);
        assert!(log.end().offset >= end, "the leader of {epoch} lacks entries committed before");
        self.applied(log, end);
    }

    /// Log matching: logs with the same epoch at an offset are equal up to there.
    pub fn appended(&mut self, offset: Offset, entry: &Entry) {
        let known = *self.entries.entry((offset, entry.epoch)).or_insert(entry.chain);
        assert_eq!(known, entry.chain, "two logs have epoch {} at {offset} and differ", entry.epoch);
    }

    /// The leader of an epoch reports its high watermark.
    pub fn committed(&mut self, epoch: Epoch, log: &Log, high_watermark: Offset) {
        for end in self.committed_end() + 1..=high_watermark {
            self.committed.push((log.chain(end), epoch));
        }
        self.applied(log, high_watermark);
    }

    /// State machine safety: all nodes apply the same entries, and only committed ones.
    pub fn applied(&self, log: &Log, high_watermark: Offset) {
        let Some(last) = (high_watermark as usize).checked_sub(1) else { return };
        assert!(
            last < self.committed.len(),
            "{high_watermark} entries are applied, {} committed",
            self.committed.len()
        );
        assert_eq!(log.chain(high_watermark), self.committed[last].0, "another entry is applied at {last}");
    }

    /// How many entries were committed.
    pub fn committed_end(&self) -> Offset {
        self.committed.len() as Offset
    }

    /// How many leaders there were.
    pub fn elections(&self) -> usize {
        self.leaders.len()
    }
}
