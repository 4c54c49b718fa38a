//! Group: members of consumer groups, their partitions, and the offsets that they have committed.
//!
//! The groups are those of Kafka's clients too. The core that has a group answers.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::coordinators::groups::administration;
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::groups::described::DescribedMember;
use ringlog_broker_engine::coordinators::groups::member::{CommitAs, Heard, Heartbeat};
use ringlog_broker_engine::coordinators::offsets::{self, AllowedPlace, ByTopic};
use ringlog_broker_engine::coordinators::registry::{Coordinators, ask, create_logs};
use ringlog_broker_engine::coordinators::transactions::coordinator::Producer;
use ringlog_broker_engine::coordinators::transactions::joining::TransactionOf;
use ringlog_broker_engine::ops::access::{Allowed, may};
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::acks::AckSink;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::request::{Handled, Outcome, Refused, Request};
use ringlog_kafka::group_log::Committed;
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_protocol::messages::{
    GroupAction, GroupMember, GroupOffset, GroupPartition, GroupReply, GroupRequest, MemberRequest,
};
use ringlog_protocol::{Kind, MEMBERS_VERSION};
use ringlog_storage::PartitionId;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

type AllowedGroup = Allowed<to::UseGroup, String>;
type AllowedOffset = Allowed<to::CommitOffset, GroupOffset>;

/// Passes the request to the core that has the group.
pub fn handle(request: Request<'_>) -> Outcome {
    let MemberRequest {
        request: GroupRequest { group, action },
        instance,
        rebalance_ms,
        is_first,
        topic_ids,
    } = match request.session.version() >= MEMBERS_VERSION {
        true => request.message()?,
        false => request.message::<GroupRequest>()?.into(),
    };
    match action {
        GroupAction::List => request.park(async move |shard, session, number| {
            session.answer_long(Kind::GroupReply, number, list(&shard, session.caller()).await);
        }),
        GroupAction::Describe => {
            let group = request.require(group)?;
            answer(&request, async move |shard, caller| describe(shard, caller, group.by_name()).await)
        }
        GroupAction::Offsets { partitions } => handle_offsets(&request, group, partitions),
        GroupAction::Delete => {
            let group = request.require(group)?;
            answer(&request, async move |shard, caller| {
                administration::delete(shard, caller, group.by_name()).await.map(|()| GroupReply::Done)
            })
        }
        GroupAction::Heartbeat { member, epoch, client, topics, owned } => {
            let id =
                |owned: GroupPartition| PartitionId { topic: owned.topic_id, partition: owned.partition };
            let owned = owned.map(|owned| owned.into_iter().map(id).collect());
            let host = request.session.caller().host();
            let heartbeat = Heartbeat { member, epoch, client, host, owned, ..Heartbeat::default() };
            // The log stores this time as an `i32`.
            let rebalance = Some(rebalance_ms.min(i32::MAX as u32)).filter(|ms| *ms > 0);
            let rebalance = rebalance.map(|ms| Duration::from_millis(ms.into()));
            let heartbeat = Heartbeat { instance, rebalance, takes_over: is_first, ..heartbeat };
            handle_heartbeat(&request, group, heartbeat, topics)
        }
        GroupAction::Commit { member, epoch, offsets } => {
            let (group, offsets) = (request.require(group)?, require_offsets(&request, offsets, &topic_ids)?);
            let client = CommitAs { member: &member, instance: None, generation: epoch };
            if !is_first && commit_in_place(&request, &group, client, &offsets).is_some() {
                return Ok(Handled::Done);
            }
            answer(&request, async move |shard, _| {
                commit(shard, group, (member, epoch), offsets, is_first).await
            })
        }
        GroupAction::CommitInTransaction {
            member,
            epoch,
            offsets,
            transaction,
            producer,
            producer_epoch,
        } => {
            let transaction = TransactionOf::new(request.require(transaction.as_str())?, true);
            let (group, offsets) = (request.require(group)?, require_offsets(&request, offsets, &topic_ids)?);
            let within = (transaction, (producer, producer_epoch));
            answer(&request, async move |shard, _| {
                commit_in_transaction(shard, group, (member, epoch), offsets, within).await
            })
        }
    }
}

