//! The records with which a coordinator stores its transactions, in Kafka's format. So tools that read
//! Kafka's topic `__transaction_state` can read ours.

use std::collections::BTreeSet;

use bytes::{Buf, BufMut};

use crate::fields::*;

/// The version of the key, and of the value without tagged fields.
const VERSION: i16 = 0;

/// The state of a producer's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The producer has no transaction yet.
    Empty,
    /// The producer writes records.
    Ongoing,
    /// The outcome is decided: `true` for commit, `false` for abort. Not every partition has its marker yet.
    Ending(bool),
    /// Every partition has its marker.
    Ended(bool),
}

/// All phases.
pub const PHASES: [Phase; 6] = [
    Phase::Empty,
    Phase::Ongoing,
    Phase::Ending(true),
    Phase::Ending(false),
    Phase::Ended(true),
    Phase::Ended(false),
];

/// The last transaction of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The producer.
    pub producer_id: i64,
    /// The producer's epoch.
    pub epoch: i16,
    /// How long the producer may take for a transaction, in milliseconds.
    pub timeout_ms: i32,
    /// The phase of the transaction.
    pub phase: Phase,
    /// The partitions in which the producer writes, by the names of their topics.
    pub partitions: BTreeSet<(String, i32)>,
    /// When the transaction has last changed, in Unix milliseconds.
    pub changed_ms: i64,
    /// When the transaction began, or -1.
    pub began_ms: i64,
}

impl Phase {
    fn number(self) -> i8 {
        match self {
            Phase::Empty => 0,
            Phase::Ongoing => 1,
            Phase::Ending(true) => 2,
            Phase::Ending(false) => 3,
            Phase::Ended(true) => 4,
            Phase::Ended(false) => 5,
        }
    }

    fn of(number: i8) -> Option<Phase> {
        PHASES.into_iter().find(|phase| phase.number() == number)
    }

    /// Kafka's name for this phase.
    pub fn name(self) -> &'static str {
        match self {
            Phase::Empty => "Empty",
            Phase::Ongoing => "Ongoing",
            Phase::Ending(true) => "PrepareCommit",
            Phase::Ending(false) => "PrepareAbort",
            Phase::Ended(true) => "CompleteCommit",
            Phase::Ended(false) => "CompleteAbort",
        }
    }
}

/// The key and the value of the record. Without a transaction, an earlier record is deleted.
pub fn encode(id: &str, transaction: Option<&Transaction>) -> (Vec<u8>, Option<Vec<u8>>) {
    let mut key = Vec::new();
    key.put_i16(VERSION);
    put_string(&mut key, id);
    (key, transaction.map(encode_value))
}

fn encode_value(transaction: &Transaction) -> Vec<u8> {
    let mut value = Vec::new();
    value.put_i16(VERSION);
    value.put_i64(transaction.producer_id);
    value.put_i16(transaction.epoch);
    value.put_i32(transaction.timeout_ms);
    value.put_i8(transaction.phase.number());
    let partitions: Vec<_> = transaction.partitions.iter().collect();
    let topics: Vec<_> = partitions.chunk_by(|one, next| one.0 == next.0).collect();
    value.put_i32(topics.len() as i32);
    for partitions in topics {
        put_string(&mut value, &partitions[0].0);
        value.put_i32(partitions.len() as i32);
        partitions.iter().for_each(|(_, partition)| value.put_i32(*partition));
    }
    value.put_i64(transaction.changed_ms);
    value.put_i64(transaction.began_ms);
    value
}

/// Reads a record: the transactional id, and its transaction. `None` if it is invalid.
pub fn decode(mut key: &[u8], value: Option<&[u8]>) -> Option<(String, Option<Transaction>)> {
    if key.try_get_i16().ok()? != VERSION {
        return None;
    }
    let id = string(&mut key)?;
    let transaction = value.map(|value| decode_value(value).ok_or(())).transpose().ok()?;
    key.is_empty().then_some((id, transaction))
}

fn decode_value(mut value: &[u8]) -> Option<Transaction> {
    let value = &mut value;
    if value.try_get_i16().ok()? != VERSION {
        return None;
    }
    let mut transaction = Transaction {
        producer_id: value.try_get_i64().ok()?,
        epoch: value.try_get_i16().ok()?,
        timeout_ms: value.try_get_i32().ok()?,
        phase: Phase::of(value.try_get_i8().ok()?)?,
        partitions: BTreeSet::new(),
        changed_ms: 0,
        began_ms: 0,
    };
    for _ in 0..value.try_get_i32().ok()? {
        let topic = string(value)?;
        for _ in 0..value.try_get_i32().ok()? {
            transaction.partitions.insert((topic.clone(), value.try_get_i32().ok()?));
        }
    }
    (transaction.changed_ms, transaction.began_ms) = (value.try_get_i64().ok()?, value.try_get_i64().ok()?);
    value.is_empty().then_some(transaction)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_transaction_is_read_as_it_was_written() {
        let partitions = [("orders", 0), ("orders", 3), ("refunds", 1)];
        let partitions = partitions.map(|(topic, partition)| (topic.to_owned(), partition)).into();
        let phases = [Phase::Empty, Phase::Ongoing, Phase::Ending(true), Phase::Ended(false)];
        for phase in phases {
            let partitions =
                if phase == Phase::Ongoing { BTreeSet::clone(&partitions) } else { BTreeSet::new() };
            let transaction = Transaction {
                producer_id: 7,
                epoch: 2,
                timeout_ms: 60_000,
                phase,
                partitions,
                changed_ms: 11,
                began_ms: 10,
            };
            let (key, value) = encode("t", Some(&transaction));
            let value = value.expect("it has a transaction");
            assert_eq!(decode(&key, Some(&value)), Some(("t".to_owned(), Some(transaction))));
            for end in 0..value.len() {
                assert_eq!(decode(&key, Some(&value[..end])), None);
            }
        }
        assert_eq!(decode(&encode("t", None).0, None), Some(("t".to_owned(), None)));
    }
}
