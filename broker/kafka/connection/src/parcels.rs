//! Passes small batches to the cores that own their partitions, while the connection continues to read. A
//! core collects its data for another core during a turn, and sends it as one message, a parcel: batches, and
//! the outcomes of earlier batches.
//!
//! Invariants:
//! - The batches of a connection reach each partition in their order. If one must wait, the later ones for
//!   that core wait too. Other connections do not.
//! - A request that takes the general path begins only after [`Parcels::settle`].
//! - Each batch gets one outcome, unless the node stops.
//!
//! Tested by `both_ways_give_the_same_answers` and `batches_for_another_core_share_their_messages`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use bytes::Bytes;
use ringlog_broker_base::cores::services::Work;
use ringlog_broker_base::cores::{CoreMessage, Cores};
use ringlog_broker_base::limits::PASSED_BATCH_BYTES;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::append::{Stored, acknowledged};
use ringlog_broker_engine::ops::partitions::led;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::acks::{AckError, AckSink};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::Ack;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{mailbox, spawn};
use ringlog_storage::PartitionId;
use slab::Slab;

use super::appending::{AtOnce, NewBatch, append_at_once, append_one};
use super::errors::refusal;
use super::produced::RefusedBatch;
use super::reply_queue::{Outcome, ReplyQueue};

/// A core keeps this many empty parcels, each with memory for at most two batches of the largest size.
const SPARE_PARCELS: usize = 16;

/// One message from a core to another core.
#[derive(Default)]
struct Parcel {
    batches: Vec<Passed>,
    /// The bytes of these batches, one after the other.
    bytes: Vec<u8>,
    /// Connections that wait until their batches are in the log. Dropping the sender ends the wait.
    settling: Vec<(u64, mailbox::Sender<()>)>,
    /// The outcomes of the receiving core's batches, by their keys.
    outcomes: Vec<(usize, Outcome)>,
}

/// A batch in a parcel.
struct Passed {
    /// The number of the batch's connection, and its key in [`Parcels::passed`], both on the sending core.
    connection: u64,
    key: usize,
    partition: Allowed<to::Produce, PartitionId>,
    ack: Ack,
    length: usize,
}

/// A step of a connection on another core that waits here for its turn.
enum Queued {
    Batch(usize, NewBatch),
    Settling(mailbox::Sender<()>),
}

/// The exchange with one other core. The shard keeps it as the sink of acknowledgements, so it must not keep
/// the shard.
struct Lane {
    cores: Cores,
    to: u32,
    spare: Rc<RefCell<Vec<Parcel>>>,
    /// The parcel that is being filled, and is sent next.
    open: RefCell<Option<Parcel>>,
    /// A task sends the next parcel. So a core that hangs delays only the parcels for that core.
    is_sending: Cell<bool>,
    /// The waiting steps, by the number of their connection. Each queue has a task.
    queues: RefCell<BTreeMap<u64, VecDeque<Queued>>>,
    this: Weak<Lane>,
}

/// The parcels of one core.
pub struct Parcels {
    shard: Rc<Shard>,
    /// One lane for each shard, by its number.
    lanes: Vec<Rc<Lane>>,
    /// The slots of this core's batches that have no outcome yet.
    passed: RefCell<Slab<(Rc<ReplyQueue>, u64)>>,
}

impl Parcels {
    pub fn new(shard: &Rc<Shard>) -> Parcels {
        let spare = Rc::<RefCell<_>>::default();
        let lane = |to| {
            let (cores, spare, (open, is_sending, queues)) =
                (shard.cores().clone(), Rc::clone(&spare), Default::default());
            Rc::new_cyclic(|this| Lane { cores, to, spare, open, is_sending, queues, this: this.clone() })
        };
        Parcels {
            shard: Rc::clone(shard),
            lanes: (0..shard.cores().count()).map(lane).collect(),
            passed: RefCell::default(),
        }
    }

    /// Passes a batch to the core that owns its partition. Its outcome fills the slot with this ticket.
    pub fn pass(
        &self,
        (connection, replies, ticket): (u64, &Rc<ReplyQueue>, u64),
        (owner, partition): (u32, Allowed<to::Produce, PartitionId>),
        (batch, ack): (&[u8], Ack),
    ) {
        let key = self.passed.borrow_mut().insert((Rc::clone(replies), ticket));
        let passed = Passed { connection, key, partition, ack, length: batch.len() };
        self.lanes[owner as usize].add(|parcel| {
            parcel.batches.push(passed);
            parcel.bytes.extend_from_slice(batch);
        });
    }

