//! DescribeQuorum and UnregisterBroker: the voters and the members of the cluster. If a cluster does not
//! answer DescribeQuorum, consoles assume that it uses ZooKeeper.

use ringlog_broker_engine::ops::cluster;
use ringlog_broker_engine::ops::status::{self, QuorumStatus};
use ringlog_broker_kafka_connection::brokers::id_of;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{Refusal, refusal, refused};
use ringlog_kafka::messages::describe_quorum_response::{Node, PartitionData, ReplicaState, TopicData};
use ringlog_kafka::messages::{
    DescribeQuorumRequest, DescribeQuorumResponse, UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use ringlog_kafka::{Code, Uuid};

/// Kafka's name for the metadata log, which has one partition.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// From this version on, the reply has the nodes and the ids of their data directories.
const WITH_NODES: i16 = 2;

/// Removes a broker that is stopped and has no replicas, as `ringlog cluster remove` does.
pub async fn unregister(call: &Call, asked: UnregisterBrokerRequest) -> UnregisterBrokerResponse {
    let remove = async {
        let (allowed, node) = (call.check(())?, asked.broker_id.0 as u32);
        cluster::remove_node(call.shard(), &call.caller, allowed, node).await.map_err(|error| refusal(&error))
    };
    let removed: Result<(), Refusal> = remove.await;
    let response = UnregisterBrokerResponse::default().with_error_message(None);
    if let Err(error) = removed { refused!(response, error) } else { response }
}

/// Describes the quorum.
pub async fn describe(call: &Call, asked: DescribeQuorumRequest) -> DescribeQuorumResponse {
    let mut response = DescribeQuorumResponse::default();
    let status = match call.check(()) {
        Ok(allowed) => status::quorum(call.shard(), allowed).await,
        Err(denied) => return refused!(response, denied),
    };
    // Only the metadata partition may be named, as in Kafka. So the reply cannot repeat the nodes.
    let is_known = matches!(&asked.topics[..], [topic] if &*topic.topic_name.0 == METADATA_TOPIC
        && matches!(&topic.partitions[..], [partition] if partition.partition_index == 0));
    for topic in asked.topics {
        let partitions = topic.partitions.iter().map(|partition| {
            let data = PartitionData::default().with_partition_index(partition.partition_index);
            match &status {
                _ if !is_known => refused!(data, Code::UnknownTopicOrPartition),
                None => refused!(data, Code::NotLeaderOrFollower),
                Some(status) => partition_of(status, call.version),
            }
        });
        let partitions = partitions.collect();
        response
            .topics
            .push(TopicData::default().with_topic_name(topic.topic_name).with_partitions(partitions));
    }
    // The reply lists no listeners, because voters do not use Kafka's protocol with each other.
    let nodes = status.iter().flat_map(|status| &status.nodes).filter(|node| node.is_voter);
    if is_known && call.version >= WITH_NODES {
        response.nodes.extend(nodes.map(|node| Node::default().with_node_id(id_of(node.node))));
    }
    response
}

/// Describes the metadata partition. Any node answers, but only the leader knows the log ends of the others.
/// A running node follows the log closely, so it is shown at the high watermark.
fn partition_of(status: &QuorumStatus, version: i16) -> PartitionData {
    let replicas = |are_voters: bool| {
        Vec::from_iter(status.nodes.iter().filter(|node| node.is_voter == are_voters).map(|node| {
            ReplicaState::default()
                .with_replica_id(id_of(node.node))
                .with_replica_directory_id(Uuid::from_u128(if version >= WITH_NODES { node.data } else { 0 }))
                .with_log_end_offset(if node.is_running { status.high_watermark } else { -1 })
        }))
    };
    PartitionData::default()
        .with_leader_id(id_of(status.leader))
        .with_leader_epoch(status.epoch)
        .with_high_watermark(status.high_watermark)
        .with_current_voters(replicas(true))
        .with_observers(replicas(false))
}
