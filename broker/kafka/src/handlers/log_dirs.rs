//! DescribeLogDirs: the sizes of the partitions on this node, and the space of its disk.

use ringlog_broker_engine::ops::replicas::of_any_topic;
use ringlog_kafka::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use ringlog_kafka::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_reactor::fs;

use crate::client::Call;

/// Describes the data folder. A node has one.
pub async fn answer(call: &Call, asked: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let allowed = match call.check(()) {
        Ok(allowed) => allowed,
        Err(denied) => return DescribeLogDirsResponse::default().with_error_code(denied.code()),
    };
    let is_asked = |name: &str, partition: u32| match &asked.topics {
        None => true,
        Some(topics) => topics
            .iter()
            .any(|topic| &*topic.topic.0 == name && topic.partitions.contains(&(partition as i32))),
    };
    let known: Vec<_> = call.shard().topics().borrow().iter().cloned().collect();
    let mut topics = Vec::new();
    for topic in known {
        // A node that is stopping has nothing to describe.
        let replicas = of_any_topic(call.shard(), allowed, topic.id).await.unwrap_or_default();
        let asked = replicas.iter().filter(|replica| is_asked(&topic.name, replica.partition));
        let partitions: Vec<_> = asked
            .map(|replica| {
                DescribeLogDirsPartition::default()
                    .with_partition_index(replica.partition as i32)
                    .with_partition_size(replica.bytes as i64)
            })
            .collect();
        if !partitions.is_empty() {
            let name = TopicName(text(&topic.name));
            topics.push(DescribeLogDirsTopic::default().with_name(name).with_partitions(partitions));
        }
    }
    // Tools show it to people who do not know where the broker was started.
    let folder = std::path::absolute(&call.core.data_dir).unwrap_or_else(|_| call.core.data_dir.clone());
    let mut result =
        DescribeLogDirsResult::default().with_log_dir(text(&folder.to_string_lossy())).with_topics(topics);
    if call.version >= 4
        && let Ok(space) = fs::space(&call.core.data_dir)
    {
        result.total_bytes = space.total_bytes as i64;
        result.usable_bytes = space.free_bytes as i64;
    }
    DescribeLogDirsResponse::default().with_results(vec![result])
}
