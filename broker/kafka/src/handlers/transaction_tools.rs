//! ListTransactions, DescribeTransactions, DescribeProducers and WriteTxnMarkers: with these, Kafka's
//! `kafka-transactions` finds hanging transactions, and aborts them.

use std::rc::Rc;

use regex::Regex;
use ringlog_broker_engine::coordinators::transactions::administration;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::on_owners::ask_owners;
use ringlog_broker_engine::ops::partitions::led;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::producers;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{code_of, number, refused};
use ringlog_kafka::Code;
use ringlog_kafka::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use ringlog_kafka::messages::describe_transactions_response::{TopicData, TransactionState};
use ringlog_kafka::messages::list_transactions_response::TransactionState as ListedTransaction;
use ringlog_kafka::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use ringlog_kafka::messages::*;
use ringlog_kafka::reply::text;
use ringlog_kafka::schedules::TAG;
use ringlog_kafka::transaction_log::{PHASES, Transaction};
use ringlog_protocol::batch::Marker;
use ringlog_reactor::wall_clock_ms;
use ringlog_storage::{ActiveProducer, PartitionId};

use super::schedules;

/// Lists the transactions that this node coordinates.
pub async fn list(call: &Call, asked: ListTransactionsRequest) -> ListTransactionsResponse {
    let response = ListTransactionsResponse::default();
    let pattern = asked.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
    let Ok(pattern) = pattern.map(|pattern| Regex::new(&format!("^(?:{pattern})$"))).transpose() else {
        return response.with_error_code(Code::InvalidRegularExpression.code());
    };
    let (mut found, mut error) = (Vec::new(), 0);
    for listed in administration::list(call.shard(), &call.caller).await {
        match listed {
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
    let mut states = Vec::new();
    for id in asked.transactional_ids {
        let find = async {
            let found = administration::describe(call.shard(), &call.caller, call.check(id.as_str())?).await;
            found.map_err(code_of)?.ok_or(Code::TransactionalIdNotFound)
        };
        let state = match find.await {
            Ok(transaction) => describe_one(&transaction),
            Err(code) => TransactionState::default().with_error_code(code.code()),
        };
        states.push(state.with_transactional_id(id));
    }
    DescribeTransactionsResponse::default().with_transaction_states(states)
}

fn describe_one(transaction: &Transaction) -> TransactionState {
    let partitions = Vec::from_iter(&transaction.partitions);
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
async fn producers_here(
    shard: Rc<Shard>,
    ids: Vec<Allowed<to::DescribeProducers, PartitionId>>,
) -> Vec<Result<Vec<ActiveProducer>, Code>> {
    ids.into_iter().map(|id| Ok(producers::describe(&led(&shard, id).map_err(code_of)?))).collect()
}

/// Describes the producers of partitions, and their open transactions. A mirror asks for scheduled records
/// in a tagged field of this request.
pub async fn describe_producers(call: &Call, asked: DescribeProducersRequest) -> DescribeProducersResponse {
    let shard = call.shard();
    let partitions = asked.topics.iter().flat_map(|topic| {
        let locate = |partition: &i32| call.locate(&topic.name, *partition);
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
    let reply = DescribeProducersResponse::default().with_topics(topics.collect());
    match asked.unknown_tagged_fields.get(&TAG) {
        Some(field) => reply.with_unknown_tagged_field(TAG, schedules::answer(call, field.clone()).await),
        None => reply,
    }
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

/// Ends transactions in partitions, without asking their coordinators.
pub async fn write_markers(call: &Call, asked: WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
    let (allowed, mut results) = (call.check(()), Vec::new());
    for wanted in asked.markers {
        let marker = Marker {
            producer_id: wanted.producer_id.0,
            producer_epoch: wanted.producer_epoch,
            coordinator_epoch: wanted.coordinator_epoch,
            is_commit: wanted.transaction_result,
            first_offset: None,
        };
        let places = wanted.topics.iter().flat_map(|topic| {
            topic.partition_indexes.iter().map(|partition| (topic.name.to_string(), *partition))
        });
        let ended = match allowed {
            Ok(allowed) => administration::end(call.shard(), &call.caller, allowed, marker, places).await,
            Err(_) => places.map(|_| Err(ErrorKind::ClusterDenied)).collect(),
        };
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
