//! The state of one client on one shard: open partitions, subscriptions, and requests in progress.
//!
//! A session belongs to the shard that owns its partitions. Its replies go to the client's socket if that is
//! on the same core, and otherwise into a mailbox (`broker/native/src/forwarded.rs`). Sessions and handlers
//! do not know which.
//!
//! Large methods that only `broker/native/` calls have `#[inline]`, so a quick build does not optimize them.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::limits::{MAX_HANDLES, MAX_PARKED_REQUESTS, MAX_PENDING_ACKS, MAX_SUBSCRIPTIONS};
use ringlog_broker_base::net::outbox::Outbox;
use ringlog_broker_base::net::reply_budget::ReplyPermit;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_engine::coordinators::groups::pending_commits::CommitSink;
use ringlog_broker_engine::ops::error::{ErrorKind, HasKind};
use ringlog_broker_engine::ops::last_resort::LastResort;
use ringlog_broker_engine::ops::partitions::{LedPartition, OpenPartition};
use ringlog_broker_engine::shard::acks::{AckError, AckSink};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{GroupReply, Jobs, Produced};
use ringlog_protocol::{
    Body, ErrorCode, FixedBody, Kind, PAUSES_VERSION, encode_error, encode_into, encode_jobs, try_encode,
};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Notify, Task};
use ringlog_security::access::Rate;
use ringlog_storage::PartitionId;

use crate::errors::code_of;
use crate::renewal::Renewal;
use crate::timing::Timing;
use crate::working::Working;

const SLOT_BITS: u32 = 24;

/// The shard that a handle belongs to.
pub fn shard_of(handle: u32) -> u32 {
    handle >> SLOT_BITS
}

/// A running subscription.
pub struct Subscription {
    pub flow: Flow,
    /// The task that pushes. Dropping it ends the subscription.
    pub task: Task<()>,
}

/// What limits the pushes of a subscription.
pub enum Flow {
    /// Bytes that may still be pushed. One push may make the credit negative.
    Bytes(Rc<Credit>),
    /// The subscription is a worker of a queue, and asks for each push.
    Jobs(Rc<Working>),
}

/// The credit of a subscription, in bytes.
#[derive(Default)]
pub struct Credit {
    bytes: Cell<i64>,
    granted: Notify,
}

impl Credit {
    /// Adds credit, up to 2^31 - 1 bytes.
    pub fn grant(&self, bytes: u32) {
        self.bytes.set((self.bytes.get() + i64::from(bytes)).min(i64::from(i32::MAX)));
        self.granted.notify_all();
    }

    /// Subtracts the bytes of a push.
    pub fn spend(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() - bytes as i64);
    }

    /// Waits until the credit is above zero, and returns it.
    pub async fn available(&self) -> usize {
        loop {
            let granted = self.granted.notified();
            if let Ok(bytes @ 1..) = usize::try_from(self.bytes.get()) {
                return bytes;
            }
            granted.await;
        }
    }
}

/// One client's state on one shard.
pub struct Session {
    shard: u32,
    version: u16,
    /// The client, and its quotas.
    pub throttle: Throttle,
    /// The renewal of the authentication. Used only on the core that has the socket.
    pub renewal: Renewal,
    /// The times of the requests, for metrics.
    pub timing: Timing,
    outbox: Rc<Outbox>,
    handles: RefCell<Vec<Option<OpenPartition>>>,
    free_slots: RefCell<Vec<u32>>,
    /// The id and the epoch of the producer whose transaction has joined a partition, by its slot.
    joined: RefCell<BTreeMap<usize, (i64, i16)>>,
    /// The ends that were reported to the client, for logs that end with transaction markers: the offset
    /// after the last record, and the end of the log.
    told_ends: RefCell<BTreeMap<PartitionId, (i64, i64)>>,
    subscriptions: RefCell<BTreeMap<u32, Subscription>>,
    parked: RefCell<BTreeMap<u64, Task<()>>>,
    next_parked: Cell<u64>,
    acks_due: Cell<usize>,
    /// The client has closed its sending side, and the last acknowledgements are awaited.
    sends_no_more: Cell<bool>,
    /// Notified when a request in progress has ended.
    progress: Notify,
    broken: Cell<bool>,
    last_resort: LastResort,
}

