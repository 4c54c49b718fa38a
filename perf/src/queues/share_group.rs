//! Members of a share group, with bare requests. Each fetch acknowledges the record of the last one.

use std::net::SocketAddr;
use std::time::Duration;

use ringlog_kafka::Uuid;
use ringlog_kafka::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ringlog_kafka::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use ringlog_kafka::messages::{
    FindCoordinatorRequest, GroupId, IncrementalAlterConfigsRequest, ShareFetchRequest,
    ShareGroupHeartbeatRequest, TopicName,
};
use ringlog_kafka::reply::text;
use ringlog_reactor::{CoreConfig, sleep};

use super::round::Round;

use crate::failure::Failure;
use crate::wire::{KafkaConnection, batch_of};

/// Kafka's numbers for a group as a resource, and for the outcome of a job that is done.
const GROUP: i8 = 32;
const ACCEPT: i8 = 1;

pub fn run(address: SocketAddr, round: &Round) -> Result<(), Failure> {
    ringlog_reactor::run(CoreConfig::default(), async {
        let mut connection = KafkaConnection::open(address).await?;
        connection.create_topic(&round.name, 1, &[]).await?;
        // In this version of the request, Kafka hands out whole batches.
        let batch = batch_of(1)?;
        for _ in 0..round.jobs {
            connection.append(&round.name, &batch).await?;
        }
        let topic = join(&mut connection, &round.name).await?;
        round.work(async |number| work(address, round, (topic, number)).await).await
    })?
}

/// Begins the group at the first record, and returns the id of the topic.
async fn join(connection: &mut KafkaConnection, name: &str) -> Result<Uuid, Failure> {
    let reset = AlterableConfig::default().with_name(text("share.auto.offset.reset"));
    let group = AlterConfigsResource::default().with_resource_type(GROUP).with_resource_name(text(name));
    let group = group.with_configs(vec![reset.with_value(Some(text("earliest")))]);
    connection.ask(1, &IncrementalAlterConfigsRequest::default().with_resources(vec![group])).await?;
    let mut heartbeat = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text(name)))
        .with_member_id(text(&member_id(0)))
        .with_subscribed_topic_names(Some(vec![TopicName(text(name))]));
    for _ in 0..300 {
        sleep(Duration::from_millis(100)).await;
        connection.ask(3, &FindCoordinatorRequest::default().with_key(text(name))).await?;
        let heard = connection.ask(1, &heartbeat).await?;
        heartbeat.member_epoch = heard.member_epoch;
        if let Some(assigned) = heard.assignment.and_then(|mut all| all.topic_partitions.pop()) {
            return Ok(assigned.topic_id);
        }
    }
    Err("the share group has got no partition".into())
}

/// Kafka wants a UUID in Base64.
fn member_id(number: usize) -> String {
    format!("{number:021}A")
}

async fn work(address: SocketAddr, round: &Round, (topic, number): (Uuid, usize)) -> Result<(), Failure> {
    let mut connection = KafkaConnection::open(address).await?;
    let topic = FetchTopic::default().with_topic_id(topic).with_partitions(vec![FetchPartition::default()]);
    let mut fetch = ShareFetchRequest::default()
        .with_group_id(Some(GroupId(text(&round.name))))
        .with_member_id(Some(text(&member_id(number))))
        .with_max_wait_ms(500)
        .with_min_bytes(1)
        .with_max_bytes(4096)
        .with_max_records(1)
        .with_batch_size(1)
        .with_topics(vec![topic]);
    loop {
        let reply = connection.ask(1, &fetch).await?;
        let partitions = reply.responses.iter().flat_map(|topic| &topic.partitions);
        if reply.error_code != 0 || partitions.clone().any(|one| one.acknowledge_error_code != 0) {
            return Err(format!("a request was refused: {reply:?}").into());
        }
        let accepted = partitions.flat_map(|one| &one.acquired_records).map(|range| {
            let batch = AcknowledgementBatch::default().with_acknowledge_types(vec![ACCEPT]);
            batch.with_first_offset(range.first_offset).with_last_offset(range.last_offset)
        });
        let stored =
            std::mem::replace(&mut fetch.topics[0].partitions[0].acknowledgement_batches, accepted.collect());
        if !stored.iter().flat_map(|batch| batch.first_offset..=batch.last_offset).all(|_| round.count()) {
            return Ok(());
        }
        fetch.share_session_epoch += 1;
    }
}
