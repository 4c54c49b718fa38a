//! Begins the moves that empty a node or balance the cluster, in waves.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use ringlog_broker_base::limits::{MAX_MOVES, MOVING_BYTES};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::marks::shortened;
use ringlog_replication::cluster::command::{Command, Refusal};
use ringlog_replication::cluster::placement::{self, Move, Usage, holds_up};
use ringlog_replication::cluster::settings::{self, BALANCE_CANCELLED, BALANCING};
use ringlog_replication::cluster::state::{Cluster, Partition, PartitionId, TopicId};
use ringlog_replication::quorum::voter::NodeId;

use crate::cluster_topics::DEFAULT_REPLICAS;
use crate::growth::{replicas_in_settings, settings_for_replicas};
use crate::operations::OperationError;
use crate::quorum::Quorum;
use crate::quorum_error::QuorumError;

/// Whether moves are still wanted when they have been planned.
pub(crate) type IsWanted<'a> = &'a dyn Fn() -> bool;

impl Quorum {
    /// Begins to move all replicas away from a node. If `by` is set, that node gets them.
    pub(crate) async fn empty(&self, node: NodeId, by: Option<NodeId>) -> Result<u32, OperationError> {
        let usage = self.usage().await;
        self.plan(move |cluster| plan_emptying(cluster, node, &usage).map(drop)).await?;
        self.drain(node).await?;
        // After the drain, this node knows the newest state, and no internal topic grows to that node.
        let left = self.move_away(node, by, &|| true).await?;
        let successor = by.map_or_else(String::new, |by| by.to_string());
        self.set_goal(settings::leaving(node), (left > 0).then_some(successor)).await?;
        Ok(left)
    }

    /// Begins the next moves away from a node that gets no new replicas. Returns how many it still has.
    pub(crate) async fn move_away(
        &self,
        node: NodeId,
        by: Option<NodeId>,
        is_wanted: IsWanted<'_>,
    ) -> Result<u32, OperationError> {
        let usage = self.usage().await;
        let known = Arc::clone(&usage);
        let plan = move |cluster: &Cluster| {
            let moves = plan_emptying(cluster, node, &known)?;
            Ok::<_, OperationError>(match by {
                Some(by) => placement::towards(cluster, moves, node, by),
                None => moves,
            })
        };
        let moves = self.plan_moves(plan).await?;
        if is_wanted() {
            self.lower_minimums(&moves).await?;
            let wave = self.next_wave(moves, Some(node), &usage).await;
            self.begin_moves(&wave).await?;
        }
        self.plan(move |cluster| replicas_left(cluster, node)).await
    }

    /// A message that explains why a node cannot be emptied now. Empty if it can.
    pub async fn obstacle_to_emptying(&self, node: NodeId) -> String {
        let usage = self.usage().await;
        self.plan(move |cluster| obstacle_to_emptying(cluster, node, &usage)).await
    }