/// Replies in the background, when the topic with the logs of groups exists.
fn answer(
    request: &Request<'_>,
    work: impl AsyncFnOnce(&Shard, &Arc<Caller>) -> Result<GroupReply, ErrorKind> + 'static,
) -> Outcome {
    request.park(async move |shard, session, number| {
        create_logs(&shard, GROUPS_TOPIC).await;
        session.answer_long(Kind::GroupReply, number, work(&shard, session.caller()).await);
    })
}

fn handle_heartbeat(
    request: &Request<'_>,
    group: String,
    heartbeat: Heartbeat,
    topics: Option<Vec<String>>,
) -> Outcome {
    let group = request.require(group)?;
    let topics =
        topics.map(|all| all.into_iter().map(|topic| request.require(topic)).collect()).transpose()?;
    answer(request, async move |shard, caller| {
        let caller = Arc::clone(caller);
        let work = async move |groups: Rc<GroupCoordinator>, group: AllowedGroup| {
            groups.heartbeat(group.by_name(), &caller, heartbeat, topics).await
        };
        ask(shard, group.by_name(), work).await.map(heard)
    })
}

fn heard(Heard { epoch, next, partitions }: Heard) -> GroupReply {
    let partition = |id: PartitionId| GroupPartition { topic_id: id.topic, partition: id.partition };
    GroupReply::Heard {
        epoch,
        heartbeat_ms: next.as_millis() as u32,
        partitions: partitions.map(|partitions| partitions.into_iter().map(partition).collect()),
    }
}

/// Checks the topics of a commit, and leaves out the offsets of deleted topics: they would skip the first
/// records of a new topic with the same name. Topic ids only grow, so a higher id means a new topic.
fn require_offsets(
    request: &Request<'_>,
    offsets: Vec<GroupOffset>,
    topic_ids: &[u64],
) -> Result<Vec<AllowedOffset>, Refused> {
    let mut offsets = offsets.into_iter().map(|one| request.require(one)).collect::<Result<Vec<_>, _>>()?;
    let (table, mut ids) = (request.shard.topics().borrow(), topic_ids.iter());
    offsets.retain(|one| ids.next().zip(table.get(&one.topic)).is_none_or(|(id, topic)| topic.id <= *id));
    Ok(offsets)
}

/// Takes a commit without a task, if this core has the group and no earlier request waits.
fn commit_in_place(
    Request { shard, session, header, .. }: &Request<'_>,
    group: &AllowedGroup,
    client: CommitAs<'_>,
    offsets: &[AllowedOffset],
) -> Option<()> {
    let coordinator = shard.service::<Coordinators<GroupCoordinator>>()?.ready(group)?;
    let offsets = offsets.iter().map(|one| {
        let new = offsets::new_offset(shard, (one.by_name(), one.partition as i32), (one.offset, -1), "");
        new.ok().filter(|_| one.offset >= 0)
    });
    let sink = (!session.has_parked()).then(|| Rc::clone(session))?;
    coordinator.commit_in_place(group.by_name(), client, offsets, (sink, header.request.into()))?;
    session.ack_due();
    Some(())
}

/// Commits offsets. With `is_first`, only for the partitions that have no offset yet.
async fn commit(
    shard: &Shard,
    group: AllowedGroup,
    (member, epoch): (String, i32),
    mut offsets: Vec<AllowedOffset>,
    is_first: bool,
) -> Result<GroupReply, ErrorKind> {
    let is_outside = member.is_empty();
    let work = async move |groups: Rc<GroupCoordinator>, group: AllowedGroup| {
        let client = CommitAs { member: &member, instance: None, generation: epoch };
        offsets.retain(|one| {
            !is_first || offsets::has_none(&groups, group.by_name(), &one.topic, one.partition as i32)
        });
        let new = offsets.iter().map(|one| new_offset(groups.shard(), one)).collect::<Result<_, _>>()?;
        offsets::commit(&groups, group.by_name(), client, new).await
    };
    match ask(shard, group.by_name(), work).await {
        // The client is not a member, and the group has members.
        Err(ErrorKind::UnknownMember) if is_outside => Err(ErrorKind::GroupInUse),
        done => done.map(|()| GroupReply::Done),
    }
}

