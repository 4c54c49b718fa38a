//! Collects the progress of the mirrors from all shards and nodes, on shard 0.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::join_all;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_reactor::boxed;
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::report::NodeRequest;

use super::definition::Mirror;
use super::progress::{PartitionProgress, Progress};
use super::registry::Mirrors;

/// What a step waits for until the coordinators have reported.
pub(super) const GROUPS_ARE_COPIED: &str = "the offsets of the groups are being copied";

/// The reports of all shards of this node, as the reply to a request of another node.
#[boxed]
pub async fn of_node(_: ByBroker, shard: &Shard) -> Vec<u8> {
    serde_json::to_vec(&of_shards(shard).await).expect("it has only texts and numbers")
}

async fn of_shards(shard: &Shard) -> Vec<Progress> {
    let mut all = Vec::new();
    for core in 0..shard.cores().count() {
        all.extend(
            shard
                .cores()
                .call(core, async |mirrors: Rc<Mirrors>| mirrors.progress())
                .await
                .unwrap_or_default(),
        );
    }
    all
}

/// The reports of all nodes that answer.
pub(super) struct Reports(Vec<Progress>);

impl Reports {
    /// Asks all nodes. Only on shard 0.
    pub async fn collect(shard: &Shard) -> Reports {
        let Some(replicas) = shard.replicas() else { return Reports(of_shards(shard).await) };
        let nodes = Vec::from_iter(replicas.cluster().nodes.keys().copied());
        let answers =
            join_all(nodes.into_iter().map(|node| replicas.send_node_request(node, NodeRequest::Mirrors)))
                .await;
        let decoded = answers
            .into_iter()
            .flatten()
            .filter_map(|answer| serde_json::from_slice::<Vec<Progress>>(&answer).ok());
        Reports(decoded.flatten().collect())
    }

    /// The reports about the present revision of a mirror.
    pub fn of<'a>(&'a self, mirror: &'a Mirror) -> impl Iterator<Item = &'a Progress> {
        self.0.iter().filter(|one| (&one.mirror, one.revision) == (&mirror.name, mirror.revision))
    }

    /// The progress of each partition, by the id of the topic and the number of the partition.
    pub fn partitions<'a>(&'a self, mirror: &'a Mirror) -> BTreeMap<(u64, u32), &'a PartitionProgress> {
        self.of(mirror)
            .flat_map(|one| &one.partitions)
            .map(|one| ((one.topic, one.partition), one))
            .collect_cold()
    }

    /// Fails for the first partition of these topics that has not reported, is not committed, or has another
    /// obstacle.
    pub fn check_partitions(
        &self,
        mirror: &Mirror,
        topics: &[Arc<Topic>],
        obstacle: fn(&PartitionProgress) -> Option<String>,
    ) -> Result<(), String> {
        let reported = self.partitions(mirror);
        for topic in topics {
            for partition in 0..topic.partitions {
                let why = match reported.get(&(topic.id, partition)) {
                    Some(one) => obstacle(one)
                        .or_else(|| (!one.is_committed).then(|| "its replicas are storing it".to_owned())),
                    None => Some("its leader has not reported yet".to_owned()),
                };
                why.map_or(Ok(()), |why| {
                    Err(format!("partition {partition} of topic `{}`: {why}", topic.name))
                })?;
            }
        }
        Ok(())
    }

    /// Fails unless the coordinators of all groups have reported, and no group is unsettled.
    pub fn check_groups(&self, shard: &Shard, mirror: &Mirror) -> Result<(), String> {
        if let Some(unsettled) = self.of(mirror).map(|one| &one.groups.unsettled).find(|why| !why.is_empty())
        {
            return Err(unsettled.clone());
        }
        let logs = named(shard, GROUPS_TOPIC).map(|topic| topic.partitions);
        let has_all = Some(self.of(mirror).map(|one| one.groups.logs).sum()) == logs;
        if has_all { Ok(()) } else { Err(GROUPS_ARE_COPIED.to_owned()) }
    }

    pub fn problems<'a>(&'a self, mirror: &'a Mirror) -> BTreeSet<&'a String> {
        self.of(mirror).flat_map(|one| &one.problems).collect_cold()
    }
}
