//! A consumer's subscription to one partition. It subscribes again after a lost connection, and grants credit
//! as the application takes batches.
//!
//! Invariants:
//! - `next` is the offset after the last record in the inbox. So a new subscription continues without a gap
//!   and without a repeated record.
//! - Records come only from the topic that the consumer was built for, and never from a new topic with the
//!   same name.
//! - Credit left plus bytes in the inbox is at most the partition's share plus one push.
//!
//! If a topic acknowledges in memory, a crash of its broker can lose records that this consumer has received,
//! and other records can then get their offsets. An unclean election in a cluster can do the same. So before
//! a new subscription `check_for_truncation` checks that the last received batch is still in the log.

use std::sync::Arc;

use bytes::Bytes;
use ringlog_protocol::batch::{BatchError, BatchHeader, split_batches};
use ringlog_protocol::messages::{Fetch, ListOffsets, Opened, Position, Subscribed};
use ringlog_protocol::{Ack, Kind};

use super::backoff::{Backoff, Retry};
use super::connection::{BatchReceiver, Connection, RequestError, unexpected_reply};
use super::lock::Lock;
use super::notify::Notify;
use super::pool::Pool;
use crate::error::{AdminError, ConsumeError, ErrorCode, Refusal};
use crate::inbox::{Inbox, Received};
use crate::limits::NEXT_LEADER_WITHIN;
use crate::plan::OffsetReset;
use crate::platform::marks::{mutant, reached};
use crate::platform::{Instant, now};
use crate::session::Reply;

pub(crate) struct Subscription {
    inbox: Arc<Inbox>,
    place: usize,
    partition: u32,
    reset: OffsetReset,
    changed: Notify,
    state: Lock<State>,
}

struct State {
    next: Position,
    /// The last batch received.
    last: Option<BatchHeader>,
    /// The broker ended the subscription.
    refused: Option<Refusal>,
    /// The received data cannot be read.
    bad: Option<ConsumeError>,
    /// Since when leaders have been unable to read the next batch.
    unreadable_since: Option<Instant>,
}

/// Why a subscription ended.
enum Stop {
    /// The connection or the leader is lost: subscribe again.
    Retry(Retry),
    /// The consumer was dropped, or has stopped reading this partition.
    Unwanted,
    Failed(ConsumeError),
}

impl BatchReceiver for Subscription {
    /// Takes the batches of one push.
    fn deliver(&self, payload: &Bytes) {
        let mut state = self.state.lock();
        if state.bad.is_some() {
            // Batches after an unreadable one are not delivered.
            return;
        }
        let expected = match state.next {
            Position::Offset(offset) => offset,
            _ => 0,
        };
        let mut batches = Vec::new();
        let mut next = expected;
        for batch in split_batches(payload) {
            match batch {
                Ok((header, bytes)) => {
                    let last = header.base_offset + i64::from(header.last_offset_delta);
                    let read_before =
                        state.last.as_ref().filter(|_| header.base_offset < next && last >= next);
                    if let Some(before) = read_before {
                        // A batch never changes its first and last offset, so this one replaced others after
                        // a crash.
                        let (partition, offset) = (self.partition, before.base_offset);
                        state.bad = Some(ConsumeError::Truncated { partition, offset });
                        break;
                    }
                    if last >= next {
                        batches.push(Received { header, bytes: payload.slice_ref(bytes) });
                        state.last = Some(header);
                        next = last + 1;
                    }
                }
                Err(error) => {
                    state.bad = Some(self.bad_batch(next, &error));
                    break;
                }
            }
        }
        if !batches.is_empty() {
            assert!(next > expected, "the next offset only grows");
            (state.next, state.unreadable_since) = (Position::Offset(next), None);
        }
        let failed = state.bad.is_some();
        drop(state);
        self.inbox.push(self.place, batches);
        if failed {
            self.changed.notify_all();
        }
    }

    /// The broker ended the subscription.
    fn refuse(&self, refusal: Refusal) {
        self.state.lock().refused = Some(refusal);
        self.changed.notify_all();
    }

    /// The application took batches, or the connection has changed.
    fn wake(&self) {
        self.changed.notify_all();
    }
}

