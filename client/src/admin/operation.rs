//! The settings of a cluster, its racks, and the partitions that move.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlog_protocol::messages::{self, Operate, OperateReply};
use ringlog_protocol::{Kind, OPERATE_VERSION};

use super::Admin;
use crate::driver::connection::{Connection, unexpected_reply};
use crate::driver::control::{self, too_old};
use crate::driver::pool::Pool;
use crate::error::AdminError;
use crate::platform::boxed_lazily;
use crate::session::Reply;

/// The key in the reply's settings that shows that the last balance was cancelled.
const BALANCE_CANCELLED: &str = "balance.cancelled";

/// How a cluster is set up, and what it is changing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterOperation {
    /// The settings of the cluster that are set.
    pub settings: BTreeMap<String, String>,
    /// The racks of the nodes that name one.
    pub racks: BTreeMap<u32, String>,
    /// The machines of the nodes that name one.
    pub machines: BTreeMap<u32, String>,
    /// The number of partitions whose replicas share a machine or a rack, although they need not.
    pub crowded: u32,
    /// Whether the cluster balances itself.
    pub is_balancing: bool,
    /// Whether an operator has cancelled the last balance.
    pub is_balance_cancelled: bool,
    /// The nodes that are being decommissioned, each with the reason why that is blocked, if it is.
    pub leaving: BTreeMap<u32, Option<String>>,
    /// The moves of the topics that the user may describe.
    pub moves: Vec<PartitionMove>,
}

/// A partition that moves to other nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionMove {
    /// The name of its topic.
    pub topic: String,
    /// The id of its topic, for [`Admin::replicas`].
    pub topic_id: u64,
    /// The partition's number in the topic.
    pub partition: u32,
    /// The node that leads the partition.
    pub leader: Option<u32>,
    /// The nodes that get a replica.
    pub adding: Vec<u32>,
    /// The nodes that lose their replica when the move is complete.
    pub removing: Vec<u32>,
    /// A message for the operator that explains why the move is blocked.
    pub obstacle: Option<String>,
}

fn unless_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

fn moves_of(moves: Vec<messages::PartitionMove>) -> Vec<PartitionMove> {
    let public = |one: messages::PartitionMove| PartitionMove {
        topic: one.topic,
        topic_id: one.topic_id,
        partition: one.partition,
        leader: (one.leader > 0).then_some(one.leader),
        adding: one.adding,
        removing: one.removing,
        obstacle: unless_empty(one.obstacle),
    };
    moves.into_iter().map(public).collect()
}

#[inline]
fn operation_of(reply: OperateReply) -> ClusterOperation {
    let OperateReply { settings, places, crowded, is_balancing, leaving, moves } = reply;
    let moves = moves_of(moves);
    let mut operation = ClusterOperation { crowded, is_balancing, moves, ..ClusterOperation::default() };
    operation.settings.extend(settings);
    operation.is_balance_cancelled = operation.settings.remove(BALANCE_CANCELLED).is_some();
    for (node, rack, machine) in places {
        if !rack.is_empty() {
            operation.racks.insert(node, rack);
        }
        if !machine.is_empty() {
            operation.machines.insert(node, machine);
        }
    }
    for (node, obstacle) in leaving {
        operation.leaving.insert(node, unless_empty(obstacle));
    }
    operation
}

impl Admin {
    #[boxed_lazily(Send + Sync)]
    async fn operate(&self, request: Operate) -> Result<OperateReply, AdminError> {
        let work = |pool: Arc<Pool>| async move {
            let send = |connection: &Connection| {
                if connection.welcome().version < OPERATE_VERSION {
                    return Err(too_old(
                        "the broker is of an earlier release, without settings of the cluster and a list of moves",
                    ));
                }
                connection.send(Kind::Operate, 0, &request)
            };
            match control::ask(&pool, &send).await? {
                Reply::Operation(found) => Ok(*found),
                other => Err(unexpected_reply(&other).into()),
            }
        };
        self.commands.call(work).await
    }

    /// The settings, racks, goals and moves of the cluster.
    ///
    /// # Errors
    /// A refusal if the user may not describe the cluster, or the broker is too old to know this.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn operation(&self) -> Result<ClusterOperation, AdminError> {
        self.operate(Operate::Describe).await.map(operation_of)
    }

    /// Changes settings of the cluster, such as `move.rate`: all of them, or none. `None` removes one.
    ///
    /// # Errors
    /// A refusal that names the wrong key or value, or the feature level that the cluster needs.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn alter_cluster(
        &self,
        changes: impl IntoIterator<Item = (String, Option<String>)>,
    ) -> Result<(), AdminError> {
        self.operate(Operate::Set(changes.into_iter().collect())).await.map(drop)
    }

    /// The moves that a balance would make now. One that adds no node changes only the order of the replicas.
    ///
    /// # Errors
    /// As [`Admin::operation`].
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn plan_balance(&self) -> Result<Vec<PartitionMove>, AdminError> {
        Ok(moves_of(self.operate(Operate::PlanBalance).await?.moves))
    }

    /// Drains a node, and begins to move each of its replicas to the node `by`. The cluster continues the
    /// moves while the node is in [`ClusterOperation::leaving`].
    ///
    /// # Errors
    /// A refusal if `by` cannot take replicas, or has one of the same partitions.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn replace_node(&self, node: u32, by: u32) -> Result<(), AdminError> {
        self.operate(Operate::Replace { node, by }).await.map(drop)
    }

    /// Cancels the decommissioning and the balancing of nodes, and leaves each moving partition on the nodes
    /// that it had. Drained nodes stay drained.
    ///
    /// # Errors
    /// A refusal if the user may not change the cluster, or a partition cannot stay on those nodes.
    ///
    /// # Cancel safety
    /// If the future is dropped, some moves may continue.
    pub async fn cancel_moves(&self) -> Result<(), AdminError> {
        self.operate(Operate::CancelMoves).await.map(drop)
    }
}
