//! Lists and describes transactions, and ends hanging ones. Any core may call this.

use std::rc::Rc;

use ringlog_broker_base::security::caller::Caller;
use ringlog_kafka::transaction_log::Transaction;
use ringlog_protocol::batch::Marker;
use ringlog_protocol::internal_topics::TRANSACTIONS_TOPIC;
use ringlog_reactor::{boxed, spawn};

use super::coordinator::{Place, TransactionCoordinator};
use super::ending::end_in_partition;
use crate::coordinators::registry::Coordinators;
use crate::ops::access::{Allowed, may};
use crate::ops::error::ErrorKind;
use crate::ops::owners::{locate, log_of};
use crate::ops::permissions::to;
use crate::shard::state::Shard;

/// Transactions with their ids.
pub type Listed = Result<Vec<(String, Transaction)>, ErrorKind>;

async fn all_of(shard: &Shard, core: u32) -> Listed {
    let all = async |coordinators: Rc<Coordinators<TransactionCoordinator>>| -> Listed {
        Ok(coordinators.all().await?.iter().flat_map(|coordinator| coordinator.all()).collect())
    };
    shard.cores().call(core, all).await.unwrap_or(Err(ErrorKind::CoordinatorNotAvailable))
}

/// The transactions that this node coordinates and the client may see, by core.
#[boxed]
pub async fn list(shard: &Shard, caller: &Caller) -> Vec<Listed> {
    let mut all = Vec::new();
    for core in 0..shard.cores().count() {
        all.push(all_of(shard, core).await);
    }
    for transactions in all.iter_mut().flatten() {
        transactions.retain(|(id, _)| may::<to::DescribeTransaction>(shard, caller, id));
    }
    all
}

/// The transaction with this id, if there is one. It has only the topics that the client may see.
#[boxed]
pub async fn describe(
    shard: &Shard,
    caller: &Caller,
    id: Allowed<to::DescribeTransaction, &str>,
) -> Result<Option<Transaction>, ErrorKind> {
    let (core, _) = log_of(shard, TRANSACTIONS_TOPIC, *id)?;
    let found = all_of(shard, core).await?.into_iter().find(|(known, _)| known == *id);
    Ok(found.map(|(_, mut transaction)| {
        transaction.partitions.retain(|(topic, _)| may::<to::DescribeTopic>(shard, caller, topic));
        transaction
    }))
}

/// Ends a transaction in these partitions, without asking its coordinator. Returns a result for each.
pub async fn end(
    shard: &Rc<Shard>,
    caller: &Caller,
    _: Allowed<to::EndAnyTransaction>,
    marker: Marker,
    partitions: impl Iterator<Item = Place>,
) -> Vec<Result<(), ErrorKind>> {
    let begin = |(topic, partition): Place| {
        let shard = Rc::clone(shard);
        spawn(async move {
            let (owner, id) = locate(&shard, &topic, partition)?;
            let ended = shard.cores().call(owner, move |groups| end_in_partition(groups, id, marker));
            ended.await.unwrap_or(Err(ErrorKind::NotLeader))
        })
    };
    let mut ended = Vec::new();
    for one in Vec::from_iter(partitions.map(begin)) {
        ended.push(one.await);
    }
    if ended.iter().any(Result::is_ok) {
        let transaction = format_args!("the transaction of producer {}", marker.producer_id);
        shard.security().audit.changed(caller, "end", transaction);
    }
    ended
}
