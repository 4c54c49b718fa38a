//! Consumers receive the records of some partitions. The broker pushes records as soon as they may be read,
//! up to the prefetch limit.
//!
//! Records of one partition come in order; the partitions take turns, one batch each. After a lost connection
//! the consumer reconnects by itself and continues at the next offset it needs.

pub(crate) mod event;
pub(crate) mod inbox;
mod pace;
pub(crate) mod partition_stream;
pub(crate) mod plan;
pub(crate) mod reader;
pub(crate) mod unpack;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::Stream;

use crate::driver::command::CommandSender;
use crate::error::{AdminError, ConsumeError, OpenError, PartitionError};
use crate::platform::boxed_lazily;
use crate::platform::cold::ColdCollect;
use crate::position::Position;
use crate::record::{ConsumedBatch, ConsumedRecord};
use event::{ConsumerEvent, TopicPartition};
use inbox::Reading;
use partition_stream::PartitionStream;
use plan::{ConsumerPlan, OffsetReset};
use reader::{Reader, poll_item};

/// Settings for a new consumer; from [`Client::consumer`](crate::Client::consumer).
#[derive(Clone, Debug)]
#[must_use = "call build() to get the consumer"]
pub struct ConsumerBuilder {
    commands: CommandSender,
    topic: Arc<str>,
    plan: ConsumerPlan,
}

impl ConsumerBuilder {
    pub(crate) fn new(commands: CommandSender, topic: &str) -> Self {
        let plan = ConsumerPlan {
            partitions: None,
            from: Position::End.into(),
            topic_id: None,
            reset: OffsetReset::Error,
            offsets: Vec::new(),
            reading: Reading::default(),
        };
        Self { commands, topic: Arc::from(topic), plan }
    }

    /// The partitions to read; default: all, also those that are added to the topic later. The consumer finds
    /// them after some seconds.
    pub fn partitions(mut self, partitions: impl IntoIterator<Item = u32>) -> Self {
        self.plan.partitions = Some(partitions.into_iter().collect());
        self
    }

    /// Where to start; default [`Position::End`]: the records that are acknowledged after
    /// [`build`](ConsumerBuilder::build) has returned.
    pub fn from(mut self, position: Position) -> Self {
        self.plan.from = position.into();
        self
    }

    /// Where individual partitions start, as (partition, offset). For applications that store their own
    /// offsets.
    pub fn from_offsets(mut self, offsets: impl IntoIterator<Item = (u32, i64)>) -> Self {
        self.plan.offsets = offsets.into_iter().collect();
        self
    }

    /// The id that the topic must have, from [`Consumer::topic_id`] or
    /// [`TopicInfo::id`](crate::TopicInfo::id). An application that stores its own offsets should store this
    /// id with them. A topic that was deleted and created again has another id, and
    /// [`build`](ConsumerBuilder::build) then fails with [`OpenError::TopicRecreated`].
    pub fn topic_id(mut self, id: u64) -> Self {
        self.plan.topic_id = Some(id);
        self
    }

    /// What to do when the next offset is not in the log, because retention has removed it or the log ends
    /// before it; default [`OffsetReset::Error`].
    pub fn offset_reset(mut self, reset: OffsetReset) -> Self {
        self.plan.reset = reset;
        self
    }

    /// The most bytes to receive before the application takes them, over all partitions; default 1 MiB. Each
    /// partition gets an equal share, at least 16 KiB, and may exceed it by one batch. However many
    /// partitions there are, together they exceed the limit by at most 8 MiB and one batch.
    pub fn prefetch_bytes(mut self, bytes: usize) -> Self {
        self.plan.reading.prefetch_bytes = bytes;
        self
    }

    /// Leaves out records of aborted transactions, and waits before those of open ones. Default: all records
    /// are read as soon as they are on stable storage.
    pub fn read_committed(mut self) -> Self {
        self.plan.reading.committed = true;
        self
    }

    /// Whether to check each batch's CRC; default yes.
    pub fn check_crc(mut self, check: bool) -> Self {
        self.plan.reading.check_crc = check;
        self
    }

    /// Whether to continue after a batch that cannot be read; default: no. Its error
    /// ([`ConsumeError::BadBatch`], with its offsets) is returned in both cases; by default it also ends the
    /// partition.
    pub fn skip_unreadable(mut self, skip: bool) -> Self {
        self.plan.reading.skip_unreadable = skip;
        self
    }

    /// Lets [`Consumer::next_event`] report when it has reached the [end](ConsumerEvent::End) of a partition.
    pub fn end_events(mut self) -> Self {
        self.plan.reading.end_events = true;
        self
    }

    /// Looks up the topic and starts to receive. When this returns, the start of each partition is fixed.
    ///
    /// If a partition has no leader for ten seconds, its end cannot be looked up. With [`Position::End`] it
    /// then starts at the records of the last five minutes, and the log has a warning.
    ///
    /// Cancel safe: nothing is left of the consumer.
    pub async fn build(self) -> Result<Consumer, OpenError> {
        self.open().await
    }

