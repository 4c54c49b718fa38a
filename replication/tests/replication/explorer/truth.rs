//! Checks all nodes from outside against what was acknowledged. The numbers in the messages refer to the
//! invariants in ARCHITECTURE.md and in the cluster's design.

use ringlog_replication::messages::Level;

use super::log::{ModelLog, Record};

#[derive(Debug)]
pub struct Truth {
    level: Level,
    /// The committed records, by offset. They must never change.
    committed: Vec<Record>,
    /// How many of them were acknowledged at `disk`.
    disk_end: usize,
    /// The first leadership after all in-sync replicas of a topic with ack level `memory` had crashed.
    /// Records that were only in memory are lost, and earlier leaders may still acknowledge some of those.
    lossy_epoch: i32,
    /// The node that has acknowledged records, by leader epoch.
    acknowledged_by: Vec<Option<u32>>,
}

impl Truth {
    pub fn new(level: Level, committed: Vec<Record>) -> Truth {
        let disk_end = committed.len();
        Truth { level, committed, disk_end, lossy_epoch: 0, acknowledged_by: Vec::new() }
    }

    pub fn end(&self) -> usize {
        self.committed.len()
    }

    /// A leader acknowledges requests: at the topic's ack level the records between `from` and `to`, and at
    /// `disk` those up to `disk_end`.
    pub fn acknowledged(
        &mut self,
        (node, epoch): (u32, i32),
        log: &ModelLog,
        (from, to): (usize, usize),
        disk_end: usize,
    ) {
        let at = usize::try_from(epoch).expect("an epoch");
        if self.acknowledged_by.len() <= at {
            self.acknowledged_by.resize(at + 1, None);
        }
        let first = *self.acknowledged_by[at].get_or_insert(node);
        assert_eq!(first, node, "two nodes acknowledge in epoch {epoch} (invariant 10)");
        let to = if epoch < self.lossy_epoch { disk_end.min(to) } else { to };
        self.same(log, from, to.min(self.end()), "it was acknowledged with another record (invariant 2)");
        if to > self.end() {
            self.committed.extend_from_slice(&log.records()[self.end()..to]);
        }
        self.disk_end = self.disk_end.max(disk_end);
    }

    /// A follower shows the records from `from` to `to`, as the leader of `epoch` has permitted.
    pub fn readable(&self, epoch: i32, log: &ModelLog, (from, to): (usize, usize)) {
        if epoch >= self.lossy_epoch {
            assert!(to <= self.end(), "a follower shows {to}, committed is {} (invariant 15)", self.end());
            self.same(log, from, to, "a follower shows what was not committed (invariant 3)");
        }
    }

    /// Checks a node that starts to lead, or any replica after the recovery: it must have all committed
    /// records.
    pub fn complete(&self, log: &ModelLog) {
        let (end, committed) = (log.end(), self.end());
        assert!(
            end >= committed,
            "the log ends at {end}, acknowledged is {committed} (invariants 1, 13, 15)"
        );
        self.same(log, 0, committed, "an acknowledged record is another one (invariants 1, 2)");
    }

    /// All in-sync replicas of a topic with ack level `memory` had crashed before `epoch`, and one of them
    /// leads.
    pub fn lost_memory(&mut self, epoch: i32, log: &ModelLog) {
        if epoch <= self.lossy_epoch {
            return;
        }
        assert_eq!(self.level, Level::Memory, "a crash removes nothing from a disk");
        let (end, durable) = (log.end(), self.disk_end);
        assert!(end >= durable, "the log ends at {end}, durable is {durable} (invariant 1)");
        self.same(log, 0, durable, "what was durable everywhere is another record (invariants 1, 2)");
        self.lossy_epoch = epoch;
        // A record that was cut off only in memory can be on the disk again, at the offset of a lost one.
        let is_lost = |at: &usize| log.records().get(*at) != Some(&self.committed[*at]);
        let lost = (durable.max(log.start())..self.end()).find(is_lost);
        self.committed.truncate(lost.unwrap_or(self.end()));
    }

    fn same(&self, log: &ModelLog, from: usize, to: usize, what: &str) {
        let from = from.max(log.start());
        if from < to && log.records()[from..to] != self.committed[from..to] {
            let differs = (from..to).find(|at| log.records()[*at] != self.committed[*at]).expect("one does");
            panic!(
                "offset {differs}: {:?}, was {:?}: {what}",
                log.records()[differs],
                self.committed[differs]
            );
        }
    }
}

/// If two logs have the same epoch at an offset, they have the same records up to there, from the later start
/// on (invariant 12).
pub fn match_logs(one: &ModelLog, other: &ModelLog) {
    let start = one.start().max(other.start());
    let end = one.end().min(other.end());
    let (one, other) = (one.records(), other.records());
    let common = (start..end).rev().find(|at| one[*at].epoch == other[*at].epoch);
    if let Some(last) = common {
        let differs = (start..=last).find(|at| one[*at] != other[*at]);
        if let Some(at) = differs {
            panic!("offset {at}: {:?} and {:?} below a common epoch (invariant 12)", one[at], other[at]);
        }
    }
}
