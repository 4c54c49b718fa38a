//! ShareGroupDescribe, and the handling of share groups in ListGroups and DeleteGroups.
//!
//! A share group exists while it has a queue or a member.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_engine::coordinators::groups::described::Listed;
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::error::{ErrorKind, HasKind};
use ringlog_broker_engine::ops::owners::{is_elsewhere, log_of};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::queues::administration;
use ringlog_broker_kafka_connection::authorized_operations::allowed_on_group;
use ringlog_broker_kafka_connection::client::{Call, Core};
use ringlog_broker_kafka_connection::errors::refused;
use ringlog_broker_kafka_connection::share::members::{Group, Member, state_of};
use ringlog_kafka::Code;
use ringlog_kafka::messages::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse, TopicName,
    share_group_describe_response as described,
};
use ringlog_kafka::reply::text;
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_reactor::cold::ColdCollect;

/// The members of a share group, from the core of its coordinator. `None`: there is no such group.
pub async fn find(call: &Call, name: &str) -> Option<Group> {
    let (shard, owned) = (call.shard(), name.to_owned());
    let look = async move |core: Rc<Core>| core.share_members.borrow_mut().groups().get(&owned).cloned();
    let with_members = match log_of(shard, GROUPS_TOPIC, name) {
        Ok((core, _)) if shard.has_queues() => shard.cores().call(core, look).await.flatten(),
        _ => None,
    };
    with_members.or_else(|| shard.groups().borrow().has_queue(name).then(Group::default))
}

/// Describes groups and their members.
pub async fn describe(call: &Call, asked: ShareGroupDescribeRequest) -> ShareGroupDescribeResponse {
    let mut groups = Vec::new();
    for name in asked.group_ids {
        let found = async {
            call.check::<to::DescribeGroup, _>(name.as_str())?;
            describe_group(call, find(call, &name).await.ok_or(Code::GroupIdNotFound)?)
        };
        let group = found.await.unwrap_or_else(|code| refused!(described::DescribedGroup::default(), code));
        let operations = allowed_on_group(call, asked.include_authorized_operations, &name, group.error_code);
        groups.push(group.with_group_id(name).with_authorized_operations(operations));
    }
    ShareGroupDescribeResponse::default().with_groups(groups)
}

fn describe_group(call: &Call, Group { epoch, members }: Group) -> Result<described::DescribedGroup, Code> {
    let table = call.shard().topics().borrow();
    let describe = |(id, member): (&String, &Member)| {
        let mut partitions = Vec::new();
        for (topic, numbers) in member.assignment.iter().filter_map(|(id, all)| Some((table.find(*id)?, all)))
        {
            let name = call.check_describe(topic.name.as_str())?;
            let of_topic = described::TopicPartitions::default().with_topic_id(uuid_of(topic.id));
            partitions
                .push(of_topic.with_topic_name(TopicName(text(*name))).with_partitions(numbers.clone()));
        }
        Ok(described::Member::default()
            .with_member_id(text(id))
            .with_member_epoch(member.epoch)
            .with_rack_id(member.rack.as_deref().map(text))
            .with_client_id(text(&member.client))
            .with_client_host(text(&member.host))
            .with_subscribed_topic_names(member.topics.iter().map(|name| TopicName(text(name))).collect())
            .with_assignment(described::Assignment::default().with_topic_partitions(partitions)))
    };
    Ok(described::DescribedGroup::default()
        .with_group_state(text(state_of(!members.is_empty())))
        .with_group_epoch(epoch)
        .with_assignment_epoch(epoch)
        .with_assignor_name(text("simple"))
        .with_members(members.iter().map(describe).collect::<Result<_, Code>>()?))
}

/// The share groups that the client may see.
pub async fn list(call: &Call) -> Vec<Listed> {
    let shard = call.shard();
    let with_queue =
        |(name, _): (&Arc<str>, _)| shard.groups().borrow().has_queue(name).then(|| name.to_string());
    let mut all: BTreeMap<_, _> =
        shard.groups().borrow().iter().filter_map(with_queue).map(|name| (name, false)).collect_cold();
    let names =
        async |core: Rc<Core>| Vec::from_iter(core.share_members.borrow_mut().groups().keys().cloned());
    for core in 0..shard.cores().count() {
        all.extend(shard.cores().call(core, names).await.into_iter().flatten().map(|name| (name, true)));
    }
    let listed = |(name, has_members)| Listed {
        name,
        state: state_of(has_members),
        protocol_type: "share".to_owned(),
        kind: "share",
    };
    // Only its coordinator knows the members of a group.
    let is_here =
        |name: &str| log_of(shard, GROUPS_TOPIC, name).ok().is_none_or(|(_, log)| !is_elsewhere(shard, log));
    all.into_iter().filter(|(name, _)| is_here(name) && call.may::<to::ListGroup>(name)).map(listed).collect()
}

/// Deletes a share group without members. `None`: there is no share group with this name.
pub async fn delete(call: &Call, group: Allowed<to::DeleteGroup, &str>) -> Option<Result<(), ErrorKind>> {
    Some(match find(call, *group).await?.members.is_empty() {
        true => administration::delete(call.shard(), &call.caller, group).await.map_err(|error| error.kind()),
        false => Err(ErrorKind::GroupInUse),
    })
}
