//! A consumer's subscription to one partition. It subscribes again after a lost connection, and grants credit
//! as the application takes batches.
//!
//! Invariants:
//! - `next` is the offset after the last record in the inbox. So a new subscription continues without a gap
//!   and without a repeated record.
//! - Records come only from the topic that the consumer was built for, and never from a new topic with the
//!   same name.
//! - Credit left plus bytes in the inbox is at most the partition's share plus one push. If the inbox has no
//!   room for a push, it is dropped and asked for again.
//!
//! If a topic acknowledges in memory, a crash of its broker can lose records that this consumer has received,
//! and other records can then get their offsets. An unclean election in a cluster can do the same. So before
//! a new subscription `check_for_truncation` checks that the last received batch is still in the log.

use std::sync::Arc;

use bytes::Bytes;
use ringlog_protocol::batch::{BatchError, BatchHeader, split_batches};
use ringlog_protocol::messages::{Fetch, ListOffsets, Position, Subscribed};
use ringlog_protocol::{Ack, Kind};

use super::backoff::{Backoff, Retry};
use super::connection::{BatchReceiver, Connection, RequestError, unexpected_reply};
use super::lock::Lock;
use super::near::Reading;
use super::notify::Notify;
use super::pool::Pool;
use crate::consumer::event::TopicPartition;
use crate::consumer::inbox::{Inbox, Pushed, QueueId, Received, Round, Start};
use crate::consumer::plan::OffsetReset;
use crate::error::{AdminError, ConnectError, ConsumeError, ErrorCode, Refusal};
use crate::limits::{LASTING_ERROR_PAUSE, NEAREST_ASKED_EVERY, NEXT_LEADER_WITHIN, TURN_BYTES, TURN_WITHIN};
use crate::platform::marks::{mutant, reached};
use crate::platform::{Instant, now};
use crate::session::Reply;

/// A partition, and the consumer that reads it.
#[derive(Clone)]
pub(super) struct Source {
    pub inbox: Arc<Inbox>,
    pub name: TopicPartition,
    pub topic_id: u64,
    pub reset: OffsetReset,
}

/// One round of a queue.
struct Subscription {
    inbox: Arc<Inbox>,
    topic: Arc<str>,
    topic_id: u64,
    partition: u32,
    reset: OffsetReset,
    round: Round,
    changed: Arc<Notify>,
    state: Lock<State>,
}

struct State {
    next: Position,
    /// Pushes that arrived before the reply with the start offset was read. They must wait, because that
    /// offset can be inside their first batch.
    early: Vec<(Bytes, i64)>,
    /// The last batch received.
    last: Option<BatchHeader>,
    /// The broker ended the subscription.
    refused: Option<Refusal>,
    /// The received data cannot be read.
    bad: Option<ConsumeError>,
    /// Since when leaders have been unable to read the next batch.
    unreadable_since: Option<Instant>,
    /// The inbox had no room for a push. Later ones are dropped too, until the next subscription.
    has_no_room: bool,
    /// When a follower last failed to serve this subscription.
    follower_failed_at: Option<Instant>,
}

/// Why a subscription ended.
enum Stop {
    /// The connection or the leader is lost: subscribe again.
    Retry(Retry),
    /// The round has ended.
    Unwanted,
    /// Other partitions need the memory: subscribe again in turn.
    NoRoom,
    Failed(ConsumeError),
}

