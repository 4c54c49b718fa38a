//! Sends the batches of one producer to one partition: takes them in order, keeps some in flight, and gives
//! each one a result.
//!
//! `window` keeps the order of the batches. The sender adds the connection, the clock and the accumulator.
//!
//! Batches go only into the topic that the producer was built for. If that topic was deleted and another one
//! was created with its name, the waiting batches fail.
//!
//! A producer with acks is idempotent: its batches have numbers (`numbering`), so a batch without a reply is
//! sent again, and the broker appends it only once. A producer with `stop_on_failure` sends nothing after a
//! failure, so the log has a prefix of what the producer sent.
//!
//! A batch in flight fails at its delivery time-out, but stays in the window until its reply comes or its
//! connection ends. So the window still learns whether there is a gap, and a broker that does not answer gets
//! no more batches. Such a batch is never sent again.
//!
//! Invariant: `wake` sends at once, in the caller's thread. The caller may be the engine, with its handles
//! locked, or the connection. So sending must never call back into either of them: it only puts bytes into
//! the connection's session and completes batches. Tested by `records_are_acknowledged_with_their_places`. A
//! call into the engine would make it hang.

use std::sync::Arc;

use bytes::Bytes;
use ringlog_protocol::batch::restamp;
use ringlog_protocol::messages::{SCHEDULE_LOG, TopicMetadata};
use ringlog_protocol::{Ack, codec};

use super::backoff::{Backoff, Retry};
use super::connection::{BatchSender, Connection, RequestError};
use super::doorbell::Bell;
use super::lock::Lock;
use super::notify::Notify;
use super::numbering::Numbering;
use super::pool::{Pool, Seat};
use super::split::split;
use super::window::{Answer, Completed, Returned, Window};
use crate::error::{AdminError, DeliveryError, ErrorCode, Refusal};
use crate::producer::accumulator::{Accumulator, Batch, Take};
use crate::producer::identity::Identity;

use crate::platform::marks::{mutant, reached};
use crate::platform::{Instant, now};
use crate::session::Reply;

/// The offset of a batch that was sent without an ack.
const NO_OFFSET: i64 = -1;

pub(crate) struct PartitionSender {
    owner: Arc<Accumulator>,
    partition: u32,
    bell: Bell,
    changed: Notify,
    state: Lock<State>,
}

#[derive(Default)]
struct State {
    window: Window<EncodedBatch>,
    numbering: Numbering,
    /// The partition must be opened again, because its handle may be invalid.
    reopen: bool,
    /// Another node can lead the partition if the storage of this one fails.
    is_cluster: bool,
    not_before: Option<Instant>,
    backoff: Backoff,
    /// Since the last acknowledgement, the sender has already looked up a new leader once without a back-off.
    has_followed: bool,
    /// A batch failed and the producer has `stop_on_failure`: nothing more is sent.
    stopped: bool,
    /// The task has a timer that ends before the time-out of any new batch.
    has_timer: bool,
    /// The last error that was retried.
    retry_reason: Option<Arc<str>>,
    open: Option<(Arc<Connection>, u32)>,
}

/// A batch, and its bytes as they are sent.
struct EncodedBatch {
    batch: Box<Batch>,
    bytes: Bytes,
    size: Size,
}

#[derive(Clone, Copy, PartialEq)]
enum Size {
    NotRefused,
    /// The broker has refused the batch for its size, so it is split before it is sent again.
    TooLarge,
    /// The batch could not be split, so it fails if it is refused for its size again.
    Final,
}

/// Why the sender has no open partition.
enum Interruption {
    /// Open the partition again.
    Retry { when: Retry, reason: Arc<str> },
    /// The waiting batches can never be delivered.
    Fatal(DeliveryError),
}

impl Interruption {
    fn retry(when: Retry, reason: impl Into<Arc<str>>) -> Self {
        Self::Retry { when, reason: reason.into() }
    }
}

impl BatchSender for PartitionSender {
    /// Records the reply to a batch, or the loss of its connection. The caller wakes the sender only after it
    /// has recorded all replies that came together: a sender that knows only some of them could break the
    /// order of batches.
    fn answer(&self, flight: u64, answer: Result<Reply, RequestError>) {
        if matches!(&answer, Err(RequestError::Refused(refusal)) if refusal.code == ErrorCode::Quarantined) {
            self.set_refusing(true);
        }
        let is_numbered = self.is_numbered();
        self.update(|state, completed| state.answer(flight, answer, is_numbered, completed));
    }

