//! The workers of one session on one core, in a task of their own. It ends with the session, and their
//! records then go to other workers.

use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{Either, select, select_all};
use ringlog_broker_base::cores::reply_later;
use ringlog_broker_base::limits::SESSION_ORDERS;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::error::{ErrorKind, HasKind};
use ringlog_broker_engine::ops::partitions::Reader;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::queues::Role;
use ringlog_broker_engine::queues::error::QueueError;
use ringlog_broker_engine::queues::registry::Queues;
use ringlog_broker_engine::queues::worker::{Jobs, Waits, Worker};
use ringlog_broker_engine::queues::{Refused, Settlement};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Code;
use ringlog_reactor::{mailbox, oneshot};
use ringlog_storage::PartitionId;

use crate::errors::{Refusal, for_readers, refusal};

/// A partition that the client may read.
pub type Readable = Allowed<to::Consume, PartitionId>;

/// The member for which the workers run.
#[derive(Clone)]
pub struct Member {
    pub caller: Arc<Caller>,
    pub group: Allowed<to::UseGroup, String>,
    pub lock_ms: u64,
}

/// The room that is left in a reply.
#[derive(Clone, Copy)]
pub struct Room {
    pub records: usize,
    pub bytes: usize,
}

impl Room {
    pub fn is_full(self) -> bool {
        self.records == 0 || self.bytes == 0
    }
}

/// The records or the error of each partition that has one of them, and the room that is left.
pub type Taken = (Vec<(PartitionId, Result<Jobs, Refusal>)>, Room);

/// A request from a session to its workers.
pub enum Order {
    /// Apply all of these outcomes, or none. The answer comes when they are on stable storage.
    Settle(Readable, Vec<Settlement>, oneshot::Sender<Result<(), Refusal>>),
    /// Lock records that are ready now.
    Take(Vec<Readable>, Room, oneshot::Sender<Taken>),
    /// Answer when a partition of the last `Take` may have records, unless another order comes before.
    Watch(mailbox::Sender<()>),
}

/// The session's side of the task.
pub struct Link {
    orders: mailbox::Sender<Order>,
    ended: oneshot::Receiver<()>,
}

impl Link {
    /// Starts the task on a core.
    pub async fn new(shard: &Shard, core: u32, member: Member) -> Link {
        let (orders, inbox) = mailbox::channel(SESSION_ORDERS);
        let run = async move |queues| {
            Workers { queues, member, all: BTreeMap::new(), watched: Vec::new(), turn: 0 }.run(inbox).await;
        };
        Link { orders, ended: shard.cores().start(core, run).await }
    }

    /// If the broker is stopping, the order is dropped with the sender for its answer.
    pub async fn send(&self, order: Order) {
        let _ = self.orders.send(order).await;
    }

    /// Ends the workers, and waits for that.
    pub async fn close(self) {
        drop(self.orders);
        self.ended.await;
    }
}

struct Workers {
    queues: Rc<Queues>,
    member: Member,
    /// Includes the workers of partitions that the session has forgotten, because the client may still settle
    /// there.
    all: BTreeMap<PartitionId, Worker>,
    /// The partitions that had no error in the last `Take`.
    watched: Vec<PartitionId>,
    /// Each `Take` begins at the next partition, so that a busy one does not keep the others waiting.
    turn: usize,
}

impl Workers {
    async fn run(mut self, inbox: mailbox::Receiver<Order>) {
        let mut next = inbox.recv().await;
        while let Some(order) = next {
            match order {
                Order::Settle(partition, outcomes, done) => self.settle(*partition, &outcomes, done),
                Order::Take(partitions, room, done) => done.send(self.take(partitions, room).await),
                Order::Watch(ready) => {
                    if let Either::Left((order, _)) = select(pin!(inbox.recv()), pin!(self.ready())).await {
                        next = order;
                        continue;
                    }
                    let _ = ready.try_send(());
                }
            }
            next = inbox.recv().await;
        }
    }

    fn settle(&self, id: PartitionId, outcomes: &[Settlement], done: oneshot::Sender<Result<(), Refusal>>) {
        let (sink, stored) = oneshot::channel::<Result<(), QueueError>>();
        let settle = || {
            let no_records = || Refusal::new(Code::InvalidRecordState, "this session has no records there");
            let worker = self.all.get(&id).ok_or_else(no_records)?;
            worker.check().map_err(|error| refusal(&error))?;
            match worker.settle_all(outcomes) {
                Ok(true) => worker.when_stored(Box::new(sink)),
                Ok(false) => sink.send(Ok(())),
                Err(why @ Refused::BadRanges) => return Err(Refusal::new(Code::InvalidRequest, why)),
                Err(why) => return Err(Refusal::new(Code::InvalidRecordState, why)),
            }
            Ok(())
        };
        let settled = settle();
        reply_later(done, async move {
            settled?;
            stored.await.ok_or(ErrorKind::ShuttingDown)?.map_err(|error| refusal(&error))
        });
    }

    async fn take(&mut self, mut partitions: Vec<Readable>, mut room: Room) -> Taken {
        // A worker whose queue has ended joins the next one.
        self.all.retain(|_, worker| worker.check().inspect_err(|_| worker.leave()).is_ok());
        self.watched.clear();
        self.turn = (self.turn + 1) % partitions.len().max(1);
        partitions.rotate_left(self.turn);
        let mut taken = Vec::new();
        for partition in partitions {
            if room.is_full() {
                break;
            }
            match self.next(partition, room.records).await {
                Ok(jobs) if jobs.pieces.is_empty() => self.watched.push(*partition),
                Ok(jobs) => {
                    room.records -=
                        jobs.pieces.iter().map(|piece| piece.offsets.clone().count()).sum::<usize>();
                    room.bytes = room.bytes.saturating_sub(jobs.batches.iter().map(Bytes::len).sum());
                    taken.push((*partition, Ok(jobs)));
                }
                // The next heartbeat creates the queue. Clients try again after this error.
                Err(error) if error.kind() == ErrorKind::UnknownGroup => {
                    taken.push((*partition, Err(Refusal::new(Code::UnknownTopicOrPartition, error))));
                }
                Err(error) => taken.push((*partition, Err(Refusal::new(for_readers(&error), error)))),
            }
        }
        (taken, room)
    }

    async fn next(&mut self, partition: Readable, most: usize) -> Result<Jobs, QueueError> {
        if !self.all.contains_key(&partition) {
            let Member { caller, group, lock_ms } = &self.member;
            let reader = Reader::of(self.queues.shard(), caller, partition)?;
            let worker =
                Worker::join(&self.queues, reader, group.clone(), (Some(*lock_ms), Role::Consumer)).await?;
            self.all.insert(*partition, worker);
        }
        self.all[&partition].next(most, Waits::Never).await
    }

    async fn ready(&self) {
        let waits = Vec::from_iter(self.watched.iter().map(|id| Box::pin(self.all[id].ready())));
        match waits.is_empty() {
            true => std::future::pending().await,
            false => drop(select_all(waits).await),
        }
    }
}