impl Subscription {
    pub fn new(
        inbox: Arc<Inbox>,
        place: usize,
        partition: u32,
        from: Position,
        reset: OffsetReset,
    ) -> Arc<Self> {
        match from {
            Position::Offset(offset) => inbox.begin_at(place, offset, None),
            Position::Time(time_ms) => inbox.begin_at(place, 0, Some(time_ms)),
            Position::Begin | Position::End => {}
        }
        let state =
            Lock::new(State { next: from, last: None, refused: None, bad: None, unreadable_since: None });
        Arc::new(Self { inbox, place, partition, reset, changed: Notify::new(), state })
    }

    /// Runs until the consumer is dropped or the partition fails.
    pub async fn run(self: Arc<Self>, pool: Arc<Pool>) {
        let mut backoff = Backoff::default();
        loop {
            match self.serve(&pool, &mut backoff).await {
                Stop::Retry(Retry::Now) => {}
                Stop::Retry(Retry::AfterBackoff) => pool.runtime.sleep(backoff.next_pause()).await,
                Stop::Unwanted => return,
                Stop::Failed(error) => return self.inbox.fail(self.place, error),
            }
        }
    }

    async fn serve(self: &Arc<Self>, pool: &Arc<Pool>, backoff: &mut Backoff) -> Stop {
        if self.inbox.queued_bytes(self.place).is_none() {
            return Stop::Unwanted;
        }
        let (known, seat) = match pool.seat(&self.inbox.topic, self.partition).await {
            Ok(route) => route,
            Err(error) => return self.not_opened(pool, error).await,
        };
        let connection = seat.connection();
        let (handle, opened) = match connection.open_partition(&self.inbox.topic, self.partition).await {
            Ok(opened) => opened,
            Err(error) => {
                pool.distrust(&known, self.partition);
                return self.not_opened(pool, AdminError::from(error)).await;
            }
        };
        if opened.topic_id != self.inbox.topic_id && !mutant("topic-id-unchecked") {
            reached("subscription to a topic that was made again");
            connection.close_partition(handle);
            pool.forget(&known);
            return Stop::Failed(self.recreated());
        }
        let stop = match self.check_for_truncation(connection, handle, &opened, pool.is_cluster()).await {
            Ok(()) => self.receive(connection, handle, backoff).await,
            Err(stop) => stop,
        };
        connection.close_partition(handle);
        let stop = match stop {
            Stop::Failed(ConsumeError::Refused { refusal, .. })
                if pool.is_cluster() && self.awaits_next_leader(&refusal) =>
            {
                Stop::Retry(Retry::AfterBackoff)
            }
            stop => stop,
        };
        if matches!(stop, Stop::Retry(Retry::AfterBackoff)) {
            // Another node may lead the partition.
            pool.distrust(&known, self.partition);
        }
        stop
    }

    /// Whether another node may soon serve what this leader cannot read.
    fn awaits_next_leader(&self, refusal: &Refusal) -> bool {
        let since = *self.state.lock().unreadable_since.get_or_insert_with(now);
        refusal.is_for_next_leader()
            && now() - since < NEXT_LEADER_WITHIN
            && !mutant("failed-read-ends-consumer")
    }