    /// The socket has taken a batch that needs no ack, so the batch is complete.
    fn sent_without_ack(&self, flight: u64) {
        self.update(|state, completed| state.window.answer(flight, Answer::Accepted(NO_OFFSET), completed));
    }

    /// The broker returned an error for a batch that was sent without an ack; the handle may be invalid.
    fn invalidate_handle(&self) {
        self.state.lock().reopen = true;
        self.changed.notify_all();
    }

    fn wake(self: Arc<Self>) {
        PartitionSender::wake(&self);
    }
}

impl PartitionSender {
    pub fn new(owner: Arc<Accumulator>, partition: u32, bell: Bell) -> Arc<Self> {
        let numbering = Numbering::from(owner.settings.identity.first_stamp(partition));
        let state = Lock::new(State { numbering, ..State::default() });
        Arc::new(Self { owner, partition, bell, changed: Notify::new(), state })
    }

    /// There are new records, or a reply. If the partition is open, the sender sends at once instead of
    /// waking its task: with a thousand partitions the switch between tasks costs more than the sending.
    pub fn wake(self: &Arc<Self>) {
        if !self.try_serve() {
            self.changed.notify_all();
        }
    }

    /// Sends what it can. False: the sender's task must open the partition, or wait for a time.
    fn try_serve(self: &Arc<Self>) -> bool {
        let (open, has_timer) = {
            let state = self.state.lock();
            let open = state.open.clone().filter(|(connection, _)| !state.reopen && !connection.has_ended());
            (open, state.has_timer)
        };
        open.is_some_and(|(connection, handle)| self.pump(&connection, handle).is_none()) && has_timer
    }

    /// Fails all batches. Those that were sent have an unknown outcome.
    pub fn abandon(&self) {
        let left = {
            let mut state = self.state.lock();
            if let Some((connection, handle)) = state.open.take() {
                connection.close_partition(handle);
            }
            state.window.clear()
        };
        for (encoded, in_doubt) in left {
            encoded.batch.complete(Err(unless_in_doubt(in_doubt, DeliveryError::Closed)));
        }
    }

    /// Runs until the producer is removed, which drops this future.
    pub async fn run(self: Arc<Self>, pool: Arc<Pool>) {
        loop {
            self.wait_for_work().await;
            if self.is_stopped() {
                self.fail_waiting(&DeliveryError::NotSent);
                continue;
            }
            let patience = self.deadline().map_or(std::time::Duration::ZERO, |deadline| deadline - now());
            let opened = match pool.runtime.timeout(patience, self.open(&pool)).await {
                Ok(opened) => opened,
                Err(_) => Err(Interruption::retry(Retry::Now, self.retry_reason())),
            };
            let interruption = match opened {
                Ok((known, seat, handle)) => self.serve(&pool, &known, seat.connection(), handle).await,
                Err(interruption) => interruption,
            };
            match interruption {
                Interruption::Retry { when, reason } => {
                    self.state.lock().retry_reason = Some(reason);
                    self.expire(now());
                    if matches!(when, Retry::AfterBackoff) {
                        let pause = self.state.lock().backoff.next_pause();
                        let left = self.deadline().map_or(pause, |deadline| deadline - now());
                        pool.runtime.sleep(pause.min(left)).await;
                    }
                }
                Interruption::Fatal(error) => self.fail_waiting(&error),
            }
        }
    }

    async fn wait_for_work(&self) {
        loop {
            let changed = self.changed.notified();
            if self.deadline().is_some() {
                return;
            }
            changed.await;
        }
    }

    /// When the oldest waiting batch times out. None: no batch waits.
    fn deadline(&self) -> Option<Instant> {
        let again = self.state.lock().window.first_resend().map(|encoded| encoded.batch.opened_at);
        let oldest = again.or_else(|| self.owner.oldest(self.partition));
        oldest.map(|opened_at| opened_at + self.owner.settings.delivery_timeout)
    }

