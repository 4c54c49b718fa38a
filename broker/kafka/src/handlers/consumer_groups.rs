//! ConsumerGroupHeartbeat and ConsumerGroupDescribe: groups whose partitions the broker assigns (KIP-848).

use std::collections::BTreeSet;
use std::time::Duration;

use ringlog_broker_engine::coordinators::groups::consumer::{by_topic, ids_of};
use ringlog_broker_engine::coordinators::groups::described::{Described, DescribedMember};
use ringlog_broker_engine::coordinators::groups::member::{Heard, Heartbeat};
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::messages::consumer_group_describe_response::{
    Assignment as DescribedPartitions, DescribedGroup, Member, TopicPartitions as DescribedTopic,
};
use ringlog_kafka::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use ringlog_kafka::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse, TopicName,
};
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::random_u64;

use super::group_admin::described;
use crate::authorized_operations::allowed_on_group;
use crate::client::Call;
use crate::errors::{code_of, refused};

/// Notes that a member runs, and gives it its partitions.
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

/// Whether the fields fit together.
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

/// Describes groups and their members.
pub async fn describe(call: &Call, asked: ConsumerGroupDescribeRequest) -> ConsumerGroupDescribeResponse {
    let reads_hidden = |one: &DescribedMember| {
        one.partitions
            .iter()
            .chain(&one.target)
            .any(|(topic, _)| call.check_describe(topic.as_str()).is_err())
    };
    let mut groups = Vec::new();
    for group in asked.group_ids {
        let response = match described(call, &group).await {
            Ok(Some(found)) if !found.is_classic && found.members.iter().any(reads_hidden) => {
                refused!(DescribedGroup::default(), ErrorKind::TopicDenied)
            }
            Ok(Some(found)) if !found.is_classic => describe_group(call.shard(), found, call.version),
            // Clients then ask for a classic group with this name.
            Ok(_) => refused!(DescribedGroup::default(), Code::GroupIdNotFound),
            Err(error) => refused!(DescribedGroup::default(), error),
        };
        let operations =
            allowed_on_group(call, asked.include_authorized_operations, &group, response.error_code);
        groups.push(response.with_group_id(group).with_authorized_operations(operations));
    }
    ConsumerGroupDescribeResponse::default().with_groups(groups)
}

fn describe_group(shard: &Shard, group: Described, version: i16) -> DescribedGroup {
    let table = shard.topics().borrow();
    let partitions = |topics: &[(String, Vec<i32>)]| {
        let topics = topics.iter().map(|(name, numbers)| {
            DescribedTopic::default()
                .with_topic_id(table.get(name).map_or_else(Default::default, |topic| uuid_of(topic.id)))
                .with_topic_name(TopicName(text(name)))
                .with_partitions(numbers.clone())
        });
        DescribedPartitions::default().with_topic_partitions(topics.collect())
    };
    let describe = |member: DescribedMember| {
        let names: BTreeSet<&String> = member.topics.iter().collect_cold();
        let response = Member::default()
            .with_member_id(text(&member.id))
            .with_instance_id(member.instance.as_deref().map(text))
            .with_member_epoch(member.epoch)
            .with_client_id(text(&member.client))
            .with_client_host(text(&member.host))
            .with_subscribed_topic_names(names.into_iter().map(|name| TopicName(text(name))).collect())
            .with_subscribed_topic_regex(Some(text(member.pattern.as_deref().unwrap_or_default())))
            .with_rack_id(member.rack.as_deref().map(text))
            .with_assignment(partitions(&member.partitions))
            .with_target_assignment(partitions(&member.target));
        if version >= 1 { response.with_member_type(i8::from(!member.is_classic)) } else { response }
    };
    DescribedGroup::default()
        .with_group_state(text(group.state))
        .with_group_epoch(group.epoch)
        .with_assignment_epoch(group.epoch)
        .with_assignor_name(text(&group.assignor))
        .with_members(group.members.into_iter().map(describe).collect())
}