impl BatchReceiver for Subscription {
    /// Takes the batches of one push.
    fn deliver(&self, payload: &Bytes, high_watermark: i64) {
        let mut state = self.state.lock();
        if state.bad.is_some() || state.has_no_room {
            // Batches after an unreadable or a dropped one are not delivered.
            return;
        }
        let Position::Offset(expected) = state.next else {
            return state.early.push((payload.clone(), high_watermark));
        };
        let mut batches = Vec::new();
        let (mut next, mut newest) = (expected, state.last);
        for batch in split_batches(payload) {
            match batch {
                Ok((header, bytes)) => {
                    let last = header.base_offset + i64::from(header.last_offset_delta);
                    let read_before = newest.as_ref().filter(|_| header.base_offset < next && last >= next);
                    if let Some(before) = read_before.filter(|_| header.record_count > 0) {
                        // Compaction joins only batches that it has emptied, so this one replaced others
                        // after a crash.
                        let (partition, offset) = (self.partition, before.base_offset);
                        state.bad = Some(ConsumeError::Truncated { partition, offset });
                        break;
                    }
                    if last >= next {
                        batches.push(Received { header, bytes: payload.slice_ref(bytes) });
                        newest = Some(header);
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
            let pushed = self.inbox.with(|queues| {
                let pushed = queues.push(self.round, batches, expected);
                if pushed == Pushed::Taken && next >= high_watermark {
                    queues.reached_end(self.round, next);
                }
                pushed
            });
            match pushed {
                Pushed::Taken => {
                    (state.next, state.last, state.unreadable_since) = (Position::Offset(next), newest, None)
                }
                Pushed::NoRoom => (state.has_no_room, state.bad) = (true, None),
            }
        }
        if state.bad.is_some() || state.has_no_room {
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

impl Source {
    /// Adds the partition to the inbox, and receives for it until the inbox does not have it any more.
    /// Without `from`, it waits for the offset of its group.
    pub fn read(self, pool: &Arc<Pool>, from: Option<Position>) -> QueueId {
        let (id, changed) = self.inbox.with(|queues| queues.add(self.name.clone(), self.topic_id, from));
        pool.runtime.spawn(self.run_rounds(Arc::clone(pool), id, changed));
        id
    }

    async fn run_rounds(self, pool: Arc<Pool>, id: QueueId, changed: Arc<Notify>) {
        let mut last = None;
        loop {
            let later = changed.notified();
            match self.inbox.with(|queues| queues.start(id, last)) {
                Start::At { round, position, is_retry } => {
                    last = Some(round);
                    if is_retry {
                        let _ = pool.runtime.timeout(LASTING_ERROR_PAUSE, later).await;
                    }
                    // Boxed, so that the task of a waiting queue stays small.
                    Box::pin(Subscription::new(&self, round, position, &changed).run(&pool)).await;
                }
                Start::Later => later.await,
                Start::Never => return,
            }
        }
    }
}

impl Subscription {
    fn new(source: &Source, round: Round, from: Position, changed: &Arc<Notify>) -> Arc<Self> {
        let Source { inbox, name: TopicPartition { topic, partition }, topic_id, reset } = source.clone();
        let (early, last, refused, bad, unreadable_since, has_no_room, follower_failed_at) =
            Default::default();
        let state = Lock::new(State {
            next: from,
            early,
            last,
            refused,
            bad,
            unreadable_since,
            has_no_room,
            follower_failed_at,
        });
        Arc::new(Self {
            inbox,
            topic,
            topic_id,
            partition,
            reset,
            round,
            changed: Arc::clone(changed),
            state,
        })
    }

    /// Runs until the round ends or the partition fails.
    async fn run(self: Arc<Self>, pool: &Arc<Pool>) {
        let mut backoff = Backoff::default();
        loop {
            match self.serve(pool, &mut backoff).await {
                Stop::Retry(Retry::Now) | Stop::NoRoom => {}
                Stop::Retry(Retry::AfterBackoff) => pool.runtime.sleep(backoff.next_pause()).await,
                Stop::Unwanted => return,
                Stop::Failed(error) => return self.inbox.with(|queues| queues.fail(self.round, error)),
            }
        }
    }

    /// Bytes that the application has not taken, and the partition's share. `None` if the round has ended.
    fn queued_and_share(&self) -> Option<(usize, usize)> {
        self.inbox.with(|queues| Some((queues.queued_bytes(self.round)?, queues.share())))
    }

    async fn serve(self: &Arc<Self>, pool: &Arc<Pool>, backoff: &mut Backoff) -> Stop {
        if self.queued_and_share().is_none() {
            return Stop::Unwanted;
        }
        let (known, seat) = match pool.seat(&self.topic, self.partition).await {
            Ok(route) => route,
            Err(error) => return self.not_opened(pool, error).await,
        };
        let leader = match Reading::open(seat, &pool.config.rack, &self.topic, self.partition).await {
            Ok(leader) => leader,
            Err(error) => {
                pool.distrust(&known, self.partition);
                return self.not_opened(pool, AdminError::from(error)).await;
            }
        };
        if leader.opened.topic_id != self.topic_id && !mutant("topic-id-unchecked") {
            reached("subscription to a topic that was made again");
            pool.forget(&known);
            return Stop::Failed(self.recreated());
        }
        let stop = match self.check_for_truncation(&leader, pool.is_cluster()).await {
            Ok(()) => self.receive_nearby(pool, leader, backoff).await,
            Err(stop) => stop,
        };
        self.inbox.with(|queues| queues.end_turn(self.round));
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
        refusal.is_for_next_leader() && now() - since < NEXT_LEADER_WITHIN
    }

    /// Checks that the received records are still in the log, unless the topic's ack level guarantees it. In
    /// a cluster there is no such guarantee, because an operator may have elected a leader that lacks
    /// records. Checking the last batch is enough, because only the end of a log can be lost.
    async fn check_for_truncation(&self, leader: &Reading, is_cluster: bool) -> Result<(), Stop> {
        let (connection, &Reading { handle, opened, .. }) = (leader.connection(), leader);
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
            Some(Ok((found, _))) if is_same_or_compacted(&found, &last) => Ok(()),
            Some(Err(error)) => Err(Stop::Failed(self.bad_batch(offset, &error))),
            _ => truncated(),
        }
    }

    /// Receives at the leader, or at the follower that it has named. Only the leader finds the offset of a
    /// position, and only its errors count.
    async fn receive_nearby(
        self: &Arc<Self>,
        pool: &Arc<Pool>,
        leader: Reading,
        backoff: &mut Backoff,
    ) -> Stop {
        let State { next, follower_failed_at, .. } = *self.state.lock();
        if leader.nearer.is_none() || follower_failed_at.is_some_and(|at| now() - at < NEAREST_ASKED_EVERY) {
            return self.receive_at(pool, &leader, false, backoff).await;
        }
        if !matches!(next, Position::Offset(_)) {
            return self.receive(pool, &leader, true, backoff).await;
        }
        let follower = pool.open_at_follower(&leader, &self.topic, self.partition).await;
        drop(leader);
        if let Some(follower) = follower
            && matches!(self.receive_at(pool, &follower, true, backoff).await, Stop::Unwanted)
        {
            return Stop::Unwanted;
        }
        reached("consumer goes back to the leader");
        self.state.lock().follower_failed_at = Some(now());
        Stop::Retry(Retry::AfterBackoff)
    }

    /// Receives at one replica, for as long as that is the right one.
    async fn receive_at(
        self: &Arc<Self>,
        pool: &Arc<Pool>,
        at: &Reading,
        is_follower: bool,
        backoff: &mut Backoff,
    ) -> Stop {
        let _watches = (!pool.config.rack.is_empty() && pool.is_cluster()).then(|| {
            let (this, watcher, used) = (Arc::clone(self), Arc::clone(pool), Arc::clone(at.connection()));
            pool.runtime.spawn_cancellable(async move {
                loop {
                    watcher.until_misplaced(&used, is_follower, (&this.topic, this.partition)).await;
                    let message = "another replica is to serve this consumer".into();
                    this.refuse(Refusal { code: ErrorCode::NotLeader, retryable: true, message });
                }
            })
        });
        loop {
            match self.receive(pool, at, false, backoff).await {
                Stop::NoRoom => {}
                stop => return stop,
            }
        }
    }

    /// Receives until the subscription ends. With `only_locates`, it ends as soon as the next offset is
    /// known.
    async fn receive(
        self: &Arc<Self>,
        pool: &Pool,
        at: &Reading,
        only_locates: bool,
        backoff: &mut Backoff,
    ) -> Stop {
        let (connection, handle) = (at.connection(), at.handle);
        let Some(credit) = self.first_credit().await else { return Stop::Unwanted };
        let (from, has_turn) = {
            let mut state = self.state.lock();
            state.refused = None;
            state.early.clear();
            (state.next, std::mem::take(&mut state.has_no_room))
        };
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
        if only_locates {
            connection.unsubscribe(id);
            return Stop::Retry(Retry::Now);
        }
        // A turn ends at the first push, or at this timer, because an open transaction can block all pushes.
        let (inbox, round, pause) = (Arc::clone(&self.inbox), self.round, pool.runtime.sleep(TURN_WITHIN));
        let _ends_turn = has_turn.then(|| {
            pool.runtime.spawn_cancellable(async move {
                pause.await;
                inbox.with(|queues| queues.end_turn(round));
            })
        });
        loop {
            let changed = self.changed.notified();
            if let Some(stop) = self.grant_credit(connection, id) {
                connection.unsubscribe(id);
                return stop;
            }
            changed.await;
        }
    }

    /// Waits until the application has taken at least a quarter of the credit, and for its turn if the inbox
    /// had no room.
    async fn first_credit(&self) -> Option<u32> {
        loop {
            let changed = self.changed.notified();
            let (queued, share) = self.queued_and_share()?;
            let room = share.saturating_sub(queued);
            if room >= share / 4 {
                match self.state.lock().has_no_room {
                    false => return u32::try_from(room).ok(),
                    true if self.inbox.with(|queues| queues.has_turn(self.round)) => {
                        return Some(TURN_BYTES as u32);
                    }
                    true => {}
                }
            }
            changed.await;
        }
    }

    fn set_next_offset(&self, subscribed: &Subscribed) {
        let mut state = self.state.lock();
        // A delivery that was handled before this reply has already set the next offset.
        let next = match state.next {
            Position::Offset(next) => next,
            _ => subscribed.next_offset,
        };
        state.next = Position::Offset(next);
        self.inbox.with(|queues| {
            queues.located(self.round, next);
            if next == subscribed.next_offset && next >= subscribed.high_watermark {
                queues.reached_end(self.round, next);
            }
        });
        let early = std::mem::take(&mut state.early);
        drop(state);
        early.iter().for_each(|(payload, high_watermark)| self.deliver(payload, *high_watermark));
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
        let Some((queued, share)) = self.queued_and_share() else { return Some(Stop::Unwanted) };
        if connection.has_ended() {
            reached("subscription begun again");
            return Some(Stop::Retry(Retry::Now));
        }
        let left = connection.credit_left(id)?;
        let mut state = self.state.lock();
        // A partition with a backlog would keep the memory for itself.
        state.has_no_room |= left <= 0 && self.inbox.with(|queues| queues.is_crowded());
        if state.has_no_room {
            return Some(Stop::NoRoom);
        }
        drop(state);
        let share = share as i64;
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
        let topic = &*self.topic;
        tracing::warn!(topic, partition, %refusal, policy = ?self.reset, "the offset was reset");
        self.inbox.with(|queues| queues.reset(self.round, from));
        let mut state = self.state.lock();
        (state.next, state.last) = (from, None);
        Stop::Retry(Retry::AfterBackoff)
    }

    async fn not_opened(&self, pool: &Arc<Pool>, error: AdminError) -> Stop {
        self.stopped_by(pool.explain_missing(error, &self.topic, self.topic_id).await)
    }

    fn recreated(&self) -> ConsumeError {
        ConsumeError::TopicRecreated { topic: Arc::clone(&self.topic), partition: self.partition }
    }

    fn stopped_by(&self, error: AdminError) -> Stop {
        let partition = self.partition;
        let gone = || ConsumeError::Gone { topic: Arc::clone(&self.topic), partition };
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
            AdminError::UnknownTopic { .. } => Stop::Failed(gone()),
            // A topic never loses a partition, so the metadata is older than the partition.
            AdminError::UnknownPartition { .. } => Stop::Retry(Retry::AfterBackoff),
            AdminError::TopicRecreated { .. } => Stop::Failed(self.recreated()),
            AdminError::Connect(error) if error.is_about_identity() => {
                let refusal = Refusal {
                    code: ErrorCode::AUTHENTICATION_FAILED,
                    retryable: false,
                    message: error.to_string().into(),
                };
                let refusal =
                    if let ConnectError::Refused { refusal, .. } = error { refusal } else { refusal };
                self.inbox.with(|queues| queues.report(ConsumeError::Refused { partition, refusal }));
                Stop::Retry(Retry::AfterBackoff)
            }
            // The pool waits for the back-off before it connects.
            AdminError::Connect(_) | AdminError::OutcomeUnknown => Stop::Retry(Retry::Now),
            AdminError::BadAnswer { .. } => Stop::Retry(Retry::AfterBackoff),
        }
    }
}

/// Whether a batch that the log has in the place of a received one can be that batch.
fn is_same_or_compacted(found: &BatchHeader, received: &BatchHeader) -> bool {
    let offsets = |header: &BatchHeader| (header.base_offset, header.last_offset_delta);
    let is_compacted = found.record_count <= found.last_offset_delta;
    // Another replica may have compacted less than the one from which an emptied batch came.
    found.record_count == 0
        || received.record_count == 0
        || offsets(found) == offsets(received)
            && (found.crc == received.crc || is_compacted || received.record_count < found.record_count)
}

#[cfg(test)]
mod tests {
    use ringlog_protocol::batch::{BatchBuilder, compact, patch};

    use super::*;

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
        let (inbox, name) = (Inbox::new(Default::default()), TopicPartition::new("orders", 0));
        let source = Source { inbox, name, topic_id: 1, reset: OffsetReset::Error };
        let subscription = Subscription::new(&source, Round::default(), Position::Offset(2), &Arc::default());
        subscription.deliver(&batch(0, 4), 9);
        assert_eq!(subscription.state.lock().bad, None, "the first may begin before the wanted offset");
        subscription.deliver(&batch(0, 4), 9);
        assert_eq!(subscription.state.lock().bad, None, "what was received is passed over");
        subscription.deliver(&compact::empty(1, 5, 0), 9);
        assert_eq!(
            subscription.state.lock().bad,
            None,
            "compaction has joined a received batch with the next"
        );
        subscription.deliver(&batch(3, 4), 9);
        let truncated = Some(ConsumeError::Truncated { partition: 0, offset: 1 });
        assert_eq!(subscription.state.lock().bad, truncated);
        subscription.deliver(&batch(7, 1), 9);
        assert!(matches!(subscription.state.lock().next, Position::Offset(5)), "nothing comes after it");
    }

    #[test]
    fn a_compacted_batch_is_no_sign_of_a_lost_log() {
        let whole = BatchHeader::parse(&batch(4, 3)).unwrap();
        let compacted = BatchHeader { record_count: 1, crc: 1, ..whole };
        let emptied = BatchHeader::parse(&compact::empty(0, 9, 0)).unwrap();
        for other in [whole, compacted, emptied] {
            assert!(is_same_or_compacted(&other, &whole) && is_same_or_compacted(&whole, &other));
        }
        for other in [BatchHeader { crc: 1, ..whole }, BatchHeader { base_offset: 3, ..compacted }] {
            assert!(!is_same_or_compacted(&other, &whole));
        }
    }
}
