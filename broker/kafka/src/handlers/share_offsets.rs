//! DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets: where the queues of a group
//! start.

use std::collections::BTreeMap;

use bytes::Bytes;
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::error::{ErrorKind, HasKind};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::queues::administration::{self, config_of};
use ringlog_broker_engine::queues::inspection::{self, Described};
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{
    Refusal, code_of, for_share_groups, number, number_and_message, refusal, refused,
};
use ringlog_broker_kafka_connection::stated_ms;
use ringlog_kafka::messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic;
use ringlog_kafka::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use ringlog_kafka::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use ringlog_kafka::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ringlog_kafka::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, DescribeShareGroupOffsetsRequest,
};
use ringlog_kafka::request::{Request, RequestError};
use ringlog_kafka::share::{GroupOffsets, PartitionOffsets, encode_offsets};
use ringlog_kafka::{Code, Header, Uuid};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::wall_clock_ms;

use super::share_groups::find;

/// The start and the lag of queues.
pub async fn describe(call: Call, mut request: Request) -> Result<Bytes, RequestError> {
    // The request is the same in both versions, and the library knows only the first.
    let header = Header { version: std::mem::take(&mut request.version), correlation: request.correlation };
    let mut groups = Vec::new();
    for asked in request.body::<DescribeShareGroupOffsetsRequest>()?.groups {
        let found = offsets_of(&call, &asked).await;
        let error = number(found.as_ref().err().copied());
        groups.push(GroupOffsets {
            group: asked.group_id.to_string(),
            error,
            topics: found.unwrap_or_default(),
        });
    }
    Ok(encode_offsets(header, stated_ms(&call), &groups))
}

async fn offsets_of(
    call: &Call,
    asked: &DescribeShareGroupOffsetsRequestGroup,
) -> Result<Vec<(String, Uuid, Vec<PartitionOffsets>)>, Code> {
    let group = call.check(asked.group_id.as_str())?;
    let visible = asked.topics.as_ref().map(|topics| {
        topics.iter().filter_map(|one| call.check_describe(one.topic_name.to_string()).ok()).collect()
    });
    inspection::check_starts(call.shard(), group, visible).await.map_err(code_of)?;
    let all = match inspection::describe(call.shard(), &call.caller, group).await {
        Err(error) if error.kind() == ErrorKind::UnknownGroup => Vec::new(),
        all => all.map_err(|error| code_of(error.kind()))?,
    };
    let known: BTreeMap<_, _> =
        all.iter().map(|one| ((one.topic.as_str(), one.partition as i32), one)).collect_cold();
    let wanted: Vec<(&str, Vec<i32>)> = match &asked.topics {
        Some(topics) => {
            topics.iter().map(|topic| (topic.topic_name.as_str(), topic.partitions.clone())).collect()
        }
        None => {
            let numbers = |of_topic: &[Described]| of_topic.iter().map(|one| one.partition as i32).collect();
            all.chunk_by(|a, b| a.topic == b.topic)
                .map(|same| (same[0].topic.as_str(), numbers(same)))
                .collect()
        }
    };
    let of_topic = |(name, partitions): (&str, Vec<i32>)| {
        let denied = call.check_describe(name).err();
        let offsets = |partition| {
            let found = known.get(&(name, partition));
            let (start, leader_epoch, lag) =
                found.map_or((-1, -1, -1), |one| (one.start, one.leader_epoch, one.lag as i64));
            PartitionOffsets { partition, start, leader_epoch, lag, error: number(denied) }
        };
        (name.to_owned(), id_of(call, name), partitions.into_iter().map(offsets).collect())
    };
    Ok(wanted.into_iter().map(of_topic).collect())
}

/// The id of a topic. Zero if the topic does not exist, or the client may not see it.
fn id_of(call: &Call, name: &str) -> Uuid {
    let table = call.shard().topics().borrow();
    table
        .get(name)
        .filter(|_| call.may::<to::DescribeTopic>(name))
        .map_or(Uuid::nil(), |topic| uuid_of(topic.id))
}

/// Lets queues start at other offsets. It creates those that do not exist.
pub async fn alter(call: &Call, asked: AlterShareGroupOffsetsRequest) -> AlterShareGroupOffsetsResponse {
    let idle = async {
        let (_, group) = call.group(&asked.group_id).await?;
        administration::refuse_consumer_group(call.shard(), group).await.map_err(for_share_groups)?;
        match find(call, *group).await.is_none_or(|found| found.members.is_empty()) {
            true => Ok(group),
            false => Err(Refusal::from(Code::NonEmptyGroup)),
        }
    };
    let group = match idle.await {
        Ok(group) => group,
        Err(error) => return refused!(AlterShareGroupOffsetsResponse::default(), error),
    };
    let mut topics = Vec::new();
    for topic in &asked.topics {
        let reset = reset(call, group, topic).await;
        let partitions = topic.partitions.iter().map(|one| {
            let located = call.locate::<to::Consume>(&topic.topic_name, one.partition_index);
            let (code, message) = number_and_message(located.map_err(Refusal::from).and(reset.clone()));
            let reply =
                AlterShareGroupOffsetsResponsePartition::default().with_partition_index(one.partition_index);
            reply.with_error_code(code).with_error_message(message)
        });
        let reply = AlterShareGroupOffsetsResponseTopic::default().with_topic_name(topic.topic_name.clone());
        topics
            .push(reply.with_topic_id(id_of(call, &topic.topic_name)).with_partitions(partitions.collect()));
    }
    AlterShareGroupOffsetsResponse::default().with_responses(topics)
}

async fn reset(
    call: &Call,
    group: Allowed<to::UseGroup, &str>,
    asked: &AlterShareGroupOffsetsRequestTopic,
) -> Result<(), Refusal> {
    let (shard, topic) = (call.shard(), call.check(asked.topic_name.as_str())?);
    let from = config_of(shard, group).start_at(wall_clock_ms());
    administration::create(shard, &call.caller, group, topic, from).await.map_err(|error| refusal(&error))?;
    let starts = asked.partitions.iter().map(|one| (one.partition_index as u32, one.start_offset));
    administration::reset(shard, &call.caller, group, topic, starts.collect_cold())
        .await
        .map_err(|error| refusal(&error))
}

/// Deletes the queues of a group on some topics.
pub async fn delete(call: &Call, asked: DeleteShareGroupOffsetsRequest) -> DeleteShareGroupOffsetsResponse {
    let idle = async {
        let group = call.check::<to::DeleteGroup, _>(asked.group_id.as_str())?;
        let found = find(call, *group).await.ok_or(Code::GroupIdNotFound)?;
        if found.members.is_empty() { Ok(group) } else { Err(Code::NonEmptyGroup) }
    };
    let group = match idle.await {
        Ok(group) => group,
        Err(error) => return refused!(DeleteShareGroupOffsetsResponse::default(), error),
    };
    let mut topics = Vec::new();
    for name in asked.topics.iter().map(|topic| &topic.topic_name) {
        let deleted = async {
            let topic = call.check(name.as_str())?;
            administration::delete_queue(call.shard(), &call.caller, group, topic)
                .await
                .map_err(|error| refusal(&error))
        };
        let (code, message) = number_and_message(deleted.await);
        let reply = DeleteShareGroupOffsetsResponseTopic::default().with_topic_name(name.clone());
        topics.push(reply.with_topic_id(id_of(call, name)).with_error_code(code).with_error_message(message));
    }
    DeleteShareGroupOffsetsResponse::default().with_responses(topics)
}
