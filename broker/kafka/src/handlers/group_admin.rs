//! OffsetFetch, OffsetDelete, DescribeGroups, ListGroups and DeleteGroups. All but OffsetDelete are about
//! several groups, which may be on several cores.

use ringlog_broker_engine::coordinators::groups::administration;
use ringlog_broker_engine::coordinators::groups::described::{Described, Listed};
use ringlog_broker_engine::coordinators::offsets::{self, ByTopic, Found};
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_kafka_connection::authorized_operations::allowed_on_group;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{code_of, number, refused};
use ringlog_kafka::messages::delete_groups_response::DeletableGroupResult;
use ringlog_kafka::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use ringlog_kafka::messages::list_groups_response::ListedGroup;
use ringlog_kafka::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use ringlog_kafka::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use ringlog_kafka::messages::*;
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes};

use super::share_groups;

fn describe_group(group: Described) -> DescribedGroup {
    let members = group.members.into_iter().map(|member| {
        let (wants, assignment) = member.classic;
        DescribedGroupMember::default()
            .with_member_id(text(&member.id))
            .with_group_instance_id(member.instance.as_deref().map(text))
            .with_client_id(text(&member.client))
            .with_client_host(text(&member.host))
            .with_member_metadata(wants)
            .with_member_assignment(assignment)
    });
    DescribedGroup::default()
        .with_group_state(text(group.state))
        .with_protocol_type(text(&group.protocol_type))
        .with_protocol_data(text(&group.assignor))
        .with_members(members.collect())
}

/// The offsets of a topic. A partition without one has offset -1, and no error.
fn describe_offsets((topic, partitions): (String, Vec<Found>)) -> OffsetFetchResponseTopics {
    let partitions = partitions.into_iter().map(|(partition, found)| {
        let response = OffsetFetchResponsePartitions::default().with_partition_index(partition);
        match found {
            Ok(Some(committed)) => response
                .with_committed_offset(committed.offset)
                .with_committed_leader_epoch(committed.leader_epoch)
                .with_metadata(Some(text(&committed.metadata))),
            none => response
                .with_error_code(number(none.err()))
                .with_committed_offset(-1)
                .with_committed_leader_epoch(-1)
                .with_metadata(Some(StrBytes::new())),
        }
    });
    OffsetFetchResponseTopics::default()
        .with_name(TopicName(text(&topic)))
        .with_partitions(partitions.collect())
}

/// Returns committed offsets.
pub async fn fetch_offsets(call: &Call, asked: OffsetFetchRequest) -> OffsetFetchResponse {
    // Older versions have one group.
    let topics = asked.topics.map(|topics| {
        topics.into_iter().map(|topic| (topic.name.to_string(), topic.partition_indexes)).collect()
    });
    let one: (GroupId, Option<(String, i32)>, Option<ByTopic<i32>>) = (asked.group_id, None, topics);
    let many = asked.groups.into_iter().map(|group| {
        let topics = group.topics.map(|topics| {
            topics.into_iter().map(|topic| (topic.name.to_string(), topic.partition_indexes)).collect()
        });
        let member = group.member_id.map(|id| (id.to_string(), group.member_epoch));
        (group.group_id, member, topics)
    });
    let has_many = call.version >= 8;
    let groups: Vec<_> = if has_many { many.collect() } else { vec![one] };
    let (mut found, is_stable) = (Vec::new(), asked.require_stable);
    for (group, member, topics) in groups {
        let read = async {
            let (group, wanted) = (call.check(group.as_str())?, topics.clone());
            offsets::read(call.shard(), &call.caller, group, wanted, member, is_stable).await.map_err(code_of)
        };
        let response = OffsetFetchResponseGroup::default().with_group_id(group.clone());
        found.push(match read.await {
            Ok(all) => response.with_topics(all.into_iter().map(describe_offsets).collect()),
            Err(error) => {
                let listed = refused_partitions(topics.unwrap_or_default(), error, call.version);
                response.with_error_code(number(Some(error))).with_topics(listed)
            }
        });
    }
    match has_many {
        true => OffsetFetchResponse::default().with_groups(found),
        false => as_one_group(found.pop().expect("one group was asked for"), call.version),
    }
}

/// The partitions in the reply for a group that has an error.
fn refused_partitions(asked: ByTopic<i32>, error: Code, version: i16) -> Vec<OffsetFetchResponseTopics> {
    let each = match error {
        // Old clients look for errors only in the partitions, so they are listed for them.
        _ if version < 2 => Ok(None),
        // librdkafka repeats the request only while its assignment stays the same. After a change, it asks
        // again for partitions with this error, and never reads the others. With `UnstableOffsets`, it would
        // take them for partitions without an offset.
        Code::CoordinatorLoadInProgress if version >= 9 => Err(ErrorKind::StaleMember),
        _ => return Vec::new(),
    };
    let of_topic = |(topic, partitions): (String, Vec<i32>)| {
        describe_offsets((topic, partitions.into_iter().map(|one| (one, each.clone())).collect()))
    };
    asked.into_iter().map(of_topic).collect()
}