impl Session {
    /// A new session on this shard, for a client that speaks this version of the protocol.
    pub fn new(shard: &Shard, version: u16, caller: Arc<Caller>) -> Rc<Session> {
        Rc::new(Session {
            shard: shard.index(),
            version,
            throttle: Throttle::new(shard.security(), caller),
            timing: Timing::new(shard.meters()),
            renewal: Renewal::default(),
            outbox: Rc::default(),
            handles: RefCell::default(),
            free_slots: RefCell::default(),
            joined: RefCell::default(),
            told_ends: RefCell::default(),
            subscriptions: RefCell::default(),
            parked: RefCell::default(),
            next_parked: Cell::new(0),
            acks_due: Cell::new(0),
            sends_no_more: Cell::new(false),
            progress: Notify::new(),
            broken: Cell::new(false),
            last_resort: LastResort::default(),
        })
    }

    /// The version of the protocol that the client speaks.
    pub fn version(&self) -> u16 {
        self.version
    }

    /// The client's identity.
    pub fn caller(&self) -> &Arc<Caller> {
        &self.throttle.caller
    }

    /// Sends the client the length of its quota pause, and then waits for the first part of that pause. The
    /// frame is also a probe. If the client has gone and its kernel still has requests to send, the end of
    /// the stream cannot arrive, but that kernel answers any byte with a reset.
    pub async fn wait_for_quota(&self, rate: Rate) {
        let pause_ms = self.throttle.stated_ms(rate).unsigned_abs();
        if self.version >= PAUSES_VERSION && pause_ms > 0 {
            self.outbox.push_small(|to| encode_into(to, Kind::PingReply, 0, pause_ms, 0, &(), 0));
        }
        self.throttle.wait(rate).await;
    }

    /// The queue of the session's replies.
    pub fn outbox(&self) -> &Rc<Outbox> {
        &self.outbox
    }

    /// Tracks whether the client has looked for a newer leader for long enough to read here.
    pub fn last_resort(&self) -> &LastResort {
        &self.last_resort
    }

    /// Notes that the client gets `records_end` as the end of a partition whose log ends at `log_end`.
    #[inline]
    pub fn told_end(&self, partition: PartitionId, records_end: i64, log_end: i64) {
        let mut told = self.told_ends.borrow_mut();
        told.remove(&partition);
        if records_end < log_end && told.len() < MAX_HANDLES {
            told.insert(partition, (records_end, log_end));
        }
    }

    /// Whether this offset was reported to the client as the end of the log, and the log has not grown since.
    pub fn is_at_end(&self, partition: &LedPartition, offset: i64) -> bool {
        self.told_ends.borrow().get(&partition.id()) == Some(&(offset, partition.log_end()))
    }

    /// Opens a partition and returns its handle. `None` if the session has too many open partitions.
    #[inline]
    pub fn open(&self, partition: OpenPartition) -> Option<u32> {
        let mut handles = self.handles.borrow_mut();
        let slot = match self.free_slots.borrow_mut().pop() {
            Some(slot) => {
                let previous = handles[slot as usize].replace(partition);
                assert!(previous.is_none(), "a free slot has no partition");
                slot
            }
            None if handles.len() < MAX_HANDLES => {
                handles.push(Some(partition));
                handles.len() as u32 - 1
            }
            None => return None,
        };
        Some(self.shard << SLOT_BITS | slot)
    }

