//! What the application takes from the queues.

use std::task::{Context, Poll};

use ringlog_protocol::messages::Position;

use super::Queues;
use super::queue::{Item, QueueId, Received, Round};
use crate::consumer::event::TopicPartition;
use crate::error::ConsumeError;

/// A batch for the application, and which of its records are wanted.
#[derive(Debug)]
pub(crate) struct Taken {
    pub round: Round,
    pub name: TopicPartition,
    pub received: Received,
    /// Records before this offset are dropped.
    pub wanted: i64,
    /// Records are dropped up to the first one with this timestamp or a later one.
    pub not_before_ms: Option<i64>,
}

/// What comes before the next record.
#[derive(Debug)]
pub(crate) enum Interruption {
    /// A partition ends at this offset for now.
    End(TopicPartition, i64),
    Error(ConsumeError),
    /// An event or an error of the group may be pending: see [`Queues::next_news`].
    News,
    /// No partition can return anything more.
    Over,
}

impl Queues {
    /// Takes the next batch: of the queue `only`, or of any that has no stream of its own.
    pub fn poll_take(
        &mut self,
        only: Option<QueueId>,
        context: &mut Context<'_>,
    ) -> Poll<Result<Taken, Interruption>> {
        let Some(id) = only else { return self.poll_any(context) };
        if let Some(taken) = self.take_from(id) {
            return Poll::Ready(taken);
        }
        match self.all.get_mut(&id).filter(|queue| queue.revoked_at.is_none() && !queue.is_over) {
            Some(queue) if !self.is_driver_gone => queue.waker = Some(context.waker().clone()),
            _ => return Poll::Ready(Err(Interruption::Over)),
        }
        Poll::Pending
    }

    fn poll_any(&mut self, context: &mut Context<'_>) -> Poll<Result<Taken, Interruption>> {
        if self.has_news() {
            return Poll::Ready(Err(Interruption::News));
        }
        while let Some(id) = self.ready.pop_front() {
            let Some(queue) = self.all.get_mut(&id) else { continue };
            queue.is_listed = queue.items.len() > 1 && !queue.is_split;
            if queue.is_listed {
                self.ready.push_back(id);
            }
            if !queue.is_split
                && let Some(taken) = self.take_from(id)
            {
                return Poll::Ready(taken);
            }
        }
        if let Some(error) = self.error.take() {
            return Poll::Ready(Err(Interruption::Error(error)));
        }
        if self.has_ended() {
            return Poll::Ready(Err(Interruption::Over));
        }
        if self.is_driver_gone {
            self.is_closed = true;
            return Poll::Ready(Err(Interruption::Error(ConsumeError::Closed)));
        }
        self.waker = Some(context.waker().clone());
        Poll::Pending
    }

    fn take_from(&mut self, id: QueueId) -> Option<Result<Taken, Interruption>> {
        let share = self.share();
        let queue = self.all.get_mut(&id)?;
        let round = Round { queue: id, number: queue.round };
        let (received, wanted) = match queue.items.pop_front()? {
            Item::Batch(received, wanted) => (received, wanted),
            Item::End(offset) => {
                queue.position = Some(Position::Offset(offset));
                return Some(Err(Interruption::End(queue.name.clone(), offset)));
            }
            Item::Failed(failure) => {
                self.stop(round, &failure);
                return Some(Err(Interruption::Error(failure)));
            }
        };
        queue.queued_bytes -= received.bytes.len();
        self.queued_bytes -= received.bytes.len();
        queue.freed_bytes += received.bytes.len();
        if queue.freed_bytes >= share / 4 {
            queue.freed_bytes = 0;
            queue.changed.notify_all();
        }
        let (name, not_before_ms) = (queue.name.clone(), queue.not_before_ms);
        self.give_turns();
        Some(Ok(Taken { round, name, received, wanted, not_before_ms }))
    }

    /// The application has got the error of a partition. A member of a group tries again, because no other
    /// member reads the partition, unless its topic is gone.
    pub fn stop(&mut self, round: Round, failure: &ConsumeError) {
        let is_member = self.reading.commits.is_some();
        let Some(queue) = self.in_round(round) else { return };
        let is_gone = matches!(failure, ConsumeError::Gone { .. } | ConsumeError::TopicRecreated { .. });
        let is_over = !is_member || is_gone;
        queue.is_over = is_over;
        if let ConsumeError::Truncated { offset, .. } = failure {
            queue.move_to(Position::Offset(*offset));
        }
        self.over += usize::from(is_over);
        self.end_round(round.queue);
        if !is_over {
            self.all.entry(round.queue).and_modify(|queue| queue.is_retry = true);
        }
        // The failure of a stream's partition may be the last one of the consumer.
        self.wake_consumer();
    }

    /// The next record of a round has this offset. `is_found`: it is the first one with the wanted time.
    pub fn advance(&mut self, round: Round, offset: i64, is_found: bool) {
        if let Some(queue) = self.in_round(round) {
            queue.position = Some(Position::Offset(offset));
            queue.not_before_ms.take_if(|_| is_found);
        }
    }

    /// Notes that the application gets the records with these offsets, and continues at `next`. Returns false
    /// if their round has ended: then the application must not get them.
    pub fn hand_out(&mut self, round: Round, offsets: impl Iterator<Item = i64>, next: i64) -> bool {
        let commits = self.reading.commits;
        let Some(queue) = self.in_round(round) else { return false };
        queue.position = Some(Position::Offset(next));
        if let Some(commits) = commits {
            queue.progress.returned(offsets, commits.needs_marks);
        }
        true
    }

    /// The application asks for more after it has got records of this queue.
    pub fn empty_hand(&mut self, id: QueueId) {
        if let Some(queue) = self.all.get_mut(&id) {
            queue.progress.empty_hand();
            if queue.revoked_at.is_some() {
                self.changed.notify_all();
            }
        }
    }
}
