//! What subscriptions do with the queues.

use ringlog_protocol::messages::Position;

use super::Queues;
use super::queue::{Item, QueueId, Received, Round, Turn};
use crate::error::ConsumeError;
use crate::wakes;

/// What a subscription does next.
pub(crate) enum Start {
    /// Begins a round at this position, after a pause if the last round has failed.
    At { round: Round, position: Position, is_retry: bool },
    /// Waits for a change of its queue.
    Later,
    /// The consumer does not have the partition any more.
    Never,
}

/// The result of a push.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Pushed {
    Taken,
    /// The queues have too many bytes. The subscription must end, and wait for its turn.
    NoRoom,
}

impl Queues {
    /// What the subscription of a queue does after the round `last`.
    pub fn start(&self, id: QueueId, last: Option<Round>) -> Start {
        let Some(queue) = self.all.get(&id).filter(|_| !self.is_closed) else { return Start::Never };
        let round = Round { queue: id, number: queue.round };
        match queue.position.filter(|_| queue.runs() && last != Some(round)) {
            Some(position) => Start::At { round, position, is_retry: queue.is_retry },
            None => Start::Later,
        }
    }

    /// Bytes that the application has not taken. `None` if the round has ended.
    pub fn queued_bytes(&mut self, round: Round) -> Option<usize> {
        self.in_round(round).map(|queue| queue.queued_bytes)
    }

    /// The broker pushes from this offset on.
    pub fn located(&mut self, round: Round, offset: i64) {
        self.has_reported_error = false;
        if let Some(queue) = self.in_round(round).filter(|queue| queue.offset().is_none()) {
            // Tasks wait only for a resolved `End`. Each notification makes a member's tasks scan all queues.
            if queue.position.replace(Position::Offset(offset)) == Some(Position::End) {
                self.changed.notify_all();
            }
        }
    }

    /// Replaces a position that is not in the log. The new position must remain after this round: a second
    /// look-up of the end would skip the records in between.
    pub fn reset(&mut self, round: Round, to: Position) {
        if let Some(queue) = self.in_round(round).filter(|queue| queue.items.is_empty()) {
            queue.position = Some(to);
        }
    }

    /// Whether a queue still starts at the end of its partition, wherever that will be.
    pub fn awaits_end(&self, id: QueueId) -> bool {
        let queue = self.all.get(&id).filter(|queue| queue.items.is_empty());
        queue.is_some_and(|queue| queue.position == Some(Position::End))
    }

    /// Adds batches, in the order of their offsets. Their records are wanted from the offset `wanted` on.
    pub fn push(&mut self, round: Round, batches: Vec<Received>, wanted: i64) -> Pushed {
        if self.queued_bytes >= self.most_bytes() {
            return Pushed::NoRoom;
        }
        let (Some(queue), Some(first)) = (self.in_round(round), batches.first()) else {
            return Pushed::Taken;
        };
        let (first, had_turn) = (first.header.base_offset.max(wanted), queue.turn == Turn::Given);
        let bytes: usize = batches.iter().map(|received| received.bytes.len()).sum();
        queue.items.pop_back_if(|item| matches!(item, Item::End(_)));
        queue.items.extend(batches.into_iter().map(|received| Item::Batch(received, wanted)));
        queue.queued_bytes += bytes;
        self.queued_bytes += bytes;
        self.located(round, first);
        if had_turn {
            self.end_turn(round);
        }
        self.list(round.queue);
        Pushed::Taken
    }

    /// The subscription has received all that the partition has.
    pub fn reached_end(&mut self, round: Round, offset: i64) {
        if self.reading.end_events
            && let Some(queue) = self.in_round(round)
        {
            queue.items.pop_back_if(|item| matches!(item, Item::End(_)));
            queue.items.push_back(Item::End(offset));
            self.list(round.queue);
        }
    }

    /// Ends the round with an error, which the application gets after the batches.
    pub fn fail(&mut self, round: Round, failure: ConsumeError) {
        let Some(queue) = self.in_round(round) else { return };
        queue.items.push_back(Item::Failed(failure));
        self.end_turn(round);
        self.list(round.queue);
        if self.reading.commits.is_none() {
            self.changed.notify_all();
        }
    }

    /// Gives the application an error that ends no partition, once until a subscription succeeds again.
    pub fn report(&mut self, error: ConsumeError) {
        if !std::mem::replace(&mut self.has_reported_error, true) {
            self.error = Some(error);
            self.wake_consumer();
        }
    }

    /// Whether subscriptions wait for memory.
    pub fn is_crowded(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Whether a subscription that needs memory may continue. If not, it is woken when its turn comes.
    pub fn has_turn(&mut self, round: Round) -> bool {
        if let Some(queue) = self.in_round(round).filter(|queue| queue.turn == Turn::Unneeded) {
            queue.turn = Turn::Awaited;
            self.waiting.push_back(round.queue);
            self.give_turns();
        }
        self.in_round(round).is_some_and(|queue| queue.turn == Turn::Given)
    }

    /// Wakes the reader of a queue that has new items.
    fn list(&mut self, id: QueueId) {
        let Some(queue) = self.all.get_mut(&id) else { return };
        if queue.is_split {
            queue.waker.take().into_iter().for_each(wakes::wake);
        } else if !std::mem::replace(&mut queue.is_listed, true) {
            self.ready.push_back(id);
            self.wake_consumer();
        }
    }
}
