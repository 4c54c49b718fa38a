//! Group: members of consumer groups, their partitions, and the offsets that they have committed.
//!
//! The groups are those of Kafka's clients too. The core that has a group answers.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::groups::described::DescribedMember;
use ringlog_broker_engine::coordinators::groups::member::{CommitAs, Heard, Heartbeat};
use ringlog_broker_engine::coordinators::offsets::{self, ByTopic};
use ringlog_broker_engine::coordinators::registry::{Coordinator, Coordinators, ask, create_logs};
use ringlog_broker_engine::coordinators::transactions::coordinator::Place;
use ringlog_broker_engine::coordinators::transactions::joining::TransactionOf;
use ringlog_broker_engine::ops::access::{allows, may_list_group};
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::shard::acks::AckSink;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::group_log::Committed;
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_protocol::messages::{
    GroupAction, GroupMember, GroupOffset, GroupPartition, GroupReply, GroupRequest, MemberRequest,
};
use ringlog_protocol::{Kind, MEMBERS_VERSION};
use ringlog_security::access::{Operation, Resource};
use ringlog_storage::PartitionId;

use crate::request::{Handled, Outcome, Refused, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Passes the request to the core that has the group.
pub fn handle(request: Request<'_>) -> Outcome {
    let mut asked: MemberRequest = match request.session.version() >= MEMBERS_VERSION {
        true => request.message()?,
        false => request.message::<GroupRequest>()?.into(),
    };
    require_rights(&request, &asked.request)?;
    leave_out_earlier_topics(request.shard, &mut asked);
    if !asked.is_first && commit_in_place(&request, &asked.request).is_some() {
        return Ok(Handled::Done);
    }
    request.park(async move |shard, session, number| {
        session.answer_long(Kind::GroupReply, number, answer(&shard, session.caller(), asked).await);
    })
}

/// An offset of a deleted topic would skip the first records of a new one with its name. Ids only grow.
fn leave_out_earlier_topics(shard: &Shard, MemberRequest { request, topic_ids, .. }: &mut MemberRequest) {
    if let GroupAction::Commit { offsets, .. } | GroupAction::CommitInTransaction { offsets, .. } =
        &mut request.action
    {
        let (table, mut ids) = (shard.topics().borrow(), topic_ids.iter());
        offsets.retain(|one| ids.next().zip(table.get(&one.topic)).is_none_or(|(id, topic)| topic.id <= *id));
    }
}

/// Takes a commit without a task, if this core has the group and no earlier request waits.
fn commit_in_place(request: &Request<'_>, GroupRequest { group, action }: &GroupRequest) -> Option<()> {
    let (Request { shard, session, .. }, GroupAction::Commit { member, epoch, offsets }) = (request, action)
    else {
        return None;
    };
    let coordinator = shard.offered::<Coordinators<GroupCoordinator>>()?.ready(group)?;
    let offsets = offsets.iter().map(|one| {
        let new = offsets::new_offset(shard, (&one.topic, one.partition as i32), (one.offset, -1), "");
        new.ok().filter(|_| one.offset >= 0)
    });
    let client = CommitAs { member, instance: None, generation: *epoch };
    let sink = (!session.has_parked()).then(|| Rc::clone(session))?;
    coordinator.commit_in_place(group, client, offsets, (sink, request.number().into()))?;
    session.ack_due();
    Some(())
}

/// Refuses the request if the client lacks a right.
fn require_rights(request: &Request<'_>, asked: &GroupRequest) -> Result<(), Refused> {
    use Operation::{Delete, Describe, Read, Write};
    let on_group = |operation| request.require(operation, Resource::group(&asked.group));
    let on_topic = |operation, name: &str| request.require(operation, Resource::topic(name));
    let for_commit = |offsets: &[GroupOffset]| {
        on_group(Read)?;
        offsets.iter().try_for_each(|one| on_topic(Read, &one.topic))
    };
    match &asked.action {
        GroupAction::List => Ok(()),
        GroupAction::Describe => on_group(Describe),
        GroupAction::Offsets { partitions } => {
            on_group(Describe)?;
            partitions.iter().try_for_each(|(topic, _)| on_topic(Describe, topic))
        }
        GroupAction::Delete => on_group(Delete),
        GroupAction::Heartbeat { topics, .. } => {
            on_group(Read)?;
            topics.iter().flatten().try_for_each(|topic| on_topic(Describe, topic))
        }
        GroupAction::Commit { offsets, .. } => for_commit(offsets),
        GroupAction::CommitInTransaction { offsets, transaction, .. } => {
            request.require(Write, Resource::transaction(transaction))?;
            for_commit(offsets)
        }
    }
}

async fn answer(
    shard: &Rc<Shard>,
    caller: &Caller,
    MemberRequest { request, instance, rebalance_ms, is_first, .. }: MemberRequest,
) -> Result<GroupReply, ErrorKind> {
    let GroupRequest { group, action } = request;
    if action == GroupAction::List {
        return list(shard, caller).await;
    }
    create_logs(shard, GROUPS_TOPIC).await;
    match action {
        GroupAction::List | GroupAction::Describe => return describe(shard, caller, group).await,
        GroupAction::Offsets { partitions } => {
            let numbers = |numbers: Vec<u32>| numbers.into_iter().map(|number| number as i32).collect();
            let wanted = partitions.into_iter().map(|(topic, all)| (topic, numbers(all))).collect();
            return Ok(GroupReply::Offsets { offsets: offsets_of(shard, &group, Some(wanted)).await? });
        }
        GroupAction::Delete => {
            ask(shard, &group, GroupCoordinator::delete).await?;
            shard.security().audit.changed(caller, "delete", Resource::group(&group));
        }
        GroupAction::Heartbeat { member, epoch, client, topics, owned } => {
            let id =
                |owned: GroupPartition| PartitionId { topic: owned.topic_id, partition: owned.partition };
            let owned = owned.map(|owned| owned.into_iter().map(id).collect());
            let host = caller.host();
            let heartbeat = Heartbeat { member, epoch, client, host, topics, owned, ..Heartbeat::default() };
            // The log has the time as an i32.
            let rebalance = Some(rebalance_ms.min(i32::MAX as u32)).filter(|ms| *ms > 0);
            let rebalance = rebalance.map(|ms| Duration::from_millis(ms.into()));
            let heartbeat = Heartbeat { instance, rebalance, takes_over: is_first, ..heartbeat };
            let work = async |groups: Rc<GroupCoordinator>, name: String| {
                groups.heartbeat(&name, heartbeat, |_| false).await
            };
            return ask(shard, &group, work).await.map(heard);
        }
        GroupAction::Commit { member, epoch, offsets } => {
            commit(shard, &group, (member, epoch), offsets, is_first).await?;
        }
        GroupAction::CommitInTransaction {
            member,
            epoch,
            offsets,
            transaction,
            producer,
            producer_epoch,
        } => {
            let within =
                (TransactionOf { id: Arc::from(transaction), adds: true }, (producer, producer_epoch));
            let work = async move |groups: Rc<GroupCoordinator>, name: String| {
                let client = CommitAs { member: &member, instance: None, generation: epoch };
                let shard = groups.log().shard();
                let new = offsets.into_iter().map(|one| {
                    let (place, committed) = new_offset(shard, one)?;
                    Ok((place, committed.ok_or(ErrorKind::InvalidRequest)?))
                });
                let new = new.collect::<Result<_, _>>()?;
                offsets::commit_in_transaction(groups, &name, client, new, within).await
            };
            ask(shard, &group, work).await?;
        }
    }
    Ok(GroupReply::Done)
}

/// `is_first`: only the offsets of partitions that have none are stored.
async fn commit(
    shard: &Rc<Shard>,
    group: &str,
    (member, epoch): (String, i32),
    mut offsets: Vec<GroupOffset>,
    is_first: bool,
) -> Result<(), ErrorKind> {
    let is_outside = member.is_empty();
    let work = async move |groups: Rc<GroupCoordinator>, name: String| {
        let client = CommitAs { member: &member, instance: None, generation: epoch };
        let shard = groups.log().shard();
        offsets.retain(|one| !is_first || has_no_offset(&groups, &name, one));
        let new = offsets.into_iter().map(|one| new_offset(shard, one)).collect::<Result<_, _>>()?;
        offsets::commit(&groups, &name, client, new).await
    };
    ask(shard, group, work).await.map_err(|code| match code {
        // The client is no member, and there are some.
        ErrorKind::UnknownMember if is_outside => ErrorKind::GroupInUse,
        code => code,
    })
}

/// Whether the group has no offset of this partition, and none is about to be stored.
fn has_no_offset(groups: &GroupCoordinator, name: &str, one: &GroupOffset) -> bool {
    let wanted = vec![(one.topic.clone(), vec![one.partition as i32])];
    offsets::read(groups, name, Some(wanted), None, true)
        .is_ok_and(|found| matches!(found[0].1[0].1, Ok(None)))
}

fn heard(Heard { epoch, next, partitions }: Heard) -> GroupReply {
    let partition = |id: PartitionId| GroupPartition { topic_id: id.topic, partition: id.partition };
    GroupReply::Heard {
        epoch,
        heartbeat_ms: next.as_millis() as u32,
        partitions: partitions.map(|partitions| partitions.into_iter().map(partition).collect()),
    }
}

/// A negative offset means that the group forgets the one that it has.
fn new_offset(
    shard: &Shard,
    GroupOffset { topic, partition, offset }: GroupOffset,
) -> Result<(Place, Option<Committed>), ErrorKind> {
    let new = offsets::new_offset(shard, (&topic, partition as i32), (offset, -1), "")?;
    let (place, new) = offsets::into_owned(new);
    Ok((place, Some(new).filter(|_| offset >= 0)))
}

async fn describe(shard: &Shard, caller: &Caller, group: String) -> Result<GroupReply, ErrorKind> {
    let described = ask(shard, &group, GroupCoordinator::describe).await?.ok_or(ErrorKind::UnknownGroup)?;
    let is_visible = |topic: &str| allows(shard, caller, Operation::Describe, Resource::topic(topic));
    let mut offsets = offsets_of(shard, &group, None).await?;
    offsets.retain(|one| is_visible(&one.topic));
    let numbers = |numbers: Vec<i32>| numbers.into_iter().map(|number| number as u32).collect();
    let member = |DescribedMember { id, client, host, partitions, .. }| GroupMember {
        id,
        client,
        host,
        partitions: Vec::into_iter(partitions)
            .filter(|(topic, _)| is_visible(topic))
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
    group: &str,
    wanted: Option<ByTopic<i32>>,
) -> Result<Vec<GroupOffset>, ErrorKind> {
    let is_stable = wanted.is_some();
    let read = async move |groups: Rc<GroupCoordinator>, name: String| {
        offsets::read(&groups, &name, wanted, None, is_stable)
    };
    let mut offsets = Vec::new();
    for (topic, partitions) in ask(shard, group, read).await? {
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
    for core in 0..shard.peers().count() {
        let listed =
            shard.peers().call(core, Coordinators::list).await.unwrap_or(Err(ErrorKind::NotCoordinator));
        groups.extend(listed?.into_iter().map(|group| (group.name, group.state.to_owned())));
    }
    groups.retain(|(name, _)| may_list_group(shard, caller, name));
    Ok(GroupReply::Listed { groups })
}
