//! ConsumerGroupHeartbeat: groups whose partitions the broker assigns (KIP-848).

use std::time::Duration;

use ringlog_broker_engine::coordinators::groups::consumer::{by_topic, ids_of};
use ringlog_broker_engine::coordinators::groups::member::{Heard, Heartbeat};
use ringlog_kafka::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use ringlog_kafka::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes};
use ringlog_reactor::random_u64;

use crate::client::Call;
use crate::errors::{code_of, refused};

/// Handles the heartbeat of a member, and returns its partitions.
pub async fn heartbeat(call: &Call, asked: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
    // In version 0, the broker chooses the id.
    let member = match &*asked.member_id {
        "" => format!("{:016x}{:016x}", random_u64(), random_u64()),
        id => id.to_owned(),
    };
    let string = |text: &StrBytes| text.to_string();

    let owned = asked.topic_partitions.as_ref().map(|topics| {
        let topics: Vec<_> = topics.iter().map(|topic| (topic.topic_id, topic.partitions.clone())).collect();
        ids_of(&topics)
    });
    let heartbeat = Heartbeat {
        member: member.clone(),
        epoch: asked.member_epoch,
        instance: asked.instance_id.as_ref().map(string),
        takes_over: false,
        rack: asked.rack_id.as_ref().map(string),
        client: call.caller.client.clone(),
        host: call.caller.host(),
        rebalance: u64::try_from(asked.rebalance_timeout_ms).ok().map(Duration::from_millis),
        topics: None,
        pattern: asked.subscribed_topic_regex.as_ref().map(string),
        assignor: asked.server_assignor.as_ref().map(string),
        owned,
        classic: None,
    };
    let heard = async {
        let (coordinator, group) = call.group(&asked.group_id).await?;
        if !is_valid(&asked, call.version) {
            return Err(Code::InvalidRequest);
        }
        let check = |names: &[TopicName]| names.iter().map(|name| call.check(string(name))).collect();
        let topics = asked.subscribed_topic_names.as_deref().map(check).transpose()?;
        coordinator.heartbeat(group, &call.caller, heartbeat, topics).await.map_err(code_of)
    };
    match heard.await {
        Ok(Heard { epoch, next, partitions }) => {
            let topics = |partitions| {
                let topics = by_topic(&partitions).into_iter().map(|(topic, numbers)| {
                    TopicPartitions::default().with_topic_id(topic).with_partitions(numbers)
                });
                Assignment::default().with_topic_partitions(topics.collect())
            };
            ConsumerGroupHeartbeatResponse::default()
                .with_member_id(Some(text(&member)))
                .with_member_epoch(epoch)
                .with_heartbeat_interval_ms(next.as_millis() as i32)
                .with_assignment(partitions.map(topics))
        }
        Err(error) => refused!(ConsumerGroupHeartbeatResponse::default(), error),
    }
}

/// Whether the fields of a heartbeat are consistent with each other.
fn is_valid(asked: &ConsumerGroupHeartbeatRequest, version: i16) -> bool {
    let names_topics = asked.subscribed_topic_names.is_some() || asked.subscribed_topic_regex.is_some();
    let fits_epoch = match asked.member_epoch {
        1.. | -1 => true,
        0 => names_topics && asked.rebalance_timeout_ms > 0 && asked.topic_partitions.is_some(),
        -2 => asked.instance_id.is_some(),
        _ => false,
    };
    // In version 0, the broker chooses the id of a member that joins.
    let has_id = !asked.member_id.is_empty() || version == 0 && asked.member_epoch == 0;
    fits_epoch && has_id && asked.instance_id.as_ref().is_none_or(|name| !name.is_empty())
}
