//! The settings of the cluster, its racks, and the partitions that move. This module runs on the controller's
//! shard.

use std::collections::BTreeSet;

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::settings::checked;
use ringlog_protocol::messages::{OperateReply, PartitionMove};
use ringlog_reactor::boxed;
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::cluster::placement::{Move, balanced, holds_up};
use ringlog_replication::cluster::settings::{BALANCE_CANCELLED, BALANCING, SettingChanges};
use ringlog_replication::cluster::state::{Cluster, Partition, PartitionId};

use super::access::{Allowed, may};
use super::error::{OperationError, QuorumError};
use super::health::without_hidden_topics;
use super::permissions::to;
use crate::shard::state::Shard;

/// The newest settings, racks and moves of the cluster.
#[boxed]
pub async fn describe(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::DescribeCluster>,
) -> Result<OperateReply, OperationError> {
    let Some(quorum) = shard.quorum() else {
        let config = &shard.security().node().config;
        let places = vec![(shard.node().number, config.rack.clone(), config.machine.clone())];
        return Ok(OperateReply { places, ..OperateReply::default() });
    };
    if !quorum.catch_up().await {
        return Err(QuorumError::NoQuorum.into());
    }
    let may_see = |name: &str| may::<to::DescribeTopic>(shard, caller, name);
    let (mut reply, has_places) = (OperateReply::default(), quorum.cluster().has_places());
    let visit = |cluster: &Cluster, id: PartitionId, partition: &Partition| {
        reply.crowded += u32::from(has_places && cluster.is_crowded(&Vec::from_iter(partition.target())));
        if partition.is_moving() && may_see(&cluster.topics[&id.topic].name) {
            reply.moves.push(describe_move(cluster, id, partition));
        }
    };
    quorum.walk(visit).await;
    let leaving = Vec::from_iter(quorum.cluster().settings.leaving());
    for node in leaving {
        reply.leaving.push((node, without_hidden_topics(&quorum.obstacle_to_emptying(node).await, may_see)));
    }
    let cluster = quorum.cluster();
    let place = |node: &u32| {
        (*node, cluster.place_of(*node).rack.to_owned(), cluster.place_of(*node).machine.to_owned())
    };
    let shown = cluster.settings.of_operators().chain(cluster.settings.0.get_key_value(BALANCE_CANCELLED));
    Ok(OperateReply {
        settings: shown.map(|(key, value)| (key.clone(), value.clone())).collect(),
        places: cluster.nodes.keys().map(place).collect(),
        is_balancing: cluster.settings.has(BALANCING),
        ..reply
    })
}

fn describe_move(cluster: &Cluster, id: PartitionId, partition: &Partition) -> PartitionMove {
    let unable = partition.adding.iter().find(|node| holds_up(cluster, partition, **node));
    let offline = || partition.target().find(|node| !cluster.is_active(*node));
    let obstacle = match unable {
        _ if partition.leader.is_none() => "it has no leader".to_owned(),
        Some(node) if cluster.is_active(*node) => format!("node {node} is full"),
        Some(node) => format!("node {node} is offline"),
        // The new replicas are complete, and too few of those that stay are in sync.
        None => offline()
            .filter(|_| partition.adding.is_subset(&partition.isr))
            .map_or_else(String::new, |node| format!("node {node} is offline")),
    };
    PartitionMove {
        topic: cluster.topics[&id.topic].name.clone(),
        topic_id: id.topic,
        partition: id.index,
        leader: partition.leader.unwrap_or(0),
        adding: partition.adding.iter().copied().collect(),
        removing: partition.removing.iter().copied().collect(),
        obstacle,
    }
}

/// Checks changes of settings without making them. A node without a cluster has none to remove.
pub fn check_settings(shard: &Shard, changes: SettingChanges) -> Result<(), OperationError> {
    match shard.quorum() {
        Some(quorum) => checked(&quorum.cluster(), changes).map(drop).map_err(OperationError::Setting),
        None if changes.iter().all(|(_, value)| value.is_none()) => Ok(()),
        None => Err(OperationError::Alone),
    }
}

/// Changes settings of the cluster.
#[boxed]
pub async fn change_settings(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::AlterBrokerConfigs>,
    changes: SettingChanges,
) -> Result<(), OperationError> {
    let Some(quorum) = shard.quorum() else { return check_settings(shard, changes) };
    let keys = Vec::from_iter(changes.iter().map(|(key, _)| key.as_str())).join(", ");
    quorum.change_settings(changes).await?;
    shard.security().audit.changed(caller, "alter-configs", format_args!("the cluster: {keys}"));
    Ok(())
}

/// The moves after which the cluster is balanced, as it is now.
#[boxed]
pub async fn plan_balance(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::DescribeCluster>,
) -> Result<OperateReply, OperationError> {
    let quorum = shard.quorum().ok_or(OperationError::Alone)?;
    if !quorum.catch_up().await {
        return Err(QuorumError::NoQuorum.into());
    }
    let usage = quorum.fresh_usage().await;
    let moves = quorum.plan(move |cluster| balanced(cluster, &usage)).await;
    let cluster = quorum.cluster();
    let describe = |Move { partition: id, replicas: then }| {
        let now = cluster.partitions.get(&id)?;
        let old: BTreeSet<_> = now.target().collect_cold();
        let new: BTreeSet<_> = then.iter().copied().collect_cold();
        let moving = Partition { adding: &new - &old, removing: &old - &new, ..now.clone() };
        let is_shown = now.leader.is_some() && !now.target().eq(then.iter().copied());
        (is_shown && may::<to::DescribeTopic>(shard, caller, &cluster.topics[&id.topic].name))
            .then(|| PartitionMove { obstacle: String::new(), ..describe_move(&cluster, id, &moving) })
    };
    Ok(OperateReply { moves: moves.into_iter().filter_map(describe).collect(), ..OperateReply::default() })
}

/// Drains a node, and begins to move each of its replicas to the node `by`.
#[boxed]
pub async fn replace(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::ChangeCluster>,
    (node, by): (u32, u32),
) -> Result<(), OperationError> {
    shard.quorum().ok_or(OperationError::Alone)?.replace(node, by).await?;
    shard.security().audit.changed(
        caller,
        "alter",
        format_args!("the cluster: replace node {node} by node {by}"),
    );
    Ok(())
}

/// Ends all goals and all moves.
#[boxed]
pub async fn cancel_moves(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::ChangeCluster>,
) -> Result<(), OperationError> {
    shard.quorum().ok_or(OperationError::Alone)?.cancel_moves().await?;
    shard.security().audit.changed(caller, "alter", "the cluster: cancel all moves");
    Ok(())
}