    /// Lowers `min.insync.replicas` of the internal topics that these moves shrink. A move to fewer replicas
    /// than that would be refused.
    async fn lower_minimums(&self, moves: &[Move]) -> Result<(), QuorumError> {
        for of_topic in moves.chunk_by(|one, next| one.partition.topic == next.partition.topic) {
            let topic = of_topic[0].partition.topic;
            let replicas = of_topic.iter().map(|planned| planned.replicas.len() as u32).min().unwrap_or(0);
            let lowering = {
                let cluster = self.cluster();
                let shrinks =
                    is_internal_topic(&cluster, topic) && replicas < replicas_in_settings(&cluster, topic);
                shrinks.then(|| settings_for_replicas(&cluster, topic, replicas)).flatten()
            };
            if let Some(lowering) = lowering {
                match self.change(lowering).await {
                    // Another request has done the same.
                    Ok(()) | Err(QuorumError::Refused(Refusal::StaleSettings)) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Handles a request to balance. While the quorum's leader balances, a second plan could undo its moves.
    pub(crate) async fn balance(&self) -> Result<u32, OperationError> {
        if self.cluster().settings.has(BALANCING) {
            return Ok(self.count_moving().await.max(1));
        }
        let left = self.move_for_balance(self.fresh_usage().await, &|| true).await?;
        self.set_goal(BALANCE_CANCELLED.to_owned(), None).await?;
        self.set_goal(BALANCING.to_owned(), (left > 0).then(String::new)).await?;
        Ok(left)
    }

    /// Begins the next moves towards a balance. Returns 0 when there are none any more.
    pub(crate) async fn move_for_balance(
        &self,
        usage: Arc<Usage>,
        is_wanted: IsWanted<'_>,
    ) -> Result<u32, OperationError> {
        let known = Arc::clone(&usage);
        let Ok(moves) =
            self.plan_moves::<Infallible>(move |cluster| Ok(placement::balance(cluster, &known))).await;
        let wave = self.next_wave(moves, None, &usage).await;
        if !is_wanted() {
            return Ok(1);
        }
        self.last_plans.note_moved(wave.iter().map(|planned| planned.partition));
        // A change of the preferred leader is complete at once, and further ones may wait for the next round.
        let begun = self.begin_moves(&wave).await?;
        Ok(self.count_moving().await.max(begun))
    }

    /// The moves that may begin now. A short wave ends soon, and its old replicas free their space.
    async fn next_wave(&self, mut moves: Vec<Move>, leaving: Option<NodeId>, usage: &Usage) -> Vec<Move> {
        let (mut moving, mut arriving) = (0, BTreeMap::<NodeId, u64>::new());
        self.walk(|_, id, known| {
            if self.is_moving(known, leaving) {
                moving += 1;
                known.adding.iter().for_each(|node| *arriving.entry(*node).or_default() += usage.bytes(id));
            }
        })
        .await;
        moves.retain(|planned| {
            let cluster = self.cluster();
            let known = cluster
                .partitions
                .get(&planned.partition)
                .filter(|_| moving < shortened(MAX_MOVES, MAX_MOVES / 10));
            let Some(known) = known.filter(|known| known.leader.is_some() && !self.is_moving(known, leaving))
            else {
                return false;
            };
            let new = planned
                .replicas
                .iter()
                .filter(|node| !known.isr.contains(node) && !known.origin().contains(node));
            if new.clone().any(|node| arriving.get(node) >= Some(&MOVING_BYTES)) {
                return false;
            }
            new.for_each(|node| *arriving.entry(*node).or_default() += usage.bytes(planned.partition));
            moving += 1;
            true
        });
        moves
    }

    /// Begins these moves, and returns their number.
    pub(crate) async fn begin_moves(&self, moves: &[Move]) -> Result<u32, QuorumError> {
        let reassign = |Move { partition, replicas }| Command::Reassign { partition, replicas };
        let commands = Vec::from_iter(moves.iter().cloned().map(reassign));
        self.drop_abandoned(&commands).await;
        let mut begun = 0;
        for decision in if commands.is_empty() { Vec::new() } else { self.change_all(&commands).await } {
            match QuorumError::check(decision) {
                Ok(()) => begun += 1,
                // The topic was deleted since.
                Err(QuorumError::Refused(Refusal::UnknownPartition)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(begun)
    }

    /// Whether a move of the partition is making progress. It is not while one of the new nodes is offline or
    /// full, or is the node that is being emptied. Another move then replaces it.
    fn is_moving(&self, partition: &Partition, leaving: Option<NodeId>) -> bool {
        let cluster = self.cluster();
        let is_coming = |node: &NodeId| !holds_up(&cluster, partition, *node) && Some(*node) != leaving;
        partition.is_moving() && partition.leader.is_some() && partition.adding.iter().all(is_coming)
    }

    async fn count_moving(&self) -> u32 {
        let mut count = 0;
        self.walk(|_, _, known| count += u32::from(self.is_moving(known, None))).await;
        count
    }
}

/// The moves that empty a node. The internal topics have grown with the cluster, so they shrink with it. They
/// keep three replicas while the cluster has a node for them, also if that one is offline.
fn plan_emptying(cluster: &Cluster, node: NodeId, usage: &Usage) -> Result<Vec<Move>, OperationError> {
    let may_shrink = |id: PartitionId, replicas: usize| {
        let storing =
            cluster.nodes.keys().filter(|other| **other == node || cluster.settings.stores_topics(**other));
        let is_on_all = replicas > 1 && replicas >= storing.count();
        is_internal_topic(cluster, id.topic) && (replicas > DEFAULT_REPLICAS || is_on_all)
    };
    placement::empty_or_shrink(cluster, node, usage, may_shrink).map_err(|id| {
        let without_disks = placement::empty_or_shrink(cluster, node, &Usage::default(), may_shrink).err();
        let (topic, partition) = name_of(cluster, without_disks.unwrap_or(id));
        match without_disks {
            Some(_) => OperationError::NoOtherNode { topic, partition },
            None => {
                OperationError::DisksTooFull { topic, partition, percent: cluster.settings.disk_percent() }
            }
        }
    })
}

/// How many replicas a node has.
///
/// # Errors
/// If none of them can be copied.
fn replicas_left(cluster: &Cluster, node: NodeId) -> Result<u32, OperationError> {
    let mut left = cluster.partitions.iter().filter(|(_, known)| known.replicas.contains(&node));
    let count = left.clone().count();
    let all_are_lost = left.clone().all(|(_, known)| known.leader.is_none());
    match left.next().filter(|_| all_are_lost).map(|(id, _)| name_of(cluster, *id)) {
        Some((topic, partition)) => Err(OperationError::NoLeader { topic, partition }),
        None => Ok(count as u32),
    }
}

fn obstacle_to_emptying(cluster: &Cluster, node: NodeId, usage: &Usage) -> String {
    if let Some(by) = cluster
        .settings
        .successor(node)
        .filter(|by| !cluster.nodes.get(by).is_some_and(placement::can_move_to))
    {
        return format!(
            "its successor, node {by}, is offline, drained or full; `ringlog cluster empty {node}` uses other nodes"
        );
    }
    let possible = plan_emptying(cluster, node, usage).and_then(|_| replicas_left(cluster, node));
    possible.err().map_or_else(String::new, |error| error.to_string())
}

fn is_internal_topic(cluster: &Cluster, topic: TopicId) -> bool {
    cluster.topics.get(&topic).is_some_and(|known| is_internal(&known.name))
}

fn name_of(cluster: &Cluster, id: PartitionId) -> (String, u32) {
    (cluster.topics[&id.topic].name.clone(), id.index)
}