    async fn open(&self, pool: &Arc<Pool>) -> Result<(Arc<TopicMetadata>, Seat, u32), Interruption> {
        let (known, seat) = match pool.seat(&self.owner.topic, self.partition).await {
            Ok(found) => found,
            Err(error) => return Err(self.interruption(pool, error).await),
        };
        let connection = seat.connection();
        let log =
            if self.owner.settings.is_scheduled { self.partition | SCHEDULE_LOG } else { self.partition };
        match connection.open_partition(&self.owner.topic, log).await {
            Ok((handle, opened))
                if opened.topic_id != self.owner.topic_id && !mutant("topic-id-unchecked") =>
            {
                reached("records of a topic that was made again");
                connection.close_partition(handle);
                pool.forget(&known);
                let topic = Arc::clone(&self.owner.topic);
                Err(Interruption::Fatal(DeliveryError::TopicRecreated { topic }))
            }
            Ok((handle, opened)) => {
                if let Some(transaction) = self.owner.settings.identity.transaction()
                    && let Err(error) = connection.join(handle, transaction).await
                {
                    connection.close_partition(handle);
                    pool.distrust(&known, self.partition);
                    return Err(self.interruption(pool, AdminError::from(error)).await);
                }
                self.set_refusing(opened.quarantined);
                let mut state = self.state.lock();
                state.open = Some((Arc::clone(connection), handle));
                (state.reopen, state.is_cluster) = (false, pool.is_cluster());
                drop(state);
                Ok((known, seat, handle))
            }
            Err(error) => {
                pool.distrust(&known, self.partition);
                Err(self.interruption(pool, AdminError::from(error)).await)
            }
        }
    }

    async fn interruption(&self, pool: &Arc<Pool>, error: AdminError) -> Interruption {
        match pool.explain_missing(error, &self.owner.topic, self.owner.topic_id).await {
            // The leader may not know an added partition yet. The metadata says whether it exists.
            AdminError::Refused(refusal)
                if pool.is_cluster()
                    && (refusal.is_for_next_leader() || refusal.code == ErrorCode::UnknownPartition) =>
            {
                Interruption::retry(Retry::AfterBackoff, refusal.to_string())
            }
            error => Interruption::from(error),
        }
    }

    /// Records whether the partition refuses records. Records that may go to any partition then move to
    /// another one.
    fn set_refusing(&self, refusing: bool) {
        if self.owner.set_refusing(self.partition, refusing) {
            reached("records left a partition that refuses");
            self.bell.ring();
        }
    }

    /// Sends batches until the connection is lost or the partition must be opened again.
    async fn serve(
        self: &Arc<Self>,
        pool: &Pool,
        known: &Arc<TopicMetadata>,
        connection: &Arc<Connection>,
        handle: u32,
    ) -> Interruption {
        let mut was_woken = true;
        loop {
            let changed = self.changed.notified();
            if connection.has_ended() {
                // The connection has already returned the batches without a reply.
                let mut state = self.state.lock();
                state.open = None;
                state.window.collect_resends();
                // The back-off applied only to the lost connection.
                state.not_before = None;
                drop(state);
                // The broker may have stopped, and another node may lead the partition.
                pool.distrust(known, self.partition);
                return Interruption::retry(Retry::Now, "the connection to the broker was lost");
            }
            if self.must_reopen() {
                reached("partition opened again");
                self.state.lock().open = None;
                connection.close_partition(handle);
                // Another node may lead the partition.
                pool.distrust(known, self.partition);
                // A broker that has handed a partition over knows the next leader already.
                let has_followed = std::mem::replace(&mut self.state.lock().has_followed, true);
                let when = if has_followed { Retry::AfterBackoff } else { Retry::Now };
                return Interruption::retry(when, self.retry_reason());
            }
            // While records come, a timer stays set, so that `wake` need not wake this task for each batch.
            let for_later = was_woken.then(|| now() + self.owner.settings.delivery_timeout);
            // Before `pump`, so that a producer with `stop_on_failure` sends nothing after a time-out.
            self.expire_in_flight();
            let next_attempt = self.pump(connection, handle);
            let times = [next_attempt, self.expire_in_flight(), self.deadline(), for_later];
            let next = times.into_iter().flatten().min();
            self.state.lock().has_timer = next.is_some();
            was_woken = match next {
                Some(at) => pool.runtime.timeout(at - now(), changed).await.is_ok(),
                None => {
                    changed.await;
                    true
                }
            };
        }
    }

