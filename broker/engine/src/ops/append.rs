//! Appends batches of any size, and the ends of transactions. This waits for room in the store, and for the
//! check of the records.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_cluster::replica::leading::NotAdmitted;
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::Ack;
use ringlog_protocol::batch::Marker;
use ringlog_reactor::{Notify, mailbox};
use ringlog_storage::{AppendError, Partition};

use super::partitions::AllowedPartition;
use super::permissions::to;
use super::produce::{
    Batch, Checks, Produce, ProduceError, Produced, check_topic, end_transaction, produce_anywhere,
    refusal_of_imported,
};
use super::record_checks::check_on_worker;
use crate::shard::acks::{AckError, AckSink};
use crate::shard::state::Shard;

/// Where a batch is in the log.
#[derive(Clone, Copy, Debug)]
pub struct Stored {
    /// The batch's first offset.
    pub base_offset: i64,
    /// The first offset of the partition that may be read.
    pub start_offset: i64,
}

type Outcome = Result<Stored, AckError>;

/// The acknowledgement of a batch that is in the log. It may not have arrived yet.
pub enum StoredLater {
    /// This core owns the partition.
    Here(Rc<Acked>),
    /// Another core owns the partition.
    There(mailbox::Receiver<Outcome>),
}

impl From<Outcome> for StoredLater {
    fn from(outcome: Outcome) -> StoredLater {
        let (acked, stored) = Acked::new();
        acked.end(outcome);
        stored
    }
}

impl StoredLater {
    /// Whether the batch is neither acknowledged nor refused yet.
    pub fn is_empty(&self) -> bool {
        match self {
            StoredLater::Here(acked) => acked.outcome.borrow().is_none(),
            StoredLater::There(outcome) => outcome.is_empty(),
        }
    }

    /// Waits for the outcome. `None`: the owning core has ended.
    pub async fn recv(self) -> Option<Outcome> {
        match self {
            StoredLater::Here(acked) => {
                if acked.outcome.borrow().is_none() {
                    acked.ended.notified().await;
                }
                acked.outcome.take()
            }
            StoredLater::There(outcome) => outcome.recv().await,
        }
    }

    /// Turns this into a mailbox, which can move to another core.
    pub fn for_other_core(self) -> mailbox::Receiver<Outcome> {
        match self {
            StoredLater::Here(acked) => {
                let (sender, outcome) = mailbox::channel(1);
                acked.other_core.set(Some(sender));
                acked.outcome.take().into_iter().for_each(|known| acked.end(known));
                outcome
            }
            StoredLater::There(outcome) => outcome,
        }
    }
}

/// Waits for the acknowledgement. After an error, the batch may be lost.
pub async fn acknowledged(stored: StoredLater) -> Result<Stored, ProduceError> {
    stored.recv().await.ok_or(ProduceError::Stopping)?.map_err(ProduceError::from)
}

/// The sink that passes the acknowledgement of one batch to the task that waits for it.
#[derive(Default)]
pub struct Acked {
    outcome: RefCell<Option<Outcome>>,
    ended: Notify,
    other_core: Cell<Option<mailbox::Sender<Outcome>>>,
}

impl Acked {
    /// Returns the sink for the acknowledgement of one batch, and the side that waits for it.
    pub fn new() -> (Rc<Acked>, StoredLater) {
        let acked = Rc::<Acked>::default();
        (Rc::clone(&acked), StoredLater::Here(acked))
    }

    fn end(&self, outcome: Outcome) {
        match self.other_core.take() {
            Some(sender) => drop(sender.try_send(outcome)),
            None => drop(self.outcome.replace(Some(outcome))),
        }
        self.ended.notify_all();
    }
}

impl AckSink for Acked {
    fn ack_due(&self) {}

    fn acked(&self, _ticket: u64, base_offset: i64, start_offset: i64) {
        self.end(Ok(Stored { base_offset, start_offset }));
    }

    fn failed(&self, _ticket: u64, why: &AckError) {
        self.end(Err(why.clone()));
    }
}

/// Appends the batch of a client. `may_begin` is as in [`Produce`].
pub async fn append(
    shard: &Shard,
    partition: &AllowedPartition<to::Produce>,
    batch: (&Bytes, Ack),
    checks: Checks,
    may_begin: bool,
) -> Result<StoredLater, ProduceError> {
    check_topic(shard, partition)?;
    append_in_epoch(shard, partition.log(), batch, (checks, may_begin), None).await
}

/// Appends a batch of this node itself: the state of a coordinator, audit records, or a dead letter.
pub(crate) async fn append_own(
    shard: &Shard,
    partition: &Rc<Partition>,
    batch: &Bytes,
) -> Result<StoredLater, ProduceError> {
    let epoch = Some(partition.leader_epoch());
    append_in_epoch(shard, partition, (batch, Ack::Disk), (Checks::default(), false), epoch).await
}

/// As [`append_own`], for records from a schedule log.
pub(crate) async fn append_scheduled(
    shard: &Shard,
    partition: &Rc<Partition>,
    batch: &Bytes,
    epoch: i32,
) -> Result<StoredLater, ProduceError> {
    let checks = Checks { was_scheduled: true, ..Checks::default() };
    append_in_epoch(shard, partition, (batch, Ack::Disk), (checks, false), Some(epoch)).await
}

/// Appends a batch, but not if the partition leaves this leader epoch while the batch waits.
async fn append_in_epoch(
    shard: &Shard,
    partition: &Rc<Partition>,
    (batch, ack): (&Bytes, Ack),
    (checks, may_begin): (Checks, bool),
    epoch: Option<i32>,
) -> Result<StoredLater, ProduceError> {
    let (sink, stored) = Acked::new();
    let mut verdict = None;
    loop {
        // Another node has led the log while this waited, and may have written a newer state.
        if epoch.is_some_and(|epoch| partition.leader_epoch() != epoch) {
            return Err(NotAdmitted::NotLeader.into());
        }
        if partition.config().is_imported {
            return Err(refusal_of_imported(partition));
        }
        let args = Produce {
            ack,
            batch: Batch::Received(batch),
            verdict: verdict.take(),
            may_begin,
            is_conditional: false,
            checks,
        };
        match produce_anywhere(shard, partition, args, &sink, 0)? {
            Produced::WhenCommitted => break,
            Produced::Acked { base_offset, start_offset } => break sink.acked(0, base_offset, start_offset),
            Produced::Unasked => break sink.acked(0, -1, -1),
            Produced::NoRoom(found) => {
                verdict = Some(found);
                shard.store().room().await;
            }
            Produced::Unchecked(check) => {
                verdict = Some(check_on_worker(shard, batch.clone(), check).await.1);
            }
        }
    }
    Ok(stored)
}

/// Appends the end of a transaction. `marker` is called again after each wait for room.
pub(crate) async fn append_marker(
    shard: &Shard,
    partition: &Rc<Partition>,
    mut marker: impl FnMut() -> Result<Marker, ProduceError>,
) -> Result<StoredLater, ProduceError> {
    let (sink, stored) = Acked::new();
    loop {
        let room = shard.store().room();
        match end_transaction(shard, partition, marker()?, &sink, 0) {
            Err(ProduceError::Append(AppendError::Full)) => room.await,
            ended => return ended.map(|()| stored),
        }
    }
}
