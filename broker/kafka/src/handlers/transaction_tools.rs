//! ListTransactions, DescribeTransactions, DescribeProducers and WriteTxnMarkers: with these, Kafka's
//! `kafka-transactions` finds hanging transactions, and aborts them.

use std::rc::Rc;

use regex::Regex;
use ringlog_broker_engine::coordinators::registry::Coordinators;
use ringlog_broker_engine::coordinators::transactions::coordinator::TransactionCoordinator;
use ringlog_broker_engine::coordinators::transactions::ending::end_in_partition;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::on_owners::ask_owners;
use ringlog_broker_engine::ops::owners::{led, locate, log_of};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Code;
use ringlog_kafka::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use ringlog_kafka::messages::describe_transactions_response::{TopicData, TransactionState};
use ringlog_kafka::messages::list_transactions_response::TransactionState as ListedTransaction;
use ringlog_kafka::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use ringlog_kafka::messages::*;
use ringlog_kafka::reply::text;
use ringlog_kafka::transaction_log::{PHASES, Transaction};
use ringlog_protocol::batch::Marker;
use ringlog_protocol::internal_topics::TRANSACTIONS_TOPIC;
use ringlog_reactor::{spawn, wall_clock_ms};
use ringlog_security::access::{Operation, Resource};
use ringlog_storage::{ActiveProducer, PartitionId};

use crate::client::Call;
use crate::errors::{code_of, number, refused};

type Listed = Result<Vec<(String, Transaction)>, Code>;

/// All transactions that a core coordinates.
async fn all_of(shard: &Shard, core: u32) -> Listed {
    let all = async |coordinators: Rc<Coordinators<TransactionCoordinator>>| -> Listed {
        Ok(coordinators
            .all()
            .await
            .map_err(code_of)?
            .iter()
            .flat_map(|coordinator| coordinator.all())
            .collect())
    };
    shard.peers().call(core, all).await.unwrap_or(Err(Code::CoordinatorNotAvailable))
}

/// Lists the transactions that this node coordinates.
pub async fn list(call: &Call, asked: ListTransactionsRequest) -> ListTransactionsResponse {
    let response = ListTransactionsResponse::default();
    let pattern = asked.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
    let Ok(pattern) = pattern.map(|pattern| Regex::new(&format!("^(?:{pattern})$"))).transpose() else {
        return response.with_error_code(Code::InvalidRegularExpression.code());
    };
    let (mut found, mut error) = (Vec::new(), 0);
    for core in 0..call.shard().peers().count() {
        match all_of(call.shard(), core).await {
            Ok(all) => found.extend(all),
            Err(code) => error = call.number_for(code),
        }
    }
    let now_ms = wall_clock_ms();
    let is_wanted = |(id, transaction): &(String, Transaction)| {
        let (states, producers) = (&asked.state_filters, &asked.producer_id_filters);
        (states.is_empty() || states.iter().any(|state| &**state == transaction.phase.name()))
            && (producers.is_empty() || producers.contains(&ProducerId(transaction.producer_id)))
            && (call.version < 1
                || asked.duration_filter < 0
                || transaction.began_ms >= 0 && now_ms - transaction.began_ms > asked.duration_filter)
            && pattern.as_ref().is_none_or(|pattern| pattern.is_match(id))
            && call.allows(Operation::Describe, Resource::transaction(id))
    };
    let listed = found.iter().filter(|one| is_wanted(one)).map(|(id, transaction)| {
        ListedTransaction::default()
            .with_transactional_id(TransactionalId(text(id)))
            .with_producer_id(ProducerId(transaction.producer_id))
            .with_transaction_state(text(transaction.phase.name()))
    });
    let is_unknown = |state: &str| PHASES.iter().all(|phase| phase.name() != state);
    response.with_error_code(error).with_transaction_states(listed.collect()).with_unknown_state_filters(
        asked.state_filters.iter().filter(|state| is_unknown(state)).cloned().collect(),
    )
}

/// Describes transactions by their ids.
pub async fn describe(call: &Call, asked: DescribeTransactionsRequest) -> DescribeTransactionsResponse {
    let shard = call.shard();
    let mut states = Vec::new();
    for id in asked.transactional_ids {
        let find = async {
            call.check(Operation::Describe, Resource::transaction(&id)).map_err(code_of)?;
            let (core, _) = log_of(shard, TRANSACTIONS_TOPIC, &id).map_err(code_of)?;
            let found = all_of(shard, core).await?.into_iter().find(|(known, _)| **known == *id.0);
            found.ok_or(Code::TransactionalIdNotFound)
        };
        let state = match find.await {
            Ok((_, transaction)) => describe_one(call, &transaction),
            Err(code) => TransactionState::default().with_error_code(code.code()),
        };
        states.push(state.with_transactional_id(id));
    }
    DescribeTransactionsResponse::default().with_transaction_states(states)
}

