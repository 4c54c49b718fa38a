//! ShareGroupHeartbeat and ShareGroupDescribe, and the part of share groups in ListGroups and DeleteGroups.
//!
//! A share group exists while it has a queue or a member.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::limits::MAX_SUBSCRIPTION_BYTES;
use ringlog_broker_base::metadata::group_config::GroupConfig;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_engine::coordinators::groups::described::Listed;
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::access::{Allowed, allows};
use ringlog_broker_engine::ops::error::{ErrorKind, HasKind};
use ringlog_broker_engine::ops::owners::{is_elsewhere, log_of};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::queues::administration::{self, config_of};
use ringlog_kafka::Code;
use ringlog_kafka::messages::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse, TopicName, share_group_describe_response as described,
    share_group_heartbeat_response as heard,
};
use ringlog_kafka::reply::text;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, is_internal};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{now, wall_clock_ms};

use crate::authorized_operations::allowed_on_group;
use crate::client::{Call, Core};
use crate::errors::{Refusal, invalid, refusal, refused};
use crate::share::members::{Group, JOIN, LEAVE, Member, is_member_id, state_of};

/// Notes that a member runs, and gives it its partitions.
pub async fn heartbeat(call: &Call, asked: ShareGroupHeartbeatRequest) -> ShareGroupHeartbeatResponse {
    hear(call, &asked).await.unwrap_or_else(|error| refused!(ShareGroupHeartbeatResponse::default(), error))
}

async fn hear(
    call: &Call,
    asked: &ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, Refusal> {
    let (_, group) = call.group(&asked.group_id).await?;
    let (id, epoch, members) = (asked.member_id.as_str(), asked.member_epoch, &call.core.share_members);
    let names = asked.subscribed_topic_names.as_deref();
    if !is_member_id(id) || epoch < LEAVE || epoch == JOIN && names.is_none_or(<[_]>::is_empty) {
        return Err(invalid(
            "a member has an id of 1 to 36 bytes and an epoch from -1 on, and joins with topics",
        ));
    }
    let reply = ShareGroupHeartbeatResponse::default().with_member_id(Some(text(id)));
    if epoch == LEAVE {
        members.borrow_mut().remove(*group, id)?;
        return Ok(reply.with_member_epoch(LEAVE));
    }
    let earlier =
        (epoch != JOIN).then(|| members.borrow_mut().find(*group, id, epoch).cloned()).transpose()?;
    let (rack, topics) = earlier.map(|earlier| (earlier.rack, earlier.topics)).unwrap_or_default();
    let wanted = names.map_or(Ok(topics), |names| subscription(call, names))?;
    let config = config_of(call.shard(), group);
    let topics = with_queues(call, group, &config, &wanted).await?;
    let member = Member {
        epoch,
        client: call.caller.client.clone(),
        host: call.caller.host(),
        rack: asked.rack_id.as_ref().map(|rack| rack.to_string()).or(rack),
        topics: wanted,
        assignment: Vec::new(),
        until: now() + Duration::from_millis(config.session_ms),
    };
    let mut members = members.borrow_mut();
    let member = members.set(*group, id, member, &Vec::from_iter(topics.iter().map(Arc::as_ref)))?;
    let of_topic = |(topic, partitions): &(u64, Vec<i32>)| {
        heard::TopicPartitions::default().with_topic_id(uuid_of(*topic)).with_partitions(partitions.clone())
    };
    let assignment = || {
        heard::Assignment::default().with_topic_partitions(member.assignment.iter().map(of_topic).collect())
    };
    Ok(reply
        .with_member_epoch(member.epoch)
        .with_heartbeat_interval_ms(config.heartbeat_ms as i32)
        .with_assignment((member.epoch != epoch || names.is_some()).then(assignment)))
}

fn subscription(call: &Call, names: &[TopicName]) -> Result<BTreeSet<String>, Refusal> {
    if names.iter().map(|name| name.len()).sum::<usize>() > MAX_SUBSCRIPTION_BYTES {
        return Err(invalid("the names of the topics are too long"));
    }
    let mut allowed = BTreeSet::new();
    for name in names {
        allowed.insert(call.check_describe(name.to_string())?.into_inner());
    }
    Ok(allowed)
}

/// The wanted topics that exist and that the client may see. The group gets a queue on those that it may
/// read.
async fn with_queues(
    call: &Call,
    group: Allowed<to::UseGroup, &str>,
    config: &GroupConfig,
    wanted: &BTreeSet<String>,
) -> Result<Vec<Arc<Topic>>, Refusal> {
    let (shard, mut topics) = (call.shard(), Vec::new());
    if !shard.groups().borrow().has_queue(*group) {
        administration::refuse_consumer_group(shard, group).await.map_err(for_share_groups)?;
    }
    for name in wanted.iter().filter(|name| !is_internal(name) && call.may::<to::DescribeTopic>(name)) {
        let Some(topic) = shard.topics().borrow().get(name).cloned() else { continue };
        let is_new =
            !shard.groups().borrow().get(*group).is_some_and(|one| one.queues.contains_key(&topic.id));
        if let Some(name) = allows(shard, &call.caller, name.as_str()).filter(|_| is_new) {
            let from = config.start_at(wall_clock_ms());
            match administration::create(shard, &call.caller, group, name, from).await {
                Err(error) if error.kind() == ErrorKind::UnknownTopic => continue,
                created => created.map_err(for_share_groups)?,
            }
        }
        topics.push(topic);
    }
    Ok(topics)
}

/// The error for a queue that cannot be created. Members give up after one that they do not expect.
pub fn for_share_groups(error: impl HasKind) -> Refusal {
    match error.kind() {
        ErrorKind::GroupInUse => Refusal::new(Code::GroupIdNotFound, error),
        ErrorKind::InvalidConfig | ErrorKind::InvalidPartitionCount => {
            Refusal::new(Code::InvalidRequest, error)
        }
        ErrorKind::InvalidGroupId | ErrorKind::NotCoordinator => refusal(&error),
        _ => Refusal::new(Code::CoordinatorNotAvailable, error),
    }
}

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
