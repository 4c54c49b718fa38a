//! Turns the batches of an inbox into what the application gets. Consumers, members of groups and the streams
//! of single partitions each have a reader.
//!
//! A consumer without a group changes its partitions only through its own reader, so that reader takes the
//! inbox's lock once for each batch. The others take it for each record: a partition may be revoked, or
//! committed, at any time.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::{StreamExt, TryStreamExt, stream};
use ringlog_protocol::messages;

use super::event::{ConsumerEvent, TopicPartition};
use super::inbox::{Inbox, Interruption, QueueId, Queues, Round, Taken};
use super::pace::Pace;
use super::unpack::unpack;
use crate::driver::command::Endpoint;
use crate::driver::offsets::{self, Sought};
use crate::error::{AdminError, ConsumeError, PartitionError};
use crate::limits::{NEXT_LEADER_WITHIN, OFFSETS_ASKED_AT_ONCE};
use crate::platform::boxed_lazily;
use crate::position::Position;
use crate::record::{ConsumedBatch, ConsumedRecord};

#[derive(Debug)]
pub(crate) struct Reader {
    pub endpoint: Arc<Endpoint<Inbox>>,
    /// The queue of a stream of one partition.
    only: Option<QueueId>,
    /// Whether the inbox knows of each record that is returned.
    is_tracked: bool,
    /// The remaining records of the last batch, and the rest of that batch.
    records: VecDeque<ConsumedRecord>,
    batch: ConsumedBatch,
    round: Round,
    /// The queue whose records the application has got last, until it asks for more.
    pub in_hand: Option<QueueId>,
    pace: Pace,
}

impl Reader {
    pub fn new(endpoint: Arc<Endpoint<Inbox>>, only: Option<QueueId>) -> Reader {
        let is_tracked = only.is_some() || endpoint.shared.reading.commits.is_some();
        let batch = ConsumedBatch { partition: 0, base_offset: 0, next_offset: 0, records: Vec::new() };
        let (records, round, pace) = (VecDeque::new(), Round::default(), Pace::new());
        Reader { endpoint, only, is_tracked, records, batch, round, in_hand: None, pace }
    }

    pub fn with<T>(&self, work: impl FnOnce(&mut Queues) -> T) -> T {
        self.endpoint.shared.with(work)
    }

    /// The next record, or what comes before it.
    #[inline]
    pub fn poll_record(&mut self, context: &mut Context<'_>) -> Poll<Result<ConsumedRecord, Interruption>> {
        ready!(self.pace.poll(context));
        loop {
            if self.is_tracked && !self.records.is_empty() {
                self.hand_out(1)?;
            }
            if let Some(record) = self.records.pop_front() {
                return Poll::Ready(Ok(record));
            }
            ready!(self.poll_fill(context))?;
        }
    }

    /// The next batch, or what comes before it. Records that `poll_record` has left come first. Only a
    /// consumer without a group gets batches without records.
    pub fn poll_batch(&mut self, context: &mut Context<'_>) -> Poll<Result<ConsumedBatch, Interruption>> {
        ready!(self.pace.poll(context));
        let mut base_offset = self.records.front().map(|first| first.offset);
        loop {
            if self.is_tracked && !self.records.is_empty() {
                self.hand_out(self.records.len())?;
            }
            if let Some(base_offset) = base_offset.filter(|_| !self.is_tracked || !self.records.is_empty()) {
                let records = std::mem::take(&mut self.records).into();
                return Poll::Ready(Ok(ConsumedBatch { base_offset, records, ..self.batch }));
            }
            ready!(self.poll_fill(context))?;
            base_offset = Some(self.batch.base_offset);
        }
    }

    /// The next record or batch as an event.
    pub fn poll_event(
        &mut self,
        is_batch: bool,
        context: &mut Context<'_>,
    ) -> Poll<Result<ConsumerEvent, Interruption>> {
        let next = if is_batch {
            ready!(self.poll_batch(context)).map(ConsumerEvent::Batch)
        } else {
            ready!(self.poll_record(context)).map(ConsumerEvent::Record)
        };
        Poll::Ready(match next {
            Err(Interruption::End(partition, offset)) => Ok(ConsumerEvent::End { partition, offset }),
            next => next,
        })
    }

    /// Notes that the application gets the first `count` records. Drops all if their round has ended.
    fn hand_out(&mut self, count: usize) -> Result<(), Interruption> {
        let Reader { endpoint, records, round, in_hand, only, batch, .. } = self;
        let next = records.get(count).map_or(batch.next_offset, |next| next.offset);
        endpoint.shared.with(|queues| {
            in_hand.take().into_iter().for_each(|id| queues.empty_hand(id));
            if only.is_none() && queues.has_news() {
                return Err(Interruption::News);
            }
            if queues.hand_out(*round, records.iter().take(count).map(|record| record.offset), next) {
                *in_hand = Some(round.queue);
            } else {
                records.clear();
            }
            Ok(())
        })
    }

