//! Which nodes a cluster has, and where its partitions are, as this shard knows it. Like the topic table, it
//! can be read without a permission: a handler needs it to find out what a request is about.

use std::cell::Ref;
use std::collections::BTreeMap;

use ringlog_broker_cluster::replica::replicas::Replicas;
use ringlog_broker_control::cluster_topics::default_replicas;
use ringlog_broker_control::inside::Inside;
use ringlog_replication::cluster::settings::Settings;
use ringlog_replication::cluster::state::{Cluster, Node, Partition, PartitionId};

use crate::shard::state::Shard;

pub use ringlog_broker_cluster::replica::role::cluster_id;

/// A view of the cluster. It must not be kept while a task waits.
pub struct Layout<'a> {
    replicas: &'a Replicas,
    cluster: Ref<'a, Cluster>,
}

impl Layout<'_> {
    /// The layout as this shard knows it. `None`: the node belongs to no cluster.
    pub fn of(shard: &Shard) -> Option<Layout<'_>> {
        shard.replicas().map(|replicas| Layout { replicas, cluster: replicas.cluster() })
    }

    pub fn nodes(&self) -> &BTreeMap<u32, Node> {
        &self.cluster.nodes
    }

    /// The settings of the cluster.
    pub fn settings(&self) -> &Settings {
        &self.cluster.settings
    }

    /// Whether a node runs and is not fenced.
    pub fn is_active(&self, node: u32) -> bool {
        self.cluster.is_active(node)
    }

    /// Whether a node has stopped so recently that its clients may still be moving.
    pub fn has_just_left(&self, node: u32) -> bool {
        self.replicas.has_just_left(node)
    }

    pub fn partition(&self, id: PartitionId) -> Option<&Partition> {
        self.cluster.partitions.get(&id)
    }

    /// The leader to name to clients. It is not this node if another one may have replaced it.
    pub fn leader_for_clients(&self, partition: &Partition) -> Option<u32> {
        self.replicas.leader_for_clients(partition)
    }

    /// The node that a preferred election would choose now.
    pub fn preferred_leader(&self, partition: &Partition) -> Option<u32> {
        self.cluster.preferred_leader(partition)
    }

    /// The number of replicas of a new topic whose request names none.
    pub fn default_replicas(&self) -> usize {
        default_replicas(&self.cluster)
    }
}
