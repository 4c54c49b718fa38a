//! InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn: what a producer asks the coordinator of
//! its transactional id.

use ringlog_broker_engine::coordinators::registry::create_logs;
use ringlog_broker_engine::ops::error::HasKind;
use ringlog_broker_engine::ops::partitions::locate;
use ringlog_broker_engine::ops::producers;
use ringlog_kafka::Code;
use ringlog_kafka::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use ringlog_kafka::messages::*;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, is_internal};

use crate::client::Call;
use crate::errors::code_of;

/// From this version on, an ended transaction gives its producer a new epoch (KIP-890).
const RENEWS: i16 = 5;

/// Gives an id to an idempotent producer, or a transactional id to its next producer.
pub async fn begin(call: &Call, asked: InitProducerIdRequest) -> InitProducerIdResponse {
    let begin = async {
        let Some(id) = asked.transactional_id else {
            let id = producers::new_id(call.shard(), &call.caller);
            return id.map(|id| (id, 0)).map_err(|denied| code_of(denied.kind()));
        };
        let known = (asked.producer_id.0, asked.producer_epoch);
        let known = Some(known).filter(|known| call.version >= 3 && known.0 >= 0);
        let id = call.check(id.as_str())?;
        call.transaction(id).await?.begin(id, asked.transaction_timeout_ms, known).await.map_err(code_of)
    };
    let (code, (id, epoch)) = match begin.await {
        Ok(producer) => (0, producer),
        Err(error) => (call.number_for(error), (-1, -1)),
    };
    let response = InitProducerIdResponse::default().with_error_code(code);
    response.with_producer_id(ProducerId(id)).with_producer_epoch(epoch)
}

/// Adds partitions to a transaction: all, or none.
pub async fn add_partitions(call: &Call, asked: AddPartitionsToTxnRequest) -> AddPartitionsToTxnResponse {
    let (topics, id) = (&asked.v3_and_below_topics, call.check(asked.v3_and_below_transactional_id.as_str()));
    let all = topics.iter().flat_map(|topic| topic.partitions.iter().map(|one| (topic.name.as_str(), *one)));
    let checked = Vec::from_iter(all.map(|(topic, partition)| {
        let topic = id.and_then(|_| call.check(topic))?;
        locate(call.shard(), topic, partition).map_err(code_of)?;
        if is_internal(*topic) { Err(Code::InvalidTopicException) } else { Ok((topic, partition)) }
    }));
    let add = async {
        let partitions: Result<Vec<_>, _> = checked.iter().copied().collect();
        let (id, partitions) = (id?, partitions.map_err(|_| Code::OperationNotAttempted)?);
        let producer = (asked.v3_and_below_producer_id.0, asked.v3_and_below_producer_epoch);
        call.transaction(id).await?.add_partitions(id, producer, &partitions).await.map_err(code_of)
    };
    let (done, mut checked) = (add.await, checked.iter());
    let results = topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut checked).map(|(partition, checked)| {
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*partition)
                .with_partition_error_code(checked.and(done).err().map_or(0, |code| call.number_for(code)))
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(partitions.collect())
    });
    AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(results.collect())
}

/// Adds the offsets of a group to a transaction.
pub async fn add_offsets(call: &Call, asked: AddOffsetsToTxnRequest) -> AddOffsetsToTxnResponse {
    // No group may exist yet, and a producer asks for the group's coordinator only after this request.
    create_logs(call.shard(), GROUPS_TOPIC).await;
    let add = async {
        let (id, group) =
            (call.check(asked.transactional_id.as_str())?, call.check(asked.group_id.as_str())?);
        let producer = (asked.producer_id.0, asked.producer_epoch);
        call.transaction(id).await?.add_offsets(id, producer, group).await.map_err(code_of)
    };
    let code = add.await.err().map_or(0, |code| call.number_for(code));
    AddOffsetsToTxnResponse::default().with_error_code(code)
}

/// Commits or aborts a transaction. The reply comes when every partition has its marker.
pub async fn end(call: &Call, asked: EndTxnRequest) -> EndTxnResponse {
    let (id, producer) = (asked.transactional_id.as_str(), (asked.producer_id.0, asked.producer_epoch));
    let renews = call.version >= RENEWS;
    let end = async {
        let id = call.check(id)?;
        call.transaction(id).await?.end_by(id, producer, asked.committed, renews).await.map_err(code_of)
    };
    let response = EndTxnResponse::default();
    match end.await {
        Ok((id, epoch)) if renews => response.with_producer_id(ProducerId(id)).with_producer_epoch(epoch),
        Ok(_) => response,
        Err(code) => response.with_error_code(call.number_for(code)),
    }
}