    /// Fails the batches in flight that have reached the delivery time-out. Returns when the next one does.
    fn expire_in_flight(&self) -> Option<Instant> {
        let settings = &self.owner.settings;
        let mut state = self.state.lock();
        let State { window, stopped, retry_reason, .. } = &mut *state;
        for (EncodedBatch { batch, .. }, in_doubt) in window.in_flight() {
            let deadline = batch.opened_at + settings.delivery_timeout;
            if deadline > now() {
                return Some(deadline);
            }
            *stopped |= settings.stop_on_failure;
            let timed_out = DeliveryError::TimedOut { reason: retry_reason.clone() };
            batch.complete_once(Err(unless_in_doubt(in_doubt, timed_out)));
        }
        None
    }

    /// Whether the handle is invalid and no request on it still waits for a reply.
    fn must_reopen(&self) -> bool {
        let mut state = self.state.lock();
        state.reopen && (state.window.collect_resends() || state.window.is_empty())
    }

    /// Sends all batches that may go now. Returns the time of the next attempt, if one is needed before the
    /// next change.
    fn pump(self: &Arc<Self>, connection: &Arc<Connection>, handle: u32) -> Option<Instant> {
        let now = now();
        {
            let mut state = self.state.lock();
            if state.window.collect_resends() {
                reached("batch sent again");
                // The next leader can get the batch at once; `serve` decides about a back-off then. A
                // back-off does not help a batch that is too large.
                if !state.reopen
                    && state.window.first_resend().is_none_or(|first| first.size != Size::TooLarge)
                {
                    let pause = state.backoff.next_pause();
                    state.not_before = Some(now + pause);
                }
            }
        }
        self.expire(now);
        self.state.lock().close_gap(matches!(self.owner.settings.identity, Identity::New));
        if self.is_stopped() {
            self.fail_waiting(&DeliveryError::NotSent);
            return None;
        }
        if self.state.lock().reopen {
            // First wait for the replies to the batches in flight.
            return None;
        }
        if let Some(at) = self.state.lock().not_before.filter(|at| *at > now) {
            return Some(at);
        }
        while self.state.lock().window.is_open(self.owner.settings.max_in_flight) {
            let again = self.state.lock().window.take_resend();
            let returned = match again {
                Some(Returned { batch, in_doubt })
                    if batch.size == Size::TooLarge && batch.batch.may_be_split() =>
                {
                    self.split(batch, in_doubt);
                    continue;
                }
                Some(returned) => returned,
                None => match self.owner.take(self.partition, now) {
                    Take::Batch(batch) => match self.encode(batch) {
                        Some(encoded) => Returned { batch: encoded, in_doubt: false },
                        None if self.is_stopped() => {
                            self.fail_waiting(&DeliveryError::NotSent);
                            return None;
                        }
                        None => continue,
                    },
                    Take::NotBefore(at) => return Some(at),
                    Take::Nothing => return None,
                },
            };
            self.send(connection, handle, returned);
        }
        None
    }

    fn send(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        handle: u32,
        mut returned: Returned<EncodedBatch>,
    ) {
        let flight = self.state.lock().window.next_flight();
        // From now on, a batch that is dropped has an unknown outcome.
        returned.batch.batch.sent = true;
        let at_offset = returned.batch.batch.at_offset.is_some();
        let bytes = returned.batch.bytes.clone();
        self.state.lock().window.sent(returned);
        connection.produce(handle, self.owner.settings.ack, at_offset, bytes, self.clone(), flight);
    }

    fn update(&self, answer: impl FnOnce(&mut State, &mut Completed<EncodedBatch>)) {
        let mut completed = Completed::new();
        answer(&mut self.state.lock(), &mut completed);
        for (encoded, result) in completed {
            self.complete(*encoded.batch, result);
        }
    }

    /// Completes a batch.
    fn complete(&self, batch: Batch, result: Result<i64, DeliveryError>) {
        if result.is_err() && self.owner.settings.stop_on_failure {
            self.state.lock().stopped = true;
        }
        // An offset in the schedule log means nothing to the application.
        batch
            .complete(result.map(|offset| if self.owner.settings.is_scheduled { NO_OFFSET } else { offset }));
    }

    fn is_stopped(&self) -> bool {
        self.owner.settings.stop_on_failure && self.state.lock().stopped
    }

