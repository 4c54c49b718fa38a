//! FindCoordinator, JoinGroup, SyncGroup, Heartbeat and LeaveGroup: the requests of the members of a group.

use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_engine::coordinators::groups::member::{Join, Joined};
use ringlog_broker_engine::coordinators::registry::create_logs;
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::ops::owners::log_of;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_kafka::messages::find_coordinator_response::Coordinator;
use ringlog_kafka::messages::join_group_response::JoinGroupResponseMember;
use ringlog_kafka::messages::leave_group_response::MemberResponse;
use ringlog_kafka::messages::*;
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes};
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use ringlog_replication::cluster::state::PartitionId;

use crate::brokers::{Broker, Brokers};
use crate::client::Call;
use crate::errors::{code_of, number, refused};

/// The topics with the logs of coordinators, by Kafka's number for their kind.
const LOGS: [&str; 2] = [GROUPS_TOPIC, TRANSACTIONS_TOPIC];

fn milliseconds(ms: i32) -> Duration {
    Duration::from_millis(ms.max(0) as u64)
}

/// Copies bytes out of a request. A slice would keep the whole request in memory.
fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// Names the nodes that have the logs of groups or transactional ids. The first such request creates the
/// topic for these logs.
pub async fn find_coordinator(call: &Call, asked: FindCoordinatorRequest) -> FindCoordinatorResponse {
    let topic = usize::try_from(asked.key_type).ok().and_then(|kind| LOGS.get(kind)).copied();
    if let Some(topic) = topic {
        create_logs(call.shard(), topic).await;
    }
    let find = |name: &str| {
        let topic = topic.ok_or(Code::InvalidRequest)?;
        match topic {
            GROUPS_TOPIC => call.check::<to::DescribeGroup, _>(name).map(drop)?,
            _ => call.check::<to::DescribeTransaction, _>(name).map(drop)?,
        }
        node_of(call, topic, name)
    };
    let response = FindCoordinatorResponse::default();
    if call.version >= 4 {
        let found = asked.coordinator_keys.into_iter().map(|group| {
            let coordinator = Coordinator::default().with_node_id(BrokerId(-1)).with_port(-1);
            let coordinator = match find(&group) {
                Ok(Broker { id, host, port, .. }) => {
                    coordinator.with_node_id(id).with_host(host).with_port(port)
                }
                Err(code) => refused!(coordinator, code),
            };
            coordinator.with_key(group)
        });
        response.with_coordinators(found.collect())
    } else {
        match find(&asked.key) {
            Ok(Broker { id, host, port, .. }) => response.with_node_id(id).with_host(host).with_port(port),
            Err(code) => response.with_error_code(code.code()).with_node_id(BrokerId(-1)).with_port(-1),
        }
    }
}

fn node_of(call: &Call, topic: &str, name: &str) -> Result<Broker, Code> {
    let shard = call.shard();
    let (_, log) = log_of(shard, topic, name).map_err(|_| Code::CoordinatorNotAvailable)?;
    let id = PartitionId { topic: log.topic, index: log.partition };
    let leader = match Layout::of(shard) {
        None => Some(shard.node().number),
        Some(layout) => layout.partition(id).and_then(|known| layout.leader_for_clients(known)),
    };
    let found = leader.and_then(|leader| Brokers::of(shard, &call.caller.listener).find(leader));
    found.ok_or(Code::CoordinatorNotAvailable)
}

/// Lets a client join a group. The reply comes when all members have joined. The request does not stay in
/// memory until then.
pub async fn join(call: &Call, asked: JoinGroupRequest) -> JoinGroupResponse {
    let (version, (group, join)) = (call.version, read_join(call, asked));
    let joined = match call.group(&group).await {
        Ok((coordinator, group)) => coordinator
            .join(group, &call.caller, join)
            .await
            .map_err(|(kind, member)| (code_of(kind), member)),
        Err(code) => Err((code, join.member)),
    };
    match joined {
        Ok(joined) => describe_joined(joined, version),
        Err((error, member)) => JoinGroupResponse::default()
            .with_error_code(number(Some(error)))
            .with_generation_id(-1)
            // Older versions cannot have null.
            .with_protocol_name((version < 7).then(StrBytes::new))
            .with_member_id(text(&member)),
    }
}

