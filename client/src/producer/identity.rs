//! The identity of a producer at the broker. It decides how batches are numbered.

use std::sync::Arc;

use ringlog_protocol::batch::ProducerStamp;

/// The identity of a producer at the broker.
#[derive(Clone, Debug, Default)]
pub(crate) enum Identity {
    /// A new producer in each partition. After a gap, it continues with a new epoch.
    #[default]
    New,
    /// A producer that keeps its name over restarts, and how its first batch in each partition is stamped.
    Named(Arc<str>, Arc<[NamedStart]>),
    /// The producer of a transaction.
    Transaction(Arc<OpenTransaction>),
}

/// Where a named producer resumes in a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamedStart {
    pub stamp: ProducerStamp,
    /// All earlier records of the producer are before this offset.
    pub offset: i64,
}

/// A transaction that is not ended.
#[derive(Clone, Debug)]
pub(crate) struct OpenTransaction {
    pub id: Arc<str>,
    pub producer: i64,
    pub epoch: i16,
}

impl Identity {
    /// The stamp of the first batch in a partition. `None`: any new producer.
    pub fn first_stamp(&self, partition: u32) -> Option<ProducerStamp> {
        match self {
            Identity::New => None,
            Identity::Named(_, starts) => Some(starts[partition as usize].stamp),
            Identity::Transaction(of) => {
                Some(ProducerStamp { id: of.producer, epoch: of.epoch, sequence: 0 })
            }
        }
    }

    /// How many partitions a named producer can write to: only those in which it was resumed. `None` for
    /// other producers.
    pub fn most_partitions(&self) -> Option<u32> {
        match self {
            Identity::Named(_, starts) => Some(starts.len() as u32),
            _ => None,
        }
    }

    /// The transaction that all batches belong to.
    pub fn transaction(&self) -> Option<&OpenTransaction> {
        match self {
            Identity::Transaction(transaction) => Some(transaction),
            _ => None,
        }
    }
}
