//! Transactions: records in several partitions and topics, and offsets of a consumer group, become visible
//! together or not at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::batch::Compression;
use ringlog_protocol::messages::{TransactionAction, TransactionReply, TransactionRequest};

use crate::driver::command::CommandSender;
use crate::error::{AdminError, ErrorCode, Refusal, TransactionError};
use crate::group::{GroupConsumer, Rewind};
use crate::name::check_name;
use crate::platform::boxed_lazily;
use crate::producer::delivery::Delivery;
use crate::producer::identity::{Identity, OpenTransaction};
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
    batching: Batching,
}

/// The settings of a transaction's producers.
#[derive(Clone, Copy, Debug)]
struct Batching {
    compression: Compression,
    linger: Duration,
}

/// A commit or an abort that was requested, and whose outcome the application has not got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Commit,
    /// An abort, because a commit has found this many failed records.
    Failed(u64),
    /// Other members read the records of this transaction again, so its results must not become visible.
    Void,
    /// The broker has aborted the transaction, because it took too long.
    TimedOut,
    Abort,
}

impl TransactionBuilder {
    pub(crate) fn new(commands: CommandSender, id: &str) -> Self {
        let batching = Batching { compression: Compression::None, linger: Duration::ZERO };
        Self { commands, id: Arc::from(id), timeout: DEFAULT_TIMEOUT, batching }
    }

    /// How long a transaction may take; default one minute, at most 15. After that the broker aborts it, so
    /// that it does not hold up readers of committed records. The commit then fails with a
    /// [retryable](TransactionError::is_retryable) error.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// See [`ProducerBuilder::compression`].
    pub fn compression(mut self, compression: Compression) -> Self {
        self.batching.compression = compression;
        self
    }