/// Reads the name of the group, and the client's join, from the request.
fn read_join(call: &Call, asked: JoinGroupRequest) -> (String, Join) {
    let protocols = asked.protocols.iter().map(|one| (one.name.to_string(), copy(&one.metadata)));
    // In version 0, the session time-out is also the rebalance time-out.
    let rebalance = if call.version == 0 { asked.session_timeout_ms } else { asked.rebalance_timeout_ms };
    let join = Join {
        member: asked.member_id.to_string(),
        instance: asked.group_instance_id.map(|name| name.to_string()),
        client: call.caller.client.clone(),
        host: call.caller.host(),
        session: milliseconds(asked.session_timeout_ms),
        rebalance: milliseconds(rebalance),
        protocol_type: asked.protocol_type.to_string(),
        protocols: protocols.collect(),
        must_return: call.version >= 4,
        can_skip: call.version >= 9,
    };
    (asked.group_id.to_string(), join)
}

fn describe_joined(joined: Joined, version: i16) -> JoinGroupResponse {
    let members = joined.members.into_iter().map(|(id, instance, wants)| {
        let member = JoinGroupResponseMember::default().with_member_id(text(&id)).with_metadata(wants);
        if version >= 5 { member.with_group_instance_id(instance.as_deref().map(text)) } else { member }
    });
    let response = JoinGroupResponse::default()
        .with_generation_id(joined.generation)
        .with_protocol_name(Some(text(&joined.protocol)))
        .with_leader(text(&joined.leader))
        .with_member_id(text(&joined.member))
        .with_members(members.collect());
    match version {
        9.. => response
            .with_protocol_type(Some(text(&joined.protocol_type)))
            .with_skip_assignment(joined.skip_assignment),
        7.. => response.with_protocol_type(Some(text(&joined.protocol_type))),
        _ => response,
    }
}

/// Gives a member its partitions. The reply comes when the leader has assigned them.
pub async fn sync(call: &Call, asked: SyncGroupRequest) -> SyncGroupResponse {
    let assignments = asked.assignments.iter().map(|one| (one.member_id.to_string(), copy(&one.assignment)));
    let member = (&*asked.member_id, asked.group_instance_id.as_deref(), asked.generation_id);
    let sync = async {
        let (coordinator, group) = call.group(&asked.group_id).await?;
        coordinator.sync(group, member, assignments.collect()).await.map_err(code_of)
    };
    match sync.await {
        Ok((protocol_type, protocol, assignment)) => {
            let response = SyncGroupResponse::default().with_assignment(assignment);
            match call.version {
                5.. => response
                    .with_protocol_type(Some(text(&protocol_type)))
                    .with_protocol_name(Some(text(&protocol))),
                _ => response,
            }
        }
        Err(error) => SyncGroupResponse::default().with_error_code(number(Some(error))),
    }
}

/// Handles the heartbeat of a member. The reply shows whether it must join again.
pub async fn heartbeat(call: &Call, asked: HeartbeatRequest) -> HeartbeatResponse {
    let (member, instance) = (&*asked.member_id, asked.group_instance_id.as_deref());
    let done = call.group(&asked.group_id).await.and_then(|(coordinator, group)| {
        coordinator.classic_heartbeat(group, (member, instance, asked.generation_id)).map_err(code_of)
    });
    HeartbeatResponse::default().with_error_code(number(done.err()))
}

/// Removes members from a group.
pub async fn leave(call: &Call, asked: LeaveGroupRequest) -> LeaveGroupResponse {
    let response = LeaveGroupResponse::default();
    let (coordinator, group) = match call.group(&asked.group_id).await {
        Ok(found) => found,
        Err(error) => return response.with_error_code(number(Some(error))),
    };
    let leave = async |member: &str, instance: Option<&str>| {
        number(coordinator.leave(group, member, instance).await.err())
    };
    if call.version < 3 {
        return response.with_error_code(leave(&asked.member_id, None).await);
    }
    let mut members = Vec::new();
    for one in asked.members {
        let code = leave(&one.member_id, one.group_instance_id.as_deref()).await;
        let left = MemberResponse::default().with_error_code(code).with_member_id(one.member_id);
        members.push(left.with_group_instance_id(one.group_instance_id));
    }
    response.with_members(members)
}
