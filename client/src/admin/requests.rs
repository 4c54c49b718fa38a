//! The requests of [`Admin`](super::Admin) about topics, groups and nodes. Each runs as a task of the driver.

use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::Kind;
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_protocol::messages::{
    AlterTopic, ChangeCluster, CreateTopic, DeleteTopic, DescribeReplicas, GroupAction, GroupReply,
    GroupRequest, Opened, Position, Upgrade, UpgradeAction,
};

use super::cluster::{ClusterInfo, GroupMember, ReplicaState};
use super::info::{GroupInfo, OffsetInfo, TopicInfo};
use super::upgrade::UpgradeInfo;
use crate::driver::command::CommandSender;
use crate::driver::connection::{Connection, unexpected_reply};
use crate::driver::next_leader::{NextLeader, is_without_leader};
use crate::driver::node_shard::NodeShard;
use crate::driver::offsets::{self, Sought};
use crate::driver::pool::Pool;
use crate::driver::{control, coordinators};
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::limits::NEXT_LEADER_WITHIN;
use crate::name::check_name;
use crate::platform::boxed_lazily;
use crate::platform::cold::{ColdCollect, ColdSort};
use crate::session::Reply;

#[boxed_lazily(Send + Sync)]
pub(super) async fn create_topic(
    commands: &CommandSender,
    create: CreateTopic,
) -> Result<TopicInfo, AdminError> {
    let work = |pool: Arc<Pool>| async move {
        let send = |connection: &Connection| connection.send(Kind::CreateTopic, 0, &create);
        match control::ask(&pool, &send).await? {
            Reply::Created(topic) => Ok(topic.into()),
            other => Err(unexpected_reply(&other).into()),
        }
    };
    commands.call(work).await
}

/// Changes settings of a topic, or adds partitions to it.
#[boxed_lazily(Send + Sync)]
pub(super) async fn alter_topic(commands: &CommandSender, alter: AlterTopic) -> Result<(), AdminError> {
    let work = |pool: Arc<Pool>| async move {
        let send = |connection: &Connection| connection.send(Kind::AlterTopic, 0, &alter);
        let altered = control::ask(&pool, &send).await;
        pool.forget_name(&alter.name);
        altered.map(drop).map_err(|error| error.with_topic(&alter.name))
    };
    commands.call(work).await
}

#[boxed_lazily(Send + Sync)]
pub(super) async fn delete_topic(commands: &CommandSender, name: &str) -> Result<(), AdminError> {
    let delete = DeleteTopic { name: name.to_owned() };
    let work = |pool: Arc<Pool>| async move {
        pool.forget_name(&delete.name);
        let send = |connection: &Connection| connection.send(Kind::DeleteTopic, 0, &delete);
        control::ask(&pool, &send).await.map(drop).map_err(|error| error.with_topic(&delete.name))
    };
    commands.call(work).await
}

/// All topics, sorted by name.
#[boxed_lazily(Send + Sync)]
pub(super) async fn topics(commands: &CommandSender) -> Result<Vec<TopicInfo>, AdminError> {
    let mut topics = commands.call(|pool| async move { pool.current_metadata(None).await }).await?;
    topics.sort_cold_by(|a, b| a.name.cmp(&b.name));
    Ok(topics.into_iter().map(TopicInfo::from).collect())
}

#[boxed_lazily(Send + Sync)]
pub(super) async fn topic(commands: &CommandSender, name: &str) -> Result<TopicInfo, AdminError> {
    let name = Arc::from(name);
    let topic = commands.call(|pool| async move { pool.current_topic(&name).await }).await?;
    Ok(Arc::unwrap_or_clone(topic).into())
}

/// The nodes of the cluster, and the replicas of a topic.
#[boxed_lazily(Send + Sync)]
pub(super) async fn cluster(
    commands: &CommandSender,
    topic: Option<&str>,
) -> Result<ClusterInfo, AdminError> {
    let topic = topic.map(str::to_owned);
    commands.call(|pool| async move { pool.describe(topic).await?.reply.map(ClusterInfo::from) }).await
}

/// Changes the cluster. Returns how many partitions still have to move.
#[boxed_lazily(Send + Sync)]
pub(super) async fn change_cluster(
    commands: &CommandSender,
    change: ChangeCluster,
) -> Result<u32, AdminError> {
    let work = |pool: Arc<Pool>| async move {
        let send = |connection: &Connection| connection.send(Kind::ChangeCluster, 0, &change);
        match control::ask(&pool, &send).await? {
            Reply::ClusterChanged(reply) => Ok(reply.moving),
            other => Err(unexpected_reply(&other).into()),
        }
    };
    commands.call(work).await
}

/// Decides about the feature level of the cluster, and describes the releases of its nodes. Only the
/// leader of the metadata quorum answers, so this waits for an election.
#[boxed_lazily(Send + Sync)]
pub(super) async fn upgrade(
    commands: &CommandSender,
    action: UpgradeAction,
) -> Result<UpgradeInfo, AdminError> {
    let work = move |pool: Arc<Pool>| async move {
        let mut next_leader = NextLeader::within(NEXT_LEADER_WITHIN);
        loop {
            match upgrade_now(&pool, action).await {
                Err(error) if error.is_retryable() && pool.is_cluster() && next_leader.pause(&pool).await => {
                }
                answer => return answer,
            }
        }
    };
    commands.call(work).await
}