    /// Checks that the received records are still in the log, unless the topic's ack level guarantees it. In
    /// a cluster it does not, because an operator may have elected a leader that lacks records. Checking the
    /// last batch is enough, because only the end of a log can be lost.
    async fn check_for_truncation(
        &self,
        connection: &Connection,
        handle: u32,
        opened: &Opened,
        is_cluster: bool,
    ) -> Result<(), Stop> {
        let Some(last) = self.state.lock().last else { return Ok(()) };
        let is_guaranteed = opened.ack == Ack::Disk && !is_cluster;
        if is_guaranteed || last.base_offset < opened.start_offset {
            return Ok(());
        }
        let (partition, offset) = (self.partition, last.base_offset);
        let truncated = || Err(Stop::Failed(ConsumeError::Truncated { partition, offset }));
        if offset >= opened.high_watermark && !is_cluster {
            return truncated();
        }
        // A fetch returns at least one whole batch, however large it is.
        let fetch = Fetch { offset, max_bytes: 1, min_bytes: 0, max_wait_ms: 0 };
        let batches = match connection.ask(Kind::Fetch, handle, &fetch).await {
            Ok(Reply::Fetched { batches, .. }) => batches,
            Ok(other) => return Err(self.stopped_by(AdminError::from(unexpected_reply(&other)))),
            Err(RequestError::Refused(refusal)) if refusal.code == ErrorCode::OffsetOutOfRange => {
                // Retention may have removed the batch since the partition was opened.
                return match connection
                    .ask(Kind::ListOffsets, handle, &ListOffsets { at: Position::Begin })
                    .await
                {
                    Ok(Reply::Offsets(found)) if offset >= found.start_offset => truncated(),
                    Ok(_) => Ok(()),
                    Err(error) => Err(self.stopped_by(AdminError::from(error))),
                };
            }
            Err(error) => return Err(self.stopped_by(AdminError::from(error))),
        };
        match split_batches(&batches).next() {
            // A new leader does not know at once how far its log is committed.
            None if is_cluster => Err(Stop::Retry(Retry::AfterBackoff)),
            Some(Ok((found, _))) if (found.base_offset, found.crc) == (offset, last.crc) => Ok(()),
            Some(Err(error)) => Err(Stop::Failed(self.bad_batch(offset, &error))),
            _ => truncated(),
        }
    }

    /// Receives until the subscription ends.
    async fn receive(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        handle: u32,
        backoff: &mut Backoff,
    ) -> Stop {
        let Some(credit) = self.first_credit().await else { return Stop::Unwanted };
        self.state.lock().refused = None;
        let from = self.state.lock().next;
        // The connection may have ended while this task waited.
        let committed = self.inbox.reading.committed;
        let (id, answer) = match connection.subscribe(handle, from, committed, credit, self.clone()) {
            Ok(subscribed) => subscribed,
            Err(error) => return self.stopped_by(AdminError::from(error)),
        };
        match answer.recv_async().await.unwrap_or(Err(RequestError::Lost { sent: true })) {
            Ok(Reply::Subscribed(subscribed)) => self.set_next_offset(&subscribed),
            Ok(other) => return self.stopped_by(AdminError::from(unexpected_reply(&other))),
            Err(error) => {
                connection.unsubscribe(id);
                return self.stopped_by(AdminError::from(error));
            }
        }
        backoff.reset();
        loop {
            let changed = self.changed.notified();
            if let Some(stop) = self.grant_credit(connection, id) {
                connection.unsubscribe(id);
                return stop;
            }
            changed.await;
        }
    }

    /// Waits until the application has taken at least a quarter of the credit.
    async fn first_credit(&self) -> Option<u32> {
        loop {
            let changed = self.changed.notified();
            let room = self.inbox.credit_bytes.saturating_sub(self.inbox.queued_bytes(self.place)?);
            if room >= self.inbox.credit_bytes / 4 {
                return u32::try_from(room).ok();
            }
            changed.await;
        }
    }

    fn set_next_offset(&self, subscribed: &Subscribed) {
        let mut state = self.state.lock();
        // A delivery that was handled before this reply has already set the next offset.
        if !matches!(state.next, Position::Offset(_)) {
            state.next = Position::Offset(subscribed.next_offset);
        }
    }

    /// Grants credit for the batches that the application took. Returns why the subscription must end, if it
    /// must.
    fn grant_credit(&self, connection: &Connection, id: u32) -> Option<Stop> {
        // The lock is released first: what follows may take it.
        let (bad, refused) = {
            let mut state = self.state.lock();
            (state.bad.take(), state.refused.take())
        };
        if let Some(error) = bad {
            return Some(Stop::Failed(error));
        }
        if let Some(refusal) = refused {
            return Some(self.stopped_by(AdminError::Refused(refusal)));
        }
        let Some(queued) = self.inbox.queued_bytes(self.place) else { return Some(Stop::Unwanted) };
        if connection.has_ended() {
            reached("subscription begun again");
            if mutant("resumed-at-end") {
                self.state.lock().next = Position::End;
            }
            return Some(Stop::Retry(Retry::Now));
        }
        let left = connection.credit_left(id)?;
        let share = self.inbox.credit_bytes as i64;
        let room = share - left - queued as i64;
        if room >= share / 4
            && let Ok(room) = u32::try_from(room)
        {
            connection.grant(id, room);
        }
        None
    }

