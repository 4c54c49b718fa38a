//! The first entry of the metadata log, if the node had topics before its cluster: a snapshot. The node was
//! alone, or the rest of its last cluster is lost.
//!
//! Invariant: the snapshot is on stable storage before the node votes. So a node that has voted has no topics
//! that the log lacks.

use std::path::Path;
use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::limits::DISK_RETRY_AFTER;
use ringlog_broker_base::metadata::cluster_file::ClusterFile;
use ringlog_broker_base::metadata::group::Logs;
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::quorum_file::QuorumFile;
use ringlog_broker_base::metadata::topic_config::name_policy;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::sleep;
use ringlog_replication::cluster::state::{Cluster, Partition, PartitionId, Topic};
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::Epoch;
use ringlog_storage::{Partition as Log, Role, Store};

use crate::controller::Controller;
use crate::local_topics::settings;
use crate::log_entries;

/// Begins the log with the state that `ringlog cluster recover` has stored. If this is interrupted, the next
/// start does it again. The log of the earlier cluster ends.
pub async fn take_over(store: &Store, log: &Rc<Log>, file: &mut QuorumFile, data_dir: &Path) {
    let Some(state) = file.recovered().expect("it was read at the start") else { return };
    reached("cluster began with the state of a lost one");
    while let Err(error) = store.reset(log, 0).await {
        tracing::error!(%error, "the metadata log of the lost cluster cannot be replaced; it tries again");
        sleep(DISK_RETRY_AFTER).await;
    }
    append_first(store, log, &log_entries::snapshot(&state)).await;
    file.forget_recovered();
    while let Err(error) = file.store(data_dir).await {
        tracing::error!(%error, "the file `quorum` cannot be written; it tries again");
        sleep(DISK_RETRY_AFTER).await;
    }
}

/// Appends the snapshot, if this node has just begun a cluster and ever had a topic, a user or a group.
/// Without a snapshot, the ids of deleted topics would be used again.
pub async fn append(store: &Store, log: &Rc<Log>, file: &QuorumFile, controller: &Controller) {
    let batch = {
        let metadata = controller.metadata();
        let founding = file.founding().expect("a node starts when its cluster is founded");
        let is_first_node = founding.voters.iter().eq([file.me()]);
        let cluster = &metadata.cluster;
        let had_topics = cluster.next_topic_id != ClusterFile::first_topic_id(cluster.cluster);
        let has_voted = file.epoch > 0;
        if log.log_end() > 0
            || has_voted
            || !is_first_node
            || !had_topics
                && cluster.access.is_empty()
                && cluster.groups.is_empty()
                && cluster.settings.is_empty()
        {
            return;
        }
        snapshot(file, &metadata)
    };
    reached("node that was alone began a cluster");
    append_first(store, log, &batch).await;
}

/// Returns when the batch is on stable storage.
async fn append_first(store: &Store, log: &Rc<Log>, batch: &[u8]) {
    assert_eq!(log.log_end(), 0, "the snapshot is the first entry");
    log.set_role(Role::LeadsAlone { leader_epoch: 0 }).expect("the log is empty");
    while let Err(error) = store.append(log, batch) {
        tracing::error!(%error, "the topics of this node cannot be written into the metadata log; it tries again");
        sleep(DISK_RETRY_AFTER).await;
    }
    store.request_commit();
    loop {
        let changed = log.changed();
        if log.durable_end() == log.log_end() {
            return;
        }
        changed.await;
    }
}

/// A batch with the state of a cluster that has the topics of this node. The node has the only replica of
/// each partition.
pub fn snapshot(file: &QuorumFile, metadata: &Metadata) -> Bytes {
    let node = file.node;
    // The node was the leader in each of its starts, with the number of the start as the leader epoch.
    let leader_epoch = Epoch::try_from(metadata.node.last_start()).expect("the storage has checked it");
    let partition =
        Partition { replicas: vec![node], elr: [node].into(), leader_epoch, ..Partition::default() };
    let founding = file.founding().expect("a node starts when its cluster is founded");
    let mut cluster = Cluster {
        voters: founding.voters,
        last_topic_id: metadata.cluster.next_topic_id - 1,
        ..Cluster::default()
    };
    if !metadata.cluster.access.is_empty() && !mutant("lone-users-forgotten") {
        // No earlier version can read this directory anyway.
        (cluster.level, cluster.access) = (levels::SECTIONS, metadata.cluster.access.clone());
    }
    for topic in metadata.visible_topics() {
        let mut settings = settings(topic.config.clone(), 1, 1);
        name_policy(&mut settings.others);
        cluster.topics.insert(topic.id, Topic { name: topic.name.clone(), settings });
        let ids = (0..topic.partitions).map(|index| PartitionId { topic: topic.id, index });
        cluster.partitions.extend(ids.map(|id| (id, partition.clone())));
    }
    let with_logs = metadata.node.hosted.iter().filter(|topic| topic.logs() > Logs::Records);
    cluster.logs = with_logs.map(|topic| (topic.id, topic.logs())).collect_cold();
    cluster.groups = metadata.groups();
    if !cluster.logs.is_empty() || !cluster.groups.is_empty() {
        cluster.level = levels::QUEUES;
    }
    cluster.settings.0.clone_from(&metadata.cluster.settings);
    cluster.level = cluster.level.max(metadata.level_of_settings());
    log_entries::snapshot(&cluster)
}