    /// Encodes a batch. It fails if it cannot be compressed or is too large.
    fn encode(&self, mut batch: Box<Batch>) -> Option<EncodedBatch> {
        let codec = self.owner.settings.compression;
        if self.is_numbered() {
            batch.builder.set_producer(Some(self.state.lock().numbering.next()));
        }
        if self.owner.settings.identity.transaction().is_some() {
            batch.builder.set_transactional();
        }
        if let Some(offset) = batch.at_offset {
            batch.builder.set_base_offset(offset);
        }
        let limit = self.owner.max_batch_bytes();
        let error = match batch.builder.finish(codec, |section| codec::compress(codec, section)) {
            Ok(bytes) if bytes.len() <= limit => {
                self.state.lock().numbering.count(batch.records);
                return Some(EncodedBatch { batch, bytes, size: Size::NotRefused });
            }
            Ok(bytes) => DeliveryError::TooLarge { bytes: bytes.len(), limit },
            Err(error) => DeliveryError::Compression { reason: error.to_string().into() },
        };
        self.complete(*batch, Err(error));
        None
    }

    /// Replaces a batch by its parts. Later batches are as small, until the topic's limit is known.
    #[cold]
    fn split(&self, EncodedBatch { batch, bytes, .. }: EncodedBatch, in_doubt: bool) {
        reached(if in_doubt { "batch split in doubt" } else { "batch split" });
        let (parts, size) = match split(&bytes, |whole| self.owner.shrink_batches(whole)) {
            Some(parts) => (parts, Size::NotRefused),
            None => (vec![(batch.records, bytes)], Size::Final),
        };
        let (counts, parts): (Vec<_>, Vec<_>) = parts.into_iter().unzip();
        let encoded = |(batch, bytes)| EncodedBatch { batch: Box::new(batch), bytes, size };
        let parts = batch.split(&counts).into_iter().zip(parts).map(encoded).collect();
        self.state.lock().window.resend_first(parts, in_doubt);
    }

    /// Fails the batches that have waited longer than the delivery time-out.
    fn expire(&self, now: Instant) {
        let timeout = self.owner.settings.delivery_timeout;
        let late = |opened_at: Instant| opened_at + timeout <= now;
        let timed_out = || {
            let reason = self.state.lock().retry_reason.clone();
            DeliveryError::TimedOut { reason }
        };
        loop {
            let expired = {
                let mut state = self.state.lock();
                match state.window.first_resend() {
                    Some(first) if late(first.batch.opened_at) => state.window.give_up_first(),
                    _ => break,
                }
            };
            for Returned { batch, in_doubt } in expired {
                self.complete(*batch.batch, Err(unless_in_doubt(in_doubt, timed_out())));
            }
        }
        // A batch that has timed out does not wait for its linger time.
        let all_linger_is_over = now + self.owner.settings.linger;
        while self.owner.oldest(self.partition).is_some_and(late) {
            let Take::Batch(batch) = self.owner.take(self.partition, all_linger_is_over) else { return };
            self.complete(*batch, Err(timed_out()));
        }
    }

    /// Fails all batches that were not sent.
    fn fail_waiting(&self, error: &DeliveryError) {
        loop {
            let again = self.state.lock().window.give_up_first();
            if again.is_empty() {
                break;
            }
            for Returned { batch, in_doubt } in again {
                self.complete(*batch.batch, Err(unless_in_doubt(in_doubt, error.clone())));
            }
        }
        let all_linger_is_over = now() + self.owner.settings.linger;
        while let Take::Batch(batch) = self.owner.take(self.partition, all_linger_is_over) {
            self.complete(*batch, Err(error.clone()));
        }
    }

    /// Whether batches have sequence numbers. Without acks they have none: the client would not learn that a
    /// batch is missing, and the broker would refuse all batches after it.
    fn is_numbered(&self) -> bool {
        self.owner.settings.ack != Ack::None
    }

    fn retry_reason(&self) -> Arc<str> {
        self.state.lock().retry_reason.clone().unwrap_or_else(|| "no connection to the broker".into())
    }
}

