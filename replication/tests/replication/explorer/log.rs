//! A model of a replica's log and its disk. A crash can remove records that were not synced. Synced records
//! remain. A cut is written to the journal like any other record.

use ringlog_replication::epochs::Epochs;
use ringlog_replication::messages::{Ends, Log};

use super::dice::Dice;

/// A record, in a batch of its own. `number` counts all records that were ever sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record {
    pub epoch: i32,
    pub number: u32,
}

/// Fills the offsets before the start of a log.
const ABSENT: Record = Record { epoch: -1, number: 0 };

#[derive(Debug, Default)]
pub struct ModelLog {
    start: usize,
    /// The records, indexed by offset.
    records: Vec<Record>,
    epochs: Epochs,
    durable_end: usize,
    /// The log that a start would find, if the present sync did not end.
    disk: Vec<Record>,
    disk_start: usize,
    /// How many of the first records are the same on the disk and in memory. After a cut, the disk has other
    /// records after these, until the next sync.
    same: usize,
}

pub fn offset(index: usize) -> i64 {
    i64::try_from(index).expect("a short log")
}

pub fn index(offset: i64) -> usize {
    usize::try_from(offset).expect("an offset")
}

impl ModelLog {
    pub fn start(&self) -> usize {
        self.start
    }

    pub fn end(&self) -> usize {
        self.records.len()
    }

    pub fn records(&self) -> &[Record] {
        &self.records
    }

    pub fn last_epoch(&self) -> Option<i32> {
        self.epochs.last()
    }

    pub fn ends(&self) -> Ends {
        Ends { log_end: offset(self.end()), durable_end: offset(self.durable_end) }
    }

    /// The log as the code under test sees it.
    pub fn summary(&self, high_watermark: i64) -> Log<'_> {
        Log { start: offset(self.start), high_watermark, ends: self.ends(), epochs: self.epochs.starts() }
    }

    pub fn append(&mut self, record: Record) {
        if let Some(last) = self.records.last() {
            assert!(last.epoch <= record.epoch, "epochs fall: {record:?} follows {last:?}");
            assert!(last.number < record.number, "records change order: {record:?} follows {last:?}");
        }
        self.epochs.appended(record.epoch, offset(self.end()));
        self.records.push(record);
    }

    /// Makes everything up to `end` durable, and with it the last cut.
    pub fn sync(&mut self, end: usize) {
        self.write(end);
        self.durable_end = self.durable_end.max(end);
    }

    fn write(&mut self, end: usize) {
        if end > self.same || self.disk.len() > self.same {
            self.disk.truncate(self.same);
            self.disk.extend_from_slice(&self.records[self.same..end.max(self.same)]);
            self.same = self.disk.len();
        }
        self.disk_start = self.start;
    }

    pub fn cut(&mut self, to: usize) {
        assert!(to >= self.start, "a cut to {to} below the start {}", self.start);
        // The storage waits for its commits before it cuts.
        self.sync(self.end());
        self.records.truncate(to);
        self.epochs.cut(offset(to));
        self.durable_end = to;
        self.same = to;
    }

    pub fn reset(&mut self, at: usize) {
        self.sync(self.end());
        self.records.clear();
        self.records.resize(at, ABSENT);
        self.epochs = Epochs::default();
        (self.start, self.durable_end, self.same) = (at, at, 0);
        // `Next::Reset` requires this sync. Otherwise the replica could be elected with its old log, which
        // ends before the logs of the others begin.
        self.write(at);
    }

    pub fn advance_start(&mut self, to: usize) {
        if to > self.start {
            self.start = to;
            self.epochs.advance_start(offset(to), offset(self.end()));
        }
    }

    /// The process or the power fails. Some records that were not synced may still have reached the disk.
    pub fn crash(&mut self, dice: &mut Dice) {
        if dice.one_in(2) {
            let end = dice.between(self.durable_end, self.end());
            self.write(end);
        }
        self.records.clone_from(&self.disk);
        self.start = self.disk_start;
        self.epochs = Epochs::default();
        for at in self.start..self.records.len() {
            self.epochs.appended(self.records[at].epoch, offset(at));
        }
        (self.durable_end, self.same) = (self.records.len(), self.records.len());
    }

    /// The disk is replaced by an empty one.
    pub fn lose(&mut self) {
        *self = ModelLog::default();
    }
}
