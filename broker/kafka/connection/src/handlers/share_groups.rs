//! ShareGroupHeartbeat: the members of share groups join, stay and leave.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::limits::MAX_SUBSCRIPTION_BYTES;
use ringlog_broker_base::metadata::group_config::GroupConfig;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::access::{Allowed, allows};
use ringlog_broker_engine::ops::error::{ErrorKind, HasKind};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::queues::administration::{self, config_of};
use ringlog_kafka::messages::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicName,
    share_group_heartbeat_response as heard,
};
use ringlog_kafka::reply::text;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::{now, wall_clock_ms};

use crate::client::Call;
use crate::errors::{Refusal, for_share_groups, invalid, refused};
use crate::share::members::{JOIN, LEAVE, Member, is_member_id};

/// Handles the heartbeat of a member, and returns its partitions.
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
                // A later heartbeat assigns the topic. The member reads its other topics meanwhile.
                Err(error) if matches!(error.kind(), ErrorKind::UnknownTopic | ErrorKind::Restoring) => {
                    continue;
                }
                created => created.map_err(for_share_groups)?,
            }
        }
        topics.push(topic);
    }
    Ok(topics)
}
