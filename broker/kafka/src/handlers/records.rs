//! DeleteRecords: moves the start offset of partitions forward.

use ringlog_broker_engine::ops::delete_records::{Deletion, delete_records};
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::number;
use ringlog_kafka::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use ringlog_kafka::messages::{DeleteRecordsRequest, DeleteRecordsResponse};

/// The offset that stands for the end of the log.
const END: i64 = -1;

/// Deletes the records before the offsets that the client names.
pub async fn delete(call: &Call, asked: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let wanted = asked.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|one| Deletion {
            topic: &topic.name,
            partition: one.partition_index,
            before: Some(one.offset).filter(|offset| *offset != END),
        })
    });
    let mut starts = delete_records(call.shard(), &call.caller, &Vec::from_iter(wanted)).await.into_iter();
    let topics = asked.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut starts).map(|(partition, start)| {
            DeleteRecordsPartitionResult::default()
                .with_partition_index(partition.partition_index)
                .with_low_watermark(start.unwrap_or(-1))
                .with_error_code(number(start.err()))
        });
        DeleteRecordsTopicResult::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    DeleteRecordsResponse::default().with_topics(topics.collect())
}
