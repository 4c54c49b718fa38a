//! Metadata: the nodes, the topics, and the leader and the replicas of each partition.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::metadata::topic::{NewTopic, Topic};
use ringlog_broker_engine::coordinators::topic_id::{topic_of, uuid_of};
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::topics::create_all;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Code;
use ringlog_kafka::messages::metadata_request::MetadataRequestTopic;
use ringlog_kafka::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use ringlog_kafka::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::cluster::state::PartitionId;
use ringlog_security::access::Resource;

use crate::authorized_operations::allowed;
use crate::brokers::{Broker, Brokers, id_of, ids_of, own_id};
use crate::client::Call;
use crate::errors::for_missing_topic;

/// Replies from this shard's copy of the topic table. Topics that do not exist are created first, if the
/// broker is configured to do that.
pub async fn answer(call: &Call, asked: MetadataRequest) -> MetadataResponse {
    let (core, shard) = (&call.core, call.shard());
    let creates = core.new_topics > 0 && asked.allow_auto_topic_creation;
    if creates {
        let names = asked.topics.iter().flatten().filter_map(|topic| topic.name.as_ref());
        create_missing(call, names.map(|name| name.as_str()).collect_cold()).await;
    }
    let is_last_resort = call.is_last_resort();
    let (brokers, table) =
        (Brokers::with_last_leaders(shard, &call.caller.listener), shard.topics().borrow());
    let known = |topic: &Topic| {
        let on_topic = allowed(call, asked.include_topic_authorized_operations, Resource::topic(&topic.name));
        let mut described = describe(shard, topic, is_last_resort);
        described
            .partitions
            .iter_mut()
            .for_each(|partition| hide_unreachable(partition, &brokers, call.version));
        described.with_topic_authorized_operations(on_topic)
    };
    let topics = match asked.topics {
        // In version 0, an empty list means all topics.
        Some(topics) if !(topics.is_empty() && call.version == 0) => {
            let found = topics.iter().map(|wanted| {
                let topic = match name_of(wanted) {
                    Some(name) => table.get(name),
                    None => topic_of(wanted.topic_id).and_then(|id| table.find(id)),
                };
                let name = name_of(wanted).map(|name| name.as_str()).or(topic.map(|topic| &*topic.name));
                match topic {
                    _ if name.is_some_and(|name| is_denied(call, name, creates && topic.is_none())) => {
                        unknown(wanted, call.version).with_error_code(Code::TopicAuthorizationFailed.code())
                    }
                    None => unknown(wanted, call.version),
                    Some(topic) => known(topic),
                }
            });
            found.collect()
        }
        _ => table
            .iter()
            .filter(|topic| call.may::<to::DescribeTopic>(&topic.name))
            .map(|topic| known(topic))
            .collect(),
    };
    let brokers = brokers.all().map(|Broker { id, host, port, rack }| {
        MetadataResponseBroker::default().with_node_id(id).with_host(host).with_port(port).with_rack(rack)
    });
    let on_cluster = allowed(call, asked.include_cluster_authorized_operations, Resource::CLUSTER);
    MetadataResponse::default()
        .with_brokers(brokers.collect())
        .with_cluster_id(Some(text(&shard.node().cluster)))
        // Every node takes requests that are for the controller.
        .with_controller_id(own_id(shard))
        .with_topics(topics)
        .with_cluster_authorized_operations(on_cluster)
}

/// A leader may lack the client's listener, for example while a rolling restart adds that listener.
fn hide_unreachable(partition: &mut MetadataResponsePartition, brokers: &Brokers, version: i16) {
    if u32::try_from(*partition.leader_id).is_ok_and(|leader| !brokers.has(leader)) {
        let code = if version >= 6 { Code::ListenerNotFound } else { Code::LeaderNotAvailable };
        (partition.error_code, partition.leader_id) = (code.code(), BrokerId(-1));
    }
}