    /// The partition of a handle.
    pub fn partition(&self, handle: u32) -> Option<Ref<'_, OpenPartition>> {
        Ref::filter_map(self.handles.borrow(), |all| all.get(slot_of(handle))?.as_ref()).ok()
    }

    /// Lets this producer begin its transaction in a partition. The client may have closed the handle while
    /// it waited, and got the same one for another partition.
    #[inline]
    pub fn joined(&self, handle: u32, partition: PartitionId, producer: (i64, i16)) {
        if self.partition(handle).is_some_and(|open| open.partition().id() == partition) {
            self.joined.borrow_mut().insert(slot_of(handle), producer);
        }
    }

    /// The producer that may begin its transaction in a partition.
    pub fn transaction_of(&self, handle: u32) -> Option<(i64, i16)> {
        self.joined.borrow().get(&slot_of(handle)).copied()
    }

    /// Closes a handle. False if it is not open.
    #[inline]
    pub fn close_handle(&self, handle: u32) -> bool {
        let closed = self.handles.borrow_mut().get_mut(slot_of(handle)).and_then(Option::take).is_some();
        if closed {
            self.joined.borrow_mut().remove(&slot_of(handle));
            self.free_slots.borrow_mut().push(slot_of(handle) as u32);
        }
        closed
    }

    /// Whether a subscription with this id can begin: the id is free, and there are not too many
    /// subscriptions.
    pub fn can_subscribe(&self, id: u32) -> bool {
        let subscriptions = self.subscriptions.borrow();
        subscriptions.len() < MAX_SUBSCRIPTIONS && !subscriptions.contains_key(&id)
    }

    pub fn subscribe(&self, id: u32, subscription: Subscription) {
        let previous = self.subscriptions.borrow_mut().insert(id, subscription);
        assert!(previous.is_none(), "the id was checked with `can_subscribe`");
    }

    /// Ends a subscription. False if there is none with this id.
    pub fn unsubscribe(&self, id: u32) -> bool {
        self.working(id).as_ref().and_then(|working| working.worker.get()).inspect(|worker| worker.leave());
        let ended = self.subscriptions.borrow_mut().remove(&id);
        ended.is_some()
    }

    /// Removes a subscription whose task is ending. Called from that task, so the task must not be cancelled.
    pub fn subscription_ended(&self, id: u32) {
        let ended = self.subscriptions.borrow_mut().remove(&id);
        if let Some(subscription) = ended {
            subscription.task.detach();
        }
    }

    /// The credit of a subscription.
    pub fn credit(&self, id: u32) -> Option<Rc<Credit>> {
        match &self.subscriptions.borrow().get(&id)?.flow {
            Flow::Bytes(credit) => Some(credit.clone()),
            Flow::Jobs(_) => None,
        }
    }

    /// The worker with this id.
    pub fn working(&self, id: u32) -> Option<Rc<Working>> {
        match &self.subscriptions.borrow().get(&id)?.flow {
            Flow::Jobs(working) => Some(working.clone()),
            Flow::Bytes(_) => None,
        }
    }

    /// Runs a request that has to wait in the background. Later requests are not held up.
    pub fn park(self: &Rc<Self>, request: impl Future<Output = ()> + 'static) {
        let number = self.next_parked.get();
        self.next_parked.set(number + 1);
        let session = self.clone();
        let task = ringlog_reactor::spawn(async move {
            request.await;
            let own = session.parked.borrow_mut().remove(&number);
            if let Some(task) = own {
                task.detach();
            }
            session.progress.notify_all();
        });
        self.parked.borrow_mut().insert(number, task);
    }

    /// Whether a request waits in the background.
    pub fn has_parked(&self) -> bool {
        !self.parked.borrow().is_empty()
    }

    /// Whether the client has reached a limit. If so, no more of its requests are read.
    pub fn is_busy(&self) -> bool {
        self.outbox.is_full()
            || self.acks_due.get() >= MAX_PENDING_ACKS
            || self.parked.borrow().len() >= MAX_PARKED_REQUESTS
    }

    /// Waits until no limit is reached.
    pub async fn wait_until_free(&self) {
        while self.is_busy() && !self.outbox.is_closed() {
            reached("client has too much under way");
            let progress = self.progress.notified();
            if self.outbox.is_full() {
                self.outbox.wait_for_room().await;
            } else {
                progress.await;
            }
        }
    }

    /// Replies with an error.
    pub fn refuse(&self, request: u32, error: &impl HasKind) {
        self.reply_error(request, code_of(error.kind()), &error.to_string());
    }

    /// Replies with an error code and a message.
    pub fn reply_error(&self, request: u32, code: ErrorCode, message: &str) {
        self.timing.replied(request, Some(code));
        self.outbox.push_pieces([encode_error(request, 0, code, message).freeze()]);
    }

    /// Sends an error about the connection. The connection is closed after the error is sent.
    pub fn close_with_error(&self, code: ErrorCode, message: &str) {
        self.reply_error(0, code, message);
        self.broken.set(true);
    }

    /// Whether [`Session::close_with_error`] was called.
    pub fn is_broken(&self) -> bool {
        self.broken.get()
    }

    /// Replies with a body of fixed size.
    pub fn reply<T: FixedBody>(&self, kind: Kind, request: u32, handle: u32, body: &T) {
        self.timing.replied(request, None);
        self.outbox.push_small(|to| encode_into(to, kind, request, handle, 0, body, 0));
    }

    /// Replies with a body of any size.
    pub fn reply_long<T: Body>(&self, kind: Kind, request: u32, body: &T) {
        self.encode_long(kind, request, body, |frame| self.outbox.push_pieces([frame]));
    }

    /// Replies with a body for which the shard's budget has reserved memory.
    pub fn reply_within<T: Body>(&self, kind: Kind, request: u32, body: &T, permit: ReplyPermit) {
        self.encode_long(kind, request, body, |frame| self.outbox.push_long(frame, permit));
    }

    fn encode_long<T: Body>(&self, kind: Kind, request: u32, body: &T, push: impl FnOnce(Bytes)) {
        match try_encode(kind, request, 0, 0, body) {
            Ok(frame) => {
                self.timing.replied(request, None);
                push(frame.freeze());
            }
            Err(error) => self.reply_error(request, ErrorCode::Internal, &error.to_string()),
        }
    }

    /// Replies with a body of fixed size, or with the error.
    pub fn answer(&self, kind: Kind, request: u32, result: Result<impl FixedBody, impl HasKind>) {
        match result {
            Ok(body) => self.reply(kind, request, 0, &body),
            Err(error) => self.refuse(request, &error),
        }
    }

    /// Replies with a body of any size, or with the error.
    pub fn answer_long(&self, kind: Kind, request: u32, result: Result<impl Body, impl HasKind>) {
        match result {
            Ok(body) => self.reply_long(kind, request, &body),
            Err(error) => self.refuse(request, &error),
        }
    }

    /// Replies with record batches.
    pub fn reply_with_batches<T: FixedBody>(&self, kind: Kind, request: u32, body: &T, batches: Vec<Bytes>) {
        let payload = batches.iter().map(Bytes::len).sum();
        self.timing.replied(request, None);
        self.throttle.charge(Rate::Consume, payload);
        self.outbox.push_small(|to| encode_into(to, kind, request, 0, 0, body, payload));
        self.outbox.push_pieces(batches);
    }

    /// Pushes records to a worker.
    #[inline]
    pub fn push_jobs(&self, worker: u32, jobs: &Jobs, batches: Vec<Bytes>) {
        let payload = batches.iter().map(Bytes::len).sum();
        self.throttle.charge(Rate::Consume, payload);
        self.outbox.push_pieces(std::iter::once(encode_jobs(worker, jobs, payload).freeze()).chain(batches));
    }

    /// Notes that a reply that [`AckSink::ack_due`] has announced is sent now.
    pub fn one_acked(&self) {
        debug_assert!(self.acks_due.get() > 0, "each acknowledgement was due");
        let left = self.acks_due.get() - 1;
        self.acks_due.set(left);
        if left + 1 == MAX_PENDING_ACKS || left == 0 && self.sends_no_more.get() {
            self.progress.notify_all();
        }
    }

    /// Waits until all acknowledgements are sent, or the connection is closed. Called when the client has
    /// closed its sending side.
    pub async fn all_acked(&self) {
        self.sends_no_more.set(true);
        loop {
            let progress = self.progress.notified();
            if self.acks_due.get() == 0 || self.outbox.is_closed() {
                return;
            }
            progress.await;
        }
    }

    /// Closes the outbox and wakes all tasks that wait for this client.
    pub fn close_outbox(&self) {
        self.outbox.close();
        self.progress.notify_all();
    }

    /// Ends all subscriptions and all requests in the background.
    pub fn cancel_waiting(&self) {
        let subscriptions = std::mem::take(&mut *self.subscriptions.borrow_mut());
        let parked = std::mem::take(&mut *self.parked.borrow_mut());
        drop((subscriptions, parked));
    }

    /// The client has disconnected: ends the session.
    pub fn end(&self) {
        self.close_outbox();
        self.cancel_waiting();
        self.handles.borrow_mut().clear();
    }
}

fn slot_of(handle: u32) -> usize {
    (handle & ((1 << SLOT_BITS) - 1)) as usize
}

/// The tickets come from [`Timing::ticket`].
impl AckSink for Session {
    fn ack_due(&self) {
        self.acks_due.set(self.acks_due.get() + 1);
    }

    fn acked(&self, ticket: u64, base_offset: i64, start_offset: i64) {
        self.one_acked();
        let request = self.timing.redeem(ticket, None);
        self.reply(Kind::Produced, request, 0, &Produced { base_offset, start_offset });
    }

    fn failed(&self, ticket: u64, why: &AckError) {
        self.one_acked();
        self.refuse(self.timing.redeem(ticket, Some(code_of(why.kind()))), why);
    }
}

/// A ticket is the number of the request.
impl CommitSink for Session {
    #[inline]
    fn committed(&self, ticket: u64, outcome: Result<(), ErrorKind>) {
        self.one_acked();
        self.answer_long(Kind::GroupReply, ticket as u32, outcome.map(|()| GroupReply::Done));
    }
}
