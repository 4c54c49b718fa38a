//! What was acknowledged, and which of it may be missing.

use std::collections::BTreeMap;
use std::ops::Range;

pub type Topics = BTreeMap<String, Topic>;

#[derive(Clone, Debug, Default)]
pub struct Topic {
    /// Differs between the topics that have had one name.
    pub life: u32,
    pub logs: Vec<Log>,
    pub is_copied: bool,
    pub is_paused: bool,
    /// Only a queue stops retention from removing the records.
    pub is_held: bool,
    pub is_compacted: bool,
    /// Compaction may have removed records, now or earlier.
    pub was_compacted: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Log {
    /// The number of the record at each offset; 0 for an aborted record or a marker.
    pub numbers: Vec<u32>,
    /// The loss of the records before this offset was accepted.
    pub start: usize,
    /// A restore point reaches at least this offset.
    pub saved: usize,
    /// The offset of the group `readers`.
    pub committed: Option<i64>,
}

/// A partition as a client finds it.
#[derive(Debug)]
pub struct Found {
    /// The offset that the next record gets.
    pub end: i64,
    /// From the start of the log to the end of its last record.
    pub readable: Range<i64>,
    /// The offset and the number of each record.
    pub records: Vec<(i64, u32)>,
    pub committed: Option<i64>,
}

impl Found {
    pub fn is_read(&self) -> bool {
        self.readable.is_empty()
            || self.records.last().is_some_and(|(offset, _)| offset + 1 == self.readable.end)
    }
}

/// Most records replace an earlier one in a compacted topic.
pub fn key_of(number: u32) -> u32 {
    if number.is_multiple_of(8) { number } else { number % 3 + 1 }
}

impl Topic {
    /// Notes that a restore point was made.
    pub fn save(&mut self) {
        if self.is_copied && !self.is_paused {
            self.logs.iter_mut().for_each(|log| log.saved = log.numbers.len());
        }
    }

    /// Checks that a topic has all that it must have, and nothing else.
    pub fn check(&self, name: &str, found: &[Found]) {
        assert_eq!(found.len(), self.logs.len(), "the partitions of {name}");
        for (log, found) in self.logs.iter().zip(found) {
            assert_eq!(
                (found.end, found.committed),
                (log.numbers.len() as i64, log.committed),
                "{name} has {found:?}"
            );
            for (offset, number) in &found.records {
                assert_eq!(
                    log.numbers[*offset as usize], *number,
                    "{name} has another record at offset {offset}"
                );
            }
            for (offset, number) in
                log.numbers.iter().enumerate().skip(log.start).filter(|(_, number)| **number > 0)
            {
                let is_replaced =
                    || log.numbers[offset + 1..].iter().any(|later| key_of(*later) == key_of(*number));
                let is_there = found.records.binary_search(&(offset as i64, *number)).is_ok();
                assert!(
                    is_there || self.was_compacted && is_replaced(),
                    "{name} has lost offset {offset}: {found:?}"
                );
            }
        }
    }

    /// Checks what a restore has made of this state. The model then has the ends of a paused topic, which it
    /// does not know before.
    pub fn check_restored(&mut self, name: &str, found: &[Found]) {
        for (log, found) in self.logs.iter_mut().zip(found) {
            let end = found.end as usize;
            if !self.is_copied {
                log.start = 0;
            }
            assert!(
                end >= log.saved && (self.is_copied || end == 0),
                "{name} ends at {end}, and not {}",
                log.saved
            );
            log.numbers.truncate(end);
            log.saved = end;
            log.start = log.start.min(end);
            log.committed = log.committed.map(|offset| offset.min(end as i64));
        }
        self.is_paused = false;
        self.check(name, found);
    }
}
