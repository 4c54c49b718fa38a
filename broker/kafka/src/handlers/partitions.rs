//! DescribeTopicPartitions: the partitions of topics, some thousand at a time.

use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_kafka_connection::authorized_operations::allowed;
use ringlog_broker_kafka_connection::brokers::ids_of;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::describe_partition;
use ringlog_kafka::Code;
use ringlog_kafka::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use ringlog_kafka::messages::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_replication::cluster::state::PartitionId;
use ringlog_security::access::Resource;

/// The most partitions of one reply, as in Kafka.
const MOST: usize = 2_000;

/// Describes the partitions from the cursor on, in the order of the topics' names.
pub async fn describe(call: &Call, asked: DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let (shard, is_last_resort) = (call.shard(), call.is_last_resort());
    let table = shard.topics().borrow();
    let mut names: Vec<String> = match asked.topics.is_empty() {
        true => table
            .iter()
            .map(|topic| topic.name.clone())
            .filter(|name| call.may::<to::DescribeTopic>(name))
            .collect(),
        false => asked.topics.iter().map(|topic| topic.name.to_string()).collect(),
    };
    names.sort_unstable();
    names.dedup();
    let (from, mut first) = match &asked.cursor {
        Some(cursor) => (cursor.topic_name.to_string(), cursor.partition_index.max(0) as u32),
        None => (String::new(), 0),
    };
    let mut left = usize::try_from(asked.response_partition_limit).unwrap_or(0).clamp(1, MOST);
    let mut response = DescribeTopicPartitionsResponse::default();
    for name in names.into_iter().filter(|name| *name >= from) {
        if name != from {
            first = 0;
        }
        if left == 0 {
            response.next_cursor = Some(Cursor::default().with_topic_name(TopicName(text(&name))));
            break;
        }
        let topic = DescribeTopicPartitionsResponseTopic::default().with_name(Some(TopicName(text(&name))));
        if call.check_describe(name.as_str()).is_err() {
            response.topics.push(topic.with_error_code(Code::TopicAuthorizationFailed.code()));
            continue;
        }
        let topic = topic.with_topic_authorized_operations(allowed(call, true, Resource::topic(&name)));
        let Some(known) = table.get(&name) else {
            response.topics.push(topic.with_error_code(Code::UnknownTopicOrPartition.code()));
            continue;
        };
        let end = known.partitions.min(first.saturating_add(left as u32));
        let partitions = (first..end)
            .map(|index| describe_one(shard, PartitionId { topic: known.id, index }, is_last_resort));
        let topic = topic
            .with_topic_id(uuid_of(known.id))
            .with_is_internal(is_internal(&name))
            .with_partitions(partitions.collect());
        left -= topic.partitions.len();
        response.topics.push(topic);
        if end < known.partitions {
            let next =
                Cursor::default().with_topic_name(TopicName(text(&name))).with_partition_index(end as i32);
            response.next_cursor = Some(next);
            break;
        }
    }
    response
}

fn describe_one(
    shard: &Shard,
    id: PartitionId,
    is_last_resort: bool,
) -> DescribeTopicPartitionsResponsePartition {
    let known = describe_partition(shard, id, is_last_resort);
    let eligible = Layout::of(shard).and_then(|layout| Some(ids_of(&layout.partition(id)?.elr)));
    DescribeTopicPartitionsResponsePartition::default()
        .with_error_code(known.error_code)
        .with_partition_index(known.partition_index)
        .with_leader_id(known.leader_id)
        .with_leader_epoch(known.leader_epoch)
        .with_replica_nodes(known.replica_nodes)
        .with_isr_nodes(known.isr_nodes)
        // Java's tools cannot read null here.
        .with_eligible_leader_replicas(Some(eligible.unwrap_or_default()))
        .with_last_known_elr(Some(Vec::new()))
        .with_offline_replicas(known.offline_replicas)
}
