//! ConsumerGroupDescribe: groups whose partitions the broker assigns (KIP-848).

use std::collections::BTreeSet;

use ringlog_broker_engine::coordinators::groups::described::{Described, DescribedMember};
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_kafka_connection::authorized_operations::allowed_on_group;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::refused;
use ringlog_kafka::Code;
use ringlog_kafka::messages::consumer_group_describe_response::{
    Assignment as DescribedPartitions, DescribedGroup, Member, TopicPartitions as DescribedTopic,
};
use ringlog_kafka::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_reactor::cold::ColdCollect;

use super::group_admin::described;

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
