//! The state of this node's replicas.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::cores::CoreError;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::messages::ReplicaState;
use ringlog_reactor::boxed;
use ringlog_reactor::cold::ColdSort;
use ringlog_storage::{Partition, PartitionId};

use super::access::Allowed;
use super::permissions::to;
use crate::shard::state::Shard;

/// The replicas of a topic on this node, in the order of their numbers.
#[boxed]
pub async fn of_topic(
    shard: &Shard,
    topic: Allowed<to::DescribeTopic, Arc<Topic>>,
) -> Result<Vec<ReplicaState>, CoreError> {
    on_node(shard, topic.id).await
}

/// As [`of_topic`], for an operator. A topic that does not exist has none.
#[boxed]
pub async fn of_any_topic(
    shard: &Shard,
    _: Allowed<to::DescribeCluster>,
    topic: u64,
) -> Result<Vec<ReplicaState>, CoreError> {
    on_node(shard, topic).await
}

async fn on_node(shard: &Shard, topic: u64) -> Result<Vec<ReplicaState>, CoreError> {
    let mut replicas = Vec::new();
    for core in 0..shard.cores().count() {
        let there = async move |shard: Rc<Shard>| on_shard(&shard, topic);
        replicas.extend(shard.cores().call(core, there).await.ok_or(CoreError::Ended(core as usize))?);
    }
    replicas.sort_cold_by_key(|replica| replica.partition);
    Ok(replicas)
}

/// The replicas of a topic on this shard.
fn on_shard(shard: &Shard, topic: u64) -> Vec<ReplicaState> {
    let count = shard.topics().borrow().find(topic).map_or(0, |known| known.partitions);
    let ids = (0..count).map(|partition| PartitionId { topic, partition });
    ids.filter_map(|id| Some(describe(&*shard.store().partition(id)?))).collect()
}

fn describe(partition: &Partition) -> ReplicaState {
    ReplicaState {
        partition: partition.id().partition,
        last_epoch: partition.epochs().last().map_or(-1, |last| last.leader_epoch),
        start_offset: partition.start_offset(),
        high_watermark: partition.high_watermark(),
        end_offset: partition.log_end(),
        bytes: partition.stored_bytes(),
        is_quarantined: partition.quarantined().is_some(),
    }
}
