//! Creates and removes partitions on this node's disk, so that they match the cluster's metadata.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_broker_base::metadata::group::Logs;
use ringlog_broker_base::metadata::hosted_topic::{HostedTopic, ranges};
use ringlog_broker_base::metadata::topic::{METADATA_TOPIC_ID, Topic};
use ringlog_broker_base::metadata::topic_config::{MIN_IN_SYNC, REPLICAS};
use ringlog_replication::cluster::state::{Cluster, Topic as ClusterTopic, TopicId, TopicSettings};
use ringlog_replication::quorum::voter::NodeId;

use crate::controller::{Controller, TopicError};

/// A topic of the cluster, and the partitions of it that this node has to store. A topic without any is known
/// to the node, but has no files.
pub struct WantedTopic {
    topic: Topic,
    partitions: BTreeSet<u32>,
    logs: Logs,
}

impl WantedTopic {
    /// What the cluster wants. `None` if it has no such topic.
    pub fn of(cluster: &Cluster, id: TopicId, node: NodeId) -> Option<WantedTopic> {
        let topic = describe(cluster, id, cluster.topics.get(&id)?);
        let here = cluster.partitions_of(id).filter(|(_, partition)| partition.replicas.contains(&node));
        Some(WantedTopic {
            topic,
            partitions: here.map(|(id, _)| id.index).collect(),
            logs: cluster.logs_of(id),
        })
    }

    /// The id of the topic.
    pub fn id(&self) -> TopicId {
        self.topic.id
    }

    /// Creates those of these topics that this node does not know at all.
    ///
    /// # Errors
    /// If the topics cannot be created now.
    pub async fn create_new(all: &[WantedTopic], controller: &Controller) -> Result<(), TopicError> {
        let new: Vec<_> = all
            .iter()
            .filter(|wanted| controller.hosted(wanted.topic.id).is_none())
            .map(|wanted| {
                let topic = wanted.topic.clone();
                let partitions = ranges(wanted.partitions.clone());
                let hosted = HostedTopic { partitions, is_replicated: true, ..HostedTopic::of(&topic) };
                (topic, hosted.with_logs(wanted.logs))
            })
            .collect();
        if new.is_empty() { Ok(()) } else { controller.host(new).await }
    }

    /// Creates the topic, or its partitions and logs that are missing.
    ///
    /// # Errors
    /// If that is not possible now.
    pub async fn create_missing(&self, controller: &Controller) -> Result<(), TopicError> {
        let Some(hosted) = controller.hosted(self.topic.id) else {
            return WantedTopic::create_new(std::slice::from_ref(self), controller).await;
        };
        controller.publish(&self.topic).await?;
        if hosted.logs() < self.logs {
            controller.add_logs(hosted.id, self.logs).await?;
        }
        let logs = self.logs.max(hosted.logs());
        let missing: BTreeSet<u32> = self.partitions.difference(&hosted.numbers()).copied().collect();
        match missing.is_empty() {
            true => Ok(()),
            false => {
                controller
                    .add_partitions(HostedTopic { partitions: ranges(missing), ..hosted }.with_logs(logs))
                    .await
            }
        }
    }

    /// Removes the partitions that were moved to other nodes.
    ///
    /// # Errors
    /// If that is not possible now.
    pub async fn remove_surplus(&self, controller: &Controller) -> Result<(), TopicError> {
        let Some(hosted) = controller.hosted(self.topic.id) else { return Ok(()) };
        let surplus: BTreeSet<u32> = hosted.numbers().difference(&self.partitions).copied().collect();
        if surplus.is_empty() {
            return Ok(());
        }
        controller.remove_partitions(HostedTopic { partitions: ranges(surplus), ..hosted }).await
    }
}

/// Deletes topics that the cluster does not have. `last_id` is the last id that the cluster has given to a
/// topic.
///
/// # Errors
/// If that is not possible now.
pub async fn delete(controller: &Controller, topics: &[TopicId], last_id: TopicId) -> Result<(), TopicError> {
    let is_deleted = |topic: &&TopicId| {
        let hosted = controller.hosted(**topic).filter(|_| **topic != METADATA_TOPIC_ID);
        if let Some(HostedTopic { name, id, .. }) = hosted.as_ref().filter(|_| **topic > last_id) {
            tracing::error!(name, id, "the cluster does not know a topic that has files here; they are kept");
        }
        hosted.is_some() && **topic <= last_id
    };
    let deleted: Vec<TopicId> = topics.iter().filter(is_deleted).copied().collect();
    if deleted.is_empty() { Ok(()) } else { controller.withdraw(deleted.into_iter()).await.map(drop) }
}

/// A topic of the cluster, as clients see it.
pub fn describe(cluster: &Cluster, id: TopicId, topic: &ClusterTopic) -> Topic {
    let partitions = cluster.partitions_of(id).count() as u32;
    Topic { id, name: topic.name.clone(), partitions, config: topic.settings.others.clone() }
}

/// The settings of a topic in the cluster. They include what was chosen for its replicas.
pub fn settings(mut config: BTreeMap<String, String>, replicas: u32, min_insync: u32) -> TopicSettings {
    config.insert(REPLICAS.to_owned(), replicas.to_string());
    config.insert(MIN_IN_SYNC.to_owned(), min_insync.to_string());

    let is_volatile = config.get("ack").is_some_and(|ack| ack == "memory");
    TopicSettings { min_insync, is_volatile, others: config }
}
