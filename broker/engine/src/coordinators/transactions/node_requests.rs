//! The requests between the nodes of a cluster, for transactions and for the audit topic.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_cluster::replica::role::stored_id;
use ringlog_broker_control::inside::ByBroker;
use ringlog_protocol::batch::Marker;
use ringlog_reactor::boxed;
use ringlog_replication::packet::TransactionRequest;

use super::coordinator::TransactionCoordinator;
use super::ending::end_in_partition;
use super::error_numbers::number_of;
use super::joining::{self, JoinTransaction, TransactionOf};
use crate::coordinators::groups::coordinator::GroupCoordinator;
use crate::coordinators::registry::Coordinators;
use crate::ops::audit;

/// Answers another node with the number of an error, or 0.
#[boxed]
pub async fn answer(
    _: ByBroker,
    groups: Rc<Coordinators<GroupCoordinator>>,
    transactions: Rc<Coordinators<TransactionCoordinator>>,
    request: TransactionRequest,
) -> i16 {
    let answer = match request {
        TransactionRequest::Audit { batch } => audit::append_here(groups.shard().clone(), batch.into()).await,
        TransactionRequest::Join { id, adds, producer, epoch, partition } => {
            let transaction = TransactionOf { id: Arc::from(id), adds };
            let (producer, partition) = ((producer, epoch), stored_id(partition));
            joining::answer(transactions, JoinTransaction { transaction, producer, partition }).await
        }
        TransactionRequest::End { partition, producer, epoch, coordinator_epoch, is_commit, .. } => {
            let marker = Marker {
                producer_id: producer,
                producer_epoch: epoch,
                coordinator_epoch,
                is_commit,
                first_offset: None,
            };
            end_in_partition(groups, stored_id(partition), marker).await
        }
    };
    answer.err().map_or(0, number_of)
}
