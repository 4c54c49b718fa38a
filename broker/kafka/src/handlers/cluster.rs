//! DescribeCluster and ListPartitionReassignments: the nodes, and the partitions that move.

use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_kafka_connection::authorized_operations::allowed;
use ringlog_broker_kafka_connection::brokers::{Broker, Brokers, ids_of, own_id};
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::refused;
use ringlog_kafka::Code;
use ringlog_kafka::messages::describe_cluster_response::DescribeClusterBroker;
use ringlog_kafka::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use ringlog_kafka::messages::{
    DescribeClusterRequest, DescribeClusterResponse, ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse, TopicName,
};
use ringlog_kafka::reply::text;
use ringlog_replication::cluster::state::PartitionId;
use ringlog_security::access::Resource;

/// Kinds of endpoints.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Describes the nodes.
pub async fn describe(call: &Call, asked: DescribeClusterRequest) -> DescribeClusterResponse {
    let operations = allowed(call, asked.include_cluster_authorized_operations, Resource::CLUSTER);
    let response = DescribeClusterResponse::default().with_cluster_authorized_operations(operations);
    if call.version >= 1 && asked.endpoint_type != BROKERS {
        let is_known = asked.endpoint_type == CONTROLLERS;
        let code = if is_known { Code::MismatchedEndpointType } else { Code::UnsupportedEndpointType };
        refused!(response, code)
    } else {
        let brokers = Brokers::of(call.shard(), &call.caller.listener);
        let brokers = brokers.all().map(|Broker { id, host, port, rack }| {
            DescribeClusterBroker::default()
                .with_broker_id(id)
                .with_host(host)
                .with_port(port)
                .with_rack(rack)
        });
        response
            .with_cluster_id(text(&call.shard().node().cluster))
            .with_controller_id(own_id(call.shard()))
            .with_brokers(brokers.collect())
    }
}

/// Lists the partitions that move to other nodes.
pub async fn moves(
    call: &Call,
    asked: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if let Err(denied) = call.check::<to::DescribeCluster, _>(()) {
        return refused!(ListPartitionReassignmentsResponse::default(), denied);
    }
    let is_asked = |name: &str, index: u32| match &asked.topics {
        None => true,
        Some(topics) => topics
            .iter()
            .any(|topic| &*topic.name == name && topic.partition_indexes.contains(&(index as i32))),
    };
    let mut topics = Vec::new();
    for topic in call.shard().topics().borrow().iter() {
        let moving = (0..topic.partitions).filter(|index| is_asked(&topic.name, *index));
        let moving = moving.map(|index| PartitionId { topic: topic.id, index });
        let moving: Vec<_> = moving.filter_map(|id| describe_move(call.shard(), id)).collect();
        if !moving.is_empty() {
            let name = TopicName(text(&topic.name));
            topics.push(OngoingTopicReassignment::default().with_name(name).with_partitions(moving));
        }
    }
    ListPartitionReassignmentsResponse::default().with_error_message(None).with_topics(topics)
}

fn describe_move(shard: &Shard, id: PartitionId) -> Option<OngoingPartitionReassignment> {
    let layout = Layout::of(shard)?;
    let known = layout.partition(id)?;
    known.is_moving().then(|| {
        OngoingPartitionReassignment::default()
            .with_partition_index(id.index as i32)
            .with_replicas(ids_of(&known.replicas))
            .with_adding_replicas(ids_of(&known.adding))
            .with_removing_replicas(ids_of(&known.removing))
    })
}