fn as_one_group(found: OffsetFetchResponseGroup, version: i16) -> OffsetFetchResponse {
    let topics = found.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|one| {
            let error = if version < 2 && found.error_code != 0 { found.error_code } else { one.error_code };
            let leader_epoch = one.committed_leader_epoch;
            let response = OffsetFetchResponsePartition::default()
                .with_partition_index(one.partition_index)
                .with_committed_offset(one.committed_offset)
                .with_metadata(one.metadata)
                .with_error_code(error);
            if version >= 5 { response.with_committed_leader_epoch(leader_epoch) } else { response }
        });
        OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions.collect())
    });
    let response = OffsetFetchResponse::default().with_topics(topics.collect());
    if version >= 2 { response.with_error_code(found.error_code) } else { response }
}

/// Deletes offsets of topics that no member of the group reads.
pub async fn delete_offsets(call: &Call, asked: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let places = asked
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|one| (topic.name.as_str(), one.partition_index)));
    let done = async {
        let group = call.check(asked.group_id.as_str())?;
        let coordinator = call.core.groups.of(*group).await.map_err(code_of)?;
        offsets::delete(&coordinator, &call.caller, group, &Vec::from_iter(places)).await.map_err(code_of)
    };
    let mut results = match done.await {
        Ok(results) => results.into_iter(),
        Err(code) => return OffsetDeleteResponse::default().with_error_code(code.code()),
    };
    let topics = asked.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut results).map(|(one, result)| {
            OffsetDeleteResponsePartition::default()
                .with_partition_index(one.partition_index)
                .with_error_code(number(result.err()))
        });
        OffsetDeleteResponseTopic::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    OffsetDeleteResponse::default().with_topics(topics.collect())
}

/// A group of either protocol, if there is one.
pub async fn described(call: &Call, group: &str) -> Result<Option<Described>, Code> {
    administration::describe(call.shard(), call.check(group)?).await.map_err(code_of)
}

/// Describes groups and their members.
pub async fn describe(call: &Call, asked: DescribeGroupsRequest) -> DescribeGroupsResponse {
    let mut groups = Vec::new();
    for group in asked.groups {
        let response = match described(call, &group).await {
            Ok(Some(found)) if found.is_classic => describe_group(found),
            // Kafka describes unknown groups as dead, and those with the newer protocol too.
            Ok(_) => {
                let dead = DescribedGroup::default().with_group_state(text("Dead"));
                if call.version >= 6 { refused!(dead, Code::GroupIdNotFound) } else { dead }
            }
            Err(error) => DescribedGroup::default().with_error_code(number(Some(error))),
        };
        let operations =
            allowed_on_group(call, asked.include_authorized_operations, &group, response.error_code);
        groups.push(response.with_group_id(group).with_authorized_operations(operations));
    }
    DescribeGroupsResponse::default().with_groups(groups)
}

fn describe_listed(group: &Listed) -> ListedGroup {
    ListedGroup::default()
        .with_group_id(GroupId(text(&group.name)))
        .with_protocol_type(text(&group.protocol_type))
        .with_group_state(text(group.state))
        .with_group_type(text(group.kind))
}

/// Lists the groups of this node.
pub async fn list(call: &Call, asked: ListGroupsRequest) -> ListGroupsResponse {
    let (mut groups, mut error) = (Vec::new(), 0);
    for listed in administration::list(call.shard(), &call.caller).await {
        match listed {
            Ok(listed) => groups.extend(listed.iter().map(describe_listed)),
            Err(code) => error = call.number_for(code),
        }
    }
    groups.extend(share_groups::list(call).await.iter().map(describe_listed));
    let is_in = |filter: &[StrBytes], value: &StrBytes| {
        filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(value))
    };

    groups.retain(|group| {
        is_in(&asked.states_filter, &group.group_state) && is_in(&asked.types_filter, &group.group_type)
    });
    ListGroupsResponse::default().with_error_code(error).with_groups(groups)
}

/// Deletes groups without members.
pub async fn delete(call: &Call, asked: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut results = Vec::new();
    for group in asked.groups_names {
        let deleted = async {
            let group = call.check(group.as_str())?;
            match share_groups::delete(call, group).await {
                Some(deleted) => deleted.map_err(code_of),
                None => administration::delete(call.shard(), &call.caller, group).await.map_err(code_of),
            }
        };
        let error = number(deleted.await.err());
        results.push(DeletableGroupResult::default().with_group_id(group).with_error_code(error));
    }
    DeleteGroupsResponse::default().with_results(results)
}