fn is_denied(call: &Call, name: &str, creates: bool) -> bool {
    call.check_describe(name).is_err() || creates && call.check::<to::CreateTopic, _>(name).is_err()
}

/// Creates topics, all at the same time. The client waits for their leaders meanwhile.
async fn create_missing(call: &Call, names: BTreeSet<&str>) {
    let missing = names.into_iter().filter(|name| call.shard().topics().borrow().get(name).is_none());
    let names = Vec::from_iter(
        missing.filter_map(|name| call.check_describe(name).and_then(|_| call.check(name)).ok()),
    );
    if names.is_empty() {
        return;
    }
    let new = names.iter().map(|name| match is_internal(name) {
        true => name.with(NewTopic::internal(name)),
        false => {
            let (config, nodes) = (BTreeMap::new(), Vec::new());
            name.with(NewTopic { name: name.to_string(), partitions: call.core.new_topics, config, nodes })
        }
    });
    let (new, caller) = (new.collect(), Arc::clone(&call.caller));
    let create = async move |home: Rc<Shard>| create_all(&home, &caller, new).await;
    let made = call.shard().cores().call(HOME_SHARD, create).await;
    for (name, made) in names.into_iter().zip(made.into_iter().flatten()) {
        if let Err(error) = made {
            tracing::info!(topic = *name, %error, "a topic that a client has named was not created");
        }
    }
}

/// The name of a requested topic, unless the client asks by id.
fn name_of(wanted: &MetadataRequestTopic) -> Option<&TopicName> {
    wanted.name.as_ref().filter(|name| !name.is_empty() || wanted.topic_id.is_nil())
}

fn unknown(wanted: &MetadataRequestTopic, version: i16) -> MetadataResponseTopic {
    let response = MetadataResponseTopic::default();
    let Some(name) = name_of(wanted) else {
        let response = response.with_error_code(Code::UnknownTopicId.code()).with_topic_id(wanted.topic_id);
        // Older versions cannot have null.
        return if version >= 12 { response.with_name(None) } else { response };
    };
    response.with_error_code(for_missing_topic(name).code()).with_name(Some(name.clone()))
}

fn describe(shard: &Shard, topic: &Topic, is_last_resort: bool) -> MetadataResponseTopic {
    let ids = (0..topic.partitions).map(|index| PartitionId { topic: topic.id, index });
    let partitions = ids.map(|id| describe_partition(shard, id, is_last_resort));
    MetadataResponseTopic::default()
        .with_name(Some(TopicName(text(&topic.name))))
        .with_topic_id(uuid_of(topic.id))
        .with_is_internal(is_internal(&topic.name))
        .with_partitions(partitions.collect())
}

/// A partition, with its leader and its replicas. With `is_last_resort`, the leader is named even if it may
/// have been replaced.
pub fn describe_partition(shard: &Shard, id: PartitionId, is_last_resort: bool) -> MetadataResponsePartition {
    let response = MetadataResponsePartition::default().with_partition_index(id.index as i32);
    let Some(layout) = Layout::of(shard) else {
        let own = own_id(shard);
        return response
            .with_leader_id(own)
            .with_leader_epoch(shard.leader_epoch_alone())
            .with_replica_nodes(vec![own])
            .with_isr_nodes(vec![own]);
    };
    let Some(known) = layout.partition(id) else {
        return response.with_error_code(Code::LeaderNotAvailable.code()).with_leader_id(BrokerId(-1));
    };
    let response = response
        .with_leader_epoch(known.leader_epoch)
        .with_replica_nodes(ids_of(&known.replicas))
        .with_isr_nodes(ids_of(&known.isr))
        .with_offline_replicas(ids_of(known.replicas.iter().filter(|node| !layout.is_active(**node))));
    match if is_last_resort { known.leader } else { layout.leader_for_clients(known) } {
        Some(leader) => response.with_leader_id(id_of(leader)),
        None => response.with_error_code(Code::LeaderNotAvailable.code()).with_leader_id(BrokerId(-1)),
    }
}