    #[boxed_lazily(Send + Sync)]
    async fn open(self) -> Result<Consumer, OpenError> {
        let Self { commands, topic, mut plan } = self;
        if let Some(partitions) = &mut plan.partitions {
            partitions.sort_unstable();
            partitions.dedup();
        }
        let name = Arc::clone(&topic);
        let own = commands.clone();
        let opening = commands.request(|engine, reply| async move {
            let opened = engine.open_consumer(name, plan).await;
            reply.send(opened.map(|(opened, topic_id)| (own.into_endpoint(opened), topic_id)));
        });
        let (endpoint, topic_id) = opening.await?;
        Ok(Consumer { reader: Reader::new(Arc::new(endpoint), None), topic, topic_id })
    }
}

/// Reads records, as a [`Stream`] or in [`batches`](Consumer::batches). Dropping it ends its subscriptions,
/// except those of its [streams](Consumer::partition_stream).
#[derive(Debug)]
pub struct Consumer {
    reader: Reader,
    topic: Arc<str>,
    topic_id: u64,
}

impl Consumer {
    /// The topic.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// The topic's id, which is never used for another topic.
    pub fn topic_id(&self) -> u64 {
        self.topic_id
    }

    /// The partitions that this consumer reads.
    pub fn partitions(&self) -> Vec<u32> {
        self.reader.with(|queues| queues.positions()).into_iter().map(|(name, _)| name.partition).collect()
    }

    /// The next record. `None` when every partition has ended with an error; a partition without errors never
    /// ends.
    ///
    /// Cancel safe: no record is lost.
    #[allow(clippy::should_implement_trait, reason = "an async next, as of every stream")]
    pub async fn next(&mut self) -> Option<Result<ConsumedRecord, ConsumeError>> {
        poll_fn(|context| poll_item(|| self.reader.poll_record(context))).await
    }

    /// The next record, or the end of a partition if the consumer has
    /// [`end_events`](ConsumerBuilder::end_events).
    ///
    /// Cancel safe: no event is lost.
    pub async fn next_event(&mut self) -> Option<Result<ConsumerEvent, ConsumeError>> {
        poll_fn(|context| poll_item(|| self.reader.poll_event(false, context))).await
    }

    /// Returns whole batches, which costs less per record.
    pub fn batches(&mut self) -> Batches<'_> {
        Batches { reader: &mut self.reader }
    }

    /// Returns no record of a partition until it is resumed. A paused partition takes no memory.
    pub fn pause(&mut self, partition: u32) -> Result<(), PartitionError> {
        self.reader.change(&self.topic, partition, |queues, id| queues.set_paused(id, true))
    }

    /// Resumes a paused partition at the position where it was paused.
    pub fn resume(&mut self, partition: u32) -> Result<(), PartitionError> {
        self.reader.change(&self.topic, partition, |queues, id| queues.set_paused(id, false))
    }

    /// Moves to another position in a partition, also if the partition has ended with an error. A paused
    /// partition stays paused. Only [`Position::End`] waits for a broker.
    ///
    /// Cancel safe: the position is unchanged.
    pub async fn seek(&mut self, partition: u32, to: Position) -> Result<(), PartitionError> {
        self.reader.seek(&self.topic, partition, to).await
    }

    /// The offset at which the consumer continues in a partition. `None` if it does not read the partition,
    /// or if no broker has resolved the start position to an offset yet.
    pub fn position(&self, partition: u32) -> Option<i64> {
        self.reader.position(&self.topic, partition)
    }

    /// Asks the brokers how many offsets each partition has after its [position](Consumer::position).
    ///
    /// Cancel safe: it changes nothing.
    pub async fn lag(&self) -> Result<BTreeMap<u32, i64>, AdminError> {
        self.reader.lag().await.map(by_partition)
    }

    /// From now on, the records of a partition come from a stream of its own, which another task can read.
    pub fn partition_stream(&mut self, partition: u32) -> Result<PartitionStream, PartitionError> {
        PartitionStream::split(&mut self.reader, &self.topic, partition)
    }
}

fn by_partition(lags: BTreeMap<TopicPartition, i64>) -> BTreeMap<u32, i64> {
    lags.into_iter().map(|(name, lag)| (name.partition, lag)).collect_cold()
}

impl Stream for Consumer {
    type Item = Result<ConsumedRecord, ConsumeError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        poll_item(|| self.reader.poll_record(context))
    }
}

/// The batches of a consumer; from [`Consumer::batches`].
#[derive(Debug)]
pub struct Batches<'a> {
    reader: &'a mut Reader,
}

impl Batches<'_> {
    /// The next batch. `None` when every partition has ended with an error.
    ///
    /// Cancel safe: no record is lost.
    #[allow(clippy::should_implement_trait, reason = "an async next, as of every stream")]
    pub async fn next(&mut self) -> Option<Result<ConsumedBatch, ConsumeError>> {
        poll_fn(|context| poll_item(|| self.reader.poll_batch(context))).await
    }

    /// The next batch, or the end of a partition: see [`Consumer::next_event`].
    ///
    /// Cancel safe: no event is lost.
    pub async fn next_event(&mut self) -> Option<Result<ConsumerEvent, ConsumeError>> {
        poll_fn(|context| poll_item(|| self.reader.poll_event(true, context))).await
    }
}

impl Stream for Batches<'_> {
    type Item = Result<ConsumedBatch, ConsumeError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        poll_item(|| self.reader.poll_batch(context))
    }
}
