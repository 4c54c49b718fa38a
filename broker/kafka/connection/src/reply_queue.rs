//! The replies that a client waits for, in the order of its requests.
//!
//! Most requests have a future for their reply, which the connection's task awaits. A produce that was taken
//! in place has a slot for each batch instead. When they are all acknowledged and it is the oldest request,
//! its reply goes directly into the outbox. So does the reply to a commit in place, when its offsets are
//! durable.
//!
//! Invariants:
//! - The slots are in the order of their requests. A ticket is the number of a slot since the first one.
//! - No reply is sent while the task works on an earlier one.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::limits::{FORWARD_BYTES, MAX_KAFKA_REQUESTS, MAX_PENDING_ACKS};
use ringlog_broker_base::meters::Meters;
use ringlog_broker_base::net::outbox::Outbox;
use ringlog_broker_engine::coordinators::groups::pending_commits::CommitSink;
use ringlog_broker_engine::ops::append::Stored;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::shard::acks::{AckError, AckSink};
use ringlog_kafka::Header;
use ringlog_kafka::messages::ApiKey;
use ringlog_kafka::offset_commit::OffsetCommit;
use ringlog_kafka::produce::{Acked, put_reply};
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{Instant, Notify, turn_began};

use super::errors::{for_clients, number};
use super::produced::{Begun, RefusedBatch};
use super::reply::{Answer, Reply};

/// An empty queue keeps memory for this many requests.
const KEPT: usize = 64;

/// A request that waits for its reply.
pub enum Waiting {
    /// The future of the reply, and the kind of the request for metrics. SASL messages have no kind.
    Later(Answer, Option<ApiKey>),
    InPlace(InPlace),
    /// A commit of offsets that was taken in place.
    Commit {
        request: Bytes,
        ticket: u64,
        outcome: Option<Result<(), ErrorKind>>,
    },
}

/// A produce whose first batches have slots.
pub struct InPlace {
    pub header: Header,
    /// The number of the request's slots.
    pub batches: usize,
    pub wants_reply: bool,
    /// The request's other batches.
    pub rest: Option<Box<Begun>>,
}

/// The result of appending a batch.
pub type Outcome = Result<Stored, Box<RefusedBatch>>;

/// A batch that was appended in place, or passed to another core.
struct Slot {
    topic: Rc<str>,
    partition: i32,
    /// The owning core and the bytes of a passed batch, as long as the batch may not be in the log.
    passed: Option<(u32, usize)>,
    outcome: Option<Outcome>,
}

/// The replies that a client waits for, in the order of its requests.
pub struct ReplyQueue {
    outbox: Rc<Outbox>,
    meters: Rc<Meters>,
    /// The waiting requests, each with its time of arrival.
    requests: RefCell<VecDeque<(Waiting, Instant)>>,
    slots: RefCell<VecDeque<Slot>>,
    /// The ticket of the first slot.
    first_ticket: Cell<u64>,
    /// The topic of the last slot. The next one usually has the same.
    last_topic: RefCell<Rc<str>>,
    /// The sum of the slots' `passed`.
    passed_bytes: Cell<usize>,
    /// The task awaits the answer to an earlier request than those in the queue.
    is_working: Cell<bool>,
    is_last: Cell<bool>,
    /// Wakes the connection's task.
    has_work: Notify,
    /// Wakes the receiver when the queue has become shorter.
    shortened: Notify,
}

impl ReplyQueue {
    /// Creates the empty queue of a new connection.
    pub fn new(outbox: &Rc<Outbox>, meters: &Rc<Meters>) -> Rc<ReplyQueue> {
        let (outbox, meters) = (Rc::clone(outbox), Rc::clone(meters));
        Rc::new(ReplyQueue {
            outbox,
            meters,
            requests: Default::default(),
            slots: Default::default(),
            first_ticket: Default::default(),
            is_working: Default::default(),
            is_last: Default::default(),
            has_work: Default::default(),
            shortened: Default::default(),
            last_topic: RefCell::default(),
            passed_bytes: Cell::new(0),
        })
    }

    /// Whether all earlier requests have their replies.
    pub fn is_idle(&self) -> bool {
        !self.is_working.get() && self.requests.borrow().is_empty()
    }

    /// The ticket for an offset commit that is handled at once, without a task. `None` if it could overtake
    /// an earlier request.
    pub fn next_commit(&self) -> Option<u64> {
        match self.requests.borrow().back() {
            Some((Waiting::Commit { ticket, .. }, _)) => Some(ticket + 1),
            _ => self.is_idle().then_some(0),
        }
    }

