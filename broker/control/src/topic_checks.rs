//! Checks requests for new topics and partitions.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_broker_base::limits::MAX_PARTITIONS;
use ringlog_broker_base::metadata::hosted_topic::HostedTopic;
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::topic::{NewTopic, Topic};
use ringlog_broker_base::metadata::topic_config::{ReplicaSettings, check_new, partition_config};
use ringlog_protocol::TopicName;
use ringlog_protocol::limits::MAX_PARTITIONS_PER_TOPIC;
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::cluster::spread::{MIN_IN_SYNC_RACKS, min_racks};

use crate::topic_error::TopicError;

/// What new topics must fit into: the names in use, the partitions that are left, and the next id.
pub(crate) struct Room {
    names: BTreeSet<String>,
    partitions: usize,
    next_id: u64,
}

impl Room {
    pub(crate) fn of(metadata: &Metadata) -> Room {
        let cluster = &metadata.cluster;
        let names: BTreeSet<_> = cluster.topics.iter().map(|topic| topic.name.clone()).collect_cold();
        Room { names, partitions: logs_of(metadata), next_id: cluster.next_topic_id }
    }

    /// Checks a request, and takes the place for its topic.
    pub(crate) fn take(&mut self, request: NewTopic) -> Result<Topic, TopicError> {
        check_request(&request)?;
        let NewTopic { name, partitions, config, .. } = request;
        check_alone(&config)?;
        if self.names.contains(&name) {
            return Err(TopicError::Exists(name));
        }
        check_room(self.partitions, partitions)?;
        if self.next_id == u64::MAX {
            let message =
                "no topic id is left: a folder in `topics` has the highest one; nothing was changed";
            return Err(TopicError::Storage(message.to_string()));
        }
        let id = self.next_id;
        self.names.insert(name.clone());
        (self.partitions, self.next_id) = (self.partitions + partitions as usize, id + 1);
        Ok(Topic { id, name, partitions, config })
    }
}

/// The number of logs on a node without a cluster.
pub(crate) fn logs_of(metadata: &Metadata) -> usize {
    let further = |topic: &HostedTopic| {
        topic.partitions.iter().map(|(_, count)| count).sum::<u32>() * (topic.logs().count() - 1)
    };
    metadata
        .cluster
        .topics
        .iter()
        .map(|topic| topic.partitions)
        .chain(metadata.node.hosted.iter().map(further))
        .sum::<u32>() as usize
}

/// Checks the number of replicas for a node without a cluster.
pub fn check_alone(config: &BTreeMap<String, String>) -> Result<(), TopicError> {
    if ReplicaSettings::of(config).replicas.is_some_and(|count| count > 1) {
        let words = "this broker is alone, so a topic has one replica; start a cluster with `ringlog serve --cluster`";
        return Err(TopicError::Config(words.to_owned()));
    }
    if min_racks(config) > 1 {
        let words = format!(
            "this broker is alone, so `{MIN_IN_SYNC_RACKS}` can only be 1; start a cluster with `ringlog serve --cluster`"
        );
        return Err(TopicError::Config(words));
    }
    Ok(())
}

/// Checks that a node or a cluster with `taken` partitions has room for `more`.
pub fn check_room(taken: usize, more: u32) -> Result<(), TopicError> {
    let left = MAX_PARTITIONS.saturating_sub(taken);
    if more as usize > left { Err(TopicError::TooManyPartitions { left }) } else { Ok(()) }
}

/// How many partitions a topic gets, if it is to have `wanted`.
pub fn added_partitions(topic: &str, present: u32, wanted: u32) -> Result<u32, TopicError> {
    if wanted > MAX_PARTITIONS_PER_TOPIC {
        return Err(TopicError::PartitionCount(wanted));
    }
    let added = wanted.checked_sub(present).filter(|added| *added > 0);
    added.ok_or_else(|| TopicError::OnlyGrows { topic: topic.to_owned(), present })
}

/// Checks the parts of a request that do not depend on other topics.
pub fn check_request(request: &NewTopic) -> Result<(), TopicError> {
    TopicName::check(&request.name)?;
    if !(1..=MAX_PARTITIONS_PER_TOPIC).contains(&request.partitions) {
        return Err(TopicError::PartitionCount(request.partitions));
    }
    partition_config(&request.config).and_then(|_| check_new(&request.config)).map_err(TopicError::Config)
}
