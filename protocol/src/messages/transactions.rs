//! Transactions, and producers that keep their name over restarts.

use rkyv::{Archive, Deserialize, Serialize};

/// Asks the coordinator of a transactional id: the leader of its partition of the topic
/// `__transaction_state`.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct TransactionRequest {
    /// The transactional id.
    pub id: String,
    /// What to do.
    pub action: TransactionAction,
}

/// The action of a request about a transactional id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum TransactionAction {
    /// Takes the id over. An open transaction of an earlier producer is aborted.
    Begin {
        /// The transaction timeout, in milliseconds. A transaction that takes longer is aborted.
        timeout_ms: u32,
    },
    /// Ends the transaction in all partitions that have joined it.
    End {
        /// The id of the producer.
        producer: i64,
        /// The producer's epoch.
        epoch: i16,
        /// Whether its records and offsets are to be visible.
        is_commit: bool,
    },
}

/// The reply to [`TransactionRequest`]: the id and the epoch for the batches of the producer's next
/// transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct TransactionReply {
    /// The id of the producer.
    pub producer: i64,
    /// The producer's epoch.
    pub epoch: i16,
}

/// Adds the partition whose handle is in the header to a transaction. Its batches are accepted after that.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Join {
    /// The transactional id.
    pub transaction: String,
    /// The id of the producer.
    pub producer: i64,
    /// The producer's epoch.
    pub epoch: i16,
}

/// A named producer resumes in the partition whose handle is in the header. Its earlier batches that are
/// still in flight are refused from now on.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Resume {
    /// The name of the producer.
    pub name: String,
}

/// The reply to [`Resume`]: the producer stamp for the next batch. The sequence number also shows how many
/// records of this producer the partition has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Resumed {
    /// The id that belongs to the name.
    pub producer: i64,
    /// The new epoch.
    pub epoch: i16,
    /// The sequence number of the next record.
    pub sequence: i32,
    /// All earlier records of the producer are before this offset.
    pub offset: i64,
}