    fn bad_batch(&self, offset: i64, error: &BatchError) -> ConsumeError {
        ConsumeError::BadBatch {
            partition: self.partition,
            offset,
            last_offset: None,
            reason: error.to_string().into(),
        }
    }

    /// The next offset is not in the log.
    fn out_of_range(&self, refusal: Refusal) -> Stop {
        let partition = self.partition;
        let from = match self.reset {
            OffsetReset::Error => return Stop::Failed(ConsumeError::OffsetOutOfRange { partition, refusal }),
            OffsetReset::Earliest => Position::Begin,
            OffsetReset::Latest => Position::End,
        };
        let topic = &*self.inbox.topic;
        tracing::warn!(topic, partition, %refusal, policy = ?self.reset, "the offset was reset");
        let mut state = self.state.lock();
        (state.next, state.last) = (from, None);
        drop(state);
        self.inbox.begin_at(self.place, 0, None);
        Stop::Retry(Retry::AfterBackoff)
    }

    async fn not_opened(&self, pool: &Arc<Pool>, error: AdminError) -> Stop {
        self.stopped_by(pool.explain_missing(error, &self.inbox.topic, self.inbox.topic_id).await)
    }

    fn recreated(&self) -> ConsumeError {
        ConsumeError::TopicRecreated { topic: Arc::clone(&self.inbox.topic), partition: self.partition }
    }

    fn stopped_by(&self, error: AdminError) -> Stop {
        let partition = self.partition;
        let gone = || ConsumeError::Gone { topic: Arc::clone(&self.inbox.topic), partition };
        match error {
            AdminError::Refused(refusal) => match refusal.code {
                _ if refusal.retryable => Stop::Retry(Retry::AfterBackoff),
                // The topic was deleted, or the connection is new. Opening the partition again shows which.
                ErrorCode::UnknownHandle | ErrorCode::UnknownSubscription => Stop::Retry(Retry::AfterBackoff),
                // The partition may have been moved to other nodes. The metadata says whether it exists.
                ErrorCode::UnknownTopic | ErrorCode::UnknownPartition => Stop::Retry(Retry::AfterBackoff),
                ErrorCode::OffsetOutOfRange => self.out_of_range(refusal),
                _ => Stop::Failed(ConsumeError::Refused { partition, refusal }),
            },
            AdminError::UnknownTopic { .. } | AdminError::UnknownPartition { .. } => Stop::Failed(gone()),
            AdminError::TopicRecreated { .. } => Stop::Failed(self.recreated()),
            // The pool waits for the back-off before it connects.
            AdminError::Connect(_) | AdminError::OutcomeUnknown => Stop::Retry(Retry::Now),
            AdminError::BadAnswer { .. } => Stop::Retry(Retry::AfterBackoff),
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlog_protocol::batch::{BatchBuilder, patch};

    use super::*;
    use crate::inbox::Reading;

    fn batch(base_offset: i64, records: usize) -> Bytes {
        let mut builder = BatchBuilder::new(1 << 20);
        for _ in 0..records {
            builder.push(0, None, Some(b"x"), []).expect("it fits");
        }
        let mut bytes = Vec::from(builder.finish_plain());
        patch(&mut bytes, base_offset, 0);
        bytes.into()
    }

    #[test]
    fn a_batch_that_reaches_back_into_what_was_received_tells_of_a_lost_log() {
        let inbox = Inbox::new(Arc::from("orders"), 1, &[0], 1 << 20, Reading::default());
        let subscription = Subscription::new(inbox, 0, 0, Position::Offset(2), OffsetReset::Error);
        subscription.deliver(&batch(0, 4));
        assert_eq!(subscription.state.lock().bad, None, "the first may begin before the wanted offset");
        subscription.deliver(&batch(0, 4));
        assert_eq!(subscription.state.lock().bad, None, "what was received is passed over");
        subscription.deliver(&batch(3, 4));
        let truncated = Some(ConsumeError::Truncated { partition: 0, offset: 0 });
        assert_eq!(subscription.state.lock().bad, truncated);
        subscription.deliver(&batch(7, 1));
        assert!(matches!(subscription.state.lock().next, Position::Offset(4)), "nothing comes behind it");
    }
}
