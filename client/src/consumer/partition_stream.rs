//! The records of one partition, for a task of its own.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::Stream;

use super::event::{ConsumerEvent, TopicPartition};
use super::inbox::QueueId;
use super::reader::{Reader, poll_item};
use crate::error::{ConsumeError, PartitionError};
use crate::record::{ConsumedBatch, ConsumedRecord};

/// The records of one partition of a consumer; from
/// [`Consumer::partition_stream`](crate::Consumer::partition_stream) or
/// [`GroupConsumer::partition_stream`](crate::GroupConsumer::partition_stream). It ends when the partition is
/// revoked or lost, or has ended with an error.
///
/// If it is dropped, the consumer returns the partition's records again. In a group that includes the last
/// record of this stream, unless it was marked or the next one was asked for.
///
/// All its methods are cancel safe.
#[derive(Debug)]
pub struct PartitionStream {
    reader: Reader,
    queue: QueueId,
    name: TopicPartition,
}

impl PartitionStream {
    pub(crate) fn split(from: &mut Reader, topic: &str, partition: u32) -> Result<Self, PartitionError> {
        let name = TopicPartition::new(topic, partition);
        let Some(queue) = from.change(topic, partition, |queues, id| queues.split(id).then_some(id))? else {
            return Err(PartitionError::AlreadySplit(name));
        };
        from.in_hand.take_if(|id| *id == queue);
        Ok(PartitionStream { reader: Reader::new(Arc::clone(&from.endpoint), Some(queue)), queue, name })
    }

    /// The partition that the stream reads.
    pub fn partition(&self) -> &TopicPartition {
        &self.name
    }

    /// The next record.
    #[allow(clippy::should_implement_trait, reason = "an async next, as of every stream")]
    pub async fn next(&mut self) -> Option<Result<ConsumedRecord, ConsumeError>> {
        poll_fn(|context| poll_item(|| self.reader.poll_record(context))).await
    }

    /// The next batch. It has at least one record.
    pub async fn next_batch(&mut self) -> Option<Result<ConsumedBatch, ConsumeError>> {
        poll_fn(|context| poll_item(|| self.reader.poll_batch(context))).await
    }

    /// The next record, or the [end](ConsumerEvent::End) of the partition.
    pub async fn next_event(&mut self) -> Option<Result<ConsumerEvent, ConsumeError>> {
        poll_fn(|context| poll_item(|| self.reader.poll_event(false, context))).await
    }
}

impl Stream for PartitionStream {
    type Item = Result<ConsumedRecord, ConsumeError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        poll_item(|| self.reader.poll_record(context))
    }
}

impl Drop for PartitionStream {
    fn drop(&mut self) {
        self.reader.with(|queues| queues.join(self.queue));
    }
}
