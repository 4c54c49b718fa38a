//! DescribeLogDirs: the sizes of the partitions on this node, and the space of its disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_engine::ops::replicas::of_any_topic;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_kafka::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use ringlog_kafka::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_reactor::fs;

/// The other cores are asked about this many topics together, so that they wake up once for all of them.
const ASKED_AT_ONCE: usize = 64;

/// Describes the data directory. A node has one.
pub async fn answer(call: &Call, asked: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let allowed = match call.check(()) {
        Ok(allowed) => allowed,
        Err(denied) => return DescribeLogDirsResponse::default().with_error_code(denied.code()),
    };
    // Use a map, because consoles name every partition of the cluster.
    let mut named = BTreeMap::<&str, BTreeSet<i32>>::new();
    for topic in asked.topics.iter().flatten() {
        named.entry(&topic.topic.0).or_default().extend(&topic.partitions);
    }
    let is_all = asked.topics.is_none();
    let is_asked = |topic: &&Arc<Topic>| is_all || named.contains_key(&*topic.name);
    let known: Vec<_> = call.shard().topics().borrow().iter().filter(is_asked).cloned().collect();
    // A node that is stopping has nothing to describe.
    let ask = |topic: Arc<Topic>| async move {
        (of_any_topic(call.shard(), allowed, topic.id).await.unwrap_or_default(), topic)
    };
    let (mut topics, mut answers) = (Vec::new(), stream::iter(known).map(ask).buffered(ASKED_AT_ONCE));
    while let Some((replicas, topic)) = answers.next().await {
        let asked = replicas
            .iter()
            .filter(|replica| is_all || named[&*topic.name].contains(&(replica.partition as i32)));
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
    // Use the absolute path: the users of tools do not know where the broker was started.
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