async fn upgrade_now(pool: &Arc<Pool>, action: UpgradeAction) -> Result<UpgradeInfo, AdminError> {
    // The client may not know the address of the leader yet.
    pool.refresh(Vec::new()).await?;
    let leader = pool.describe(None).await?.reply?.controller;
    let leader = (leader > 0).then_some(NodeShard { node: leader, shard: 0 });
    let connection = pool.connection(leader).await?;
    if connection.is_before_levels() {
        // A broker without feature levels would close the connection on this request.
        let (node, code) = (connection.shard().node, ErrorCode::UnknownKind);
        let message = format!(
            "node {node} runs an earlier release, which knows only level 1, and only the leader of the metadata quorum can answer this; upgrade all nodes first: see `ringlog cluster restart-plan`"
        );
        return Err(Refusal { code, retryable: false, message: message.into() }.into());
    }
    match connection.ask(Kind::Upgrade, 0, &Upgrade { action }).await? {
        Reply::Upgrade(found) => Ok(found.into()),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// The version of the broker that answers requests about the cluster.
#[boxed_lazily(Send + Sync)]
pub(super) async fn broker_version(commands: &CommandSender) -> Result<String, AdminError> {
    commands.call(|pool| async move { Ok(pool.current().await?.welcome().broker.clone()) }).await
}

/// The replicas of a topic on one node.
#[boxed_lazily(Send + Sync)]
pub(super) async fn replicas(
    commands: &CommandSender,
    node: u32,
    topic_id: u64,
) -> Result<Vec<ReplicaState>, AdminError> {
    let work = move |pool: Arc<Pool>| async move {
        let connection = pool.connection(Some(NodeShard { node, shard: 0 })).await?;
        match connection.ask(Kind::DescribeReplicas, 0, &DescribeReplicas { topic_id }).await? {
            Reply::Replicas(found) => Ok(found.into_iter().map(ReplicaState::from).collect()),
            other => Err(unexpected_reply(&other).into()),
        }
    };
    commands.call(work).await
}

/// The names and the states of all groups. If a node has failed, this waits until other nodes coordinate its
/// groups.
#[boxed_lazily(Send + Sync)]
pub(super) async fn groups(commands: &CommandSender) -> Result<Vec<(String, String)>, AdminError> {
    let work = |pool: Arc<Pool>| async move {
        let mut next_leader = NextLeader::within(NEXT_LEADER_WITHIN);
        loop {
            match groups_now(&pool).await {
                Err(error)
                    if is_without_leader(&pool, &error) && next_leader.wait(&pool, GROUPS_TOPIC).await => {}
                answer => return answer,
            }
        }
    };
    commands.call(work).await
}

async fn groups_now(pool: &Arc<Pool>) -> Result<Vec<(String, String)>, AdminError> {
    let request = GroupRequest { group: String::new(), action: GroupAction::List };
    let mut groups = Vec::new();
    // The client may not know the addresses of the other nodes yet.
    pool.refresh(Vec::new()).await?;
    for node in pool.describe(None).await?.reply?.nodes.into_iter().filter(|node| node.is_running) {
        let connection = pool.connection(Some(NodeShard { node: node.node, shard: 0 })).await?;
        match connection.ask_group(&request.clone().into()).await? {
            Reply::Group(GroupReply::Listed { groups: found }) => groups.extend(found),
            other => return Err(unexpected_reply(&other).into()),
        }
    }
    groups.sort_cold_by(Ord::cmp);
    Ok(groups)
}

#[boxed_lazily(Send + Sync)]
pub(super) async fn group(commands: &CommandSender, name: &str) -> Result<GroupInfo, AdminError> {
    let GroupReply::Described { state, assignor, members, offsets } =
        ask_group(commands, name, GroupAction::Describe).await?
    else {
        return Err(AdminError::BadAnswer { reason: "it does not describe a group".into() });
    };
    let members = members.into_iter().map(GroupMember::from).collect();
    let offsets = offsets.into_iter().map(|one| ((one.topic, one.partition), one.offset)).collect_cold();
    Ok(GroupInfo { state, assignor, members, offsets })
}

/// Sends a request to the coordinator of a group.
#[boxed_lazily(Send + Sync)]
pub(super) async fn ask_group(
    commands: &CommandSender,
    name: &str,
    action: GroupAction,
) -> Result<GroupReply, AdminError> {
    check_name("the name of a group", name)?;
    let request = GroupRequest { group: name.to_owned(), action }.into();
    let asking = commands.request(|engine, reply| async move {
        let is_wanted = || !reply.is_closed();
        let answer = coordinators::ask_group(&engine.pool, &request, NEXT_LEADER_WITHIN, &is_wanted).await;
        reply.send(answer);
    });
    asking.await
}

/// Looks up the offset that a position means now. Waits at most `patience` for the partition's leader.
#[boxed_lazily(Send + Sync)]
pub(super) async fn offsets(
    commands: &CommandSender,
    topic: &str,
    partition: u32,
    position: Position,
    patience: Duration,
) -> Result<OffsetInfo, AdminError> {
    let topic = Arc::from(topic);
    let at = Sought { position, is_committed: false };
    let work =
        move |pool: Arc<Pool>| async move { offsets::find(&pool, &topic, partition, at, patience).await };
    let (Opened { topic_id, quarantined, .. }, found) = commands.call(work).await?;
    Ok(OffsetInfo { topic_id, quarantined, ..OffsetInfo::from(found) })
}