    /// Whether another request may be taken in place. Other requests wait in [`ReplyQueue::add`].
    pub fn has_room(&self) -> bool {
        self.slots.borrow().len() + self.requests.borrow().len() < MAX_PENDING_ACKS && !self.outbox.is_full()
    }

    /// Adds a request, and waits while there are too many.
    pub async fn add(&self, request: Waiting, arrived: Instant) {
        self.requests.borrow_mut().push_back((request, arrived));
        self.advance();
        while self.requests.borrow().len() + usize::from(self.is_working.get()) >= MAX_KAFKA_REQUESTS {
            self.shortened.notified().await;
        }
        self.outbox.wait_for_room().await;
    }

    /// Adds a request that was taken in place. A produce has the last slots.
    pub fn add_in_place(&self, request: Waiting) {
        self.requests.borrow_mut().push_back((request, turn_began()));
        self.advance();
    }

    /// Adds a slot for the next request, and returns its ticket.
    pub fn add_slot(&self, topic: &Rc<str>, partition: i32) -> u64 {
        self.push(Slot { topic: Rc::clone(topic), partition, passed: None, outcome: None })
    }

    /// Adds a slot for a batch that goes to the core `owner`. `None` if too many bytes are on their way.
    pub fn add_passed(&self, topic: &str, partition: i32, (owner, bytes): (u32, usize)) -> Option<u64> {
        self.passed_bytes.set(Some(self.passed_bytes.get() + bytes).filter(|sum| *sum <= FORWARD_BYTES)?);
        let mut last = self.last_topic.borrow_mut();
        if **last != *topic {
            *last = topic.into();
        }
        Some(self.push(Slot {
            topic: Rc::clone(&last),
            partition,
            passed: Some((owner, bytes)),
            outcome: None,
        }))
    }

    fn push(&self, slot: Slot) -> u64 {
        let mut slots = self.slots.borrow_mut();
        slots.push_back(slot);
        self.first_ticket.get() + slots.len() as u64 - 1
    }

    /// The cores with batches that may not be in the log yet. The caller waits until they are.
    pub fn take_passed(&self) -> BTreeSet<u32> {
        if self.passed_bytes.take() == 0 {
            return BTreeSet::new();
        }
        self.slots.borrow_mut().iter_mut().filter_map(|slot| Some(slot.passed.take()?.0)).collect()
    }

    /// Removes the slot of a batch that was not appended.
    pub fn remove_last_slot(&self) {
        self.slots.borrow_mut().pop_back();
    }

    /// Stores the outcome of a batch in its slot.
    pub fn fill(&self, ticket: u64, outcome: Outcome) {
        let slot = &mut self.slots.borrow_mut()[(ticket - self.first_ticket.get()) as usize];
        assert!(slot.outcome.replace(outcome).is_none(), "a batch has one outcome");
        if let Some((_, bytes)) = slot.passed.take() {
            self.passed_bytes.set(self.passed_bytes.get() - bytes);
        }
    }

    /// Notes the outcome of a batch, and sends the replies that are ready then.
    pub fn finish(&self, ticket: u64, outcome: Outcome) {
        self.fill(ticket, outcome);
        self.advance();
    }

    /// Sends the replies that need no task, and wakes the task for the next one that does.
    fn advance(&self) {
        let (mut requests, mut slots) = (self.requests.borrow_mut(), self.slots.borrow_mut());
        while let Some((request, arrived)) = requests.front() {
            if self.is_working.get() && !mutant("in-place-reply-overtakes") {
                // The answer that the task works on may be waiting for a next request.
                return self.has_work.notify_all();
            }
            if !is_ready(request, &slots) {
                return;
            }
            match *request {
                Waiting::InPlace(InPlace { header, batches, wants_reply, rest: None })
                    if slots.range(..batches).all(|slot| matches!(slot.outcome, Some(Ok(_)))) =>
                {
                    if wants_reply {
                        let acked = slots.range(..batches).filter_map(acked);
                        self.outbox
                            .push_small(|to| put_reply(to, (header.version, header.correlation), acked));
                        self.meters.replied(ApiKey::Produce, arrived.elapsed());
                    }
                    self.first_ticket.set(self.first_ticket.get() + batches as u64);
                    slots.drain(..batches);
                }
                Waiting::Commit { ref request, outcome: Some(outcome), .. } => {
                    let commit = OffsetCommit::read(request).expect("it was read before");
                    let code = |error| for_clients(ApiKey::OffsetCommit, commit.header.version, error);
                    self.outbox.push_small(|to| commit.put_reply(to, number(outcome.err().map(code))));
                    self.meters.replied(ApiKey::OffsetCommit, arrived.elapsed());
                }
                _ => return self.has_work.notify_all(),
            }
            requests.pop_front();
            self.shortened.notify_all();
        }
        requests.shrink_to(KEPT);
        slots.shrink_to(KEPT);
        if self.is_last.get() {
            self.has_work.notify_all();
        }
    }

