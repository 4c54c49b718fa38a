//! Changes nodes, replicas, leaders and the feature level. This module runs on the controller's shard.

use std::collections::BTreeSet;
use std::rc::Rc;

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::quorum::Quorum;
use ringlog_protocol::messages::{ChangeCluster, UpgradeAction, UpgradeReply};
use ringlog_reactor::boxed;
use ringlog_replication::cluster::command::Command;

use super::access::Allowed;
use super::error::{OperationError, QuorumError};
use super::permissions::to;
use crate::shard::state::Shard;

fn quorum_of(shard: &Shard) -> Result<&Rc<Quorum>, OperationError> {
    shard.quorum().ok_or(OperationError::Alone)
}

/// Makes a change, and waits until this node has applied it. Returns the number of partitions that move.
#[boxed]
pub async fn change(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::ChangeCluster>,
    change: ChangeCluster,
) -> Result<u32, OperationError> {
    let moving = quorum_of(shard)?.operate(change.clone()).await?;
    shard.security().audit.changed(caller, "alter", format_args!("the cluster: {change:?}"));
    Ok(moving)
}

/// Removes a node that is empty and stopped.
#[boxed]
pub async fn remove_node(
    shard: &Shard,
    caller: &Caller,
    allowed: Allowed<to::ChangeCluster>,
    node: u32,
) -> Result<(), OperationError> {
    change(shard, caller, allowed, ChangeCluster::Remove { node }).await.map(drop)
}

/// Elects leaders and moves replicas, all at the same time. Returns the results in the order of the commands.
///
/// # Panics
/// If a command is of another kind, or the node belongs to no cluster.
#[boxed]
pub async fn change_partitions(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::ChangeCluster>,
    commands: &[Command],
) -> Vec<Result<(), QuorumError>> {
    let is_covered = |command| matches!(command, &Command::ElectPreferred { .. } | &Command::Reassign { .. });
    assert!(commands.iter().all(is_covered), "the proof is only for elections and moves");
    let Some(quorum) = shard.quorum() else {
        assert!(commands.is_empty(), "a single node leads all its partitions");
        return Vec::new();
    };
    let elected = commands.iter().filter_map(|command| match command {
        Command::ElectPreferred { partition } => Some(*partition),
        _ => None,
    });
    quorum.hand_over_all(&Vec::from_iter(elected)).await;
    quorum.drop_abandoned(commands).await;
    let results: Vec<_> = quorum.change_all(commands).await.into_iter().map(QuorumError::check).collect();
    let mut moved = BTreeSet::new();
    for (command, result) in commands.iter().zip(&results) {
        if result.is_ok() {
            shard.security().audit.changed(caller, "alter", format_args!("the cluster: {command:?}"));
        }
        if let Command::Reassign { partition, .. } = command {
            moved.insert(partition.topic);
        }
    }
    for topic in moved {
        // If this fails, the next change of the topic does it.
        let _ = quorum.has_moved(topic).await;
    }
    results
}

/// The releases of the nodes, and the feature level.
#[boxed]
pub async fn releases(
    shard: &Shard,
    _: Allowed<to::DescribeCluster>,
) -> Result<UpgradeReply, OperationError> {
    quorum_of(shard)?.upgrade(UpgradeAction::Describe).await
}

/// Holds, releases or raises the feature level. Returns the [`releases`] after that.
#[boxed]
pub async fn change_level(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::ChangeCluster>,
    action: UpgradeAction,
) -> Result<UpgradeReply, OperationError> {
    let reply = quorum_of(shard)?.upgrade(action).await?;
    shard.security().audit.changed(caller, "alter", format_args!("the level of the cluster: {action:?}"));
    Ok(reply)
}