async fn commit_in_transaction(
    shard: &Shard,
    group: AllowedGroup,
    (member, epoch): (String, i32),
    offsets: Vec<AllowedOffset>,
    within: (TransactionOf, Producer),
) -> Result<GroupReply, ErrorKind> {
    let work = async move |groups: Rc<GroupCoordinator>, group: AllowedGroup| {
        let client = CommitAs { member: &member, instance: None, generation: epoch };
        let new = offsets.iter().map(|one| {
            let (place, committed) = new_offset(groups.shard(), one)?;
            Ok((place, committed.ok_or(ErrorKind::InvalidRequest)?))
        });
        let new = new.collect::<Result<_, _>>()?;
        offsets::commit_in_transaction(groups, group.by_name(), client, new, within).await
    };
    ask(shard, group.by_name(), work).await.map(|()| GroupReply::Done)
}

/// Converts an offset of a request. A negative offset deletes the group's offset for that partition.
fn new_offset(shard: &Shard, one: &AllowedOffset) -> Result<(AllowedPlace, Option<Committed>), ErrorKind> {
    let new = offsets::new_offset(shard, (one.by_name(), one.partition as i32), (one.offset, -1), "")?;
    let (place, new) = offsets::into_owned(new);
    Ok((place, Some(new).filter(|_| one.offset >= 0)))
}

fn handle_offsets(request: &Request<'_>, group: String, partitions: ByTopic<u32>) -> Outcome {
    let (group, mut wanted) = (request.require(group)?, Vec::new());
    for (topic, numbers) in partitions {
        // The operation checks this too, but its error does not name the topic.
        let topic = request.require::<to::DescribeTopic, _>(topic)?.into_inner();
        wanted.push((topic, numbers.into_iter().map(|number| number as i32).collect()));
    }
    answer(request, async move |shard, caller| {
        Ok(GroupReply::Offsets { offsets: offsets_of(shard, caller, group.by_name(), Some(wanted)).await? })
    })
}

async fn describe(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DescribeGroup, &str>,
) -> Result<GroupReply, ErrorKind> {
    // The offsets come first, because a group that a restore has yet to create is not unknown.
    let offsets = offsets_of(shard, caller, group, None).await?;
    let described = administration::describe(shard, group).await?.ok_or(ErrorKind::UnknownGroup)?;
    let numbers = |numbers: Vec<i32>| numbers.into_iter().map(|number| number as u32).collect();
    let member = |DescribedMember { id, client, host, partitions, .. }| GroupMember {
        id,
        client,
        host,
        partitions: Vec::into_iter(partitions)
            .filter(|(topic, _)| may::<to::DescribeTopic>(shard, caller, topic))
            .map(|(topic, all)| (topic, numbers(all)))
            .collect(),
    };
    Ok(GroupReply::Described {
        state: described.state.to_owned(),
        assignor: described.assignor,
        members: described.members.into_iter().map(member).collect(),
        offsets,
    })
}

/// The committed offsets. `wanted`: only of these partitions, and only if no open transaction has one.
async fn offsets_of(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DescribeGroup, &str>,
    wanted: Option<ByTopic<i32>>,
) -> Result<Vec<GroupOffset>, ErrorKind> {
    let (is_stable, mut offsets) = (wanted.is_some(), Vec::new());
    for (topic, partitions) in offsets::read(shard, caller, group, wanted, None, is_stable).await? {
        for (partition, found) in partitions {
            if let Some(committed) = found? {
                let (topic, partition) = (topic.clone(), partition as u32);
                offsets.push(GroupOffset { topic, partition, offset: committed.offset });
            }
        }
    }
    Ok(offsets)
}

async fn list(shard: &Shard, caller: &Caller) -> Result<GroupReply, ErrorKind> {
    let mut groups = Vec::new();
    for listed in administration::list(shard, caller).await {
        groups.extend(listed?.into_iter().map(|group| (group.name, group.state.to_owned())));
    }
    Ok(GroupReply::Listed { groups })
}
