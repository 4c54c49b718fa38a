//! Imports with a name: `produce --name NAME --resume FILE` continues where earlier runs have stopped.
//!
//! Invariant: before anything is sent, the file has all records that are in the log under this name, and the
//! last batch of each partition is equal. Otherwise it is another file. A pipe is not checked, and a batch
//! that the broker does not return is not compared.
//! Tested by `an_import_notices_another_file` and `an_import_notices_another_file_with_the_same_last_line`.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use ringlog_broker_commands::failure::Failure;
use ringlog_client::{Producer, Record, block_on};
use ringlog_reactor::say;
use ringlog_reactor::units::grouped;

/// What earlier runs with the same name have written. Each record of the input has a fixed partition, so each
/// partition has a prefix of its records.
pub struct Written {
    /// How many records of each partition are still to be skipped. Empty without a name.
    left: Vec<u32>,
    /// How many records were read.
    seen: u64,
}

/// What becomes of a record.
pub enum Passed {
    /// The record is in the log. The numbers are its partition, and how many records follow it there.
    Written(u32, u32),
    /// The record is not in the log, and goes to its partition.
    New(Record),
}

impl Written {
    /// What the producer's name has in the log.
    pub fn of(producer: &Producer) -> Written {
        Written { left: producer.written(), seen: 0 }
    }

    fn total(&self) -> u64 {
        self.left.iter().map(|count| u64::from(*count)).sum()
    }

    /// Returns whether the next record of the input is in the log.
    pub fn pass(&mut self, record: Record, producer: &Producer) -> Passed {
        if self.left.is_empty() {
            return Passed::New(record);
        }
        self.seen += 1;
        let by_turns = || (self.seen % self.left.len() as u64) as u32;
        let partition = producer.partition_of(&record).unwrap_or_else(by_turns);
        match self.left.get_mut(partition as usize) {
            Some(left @ 1..) => {
                *left -= 1;
                Passed::Written(partition, *left)
            }
            _ => Passed::New(record.partition(partition)),
        }
    }
}

/// Checks that these are the records that earlier runs have read, each with the number of its line.
pub fn check(
    name: &str,
    producer: &Producer,
    mut records: impl Iterator<Item = Result<(u64, Record), Failure>>,
) -> Result<(), Failure> {
    let mut written = Written::of(producer);
    let total = written.total();
    if total == 0 {
        return Ok(());
    }
    let mut last_batches = BTreeMap::new();
    while let Some(record) = records.next() {
        let (line, record) = record?;
        let Passed::Written(partition, following) = written.pass(record.clone(), producer) else { continue };
        let last = last_batches.entry(partition).or_insert_with(|| last_hashes(producer, partition));
        let contents = (record.key_bytes(), record.value_bytes());
        if last.get(following as usize).is_some_and(|hash| *hash != hash_of(contents)) {
            let why = format!("line {line} differs from its record in partition {partition}");
            return Err(another(name, &why));
        }
        if following == 0 && written.total() == 0 {
            let rest = if records.next().is_some() { "the others follow" } else { "the file has no others" };
            say!("ringlog: {} records are in the log already; {rest}", grouped(total));
            return Ok(());
        }
    }
    Err(another(name, &format!("the log has {} records, and the file has fewer", grouped(total))))
}

/// Hashes of the last records of a partition, the newest first.
fn last_hashes(producer: &Producer, partition: u32) -> Vec<u64> {
    // Without an answer, the records themselves will fail too.
    let last = block_on(producer.last_batch_written(partition)).unwrap_or_default();
    last.iter().rev().map(|record| hash_of((record.key.as_ref(), record.value.as_ref()))).collect()
}

fn hash_of(contents: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    contents.hash(&mut hasher);
    hasher.finish()
}

fn another(name: &str, why: &str) -> Failure {
    Failure::said(format!(
        "this is not the file that the import `{name}` began with, or its options or the number of partitions have changed: {why}; \
         nothing was sent; choose another --name for another file"
    ))
}