impl State {
    fn answer(
        &mut self,
        flight: u64,
        answer: Result<Reply, RequestError>,
        is_numbered: bool,
        completed: &mut Completed<EncodedBatch>,
    ) {
        let answer = match answer {
            Ok(Reply::Produced(produced)) => {
                (self.not_before, self.has_followed) = (None, false);
                self.backoff.reset();
                Answer::Accepted(produced.base_offset)
            }
            Err(RequestError::Refused(refusal)) => {
                // Other nodes take over the partitions of one with a full disk.
                self.reopen |= refusal.invalidates_handle() || refusal.code == ErrorCode::DiskFull;
                self.retry_reason = Some(Arc::from(refusal.to_string()));
                match refusal.code {
                    ErrorCode::OutOfOrderSequence => Answer::GapBefore,
                    ErrorCode::UnknownProducer => Answer::Forgotten,
                    // The whole batch is in the log, and this reply has not waited until it is durable.
                    ErrorCode::DuplicateSequence
                        if self.window.sent_as(flight).is_some_and(|sent| sent.batch.is_part()) =>
                    {
                        Answer::Refused(refusal)
                    }
                    ErrorCode::DuplicateSequence => Answer::Accepted(NO_OFFSET),
                    // The next leader may have the batch. It recognises a duplicate by its sequence number.
                    ErrorCode::LeadershipLost if is_numbered => Answer::Lost,
                    ErrorCode::StorageFailed if is_numbered && self.is_cluster => Answer::Lost,
                    ErrorCode::BatchTooLarge if is_numbered => {
                        match self
                            .window
                            .sent_as(flight)
                            .filter(|sent| sent.size != Size::Final && sent.batch.may_be_split())
                        {
                            Some(sent) => {
                                sent.size = Size::TooLarge;
                                Answer::RefusedForNow
                            }
                            None => Answer::Refused(refusal),
                        }
                    }
                    _ if may_resend(&refusal) => {
                        reached("batch refused for now");
                        Answer::RefusedForNow
                    }
                    _ => Answer::Refused(refusal),
                }
            }
            Err(RequestError::Lost { sent: false }) => Answer::NotSent,
            Err(RequestError::Lost { sent: true }) if is_numbered || mutant("resend-unknown-outcome") => {
                Answer::Lost
            }
            Ok(_) | Err(RequestError::Lost { .. } | RequestError::Invalid(_)) => Answer::Unknown,
        };
        self.window.answer(flight, answer, completed);
    }

    /// After a gap, gives the waiting batches new sequence numbers, if that is possible now. A named or
    /// transactional producer must keep its numbers, so it stops instead.
    fn close_gap(&mut self, is_new: bool) {
        let Some(waiting) = self.window.take_gap() else { return };
        if !is_new {
            drop(waiting);
            self.stopped = true;
            return;
        }
        reached("batches numbered again after a gap");
        self.numbering.begin_epoch();
        for EncodedBatch { batch, bytes, .. } in waiting {
            *bytes = restamp(bytes, self.numbering.next());
            self.numbering.count(batch.records);
        }
    }
}

/// The error of a batch that failed: its outcome is unknown if the batch may be in the log.
fn unless_in_doubt(in_doubt: bool, error: DeliveryError) -> DeliveryError {
    if in_doubt { DeliveryError::OutcomeUnknown } else { error }
}

/// The broker has not appended the batch this time, and may do so later. If the topic is unknown, the
/// partition may have been moved to other nodes: opening it again shows that.
fn may_resend(refusal: &Refusal) -> bool {
    refusal.retryable || matches!(refusal.code, ErrorCode::UnknownHandle | ErrorCode::UnknownTopic)
}

impl From<AdminError> for Interruption {
    fn from(error: AdminError) -> Self {
        match error {
            // The partition may have been moved, or is new. The metadata says whether it exists.
            AdminError::Refused(refusal) if refusal.retryable || refusal.code == ErrorCode::UnknownTopic => {
                Self::retry(Retry::AfterBackoff, refusal.to_string())
            }
            AdminError::Refused(refusal) => Self::Fatal(DeliveryError::Refused(refusal)),
            AdminError::TopicRecreated { topic } => Self::Fatal(DeliveryError::TopicRecreated { topic }),
            AdminError::UnknownTopic { .. } | AdminError::UnknownPartition { .. } => {
                let code = match error {
                    AdminError::UnknownTopic { .. } => ErrorCode::UnknownTopic,
                    _ => ErrorCode::UnknownPartition,
                };
                let message = error.to_string().into();
                Self::Fatal(DeliveryError::Refused(Refusal { code, retryable: false, message }))
            }
            other => Self::retry(Retry::AfterBackoff, other.to_string()),
        }
    }
}
