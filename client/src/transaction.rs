//! Transactions: records in several partitions and topics, and offsets of a consumer group, become visible
//! together or not at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::messages::{TransactionAction, TransactionReply, TransactionRequest};

use crate::command::{Command, CommandSender};
use crate::delivery::Delivery;
use crate::error::{AdminError, TransactionError};
use crate::group::{GroupConsumer, Rewind};
use crate::identity::{Identity, OpenTransaction};
use crate::producer::{Producer, ProducerBuilder};
use crate::record::Record;

/// After this time without an end, the broker aborts a transaction. Kafka's default.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// Settings for transactions; from [`Client::transaction`](crate::Client::transaction).
#[derive(Clone, Debug)]
#[must_use = "call build() to begin"]
pub struct TransactionBuilder {
    commands: CommandSender,
    id: Arc<str>,
    timeout: Duration,
}

impl TransactionBuilder {
    pub(crate) fn new(commands: CommandSender, id: &str) -> Self {
        Self { commands, id: Arc::from(id), timeout: DEFAULT_TIMEOUT }
    }

    /// How long a transaction may take; default one minute, at most 15. After that the broker aborts it, so
    /// that it does not hold up readers of committed records.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Takes the id over. An open transaction of an earlier process with this id is aborted, and that process
    /// cannot commit anything any more.
    pub async fn build(self) -> Result<Transaction, AdminError> {
        let Self { commands, id, timeout } = self;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let stamp = transact(&commands, &id, TransactionAction::Begin { timeout_ms }).await?;
        Ok(Transaction {
            commands,
            id,
            stamp,
            producers: BTreeMap::new(),
            consumers: Vec::new(),
            is_open: false,
        })
    }
}

/// One transaction after the other, all with the same id. The first record after the end of one begins the
/// next.
///
/// Consumers that [read committed records](crate::ConsumerBuilder::read_committed) see the records of a
/// transaction when it is committed, and never if it is aborted. If a `Transaction` is dropped before its
/// end, the broker aborts it after its time-out, or when the id is used again.
#[derive(Debug)]
pub struct Transaction {
    commands: CommandSender,
    id: Arc<str>,
    /// What the broker knows the transaction by.
    stamp: TransactionReply,
    /// By topic.
    producers: BTreeMap<Arc<str>, Producer>,
    /// The consumers whose offsets it has.
    consumers: Vec<Rewind>,
    /// It has records or offsets. Without them, the broker does not know of it.
    is_open: bool,
}

impl Transaction {
    /// Adds a record to the transaction. The delivery says when it is on stable storage; it is visible only
    /// after the commit. Waiting for deliveries is not needed: [`commit`](Transaction::commit) does it.
    pub async fn send(&mut self, topic: &str, record: Record) -> Result<Delivery, TransactionError> {
        let producer = match self.producers.get(topic) {
            Some(producer) => producer,
            None => {
                let TransactionReply { producer, epoch } = self.stamp;
                let open = OpenTransaction { id: Arc::clone(&self.id), producer, epoch };
                let builder = ProducerBuilder::new(self.commands.clone(), topic).stop_on_failure(true);
                let producer = builder.identity(Identity::Transaction(Arc::new(open))).build().await?;
                self.producers.entry(Arc::from(topic)).or_insert(producer)
            }
        };
        let delivery = producer.send(record).await?;
        self.is_open = true;
        Ok(delivery)
    }

    /// Commits the offsets of everything that `consumer` has returned, with the records of this transaction.
    /// The consumer must have [`manual_commits`](crate::GroupBuilder::manual_commits).
    ///
    /// # Errors
    /// If the group has given partitions of this consumer to others, abort the transaction: they read the
    /// same records.
    pub async fn commit_offsets(&mut self, consumer: &mut GroupConsumer) -> Result<(), TransactionError> {
        let commit = consumer.offsets_for((Arc::clone(&self.id), self.stamp), &mut self.consumers)?;
        self.is_open |= !commit.snapshot.offsets.is_empty();
        consumer.commit_in_transaction(commit).await
    }

    /// Makes all records and offsets of the transaction visible. When this returns, they are.
    ///
    /// # Errors
    /// If a record has failed, the transaction is aborted. After [`AdminError::OutcomeUnknown`], call it
    /// again: the transaction is committed once.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        for producer in self.producers.values() {
            producer.flush().await;
        }
        let failed: u64 = self.producers.values().map(Producer::failed_records).sum();
        self.end(failed == 0).await?;
        if failed == 0 { Ok(()) } else { Err(TransactionError::Aborted { failed }) }
    }

    /// Gives all records and offsets of the transaction up. A consumer whose offsets it has reads again from
    /// its last commit. One whose records were used without `commit_offsets` must
    /// [`rewind`](GroupConsumer::rewind).
    pub async fn abort(&mut self) -> Result<(), AdminError> {
        self.end(false).await
    }

    async fn end(&mut self, is_commit: bool) -> Result<(), AdminError> {
        if !self.is_open {
            return Ok(());
        }
        let TransactionReply { producer, epoch } = self.stamp;
        let end = TransactionAction::End { producer, epoch, is_commit };
        // From now on, the broker refuses what is still on its way.
        self.stamp = transact(&self.commands, &self.id, end).await?;
        self.producers.clear();
        self.consumers.drain(..).for_each(|consumer| consumer.ended(is_commit));
        self.is_open = false;
        Ok(())
    }
}

async fn transact(
    commands: &CommandSender,
    id: &str,
    action: TransactionAction,
) -> Result<TransactionReply, AdminError> {
    let ask = TransactionRequest { id: id.to_owned(), action };
    commands.request(|reply| Command::Transact { ask, reply }).await
}
