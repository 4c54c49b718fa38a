//! InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn: what a producer asks the coordinator of
//! its transactional id.

use ringlog_kafka::Code;
use ringlog_kafka::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use ringlog_kafka::messages::*;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, is_internal, partition_of};
use ringlog_protocol::producer_ids::random_producer_id;
use ringlog_reactor::random_u64;
use ringlog_security::access::{Operation, Resource};

use crate::coordinators::registry::create_logs;
use crate::coordinators::transactions::coordinator::{Place, Producer};
use crate::kafka::client::Call;
use crate::kafka::errors::for_clients;
use crate::ops::access::may_write_any;
use crate::ops::error::ErrorKind;

/// From this version on, an ended transaction gives its producer a new epoch (KIP-890).
const RENEWS: i16 = 5;

/// The error for the client that has sent a request.
fn code_for(call: &Call, error: impl Into<Code>) -> i16 {
    for_clients(call.kind, call.version, error).code()
}

/// Gives an id to an idempotent producer, or a transactional id to its next producer.
pub async fn begin(call: &Call, asked: InitProducerIdRequest) -> InitProducerIdResponse {
    let Some(id) = asked.transactional_id else {
        if !may_write_any(call.shard(), &call.caller)
            && let Err(denied) = call.check(Operation::IdempotentWrite, Resource::CLUSTER)
        {
            return InitProducerIdResponse::default()
                .with_error_code(code_for(call, denied))
                .with_producer_epoch(-1);
        }
        // A random id, so that no core has to ask another one.
        let id = ProducerId(random_producer_id(random_u64()));
        return InitProducerIdResponse::default().with_producer_id(id).with_producer_epoch(0);
    };
    let known = (asked.producer_id.0, asked.producer_epoch);
    let known = Some(known).filter(|known| call.version >= 3 && known.0 >= 0);
    let begin = async { call.transaction(&id).await?.begin(&id, asked.transaction_timeout_ms, known).await };
    let response = InitProducerIdResponse::default();
    match begin.await {
        Ok((id, epoch)) => response.with_producer_id(ProducerId(id)).with_producer_epoch(epoch),
        Err(code) => response
            .with_error_code(code_for(call, code))
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1),
    }
}

async fn join(call: &Call, id: &str, producer: Producer, partitions: Vec<Place>) -> Result<(), Code> {
    Ok(call.transaction(id).await?.join(id, producer, partitions, true).await?)
}

/// Adds partitions to a transaction: all, or none.
pub async fn add_partitions(call: &Call, asked: AddPartitionsToTxnRequest) -> AddPartitionsToTxnResponse {
    let topics = &asked.v3_and_below_topics;
    let allowed = call.check(Operation::Write, Resource::transaction(&asked.v3_and_below_transactional_id));
    let check = |topic: &str, partition| match allowed
        .and_then(|()| call.locate(Operation::Write, topic, partition))
    {
        Ok(_) if is_internal(topic) => Err(Code::InvalidTopicException),
        located => Ok(located.map(drop)?),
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
                .with_partition_error_code(code.map_or(0, |code| code_for(call, code)))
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
    let allowed = call.check(Operation::Write, Resource::transaction(&asked.transactional_id));
    let allowed = allowed.and_then(|()| call.check(Operation::Read, Resource::group(&asked.group_id)));
    let done = match allowed.and(partitions.ok_or(ErrorKind::CoordinatorNotAvailable)) {
        Err(error) => Err(error.into()),
        Ok(partitions) => {
            let place = (GROUPS_TOPIC.to_owned(), partition_of(&asked.group_id, partitions) as i32);
            let producer = (asked.producer_id.0, asked.producer_epoch);
            join(call, &asked.transactional_id, producer, vec![place]).await
        }
    };
    let code = done.err().map_or(0, |code| code_for(call, code));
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
        Err(code) => response.with_error_code(code_for(call, code)),
    }
}