    /// Notes that the client sends no more requests.
    pub fn end(&self) {
        self.is_last.set(true);
        self.has_work.notify_all();
    }

    /// Whether [`ReplyQueue::end`] was called.
    pub fn has_ended(&self) -> bool {
        self.is_last.get()
    }

    /// For the answer that the task works on: waits until another request follows, or none can.
    pub async fn followed(&self) {
        while self.requests.borrow().is_empty() && !self.has_ended() {
            self.has_work.notified().await;
        }
    }

    /// The client has gone, and its requests that have not begun are dropped. The slots stay for their
    /// acknowledgements.
    pub fn abandon(&self) {
        drop(self.requests.take());
        self.end();
    }

    /// For the task: the next reply. `None` after the last one. Call [`ReplyQueue::done`] when it is sent.
    pub async fn next(&self) -> Option<Reply> {
        let (request, arrived) = loop {
            let has_work = self.has_work.notified();
            let ready = self
                .requests
                .borrow_mut()
                .pop_front_if(|(request, _)| is_ready(request, &self.slots.borrow()));
            match ready {
                Some(ready) => break ready,
                None if self.is_last.get() && self.requests.borrow().is_empty() => return None,
                None => has_work.await,
            }
        };
        self.is_working.set(true);
        let (answer, kind) = match request {
            Waiting::Later(answer, kind) => (answer, kind),
            Waiting::InPlace(produce) => (self.answer_of(produce), Some(ApiKey::Produce)),
            Waiting::Commit { .. } => unreachable!("`advance` answers it as soon as it is ready"),
        };
        self.outbox.wait_for_room().await;
        let reply = answer.await;
        if let (Reply::Frame(_) | Reply::Sent, Some(kind)) = (&reply, kind) {
            self.meters.replied(kind, arrived.elapsed());
        }
        Some(reply)
    }

    /// The general reply for a produce with an error, or with further batches.
    fn answer_of(&self, InPlace { header, batches, wants_reply, rest }: InPlace) -> Answer {
        self.first_ticket.set(self.first_ticket.get() + batches as u64);
        let mut begun = Begun { wants_no_reply: !wants_reply, ..Begun::default() };
        for Slot { topic, partition, outcome, .. } in self.slots.borrow_mut().drain(..batches) {
            let outcome = outcome.expect("the request is ready");
            begun.push(
                &topic,
                partition,
                outcome.map(|stored| Ok(stored).into()).map_err(|refused| *refused),
            );
        }
        rest.into_iter().for_each(|rest| begun.add(*rest));
        Box::pin(begun.reply(Rc::clone(&self.meters), header.version, header.correlation))
    }

    /// The reply that [`ReplyQueue::next`] has returned is in the outbox.
    pub fn done(&self) {
        self.is_working.set(false);
        self.shortened.notify_all();
        self.advance();
    }
}

/// Whether the first request has the outcomes of all its slots.
fn is_ready(request: &Waiting, slots: &VecDeque<Slot>) -> bool {
    match request {
        Waiting::Later(..) => true,
        Waiting::Commit { outcome, .. } => outcome.is_some(),
        // Check the last slot first: one commit fills its slots from the first to the last.
        Waiting::InPlace(produce) => slots.range(..produce.batches).rev().all(|slot| slot.outcome.is_some()),
    }
}

fn acked(slot: &Slot) -> Option<Acked<'_>> {
    let &Stored { base_offset, start_offset } = slot.outcome.as_ref()?.as_ref().ok()?;
    Some(Acked { topic: &slot.topic, partition: slot.partition, base_offset, start_offset })
}

impl AckSink for ReplyQueue {
    fn ack_due(&self) {}

    fn acked(&self, ticket: u64, base_offset: i64, start_offset: i64) {
        self.finish(ticket, Ok(Stored { base_offset, start_offset }));
    }

    fn failed(&self, ticket: u64, why: &AckError) {
        self.finish(ticket, Err(Box::new(why.into())));
    }
}

impl CommitSink for ReplyQueue {
    fn committed(&self, of: u64, result: Result<(), ErrorKind>) {
        // The request is not in the queue if the client has disconnected.
        let mut requests = self.requests.borrow_mut();
        let found = requests.iter_mut().find_map(|(request, _)| match request {
            Waiting::Commit { ticket, outcome, .. } if *ticket == of => Some(outcome),
            _ => None,
        });
        found.into_iter().for_each(|outcome| *outcome = Some(result));
        drop(requests);
        self.advance();
    }
}
