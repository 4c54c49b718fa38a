//! A topic: a line in a list, or also its partitions and replicas.

use std::collections::BTreeMap;

use ringlog_client::{Admin, AdminError, PartitionReplicas, ReplicaState, TopicInfo};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::cold::ColdCollect;
use serde::Serialize;

/// A topic as `list` and `create` show it.
#[derive(Serialize)]
pub struct TopicLine {
    pub name: String,
    pub id: u64,
    pub partitions: usize,
    pub config: BTreeMap<String, String>,
}

impl TopicLine {
    /// What a client knows of the topic.
    pub fn of(topic: &TopicInfo) -> TopicLine {
        TopicLine {
            name: topic.name.to_string(),
            id: topic.id,
            partitions: topic.partitions.len(),
            config: topic.config.iter().cloned().collect_cold(),
        }
    }
}

#[derive(Serialize)]
pub struct Description {
    #[serde(flatten)]
    pub topic: TopicLine,
    #[serde(rename = "partition_offsets")]
    pub partitions: Vec<PartitionLine>,
}

#[derive(Serialize)]
pub struct PartitionLine {
    pub partition: u32,
    /// The node that leads the partition, and the shard on that node. Without a leader, the offsets are not
    /// known.
    pub leader: Option<u32>,
    pub shard: u32,
    pub leader_epoch: i32,
    pub replicas: Vec<u32>,
    pub in_sync: Vec<u32>,
    pub start_offset: Option<i64>,
    /// The offset after the last record that may be read.
    pub end_offset: Option<i64>,
    pub size_bytes: Option<u64>,
    /// How many records the slowest running replica lacks.
    pub lag: Option<i64>,
    /// The partition is corrupt and refuses records.
    pub quarantined: bool,
}

/// The topics that the user may describe. With `internal`, also those of the broker itself.
pub async fn list(admin: &Admin, internal: bool) -> Result<Vec<TopicLine>, AdminError> {
    let topics = admin.topics().await?;
    Ok(topics.iter().filter(|topic| internal || !is_internal(&topic.name)).map(TopicLine::of).collect())
}

/// A topic, with the logs that the running nodes have of it.
pub async fn describe(admin: &Admin, name: &str) -> Result<Description, AdminError> {
    let topic = admin.topic(name).await?;
    let cluster = admin.cluster(Some(name)).await?;
    let mut logs = BTreeMap::new();
    for node in cluster.nodes.iter().filter(|node| node.is_running) {
        // A node may have failed just now. Its replicas are left out then.
        let found = admin.replicas(node.node, topic.id).await.unwrap_or_default();
        logs.extend(found.into_iter().map(|log| ((log.partition, node.node), log)));
    }
    let partitions = topic.partitions.iter().zip(cluster.partitions);
    let partitions = partitions.map(|(info, known)| PartitionLine::of(info.shard, known, &logs)).collect();
    Ok(Description { topic: TopicLine::of(&topic), partitions })
}

impl PartitionLine {
    fn of(shard: u32, known: PartitionReplicas, logs: &BTreeMap<(u32, u32), ReplicaState>) -> PartitionLine {
        let log_of = |node: &u32| logs.get(&(known.partition, *node));
        let own = log_of(&known.leader);
        let ends = known.replicas.iter().filter_map(log_of).map(|log| log.end_offset);
        PartitionLine {
            partition: known.partition,
            leader: (known.leader > 0).then_some(known.leader),
            shard,
            leader_epoch: known.leader_epoch,
            start_offset: own.map(|log| log.start_offset),
            end_offset: own.map(|log| log.high_watermark),
            size_bytes: own.map(|log| log.bytes),
            // The logs were not read at the same moment, so the difference can be negative.
            lag: own.zip(ends.min()).map(|(own, least)| (own.end_offset - least).max(0)),
            quarantined: own.is_some_and(|log| log.is_quarantined),
            replicas: known.replicas,
            in_sync: known.in_sync,
        }
    }
}
