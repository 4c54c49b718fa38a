//! The nodes of the cluster and the replicas of a topic, as `ringlog cluster status` shows them. This module
//! runs on the controller's shard.

use std::collections::BTreeMap;

use ringlog_broker_base::config::ListenerConfig;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::quorum::Quorum;
use ringlog_protocol::messages::{ClusterNode, DescribeClusterReply, PartitionReplicas};
use ringlog_reactor::boxed;
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::cluster::state::{Cluster, NATIVE, Node};
use ringlog_storage::Health;

use super::access::Allowed;
use super::owners::named;
use super::permissions::to;
use super::topics::FindError;
use crate::shard::state::Shard;

/// The newest state of the cluster. If the metadata quorum has no leader, that state is unknown: the result
/// then names no leader, and shows the nodes that this one hears as running. Every client may see the nodes,
/// with their addresses for its `listener`.
#[boxed]
pub async fn status(
    shard: &Shard,
    listener: &ListenerConfig,
    topic: Option<Allowed<to::DescribeTopic, String>>,
) -> Result<DescribeClusterReply, FindError> {
    let is_current = match shard.quorum() {
        Some(quorum) => quorum.catch_up().await,
        None => true,
    };
    let find = |name: Allowed<_, String>| {
        named(shard, &name).ok_or_else(|| FindError::UnknownTopic(name.into_inner()))
    };
    let topic = topic.map(find).transpose()?;
    // An inner client comes through the admin port, whose address the cluster does not store.
    let listener = &if listener.protocol == NATIVE { listener.key() } else { NATIVE.to_owned() };
    Ok(match shard.quorum() {
        Some(quorum) => describe_cluster(quorum, listener, is_current, topic.map(|topic| topic.id)).await,
        None => alone(shard, listener, topic.map_or(0, |topic| topic.partitions)),
    })
}

/// The number of partitions that a node leads, of its replicas, and of those that are out of sync.
#[derive(Clone, Copy, Default)]
struct Share {
    leads: u32,
    replicas: u32,
    out_of_sync: u32,
}

async fn describe_cluster(
    quorum: &Quorum,
    listener: &str,
    is_current: bool,
    topic: Option<u64>,
) -> DescribeClusterReply {
    let mut shares: BTreeMap<u32, Share> = BTreeMap::new();
    quorum
        .walk(|_, _, partition| {
            for node in &partition.replicas {
                let share = shares.entry(*node).or_default();
                share.leads += u32::from(partition.leader == Some(*node));
                share.replicas += 1;
                share.out_of_sync += u32::from(!partition.isr.contains(node));
            }
        })
        .await;
    let cluster = quorum.cluster();
    let nodes = cluster.nodes.iter().map(|(&node, known)| {
        let is_running = if is_current { !known.is_fenced } else { quorum.hears(node) };
        ClusterNode {
            is_running,
            ..describe(node, known, listener, shares.get(&node).copied().unwrap_or_default())
        }
    });
    // A node with a new disk has no vote, although the leader removes its old one only a moment later.
    let voters = cluster
        .voters
        .iter()
        .filter(|voter| cluster.nodes.get(&voter.node).is_none_or(|known| known.info.data == voter.data));
    DescribeClusterReply {
        controller: quorum.leader().1.filter(|_| is_current).unwrap_or(0),
        voters: voters.map(|voter| voter.node).collect(),
        nodes: nodes.collect(),
        partitions: topic.map_or(Vec::new(), |id| replicas(&cluster, id)),
    }
}

fn describe(
    node: u32,
    known: &Node,
    listener: &str,
    Share { leads, replicas, out_of_sync }: Share,
) -> ClusterNode {
    ClusterNode {
        node,
        is_running: !known.is_fenced,
        is_draining: known.is_draining,
        is_disk_full: known.is_disk_full,
        address: known.info.address(listener).to_owned(),
        shards: known.info.shards,
        generation: known.info.generation,
        leads,
        replicas,
        out_of_sync,
    }
}

fn replicas(cluster: &Cluster, topic: u64) -> Vec<PartitionReplicas> {
    let partitions = cluster.partitions_of(topic).map(|(id, partition)| PartitionReplicas {
        partition: id.index,
        leader: partition.leader.unwrap_or(0),
        leader_epoch: partition.leader_epoch,
        replicas: partition.replicas.clone(),
        in_sync: partition.isr.iter().copied().collect(),
        eligible: partition.elr.iter().copied().collect(),
        removing: partition.removing.iter().copied().collect(),
    });
    partitions.collect()
}

/// The status of a node without a cluster, which leads all partitions.
fn alone(shard: &Shard, listener: &str, partitions: u32) -> DescribeClusterReply {
    let node = shard.node().number;
    let leader_epoch = shard.store().leader_epoch();
    let all = shard.topics().borrow().iter().map(|topic| topic.partitions).sum();
    let replica = |partition| PartitionReplicas {
        partition,
        leader: node,
        leader_epoch,
        replicas: vec![node],
        in_sync: vec![node],
        eligible: Vec::new(),
        removing: Vec::new(),
    };
    DescribeClusterReply {
        controller: node,
        voters: vec![node],
        nodes: vec![ClusterNode {
            node,
            is_running: true,
            is_draining: false,
            is_disk_full: shard.store().health() == Health::DiskFull,
            address: shard.node().addresses.of(listener).to_owned(),
            shards: shard.cores().count(),
            generation: u64::try_from(leader_epoch).unwrap_or(0),
            leads: all,
            replicas: all,
            out_of_sync: 0,
        }],
        partitions: (0..partitions).map(replica).collect(),
    }
}

/// The metadata quorum.
pub struct QuorumStatus {
    pub leader: u32,
    pub epoch: i32,
    /// The offset after the last committed entry of the metadata log.
    pub high_watermark: i64,
    /// All nodes, because nodes that do not vote follow the metadata log too.
    pub nodes: Vec<QuorumNode>,
}

/// A node in [`QuorumStatus`].
pub struct QuorumNode {
    pub node: u32,
    /// The id of the node's data directory.
    pub data: u128,
    pub is_voter: bool,
    pub is_running: bool,
}

/// The newest state of the quorum. `None`: this node hears no leader. A node without a cluster is the only
/// voter of an empty log.
#[boxed]
pub async fn quorum(shard: &Shard, _: Allowed<to::DescribeCluster>) -> Option<QuorumStatus> {
    let Some(quorum) = shard.quorum() else {
        let (node, epoch) = (shard.node().number, shard.store().leader_epoch());
        let nodes = vec![QuorumNode { node, data: 0, is_voter: true, is_running: true }];
        return Some(QuorumStatus { leader: node, epoch, high_watermark: 0, nodes });
    };
    let is_current = quorum.catch_up().await;
    let ((epoch, leader), cluster) = (quorum.leader(), quorum.cluster());
    let leader = leader.filter(|_| is_current)?;
    // A voter that has never joined is not among the nodes.
    let voters = cluster.voters.iter().map(|voter| (voter.node, voter.data));
    let all: BTreeMap<_, _> =
        cluster.nodes.iter().map(|(node, known)| (*node, known.info.data)).chain(voters).collect_cold();
    let nodes = all.into_iter().map(|(node, data)| QuorumNode {
        node,
        data,
        is_voter: cluster.voters.iter().any(|voter| voter.node == node),
        is_running: node == leader || cluster.is_active(node),
    });
    Some(QuorumStatus { leader, epoch, high_watermark: quorum.last_applied() + 1, nodes: nodes.collect() })
}
