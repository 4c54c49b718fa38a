//! Adds a partition to a transaction when the producer first writes to it. The coordinator must agree.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, partition_of};
use ringlog_reactor::boxed;
use ringlog_replication::packet::TransactionRequest;
use ringlog_storage::PartitionId;

use super::coordinator::{Producer, TransactionCoordinator};
use super::error_numbers::error_of;
use crate::coordinators::registry::Coordinators;
use crate::coordinators::state_machine::Coordinator;
use crate::ops::access::Allowed;
use crate::ops::error::ErrorKind;
use crate::ops::owners::{elsewhere, locate, log_of};
use crate::ops::partitions::AllowedPartition;
use crate::ops::permissions::to;
use crate::shard::state::Shard;

/// The transaction of a batch, or of committed offsets.
#[derive(Clone, Debug)]
pub struct TransactionOf {
    /// The transactional id of the producer.
    pub(super) id: Arc<str>,
    /// The coordinator adds the partition. Otherwise, the producer has added it before (KIP-890).
    pub(super) adds: bool,
}

impl TransactionOf {
    pub fn new(id: Allowed<to::UseTransaction, &str>, adds: bool) -> TransactionOf {
        TransactionOf { id: Arc::from(*id), adds }
    }

    /// As `join_transaction`, for a partition with the records of clients.
    #[boxed]
    pub async fn join(
        &self,
        shard: &Rc<Shard>,
        producer: Producer,
        partition: &AllowedPartition<to::Produce>,
    ) -> Result<bool, ErrorKind> {
        join_transaction(
            shard,
            JoinTransaction { transaction: self.clone(), producer, partition: partition.id() },
        )
        .await
    }
}

impl TransactionCoordinator {
    /// Adds partitions to a transaction, before its producer writes to them.
    #[boxed]
    pub async fn add_partitions(
        self: &Rc<Self>,
        id: Allowed<to::UseTransaction, &str>,
        producer: Producer,
        partitions: &[(Allowed<to::Produce, &str>, i32)],
    ) -> Result<(), ErrorKind> {
        let partitions = partitions.iter().map(|(topic, partition)| (topic.to_string(), *partition));
        self.join(*id, producer, partitions.collect(), true).await
    }

    /// Adds the log of a group to a transaction, before its producer commits offsets.
    #[boxed]
    pub async fn add_offsets(
        self: &Rc<Self>,
        id: Allowed<to::UseTransaction, &str>,
        producer: Producer,
        group: Allowed<to::UseGroup, &str>,
    ) -> Result<(), ErrorKind> {
        let logs = self.log().shard().topics().borrow().get(GROUPS_TOPIC).map(|topic| topic.partitions);
        let log = partition_of(*group, logs.ok_or(ErrorKind::CoordinatorNotAvailable)?);
        self.join(*id, producer, vec![(GROUPS_TOPIC.to_owned(), log as i32)], true).await
    }
}

/// A producer wants to write to a partition in its transaction.
#[derive(Clone, Debug)]
pub(crate) struct JoinTransaction {
    pub transaction: TransactionOf,
    /// The id and the epoch of the producer.
    pub producer: Producer,
    pub partition: PartitionId,
}

/// Asks the coordinator of a transaction whether the transaction includes a partition of this shard. Returns
/// false if the transaction has ended meanwhile: then the answer does not count.
///
/// # Errors
/// If the transaction does not include the partition, or there is no answer now.
pub(crate) async fn join_transaction(shard: &Rc<Shard>, join: JoinTransaction) -> Result<bool, ErrorKind> {
    let (partition, (producer, _)) = (join.partition, join.producer);
    shard.joining().begin(partition, producer);
    let answer = ask(shard, join).await;
    let counts = shard.joining().answered(partition, producer);
    answer.map(|()| counts)
}

async fn ask(shard: &Shard, join: JoinTransaction) -> Result<(), ErrorKind> {
    let log = log_of(shard, TRANSACTIONS_TOPIC, &join.transaction.id);
    let (core, log) = log.map_err(|_| ErrorKind::CoordinatorNotAvailable)?;
    if let Some(replicas) = elsewhere(shard, log) {
        let request = TransactionRequest::Join {
            id: join.transaction.id.to_string(),
            adds: join.transaction.adds,
            producer: join.producer.0,
            epoch: join.producer.1,
            partition: cluster_id(join.partition),
        };
        return replicas.send_transaction_request(log, request).await.map_err(error_of);
    }
    let answer = shard.cores().call(core, move |coordinators| answer(coordinators, join)).await;
    answer.unwrap_or(Err(ErrorKind::CoordinatorNotAvailable))
}

/// Answers the owner of a partition that a producer wants to write to.
///
/// # Errors
/// If the transaction does not have the partition.
pub(crate) async fn answer(
    coordinators: Rc<Coordinators<TransactionCoordinator>>,
    JoinTransaction { transaction: TransactionOf { id, adds }, producer, partition }: JoinTransaction,
) -> Result<(), ErrorKind> {
    let shard = coordinators.shard();
    let topic = shard.topics().borrow().find(partition.topic).map(|topic| topic.name.clone());
    let place = (topic.ok_or(ErrorKind::UnknownTopic)?, partition.partition as i32);
    // If this node does not know a new partition yet, it would write no marker there.
    locate(shard, &place.0, place.1)?;
    coordinators.of(&id).await?.join(&id, producer, vec![place], adds).await
}