    /// Waits until the batches that a connection has passed to other cores are in their logs, or refused.
    pub async fn settle(&self, connection: u64, replies: &ReplyQueue) {
        let owners = replies.take_passed();
        if owners.is_empty() || mutant("request-overtakes-passed-batches") {
            return;
        }
        let (done, all_done) = mailbox::channel(1);
        for owner in owners {
            self.lanes[owner as usize].add(|parcel| parcel.settling.push((connection, done.clone())));
        }
        drop(done);
        all_done.recv().await;
    }

    /// Handles a parcel from another core.
    fn unpack(&self, from: u32, mut parcel: Parcel) {
        let (lane, mut bytes) = (&self.lanes[from as usize], &parcel.bytes[..]);
        for passed in parcel.batches.drain(..) {
            let batch = bytes.split_off(..passed.length).expect("the parcel has the bytes of its batches");
            lane.append(&self.shard, &passed, batch);
        }
        for (connection, done) in parcel.settling.drain(..) {
            if let Some(queue) = lane.queues.borrow_mut().get_mut(&connection) {
                queue.push_back(Queued::Settling(done));
            }
        }
        for (key, outcome) in parcel.outcomes.drain(..) {
            let (replies, ticket) = self.passed.borrow_mut().remove(key);
            replies.finish(ticket, outcome);
        }
        // The next parcel returns this memory, so a core seldom frees memory of another core.
        let mut spare = lane.spare.borrow_mut();
        if spare.len() < SPARE_PARCELS && parcel.bytes.capacity() <= 2 * PASSED_BATCH_BYTES {
            parcel.bytes.clear();
            spare.push(parcel);
        }
    }
}

impl Lane {
    fn this(&self) -> Rc<Lane> {
        self.this.upgrade().expect("a lane that is used exists")
    }

    /// Adds something to the next parcel. The parcel is sent when the tasks that are ready now have run.
    fn add(&self, add: impl FnOnce(&mut Parcel)) {
        add(self.open.borrow_mut().get_or_insert_with(|| self.spare.borrow_mut().pop().unwrap_or_default()));
        if !self.is_sending.replace(true) {
            spawn(self.this().send()).detach();
        }
    }

    async fn send(self: Rc<Self>) {
        let from = self.cores.own();
        while let Some(parcel) = self.open.take() {
            let unpack: Work = Box::new(move |offers| offers.get::<Parcels>().unpack(from, parcel));
            self.cores.send(self.to, CoreMessage::Work(unpack)).await;
        }
        self.is_sending.set(false);
    }

    fn answer(&self, key: usize, outcome: Outcome) {
        self.add(|parcel| parcel.outcomes.push((key, outcome)));
    }

    /// Appends a batch of the other core, or queues it.
    fn append(self: &Rc<Self>, shard: &Rc<Shard>, passed: &Passed, batch: &[u8]) {
        let &Passed { connection, key, partition, ack, .. } = passed;
        let is_next = !self.queues.borrow().contains_key(&connection) || mutant("passed-batch-overtakes");
        let led = led(shard, partition).ok().filter(|_| is_next);
        match led.and_then(|led| append_at_once(shard, &led, (batch, ack), self, key as u64)) {
            Some(AtOnce::Stored(stored)) => self.answer(key, Ok(stored)),
            Some(AtOnce::WhenCommitted) => {}
            None => {
                let batch =
                    NewBatch { partition, ack, batch: Bytes::copy_from_slice(batch), transaction: None };
                let mut queues = self.queues.borrow_mut();
                let queue = queues.entry(connection).or_insert_with(|| {
                    spawn(Rc::clone(self).work_off(Rc::clone(shard), connection)).detach();
                    VecDeque::new()
                });
                queue.push_back(Queued::Batch(key, batch));
            }
        }
    }

    /// Appends the queued batches of a connection on the general path, which can wait, correct and refuse.
    async fn work_off(self: Rc<Self>, shard: Rc<Shard>, connection: u64) {
        let next = || self.queues.borrow_mut().get_mut(&connection)?.pop_front();
        while let Some(queued) = next() {
            let (key, batch) = match queued {
                Queued::Batch(key, batch) => (key, batch),
                Queued::Settling(done) => {
                    drop(done);
                    continue;
                }
            };
            let (appended, this) = (append_one(Rc::clone(&shard), batch).await, Rc::clone(&self));
            let stored = async { acknowledged(appended?).await.map_err(|error| refusal(&error).into()) };
            spawn(async move { this.answer(key, stored.await.map_err(Box::<RefusedBatch>::new)) }).detach();
        }
        self.queues.borrow_mut().remove(&connection);
    }
}

impl AckSink for Lane {
    fn ack_due(&self) {}

    fn acked(&self, key: u64, base_offset: i64, start_offset: i64) {
        self.answer(key as usize, Ok(Stored { base_offset, start_offset }));
    }

    fn failed(&self, key: u64, why: &AckError) {
        self.answer(key as usize, Err(Box::new(why.into())));
    }
}