    /// See [`ProducerBuilder::linger`]. A commit ends the linger time.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.batching.linger = linger;
        self
    }

    /// Takes the id over. An open transaction of an earlier process with this id is aborted, and that process
    /// cannot commit anything any more. After an error, [`abort`](Transaction::abort) instead of building
    /// again: the id may belong to a successor by then.
    ///
    /// # Cancel safety
    /// If the future is dropped, the id may have been taken over. Build again.
    pub async fn build(self) -> Result<Transaction, AdminError> {
        self.take_over().await
    }

    #[boxed_lazily(Send + Sync)]
    async fn take_over(self) -> Result<Transaction, AdminError> {
        let Self { commands, id, timeout, batching } = self;
        check_name("a transactional id", &id)?;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let stamp = transact(&commands, &id, TransactionAction::Begin { timeout_ms }).await?;
        Ok(Transaction {
            commands,
            id,
            stamp,
            producers: BTreeMap::new(),
            consumers: Vec::new(),
            is_open: false,
            batching,
            ending: None,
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
    /// The producer id and the epoch that identify the transaction at the broker.
    stamp: TransactionReply,
    /// One producer for each topic.
    producers: BTreeMap<Arc<str>, Producer>,
    /// The consumers whose offsets are in the transaction.
    consumers: Vec<Rewind>,
    /// Whether the transaction has records or offsets. Without them, the broker does not know of it.
    is_open: bool,
    batching: Batching,
    ending: Option<Ending>,
}

impl Transaction {
    /// Adds a record to the transaction. The delivery resolves when the record is on stable storage; it is
    /// visible only after the commit. Waiting for deliveries is not needed: [`commit`](Transaction::commit)
    /// does it.
    ///
    /// # Errors
    /// The record is not a part of the transaction then. Abort, unless the others are complete without it.
    ///
    /// # Cancel safety
    /// If the future is dropped before it is ready, the record is not a part of the transaction.
    pub async fn send(&mut self, topic: &str, record: Record) -> Result<Delivery, TransactionError> {
        self.settle().await?;
        let producer = match self.producers.get(topic) {
            Some(producer) => producer,
            None => {
                let TransactionReply { producer, epoch } = self.stamp;
                let open = OpenTransaction { id: Arc::clone(&self.id), producer, epoch };
                let builder = ProducerBuilder::new(self.commands.clone(), topic).stop_on_failure(true);
                let builder = builder.compression(self.batching.compression).linger(self.batching.linger);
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
    /// same records. A commit aborts it too, and fails. The error is not retryable if another process has the
    /// consumer's [`instance_id`](crate::GroupBuilder::instance_id).
    ///
    /// # Cancel safety
    /// If the future is dropped, the offsets may be a part of the transaction or not. Call it again, or
    /// abort.
    pub async fn commit_offsets(&mut self, consumer: &mut GroupConsumer) -> Result<(), TransactionError> {
        self.add_offsets(consumer).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn add_offsets(&mut self, consumer: &mut GroupConsumer) -> Result<(), TransactionError> {
        self.settle().await?;
        let added = async {
            let commit = consumer.offsets_for((Arc::clone(&self.id), self.stamp), &mut self.consumers)?;
            self.is_open |= !commit.snapshot.offsets.is_empty();
            consumer.commit_in_transaction(commit).await
        };
        match added.await {
            Err(TransactionError::PartitionsLost) => {
                self.ending = self.is_open.then_some(Ending::Void);
                Err(consumer.cause_of_loss())
            }
            Err(TransactionError::Admin(error)) if error.has_code(ErrorCode::FencedProducer) => {
                self.ending = Some(Ending::TimedOut);
                // Only the owner of the id can abort.
                self.end(false).await?;
                Err(timed_out())
            }
            added => added,
        }
    }

    /// Makes all records and offsets of the transaction visible. When this returns, they are.
    ///
    /// # Errors
    /// If a record that `send` has accepted has failed, the transaction is aborted. After
    /// [`AdminError::OutcomeUnknown`], call it again: the transaction is committed once.
    ///
    /// # Cancel safety
    /// If the future is dropped, the transaction may be committed. Call it again to get the outcome: the
    /// transaction is committed once. If the commit was already requested, [`abort`](Transaction::abort) and
    /// [`send`](Transaction::send) complete it, and return an error that says so. If not, the transaction is
    /// still open.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        self.finish().await
    }

    /// Commits, unless another end was begun or records have failed.
    #[boxed_lazily(Send + Sync)]
    async fn finish(&mut self) -> Result<(), TransactionError> {
        let mut ending = match self.ending {
            Some(ending) => ending,
            None => {
                for flushed in self.producers.values().map(Producer::begin_flush).collect::<Vec<_>>() {
                    flushed.await;
                }
                match self.producers.values().map(|producer| producer.failures().total()).sum() {
                    0 => Ending::Commit,
                    failed => Ending::Failed(failed),
                }
            }
        };
        self.ending = Some(ending);
        match self.end(ending == Ending::Commit).await {
            Err(error) if ending == Ending::Commit && error.has_code(ErrorCode::FencedProducer) => {
                ending = Ending::TimedOut;
                self.ending = Some(ending);
                // Only the owner of the id can abort.
                self.end(false).await?;
            }
            ended => ended?,
        }
        self.ending = None;
        match ending {
            Ending::Commit => Ok(()),
            Ending::Failed(failed) => Err(TransactionError::Aborted { failed }),
            Ending::Void => Err(TransactionError::PartitionsLost),
            Ending::TimedOut => Err(timed_out()),
            Ending::Abort => Err(TransactionError::AlreadyAborted),
        }
    }

    /// Aborts all records and offsets of the transaction. A consumer whose offsets were added reads again
    /// from its last commit. One whose records were used without `commit_offsets` must
    /// [`rewind`](GroupConsumer::rewind).
    ///
    /// # Errors
    /// A refusal with the code [`InvalidTransaction`](ErrorCode::InvalidTransaction) if an earlier
    /// [`commit`](Transaction::commit) took effect, although it was dropped or returned an error. Do not
    /// repeat its work then. The next transaction can begin.
    ///
    /// # Cancel safety
    /// If the future is dropped, the next call of any method completes it. A commit then returns
    /// [`TransactionError::AlreadyAborted`]. So does a send, if the transaction had offsets of a consumer.
    pub async fn abort(&mut self) -> Result<(), AdminError> {
        if self.ending != Some(Ending::Commit) {
            return self.give_up().await;
        }
        // The commit may have reached the broker. Only its repetition gives an outcome that is certain.
        let committed = self.end(true).await;
        if let Err(AdminError::Refused(refusal)) = &committed
            && matches!(refusal.code, ErrorCode::FencedProducer | ErrorCode::InvalidTransaction)
        {
            return self.give_up().await;
        }
        committed?;
        self.ending = None;
        let reason = "the transaction is committed, by an earlier call of `commit`; do not repeat it";
        Err(Refusal::by_client(ErrorCode::InvalidTransaction, reason).into())
    }

    #[boxed_lazily(Send + Sync)]
    async fn give_up(&mut self) -> Result<(), AdminError> {
        self.ending = Some(Ending::Abort);
        self.producers.values().for_each(|producer| producer.failures().give_up());
        self.end(false).await?;
        self.ending = None;
        Ok(())
    }

    /// Completes an end that was interrupted, so that nothing is added to a transaction that has ended.
    async fn settle(&mut self) -> Result<(), TransactionError> {
        match self.ending {
            None => Ok(()),
            Some(Ending::Abort) if self.consumers.is_empty() => Ok(self.give_up().await?),
            // The abort rewinds the consumers, so the record that the program is processing comes again.
            Some(Ending::Abort | Ending::Failed(_) | Ending::Void | Ending::TimedOut) => self.finish().await,
            // `ending` stays: a program that aborts after this error must learn of the commit there too.
            Some(Ending::Commit) => match self.end(true).await {
                Ok(()) => Err(TransactionError::AlreadyCommitted),
                Err(error) if error.has_code(ErrorCode::FencedProducer) => self.finish().await,
                Err(error) => Err(error.into()),
            },
        }
    }

    #[boxed_lazily(Send + Sync)]
    async fn end(&mut self, is_commit: bool) -> Result<(), AdminError> {
        if !self.is_open {
            return Ok(());
        }
        let TransactionReply { producer, epoch } = self.stamp;
        let end = TransactionAction::End { producer, epoch, is_commit };
        // From now on, the broker refuses the batches that are still in flight.
        self.stamp = transact(&self.commands, &self.id, end).await?;
        self.producers.clear();
        self.consumers.drain(..).for_each(|consumer| consumer.ended(is_commit));
        self.is_open = false;
        Ok(())
    }
}

fn timed_out() -> TransactionError {
    let message = "the transaction took longer than its `timeout`, and is aborted; repeat its work".into();
    AdminError::from(Refusal { code: ErrorCode::FencedProducer, retryable: true, message }).into()
}

async fn transact(
    commands: &CommandSender,
    id: &str,
    action: TransactionAction,
) -> Result<TransactionReply, AdminError> {
    let ask = TransactionRequest { id: id.to_owned(), action };
    let asking = commands.request(|engine, reply| async move {
        let answer = engine.transact(&ask, &|| !reply.is_closed()).await;
        reply.send(answer);
    });
    asking.await
}