fn describe_one(call: &Call, transaction: &Transaction) -> TransactionState {
    let partitions: Vec<_> = transaction.partitions.iter().filter(|(topic, _)| call.may_see(topic)).collect();
    let topics = partitions.chunk_by(|one, next| one.0 == next.0).map(|partitions| {
        TopicData::default()
            .with_topic(TopicName(text(&partitions[0].0)))
            .with_partitions(partitions.iter().map(|(_, partition)| *partition).collect())
    });
    TransactionState::default()
        .with_transaction_state(text(transaction.phase.name()))
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_start_time_ms(transaction.began_ms)
        .with_producer_id(ProducerId(transaction.producer_id))
        .with_producer_epoch(transaction.epoch)
        .with_topics(topics.collect())
}

/// The producers of partitions of this shard.
async fn producers_here(shard: Rc<Shard>, ids: Vec<PartitionId>) -> Vec<Result<Vec<ActiveProducer>, Code>> {
    let producers = |id: &PartitionId| Ok(led(&shard, *id).map_err(code_of)?.producers());
    ids.iter().map(producers).collect()
}

/// Describes the producers of partitions, and their open transactions.
pub async fn describe_producers(call: &Call, asked: DescribeProducersRequest) -> DescribeProducersResponse {
    let shard = call.shard();
    let partitions = asked.topics.iter().flat_map(|topic| {
        let locate = |partition: &i32| call.locate(Operation::Read, &topic.name, *partition).map_err(code_of);
        topic.partition_indexes.iter().map(locate)
    });
    let partitions: Vec<_> = partitions.collect();
    let mut found = ask_owners(shard, &partitions, producers_here, Code::NotLeaderOrFollower).await;
    let topics = asked.topics.iter().map(|topic| {
        let partitions = topic.partition_indexes.iter().zip(&mut found).map(|(partition, found)| {
            let response = PartitionResponse::default().with_partition_index(*partition);
            match found {
                Ok(producers) => {
                    response.with_active_producers(producers.into_iter().map(describe_producer).collect())
                }
                Err(code) => refused!(response, code),
            }
        });
        TopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
    });
    DescribeProducersResponse::default().with_topics(topics.collect())
}

fn describe_producer(producer: ActiveProducer) -> ProducerState {
    ProducerState::default()
        .with_producer_id(ProducerId(producer.id))
        .with_producer_epoch(producer.epoch.into())
        .with_last_sequence(producer.last_sequence.unwrap_or(-1))
        .with_last_timestamp(producer.last_write_ms)
        .with_coordinator_epoch(-1)
        .with_current_txn_start_offset(producer.transaction_from.unwrap_or(-1))
}

/// Ends transactions in partitions, whatever their coordinators say.
pub async fn write_markers(call: &Call, asked: WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
    let (shard, mut results) = (call.shard(), Vec::new());
    let is_node = call.allows(Operation::ClusterAction, Resource::CLUSTER);
    let allowed = if is_node { Ok(()) } else { call.check(Operation::Alter, Resource::CLUSTER) };
    for wanted in asked.markers {
        let marker = Marker {
            producer_id: wanted.producer_id.0,
            producer_epoch: wanted.producer_epoch,
            coordinator_epoch: wanted.coordinator_epoch,
            is_commit: wanted.transaction_result,
            first_offset: None,
        };
        let mut ending = Vec::new();
        for topic in &wanted.topics {
            for partition in &topic.partition_indexes {
                let (shard, name, partition) = (Rc::clone(shard), topic.name.to_string(), *partition);
                ending.push(spawn(async move {
                    let (owner, id) = allowed.and(locate(&shard, &name, partition))?;
                    let ended = shard.peers().call(owner, move |groups| end_in_partition(groups, id, marker));
                    ended.await.unwrap_or(Err(ErrorKind::NotLeader))
                }));
            }
        }
        let mut ended = Vec::new();
        for one in ending {
            ended.push(one.await);
        }
        if ended.iter().any(Result::is_ok) {
            call.audit("end", format_args!("the transaction of producer {}", marker.producer_id));
        }
        let mut ended = ended.into_iter();
        let topics = wanted.topics.iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().zip(&mut ended).map(|(partition, ended)| {
                WritableTxnMarkerPartitionResult::default()
                    .with_partition_index(*partition)
                    .with_error_code(number(ended.err()))
            });
            WritableTxnMarkerTopicResult::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        let result = WritableTxnMarkerResult::default().with_producer_id(wanted.producer_id);
        results.push(result.with_topics(topics.collect()));
    }
    WriteTxnMarkersResponse::default().with_markers(results)
}
