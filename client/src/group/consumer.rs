//! The application's side of a member of a consumer group.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;

use super::committer::Committer;
use super::membership::Joined;
use crate::consumer::event::{ConsumerEvent, TopicPartition};
use crate::consumer::inbox::Interruption;
use crate::consumer::partition_stream::PartitionStream;
use crate::consumer::reader::Reader;
use crate::driver::members;
use crate::error::{AdminError, ConsumeError, GroupError, PartitionError, Refusal};
use crate::limits::MEMBER_CLOSED_WITHIN;
use crate::platform::{boxed_lazily, now};
use crate::position::Position;
use crate::record::{ConsumedBatch, ConsumedRecord};

/// Reads the partitions that the group gives to this member. They change when members come and go, and when
/// topics change. The driver does that work, and sends the heartbeats, however long the application takes for
/// a record.
///
/// A record is delivered at least once: after a failure, another member begins at the last commit. Call
/// [`shutdown`](GroupConsumer::shutdown) or [`close`](GroupConsumer::close) at the end. If the process ends
/// without that, the other members get the partitions only after 45 seconds. Dropping it commits nothing.
#[derive(Debug)]
pub struct GroupConsumer {
    reader: Reader,
    pub(super) committer: Committer,
    _joined: Joined,
}

impl GroupConsumer {
    pub(super) fn new(reader: Reader, joined: Joined) -> GroupConsumer {
        let committer =
            Committer { commands: reader.endpoint.commands.clone(), member: Arc::clone(&joined.0) };
        GroupConsumer { reader, committer, _joined: joined }
    }

    /// The next record, of any partition. While brokers are offline, this waits for them.
    ///
    /// Cancel safe: no record is lost, and no work is begun again. But the last record counts as processed as
    /// soon as this is polled.
    ///
    /// # Errors
    /// No error ends the member: call it again. After an error about one partition the other partitions
    /// continue, and the failed one is tried again every two seconds.
    #[allow(clippy::should_implement_trait, reason = "an async next, as of every stream")]
    pub async fn next(&mut self) -> Result<ConsumedRecord, GroupError> {
        poll_fn(|context| self.poll_item(context, Reader::poll_record)).await
    }

    /// The next record, or the next change of the partitions: see [`ConsumerEvent`]. Use it instead of
    /// [`next`](GroupConsumer::next), which skips the changes.
    ///
    /// Cancel safe: no event is lost. But revoked partitions are given up as soon as this is polled.
    pub async fn next_event(&mut self) -> Result<ConsumerEvent, GroupError> {
        poll_fn(|context| self.poll_event(false, context)).await
    }

