//! InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn: what a producer asks the coordinator of
//! its transactional id.

use ringlog_broker_engine::coordinators::registry::create_logs;
use ringlog_broker_engine::coordinators::transactions::coordinator::{Place, Producer};
use ringlog_broker_engine::ops::access::may_write_any;
use ringlog_kafka::Code;
use ringlog_kafka::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use ringlog_kafka::messages::*;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, is_internal, partition_of};
use ringlog_protocol::producer_ids::random_producer_id;
use ringlog_reactor::random_u64;
use ringlog_security::access::{Operation, Resource};

use crate::client::Call;
use crate::errors::code_of;

/// From this version on, an ended transaction gives its producer a new epoch (KIP-890).
const RENEWS: i16 = 5;

/// Gives an id to an idempotent producer, or a transactional id to its next producer.
pub async fn begin(call: &Call, asked: InitProducerIdRequest) -> InitProducerIdResponse {
    let begin = async {
        let Some(id) = asked.transactional_id else {
            if !may_write_any(call.shard(), &call.caller) {
                call.check(Operation::IdempotentWrite, Resource::CLUSTER)?;
            }
            // A random id, so that no core has to ask another one.
            return Ok((random_producer_id(random_u64()), 0));
        };
        let known = (asked.producer_id.0, asked.producer_epoch);
        let known = Some(known).filter(|known| call.version >= 3 && known.0 >= 0);
        call.transaction(&id).await?.begin(&id, asked.transaction_timeout_ms, known).await
    };
    let (code, (id, epoch)) = match begin.await {
        Ok(producer) => (0, producer),
        Err(error) => (call.number_for(error), (-1, -1)),
    };
    let response = InitProducerIdResponse::default().with_error_code(code);
    response.with_producer_id(ProducerId(id)).with_producer_epoch(epoch)
}

async fn join(call: &Call, id: &str, producer: Producer, partitions: Vec<Place>) -> Result<(), Code> {
    Ok(call
        .transaction(id)
        .await
        .map_err(code_of)?
        .join(id, producer, partitions, true)
        .await
        .map_err(code_of)?)
}

/// Adds partitions to a transaction: all, or none.
pub async fn add_partitions(call: &Call, asked: AddPartitionsToTxnRequest) -> AddPartitionsToTxnResponse {
    let topics = &asked.v3_and_below_topics;
    let allowed = call.check(Operation::Write, Resource::transaction(&asked.v3_and_below_transactional_id));
    let check = |topic: &str, partition| {
        allowed.map_err(code_of)?;
        call.locate(Operation::Write, topic, partition).map_err(code_of)?;
        if is_internal(topic) { Err(Code::InvalidTopicException) } else { Ok(()) }
    };
    let all = || topics.iter().flat_map(|topic| topic.partitions.iter().map(|one| (&*topic.name.0, *one)));
    let is_good = all().all(|(topic, partition)| check(topic, partition).is_ok());
    let done = match is_good {
        true => {
            let partitions = all().map(|(topic, partition)| (topic.to_owned(), partition)).collect();
            let producer = (asked.v3_and_below_producer_id.0, asked.v3_and_below_producer_epoch);
            join(call, &asked.v3_and_below_transactional_id, producer, partitions).await
        }
        false => Err(Code::OperationNotAttempted),
    };
    let results = topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let code = check(&topic.name, *partition).and(done).err();
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*partition)
                .with_partition_error_code(code.map_or(0, |code| call.number_for(code)))
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(partitions.collect())
    });
    AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(results.collect())
}

/// Adds the offsets of a group to a transaction.
pub async fn add_offsets(call: &Call, asked: AddOffsetsToTxnRequest) -> AddOffsetsToTxnResponse {
    // A producer may commit the offsets of the first group, and asks for its coordinator only after this.
    create_logs(call.shard(), GROUPS_TOPIC).await;
    let partitions = call.shard().topics().borrow().get(GROUPS_TOPIC).map(|topic| topic.partitions);
    let add = async {
        call.check(Operation::Write, Resource::transaction(&asked.transactional_id)).map_err(code_of)?;
        call.check(Operation::Read, Resource::group(&asked.group_id)).map_err(code_of)?;
        let log = partition_of(&asked.group_id, partitions.ok_or(Code::CoordinatorNotAvailable)?);
        let producer = (asked.producer_id.0, asked.producer_epoch);
        join(call, &asked.transactional_id, producer, vec![(GROUPS_TOPIC.to_owned(), log as i32)]).await
    };
    let code = add.await.err().map_or(0, |code| call.number_for(code));
    AddOffsetsToTxnResponse::default().with_error_code(code)
}

/// Commits or aborts a transaction. The reply comes when every partition has its marker.
pub async fn end(call: &Call, asked: EndTxnRequest) -> EndTxnResponse {
    let (id, producer) = (&*asked.transactional_id, (asked.producer_id.0, asked.producer_epoch));
    let renews = call.version >= RENEWS;
    let end = async { call.transaction(id).await?.end_by(id, producer, asked.committed, renews).await };
    let response = EndTxnResponse::default();
    match end.await {
        Ok((id, epoch)) if renews => response.with_producer_id(ProducerId(id)).with_producer_epoch(epoch),
        Ok(_) => response,
        Err(code) => response.with_error_code(call.number_for(code)),
    }
}
