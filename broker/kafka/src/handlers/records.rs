//! DeleteRecords: lets partitions begin at a later offset.

use std::rc::Rc;

use ringlog_broker_base::metadata::topic_config::is_only_compacted;
use ringlog_broker_base::peers::PeerError;
use ringlog_broker_engine::ops::error::HasKind;
use ringlog_broker_engine::ops::on_owners::ask_owners;
use ringlog_broker_engine::ops::owners::{led, locate};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Code;
use ringlog_kafka::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use ringlog_kafka::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_security::access::{Operation, Resource};
use ringlog_storage::{Partition, PartitionId};

use crate::client::Call;
use crate::errors::code_of;

/// Means the end of the log.
const END: i64 = -1;

/// Deletes the records before the offsets that the client names.
pub async fn delete(call: &Call, asked: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let wanted = asked.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            call.check(Operation::Delete, Resource::topic(&topic.name)).map_err(code_of)?;
            if is_internal(&topic.name) {
                return Err(Code::InvalidTopicException);
            }
            let (owner, id) =
                locate(call.shard(), &topic.name, partition.partition_index).map_err(code_of)?;
            Ok((owner, (id, partition.offset)))
        })
    });
    let wanted: Vec<_> = wanted.collect();
    let mut starts = ask_owners(call.shard(), &wanted, delete_here, Code::NotLeaderOrFollower).await;
    let topics = asked.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut starts).map(|(partition, start)| {
            let (index, topic) = (partition.partition_index, Resource::topic(&topic.name));
            let result = DeleteRecordsPartitionResult::default().with_partition_index(index);
            match start {
                Ok(start) => {
                    let records = format_args!("records before {start} in partition {index} of {topic}");
                    call.audit("delete", records);
                    result.with_low_watermark(start)
                }
                Err(code) => result.with_low_watermark(-1).with_error_code(code.code()),
            }
        });
        DeleteRecordsTopicResult::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    DeleteRecordsResponse::default().with_topics(topics.collect())
}

/// Deletes records of partitions of this shard, all at the same time. Returns the first offset that is left
/// in each.
async fn delete_here(shard: Rc<Shard>, starts: Vec<(PartitionId, i64)>) -> Vec<Result<i64, Code>> {
    let checked: Vec<_> = starts.into_iter().map(|(id, to)| check(&shard, id, to)).collect();
    let valid: Vec<_> = checked.iter().flatten().cloned().collect();
    let deleted = if valid.is_empty() { Ok(()) } else { shard.store().delete_records(&valid).await };
    let deleted = deleted.map_err(|error| code_of(PeerError::from(error).kind()));
    let start = |(partition, _): (Rc<Partition>, i64)| deleted.map(|()| partition.start_offset());
    checked.into_iter().map(|checked| checked.and_then(start)).collect()
}

/// The partition, and where it is to begin.
fn check(shard: &Shard, id: PartitionId, to: i64) -> Result<(Rc<Partition>, i64), Code> {
    let partition = led(shard, id).map_err(code_of)?;
    if shard.topics().borrow().find(id.topic).is_some_and(|topic| is_only_compacted(&topic.config)) {
        return Err(Code::PolicyViolation);
    }
    let end = partition.high_watermark();
    let to = if to == END { end } else { to };
    if !(0..=end).contains(&to) {
        return Err(Code::OffsetOutOfRange);
    }
    Ok((partition, to))
}
