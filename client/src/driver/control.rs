//! Admin requests: topics and offsets.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::Kind;
use ringlog_protocol::batch::split_batches;
use ringlog_protocol::codec::first_since;
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_protocol::limits::MAX_DECOMPRESSED_BYTES;
use ringlog_protocol::messages::{
    AccessReply, AccessRequest, AlterTopic, ChangeCluster, CreateTopic, DeleteTopic, DescribeClusterReply,
    DescribeHealthReply, DescribeReplicas, Fetch, GroupAction, GroupReply, GroupRequest, ListOffsets,
    ListOffsetsReply, MirrorReply, MirrorRequest, Opened, Operate, OperateReply, Position, RemoteReply,
    RemoteRequest, ReplicaState, TopicMetadata, Upgrade, UpgradeAction, UpgradeReply,
};

use super::command::Sought;
use super::connection::{BatchReceiver, Connection, RequestError, unexpected_reply};
use super::next_leader::{NextLeader, is_temporary};
use super::node_shard::NodeShard;
use super::pool::Pool;
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::limits::NEXT_LEADER_WITHIN;
use crate::session::Reply;

/// Creates a topic.
pub(crate) async fn create_topic(
    pool: &Arc<Pool>,
    name: String,
    partitions: u32,
    config: Vec<(String, String)>,
) -> Result<TopicMetadata, AdminError> {
    let request = CreateTopic { name, partitions, config };
    match ask_once(pool, Kind::CreateTopic, &request).await? {
        Reply::Created(topic) => Ok(topic),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Changes settings of a topic, or adds partitions to it.
pub(crate) async fn alter_topic(pool: &Arc<Pool>, alter: &AlterTopic) -> Result<(), AdminError> {
    let topic = Arc::from(alter.name.as_str());
    let altered = ask_once(pool, Kind::AlterTopic, alter).await;
    pool.forget_name(&topic);
    altered.map(drop).map_err(|error| by_name(error, &topic))
}

/// Deletes a topic.
pub(crate) async fn delete_topic(pool: &Arc<Pool>, name: String) -> Result<(), AdminError> {
    pool.forget_name(&name);
    let topic = Arc::from(name.as_str());
    match ask_once(pool, Kind::DeleteTopic, &DeleteTopic { name }).await {
        Ok(_) => Ok(()),
        Err(error) => Err(by_name(error, &topic)),
    }
}

/// All topics.
pub(crate) async fn topics(pool: &Arc<Pool>) -> Result<Vec<TopicMetadata>, AdminError> {
    let mut topics = pool.current_metadata(None).await?;
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(topics)
}

/// The nodes of the cluster, and the replicas of a topic.
pub(crate) async fn cluster(
    pool: &Arc<Pool>,
    topic: Option<String>,
) -> Result<DescribeClusterReply, AdminError> {
    pool.describe(topic).await?.reply
}

/// Changes the cluster. Returns how many partitions still have to move.
pub(crate) async fn change_cluster(pool: &Arc<Pool>, change: &ChangeCluster) -> Result<u32, AdminError> {
    match ask_once(pool, Kind::ChangeCluster, change).await? {
        Reply::ClusterChanged(reply) => Ok(reply.moving),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// The names and the states of all groups. If a node has failed, this waits until others have its groups.
pub(crate) async fn groups(pool: &Arc<Pool>) -> Result<Vec<(String, String)>, AdminError> {
    let mut next_leader = NextLeader::within(NEXT_LEADER_WITHIN);
    loop {
        let answer = groups_now(pool).await;
        if !answer.as_ref().is_err_and(|error| is_without_leader(pool, error))
            || !next_leader.wait(pool, GROUPS_TOPIC).await
        {
            return answer;
        }
    }
}

async fn groups_now(pool: &Arc<Pool>) -> Result<Vec<(String, String)>, AdminError> {
    let request = GroupRequest { group: String::new(), action: GroupAction::List };
    let mut groups = Vec::new();
    // The client may not know the addresses of the other nodes yet.
    pool.refresh(Vec::new()).await?;
    for node in cluster(pool, None).await?.nodes.into_iter().filter(|node| node.is_running) {
        let connection = pool.connection(Some(NodeShard { node: node.node, shard: 0 })).await?;
        match connection.ask_group(&request.clone().into()).await? {
            Reply::Group(GroupReply::Listed { groups: found }) => groups.extend(found),
            other => return Err(unexpected_reply(&other).into()),
        }
    }
    groups.sort();
    Ok(groups)
}

/// Lists, changes or tests users, rules and quotas.
pub(crate) async fn access(pool: &Arc<Pool>, ask: &AccessRequest) -> Result<AccessReply, AdminError> {
    let connection = pool.current().await?;
    if !connection.has_security() {
        let message = "it is older than version 0.2, and has no users, rules or quotas".into();
        return Err(Refusal { code: ErrorCode::UnsupportedVersion, retryable: false, message }.into());
    }
    match connection.ask(Kind::Access, 0, ask).await? {
        Reply::Access(found) => Ok(found),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Asks about the settings, racks and moves of the cluster, or changes them.
pub(crate) async fn operate(pool: &Arc<Pool>, ask: &Operate) -> Result<OperateReply, AdminError> {
    let connection = pool.current().await?;
    if connection.welcome().version < ringlog_protocol::OPERATE_VERSION {
        let message =
            "the broker is of an earlier release, without settings of the cluster and a list of moves".into();
        return Err(Refusal { code: ErrorCode::UnsupportedVersion, retryable: false, message }.into());
    }
    match connection.ask(Kind::Operate, 0, ask).await? {
        Reply::Operation(found) => Ok(*found),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Asks about mirrors, or changes one.
pub(crate) async fn mirror(pool: &Arc<Pool>, ask: &MirrorRequest) -> Result<MirrorReply, AdminError> {
    match since(pool, ringlog_protocol::SITES_VERSION, "mirrors").await?.ask(Kind::Mirror, 0, ask).await? {
        Reply::Mirrors(found) => Ok(found),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Asks about the object store, changes it, or begins a restore.
pub(crate) async fn remote(pool: &Arc<Pool>, ask: &RemoteRequest) -> Result<RemoteReply, AdminError> {
    match since(pool, ringlog_protocol::REMOTE_VERSION, "an object store")
        .await?
        .ask(Kind::Remote, 0, ask)
        .await?
    {
        Reply::Remote(found) => Ok(*found),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// The present connection, if its broker has the version with a feature.
async fn since(pool: &Arc<Pool>, version: u16, feature: &str) -> Result<Arc<Connection>, AdminError> {
    let connection = pool.current().await?;
    if connection.welcome().version < version {
        let message = format!("the broker is of an earlier release, without {feature}").into();
        return Err(Refusal { code: ErrorCode::UnsupportedVersion, retryable: false, message }.into());
    }
    Ok(connection)
}

/// What is wrong with the nodes.
pub(crate) async fn health(pool: &Arc<Pool>) -> Result<DescribeHealthReply, AdminError> {
    let connection = pool.current().await?;
    if !connection.has_health() {
        let message = "the broker is of an earlier release, which does not examine itself".into();
        return Err(Refusal { code: ErrorCode::UnsupportedVersion, retryable: false, message }.into());
    }
    match connection.ask(Kind::DescribeHealth, 0, &()).await? {
        Reply::Health(found) => Ok(found),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// The version of the broker that answers requests about the cluster.
pub(crate) async fn broker_version(pool: &Arc<Pool>) -> Result<String, AdminError> {
    Ok(pool.current().await?.welcome().broker.clone())
}

/// The replicas of a topic on one node.
pub(crate) async fn replicas(
    pool: &Arc<Pool>,
    node: u32,
    topic_id: u64,
) -> Result<Vec<ReplicaState>, AdminError> {
    let connection = pool.connection(Some(NodeShard { node, shard: 0 })).await?;
    match connection.ask(Kind::DescribeReplicas, 0, &DescribeReplicas { topic_id }).await? {
        Reply::Replicas(found) => Ok(found),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Decides about the level of the cluster, and describes the releases of its nodes.
pub(crate) async fn upgrade(pool: &Arc<Pool>, action: UpgradeAction) -> Result<UpgradeReply, AdminError> {
    // The client may not know the address of the leader yet.
    pool.refresh(Vec::new()).await?;
    let leader = cluster(pool, None).await?.controller;
    let leader = (leader > 0).then_some(NodeShard { node: leader, shard: 0 });
    let connection = pool.connection(leader).await?;
    if connection.is_before_levels() {
        // It would close the connection.
        let (node, code) = (connection.shard().node, ErrorCode::UnknownKind);
        let message = format!(
            "node {node} runs an earlier release, which knows only level 1, and only the leader of the metadata quorum can answer this; upgrade all nodes first: see `ringlog cluster restart-plan`"
        );
        return Err(Refusal { code, retryable: false, message: message.into() }.into());
    }
    match connection.ask(Kind::Upgrade, 0, &Upgrade { action }).await? {
        Reply::Upgrade(found) => Ok(found),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Looks up the offset that a position means now, and the state of the partition. If the partition's leader
/// has failed, this waits for the next one.
pub(crate) async fn offsets(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    partition: u32,
    at: Sought,
    patience: Duration,
) -> Result<(Opened, ListOffsetsReply), AdminError> {
    let mut next_leader = NextLeader::within(patience);
    loop {
        let answer = offsets_now(pool, topic, partition, at).await;
        if !answer.as_ref().is_err_and(|error| is_without_leader(pool, error)) {
            return answer;
        }
        pool.distrust_leader(topic, partition);
        if !next_leader.wait(pool, topic).await {
            return answer;
        }
    }
}

/// Whether another broker may answer soon.
fn is_without_leader(pool: &Pool, error: &AdminError) -> bool {
    match error {
        AdminError::Refused(refusal) if refusal.code == ErrorCode::NotLeader => true,
        _ => pool.is_cluster() && is_temporary(pool, error),
    }
}

async fn offsets_now(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    partition: u32,
    at: Sought,
) -> Result<(Opened, ListOffsetsReply), AdminError> {
    let answer = match look_up(pool, topic, partition, at).await {
        // The cached topic metadata is out of date.
        Err(
            AdminError::TopicRecreated { .. }
            | AdminError::UnknownTopic { .. }
            | AdminError::UnknownPartition { .. }
            | AdminError::Refused(Refusal {
                code: ErrorCode::UnknownTopic | ErrorCode::UnknownPartition, ..
            }),
        ) => {
            pool.forget_name(topic);
            look_up(pool, topic, partition, at).await
        }
        // The connection may have been stale, and repeating this request is safe.
        Err(AdminError::OutcomeUnknown) => look_up(pool, topic, partition, at).await,
        answer => answer,
    };
    answer.map_err(|error| by_name(error, topic))
}

async fn look_up(
    pool: &Arc<Pool>,
    topic: &Arc<str>,
    partition: u32,
    at: Sought,
) -> Result<(Opened, ListOffsetsReply), AdminError> {
    let (known, connection) = pool.route(topic, partition).await?;
    let (handle, opened) = connection.open_partition(topic, partition).await?;
    if opened.topic_id != known.id {
        connection.close_partition(handle);
        return Err(AdminError::TopicRecreated { topic: Arc::clone(topic) });
    }
    let found = match at {
        Sought { position: Position::End, is_committed: true } => stable_end(&connection, handle).await,
        Sought { position, .. } => ask_offset(&connection, handle, position).await,
    };
    connection.close_partition(handle);
    Ok((opened, found?))
}

/// The end for a reader of committed records. Only a subscription names it.
async fn stable_end(connection: &Connection, handle: u32) -> Result<ListOffsetsReply, RequestError> {
    struct WithoutCredit;
    impl BatchReceiver for WithoutCredit {
        fn deliver(&self, _: &Bytes, _: i64) {}
        fn refuse(&self, _: Refusal) {}
        fn wake(&self) {}
    }
    let end = ask_offset(connection, handle, Position::End).await?;
    let (id, answer) = connection.subscribe(handle, Position::End, true, 0, Arc::new(WithoutCredit))?;
    let answer = answer.recv_async().await.unwrap_or(Err(RequestError::Lost { sent: true }));
    connection.unsubscribe(id);
    match answer {
        Ok(Reply::Subscribed(stable)) => {
            Ok(ListOffsetsReply { offset: end.offset.min(stable.next_offset), ..end })
        }
        Ok(other) => Err(unexpected_reply(&other)),
        // The reader learns of that from its own subscription.
        Err(RequestError::Refused(refusal)) if refusal.code == ErrorCode::NOT_AUTHORIZED => Ok(end),
        Err(error) => Err(error),
    }
}

async fn ask_offset(
    connection: &Connection,
    handle: u32,
    at: Position,
) -> Result<ListOffsetsReply, RequestError> {
    let found = match connection.ask(Kind::ListOffsets, handle, &ListOffsets { at }).await? {
        Reply::Offsets(found) => found,
        other => return Err(unexpected_reply(&other)),
    };
    match at {
        Position::Time(time_ms) if found.timestamp >= 0 => exact(connection, handle, time_ms, found).await,
        _ => Ok(found),
    }
}

/// The broker finds the batch, not the record. This finds the first record in that batch with this time or a
/// later one.
async fn exact(
    connection: &Connection,
    handle: u32,
    time_ms: i64,
    found: ListOffsetsReply,
) -> Result<ListOffsetsReply, RequestError> {
    let fetch = Fetch { offset: found.offset, max_bytes: 1, min_bytes: 0, max_wait_ms: 0 };
    let batches = match connection.ask(Kind::Fetch, handle, &fetch).await? {
        Reply::Fetched { batches, .. } => batches,
        other => return Err(unexpected_reply(&other)),
    };
    let invalid = |why: String| RequestError::Invalid(why.into());
    let first = split_batches(&batches).next().transpose().map_err(|error| invalid(error.to_string()))?;
    let record = match first {
        Some((_, batch)) => {
            first_since(batch, found.offset, time_ms, MAX_DECOMPRESSED_BYTES).map_err(invalid)?
        }
        None => None,
    };
    Ok(match record {
        Some((offset, timestamp)) => ListOffsetsReply { offset, timestamp, ..found },
        None => found,
    })
}

/// Sends a request that must not run twice. It is repeated only if the first one certainly had no effect.
async fn ask_once<B: ringlog_protocol::Body>(
    pool: &Arc<Pool>,
    kind: Kind,
    request: &B,
) -> Result<Reply, AdminError> {
    let first = pool.current().await?;
    let error = match first.ask(kind, 0, request).await {
        Ok(reply) => return Ok(reply),
        Err(error) => error,
    };
    let next = match &error {
        RequestError::Lost { sent: false } => pool.current().await?,
        RequestError::Refused(Refusal { code: ErrorCode::NoQuorum | ErrorCode::ShuttingDown, .. })
            if pool.is_cluster() =>
        {
            pool.distrust_node(first.shard().node);
            match pool.describe(None).await.ok().and_then(|_| pool.known_as_current()) {
                Some(next) => next,
                None => return Err(error.into()),
            }
        }
        _ => return Err(error.into()),
    };
    Ok(next.ask(kind, 0, request).await?)
}

/// Adds the topic's name to an error about an unknown topic.
fn by_name(error: AdminError, topic: &Arc<str>) -> AdminError {
    match error {
        AdminError::Refused(refusal) if refusal.code == ErrorCode::UnknownTopic => {
            AdminError::UnknownTopic { topic: Arc::clone(topic) }
        }
        other => other,
    }
}