    /// Takes the next batch, which may have no records.
    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Interruption>> {
        let (in_hand, only, is_tracked) = (self.in_hand.take(), self.only, self.is_tracked);
        let taken = self.with(|queues| {
            in_hand.into_iter().for_each(|id| queues.empty_hand(id));
            queues.note_asked();
            let taken = queues.poll_take(only, context);
            if let Poll::Ready(Ok(Taken { round, received, .. })) = &taken
                && !is_tracked
            {
                queues.advance(*round, received.header.next_offset(), false);
            }
            taken
        });
        match taken {
            Poll::Ready(taken) => Poll::Ready(self.open(&taken?).map_err(Interruption::Error)),
            Poll::Pending => {
                self.pace.rest();
                self.endpoint.commands.remember();
                Poll::Pending
            }
        }
    }

    fn open(&mut self, taken: &Taken) -> Result<(), ConsumeError> {
        let (reading, round, header) = (self.endpoint.shared.reading, taken.round, &taken.received.header);
        let mut batch = unpack(reading.check_crc, taken).inspect_err(|error| {
            self.with(|queues| match reading.skip_unreadable {
                true => queues.advance(round, header.next_offset(), false),
                false => {
                    queues.advance(round, header.base_offset.max(taken.wanted), false);
                    queues.stop(round, error);
                }
            });
        })?;
        let first = batch.records.first().map(|first| first.offset);
        if self.is_tracked && first.is_none() || taken.not_before_ms.is_some() {
            let next = first.filter(|_| self.is_tracked).unwrap_or(batch.next_offset);
            self.with(|queues| queues.advance(round, next, first.is_some()));
        }
        self.records = std::mem::take(&mut batch.records).into();
        (self.batch, self.round) = (batch, round);
        Ok(())
    }

    /// Changes the queue of a partition. Its records in this reader are received again, if they are wanted.
    pub fn change<T>(
        &mut self,
        topic: &str,
        partition: u32,
        change: impl FnOnce(&mut Queues, QueueId) -> T,
    ) -> Result<T, PartitionError> {
        let Reader { endpoint, records, round, is_tracked, batch, .. } = self;
        endpoint.shared.with(|queues| {
            let id = queues.find(topic, partition)?;
            let Some(first) = records.front().filter(|_| !*is_tracked && round.queue == id) else {
                return Ok(change(queues, id));
            };
            queues.advance(*round, first.offset, false);
            let changed = change(queues, id);
            if !queues.hand_out(*round, [].into_iter(), batch.next_offset) {
                records.clear();
            }
            Ok(changed)
        })
    }

    /// Moves to another position. The end of the partition is looked up first, so that it is fixed.
    #[boxed_lazily(Send + Sync)]
    pub async fn seek(&mut self, topic: &str, partition: u32, to: Position) -> Result<(), PartitionError> {
        self.with(|queues| queues.find(topic, partition))?;
        let to = match to.into() {
            messages::Position::End => {
                let found =
                    look_up(&self.endpoint, &TopicPartition::new(topic, partition), to.into()).await?;
                messages::Position::Offset(found.offset)
            }
            to => to,
        };
        self.change(topic, partition, |queues, id| queues.seek(id, to))
    }

    /// The offset of the next record of a partition, if it is known.
    pub fn position(&self, topic: &str, partition: u32) -> Option<i64> {
        let (id, offset) =
            self.with(|queues| queues.find(topic, partition).map(|id| (id, queues.offset(id)))).ok()?;
        let left = self.records.front().filter(|_| !self.is_tracked && self.round.queue == id);
        left.map(|next| next.offset).or(offset)
    }

    /// Asks the brokers how many offsets each partition has after its position.
    #[boxed_lazily(Send + Sync)]
    pub async fn lag(&self) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let lag_of = |(name, position): (TopicPartition, messages::Position)| async move {
            let at = self.position(&name.topic, name.partition).map_or(position, messages::Position::Offset);
            let found = look_up(&self.endpoint, &name, at).await?;
            Ok((name, (found.high_watermark - found.offset.max(found.start_offset)).max(0)))
        };
        let known = self.with(|queues| queues.positions()).into_iter();
        let known = known.filter_map(|(name, position)| Some((name, position?))).collect::<Vec<_>>();
        stream::iter(known).map(lag_of).buffer_unordered(OFFSETS_ASKED_AT_ONCE).try_collect().await
    }
}

async fn look_up(
    endpoint: &Endpoint<Inbox>,
    name: &TopicPartition,
    position: messages::Position,
) -> Result<messages::ListOffsetsReply, AdminError> {
    let at = Sought { position, is_committed: endpoint.shared.reading.committed };
    let TopicPartition { topic, partition } = name.clone();
    let work =
        move |pool| async move { offsets::find(&pool, &topic, partition, at, NEXT_LEADER_WITHIN).await };
    endpoint.commands.call(work).await.map(|(_, found)| found)
}

/// Polls a reader without a group until it has an item, an error or its end. Other events are skipped.
#[inline]
pub(crate) fn poll_item<T>(
    mut poll: impl FnMut() -> Poll<Result<T, Interruption>>,
) -> Poll<Option<Result<T, ConsumeError>>> {
    loop {
        return Poll::Ready(match ready!(poll()) {
            Ok(item) => Some(Ok(item)),
            Err(Interruption::Error(error)) => Some(Err(error)),
            Err(Interruption::Over) => None,
            Err(Interruption::End(..) | Interruption::News) => continue,
        });
    }
}