    /// Returns whole batches, which costs less per record.
    pub fn batches(&mut self) -> GroupBatches<'_> {
        GroupBatches { consumer: self }
    }

    #[inline]
    fn poll_item<T>(
        &mut self,
        context: &mut Context<'_>,
        poll: impl Fn(&mut Reader, &mut Context<'_>) -> Poll<Result<T, Interruption>>,
    ) -> Poll<Result<T, GroupError>> {
        loop {
            match ready!(poll(&mut self.reader, context)) {
                Ok(item) => return Poll::Ready(Ok(item)),
                Err(interruption) => drop(self.event_of(interruption, false)?),
            }
        }
    }

    fn poll_event(
        &mut self,
        is_batch: bool,
        context: &mut Context<'_>,
    ) -> Poll<Result<ConsumerEvent, GroupError>> {
        loop {
            let event = match ready!(self.reader.poll_event(is_batch, context)) {
                Ok(event) => Some(event),
                Err(interruption) => self.event_of(interruption, true)?,
            };
            if let Some(event) = event {
                return Poll::Ready(Ok(event));
            }
        }
    }

    fn event_of(
        &self,
        interruption: Interruption,
        wants_events: bool,
    ) -> Result<Option<ConsumerEvent>, GroupError> {
        match interruption {
            Interruption::News => {
                Ok(self.reader.with(|queues| queues.next_news(wants_events)).transpose()?)
            }
            Interruption::End(..) => Ok(None),
            Interruption::Error(error) => Err(error.into()),
            Interruption::Over => Err(ConsumeError::Closed.into()),
        }
    }

    /// The partitions that the member has now, in their order.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.reader.with(|queues| queues.positions()).into_iter().map(|(name, _)| name).collect()
    }

    /// Returns no record of a partition until it is resumed, or goes to another member. A paused partition
    /// takes no memory.
    pub fn pause(&mut self, topic: &str, partition: u32) -> Result<(), PartitionError> {
        self.reader.change(topic, partition, |queues, id| queues.set_paused(id, true))
    }

    /// Resumes a paused partition at the position where it was paused.
    pub fn resume(&mut self, topic: &str, partition: u32) -> Result<(), PartitionError> {
        self.reader.change(topic, partition, |queues, id| queues.set_paused(id, false))
    }

    /// Moves to another position in a partition, which the next commit stores. A seek to the offset of a
    /// record that has failed returns it again. A paused partition stays paused. Only [`Position::End`] waits
    /// for a broker.
    ///
    /// Cancel safe: the position is unchanged.
    ///
    /// # Errors
    /// If the member does not have the partition, the offset is negative, or the end cannot be looked up.
    pub async fn seek(&mut self, topic: &str, partition: u32, to: Position) -> Result<(), PartitionError> {
        if let Position::Offset(offset @ ..0) = to {
            return Err(AdminError::from(Refusal::of_negative_offset(topic, partition, offset)).into());
        }
        self.reader.seek(topic, partition, to).await
    }

    /// The offset at which the member continues in a partition. `None` if it does not have the partition, or
    /// if no broker has resolved the start position to an offset yet.
    pub fn position(&self, topic: &str, partition: u32) -> Option<i64> {
        self.reader.position(topic, partition)
    }

    /// Asks the brokers how many offsets each partition has after its [position](GroupConsumer::position). A
    /// partition that still waits for the group's offset is left out.
    ///
    /// Cancel safe: it changes nothing.
    pub async fn lag(&self) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        self.reader.lag().await
    }

    /// From now on, the records of a partition come from a stream of its own, which another task can read.
    /// Call it at [`ConsumerEvent::Assigned`], and keep asking for events. A record of the partition that was
    /// returned last counts as processed, as if the next one were asked for.
    pub fn partition_stream(
        &mut self,
        topic: &str,
        partition: u32,
    ) -> Result<PartitionStream, PartitionError> {
        PartitionStream::split(&mut self.reader, topic, partition)
    }

    /// A handle with which other tasks mark records and commit.
    pub fn committer(&self) -> Committer {
        self.committer.clone()
    }

    /// Stores up to where this member has read. When this returns `true`, the offsets of all records that it
    /// has returned are on stable storage, and the group does not read these records again. `false`: other
    /// members have got partitions of this one since the last commit, and begin there. With
    /// [`manual_marks`](super::GroupBuilder::manual_marks), only marked records count.
    ///
    /// If the group's coordinator has failed, this waits up to a minute for the next one.
    ///
    /// Cancel safe: the offsets may be stored or not, and the next commit has them too.
    pub async fn commit(&mut self) -> Result<bool, AdminError> {
        self.empty_hand();
        self.committer.commit().await
    }

    /// Counts the records that this consumer has returned last as processed.
    pub(super) fn empty_hand(&mut self) {
        if let Some(id) = self.reader.in_hand.take() {
            self.reader.with(|queues| queues.empty_hand(id));
        }
    }

    /// Reads again from the last commit on, in all partitions.
    pub fn rewind(&mut self) {
        self.reader.with(|queues| queues.rewind(true));
    }

    /// Commits all records that were returned, *also the last one*, and leaves the group, so that other
    /// members get the partitions at once. It takes at most ten seconds. If the last record has failed, call
    /// [`shutdown`](GroupConsumer::shutdown) instead.
    ///
    /// With [`manual_marks`](super::GroupBuilder::manual_marks) it commits what is marked now, and with
    /// [`manual_commits`](super::GroupBuilder::manual_commits) nothing.
    ///
    /// Not cancel safe: the member leaves, but its offsets may not be committed.
    pub async fn close(mut self) -> Result<(), AdminError> {
        self.empty_hand();
        self.leave(MEMBER_CLOSED_WITHIN, false).await
    }

    /// Ends the member gracefully, within `deadline`: stops all partitions, waits for the marks of the
    /// returned records, commits what is processed, and leaves the group.
    ///
    /// The last returned record does not count as processed, unless it was marked or the next one was asked
    /// for. So the next member gets a record whose handler has failed, and any that is not marked in time.
    /// With [`manual_commits`](super::GroupBuilder::manual_commits) it commits nothing.
    ///
    /// Not cancel safe: the member leaves, but its offsets may not be committed.
    ///
    /// # Errors
    /// If the offsets could not be committed in time. The next member then begins at the last commit.
    pub async fn shutdown(mut self, deadline: Duration) -> Result<(), AdminError> {
        if let Some(id) = self.reader.in_hand.take() {
            self.reader.with(|queues| queues.put_back(id));
        }
        self.leave(deadline.min(Duration::from_secs(u32::MAX.into())), true).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn leave(self, deadline: Duration, awaits_marks: bool) -> Result<(), AdminError> {
        self.reader.with(|queues| queues.stop_all(now()));
        let Committer { commands, member } = self.committer();
        commands
            .call(move |pool| async move { members::leave(&pool, &member, deadline, awaits_marks).await })
            .await
    }
}

/// The stream ends only with the client's driver.
impl Stream for GroupConsumer {
    type Item = Result<ConsumedRecord, GroupError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_item(context, Reader::poll_record).map(unless_closed)
    }
}

fn unless_closed<T>(item: Result<T, GroupError>) -> Option<Result<T, GroupError>> {
    (!matches!(item, Err(GroupError::Consume(ConsumeError::Closed)))).then_some(item)
}

/// The batches of a member; from [`GroupConsumer::batches`]. Each has at least one record, which names its
/// topic. A batch is processed when the next one is asked for, or when its records are marked.
#[derive(Debug)]
pub struct GroupBatches<'a> {
    consumer: &'a mut GroupConsumer,
}

impl GroupBatches<'_> {
    /// The next batch: see [`GroupConsumer::next`].
    ///
    /// Cancel safe: no record is lost.
    #[allow(clippy::should_implement_trait, reason = "an async next, as of every stream")]
    pub async fn next(&mut self) -> Result<ConsumedBatch, GroupError> {
        poll_fn(|context| self.consumer.poll_item(context, Reader::poll_batch)).await
    }

    /// The next batch, or the next change of the partitions: see [`GroupConsumer::next_event`].
    ///
    /// Cancel safe: no event is lost.
    pub async fn next_event(&mut self) -> Result<ConsumerEvent, GroupError> {
        poll_fn(|context| self.consumer.poll_event(true, context)).await
    }
}

impl Stream for GroupBatches<'_> {
    type Item = Result<ConsumedBatch, GroupError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.consumer.poll_item(context, Reader::poll_batch).map(unless_closed)
    }
}
