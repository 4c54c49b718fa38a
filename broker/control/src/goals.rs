//! The leader of the quorum empties and balances nodes until the goals in the metadata are reached. So this
//! work continues after the command that has begun it, and after the failure of a node.
//!
//! Invariant: a goal stays until it is reached or an operator ends it. Tested by
//! `a_node_is_emptied_after_one_request_whichever_node_fails`.

use std::sync::Arc;

use ringlog_broker_base::limits::{AUTO_BALANCE_EVERY, MOVES_CHECKED_EVERY};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, boxed, now, sleep};
use ringlog_replication::cluster::command::{Command, Refusal};
use ringlog_replication::cluster::placement::{self, Usage, can_move_to};
use ringlog_replication::cluster::settings::{self, BALANCE_CANCELLED, BALANCING, REPLICAS_NONE};
use ringlog_replication::cluster::state::{Cluster, Partition, PartitionId};
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::NodeId;

use crate::operations::OperationError;
use crate::quorum::Quorum;
use crate::quorum_error::QuorumError;

/// What the leader of the quorum remembers about balancing.
#[derive(Default)]
struct Balance {
    /// The usage with which the present balance began.
    usage: Option<Arc<Usage>>,
    /// How many nodes there were when `balance.auto` last checked, and when that was.
    looked: Option<(usize, Instant)>,
}

impl Quorum {
    /// Sets or ends a goal. Below the feature level that has settings, no goals are stored, and clients
    /// repeat their requests.
    pub(crate) async fn set_goal(&self, key: String, value: Option<String>) -> Result<(), QuorumError> {
        let is_due =
            self.cluster().level >= levels::SETTINGS && self.cluster().settings.0.get(&key) != value.as_ref();
        if is_due { self.change(Command::ChangeSettings(vec![(key, value)])).await } else { Ok(()) }
    }

    /// Whether this node leads, and has applied all that was proposed. A move that is planned for an earlier
    /// state could undo the command of an operator.
    pub(crate) fn may_plan(&self) -> bool {
        self.leads() && self.applied.get() == self.log.log_end() && self.proposals.none_waits()
    }

    /// Works towards the goals for as long as the node runs. After an error, the next round plans again.
    pub(crate) async fn pursue_goals(&self) {
        let mut balance = Balance::default();
        let mut logged = String::new();
        loop {
            sleep(MOVES_CHECKED_EVERY).await;
            let pursued = [self.empty_nodes().await, self.keep_balance(&mut balance).await];
            // Errors of the quorum are not logged: its next leader continues the work.
            let lasting = pursued
                .into_iter()
                .filter_map(Result::err)
                .find(|error| !matches!(error, OperationError::Quorum(_)));
            let words = lasting.map(|error| error.to_string()).unwrap_or_default();
            if !words.is_empty() && words != logged {
                tracing::warn!("partitions cannot move now: {words}");
            }
            logged = words;
        }
    }

    async fn empty_nodes(&self) -> Result<(), OperationError> {
        let mut outcome = Ok(());
        let leaving = Vec::from_iter(self.cluster().settings.leaving());
        for node in leaving.into_iter().filter(|_| self.may_plan()) {
            let is_drained = self.cluster().nodes.get(&node).is_some_and(|known| known.is_draining);
            let by = self.cluster().settings.successor(node);
            let goal = settings::leaving(node);
            let is_wanted = || self.may_plan() && self.cluster().settings.has(&goal);
            match if is_drained { self.move_away(node, by, &is_wanted).await } else { Ok(0) } {
                Ok(0) => {
                    reached("goal of the cluster reached");
                    self.set_goal(goal, None).await?;
                }
                left => outcome = outcome.and(left.map(drop)),
            }
        }
        let witnesses = Vec::from_iter(self.cluster().settings.nodes(REPLICAS_NONE));
        for node in witnesses.into_iter().filter(|_| self.may_plan()) {
            if self.has_replicas(node).await {
                let is_wanted = || self.may_plan() && !self.cluster().settings.stores_topics(node);
                outcome = outcome.and(self.move_away(node, None, &is_wanted).await.map(drop));
            }
        }
        for node in self.lost_nodes() {
            if self.has_replicas(node).await {
                outcome = outcome.and(self.empty(node, None).await.map(|_| {
                    tracing::warn!(
                        node,
                        "a node has been offline for longer than replace.after: other nodes get its replicas"
                    );
                }));
            }
        }
        outcome
    }

    async fn has_replicas(&self, node: NodeId) -> bool {
        let mut has_any = false;
        self.walk(|_, _, known| has_any |= known.replicas.contains(&node)).await;
        has_any
    }

    /// The nodes that `replace.after` empties now. None if several machines are offline: they probably have
    /// not failed themselves, and moves would make the outage worse.
    fn lost_nodes(&self) -> Vec<NodeId> {
        let cluster = self.cluster();
        let Some(after) = cluster.settings.replace_after().filter(|_| self.may_plan()) else {
            return Vec::new();
        };
        let mut offline =
            Vec::from_iter(cluster.nodes.iter().filter(|(_, known)| known.is_fenced).map(|(node, _)| *node));
        let is_one_machine = cluster.most_together(&offline).0 == offline.len();
        offline.retain(|node| {
            !cluster.nodes[node].is_draining && self.parts.replicas.fenced_for(*node) >= after
        });
        if is_one_machine { offline } else { Vec::new() }
    }

    /// Continues a balance, or begins one for `balance.auto`.
    async fn keep_balance(&self, balance: &mut Balance) -> Result<(), OperationError> {
        let is_wanted = || self.may_plan() && self.cluster().settings.has(BALANCING);
        if !self.leads() || !self.cluster().settings.has(BALANCING) {
            balance.usage = None;
            return self.balance_if_due(balance).await;
        }
        if !is_wanted() {
            return Ok(());
        }
        let (first, now) = match &balance.usage {
            Some(first) => (Arc::clone(first), self.usage().await),
            None => (self.fresh_usage().await, self.usage().await),
        };
        // All rounds use the same weights, so that the balance comes to an end.
        let usage = balance.usage.insert(self.plan(move |_| Arc::new(first.with_disks_of(&now))).await);
        if self.move_for_balance(Arc::clone(usage), &is_wanted).await? == 0 {
            self.set_goal(BALANCING.to_owned(), None).await?;
        }
        Ok(())
    }

    async fn balance_if_due(&self, balance: &mut Balance) -> Result<(), OperationError> {
        let (nodes, is_calm) = {
            let cluster = self.cluster();
            let all_run = cluster.nodes.values().all(|known| !known.is_fenced || known.is_draining);
            (
                cluster.nodes.len(),
                cluster.settings.balances_itself() && all_run && cluster.settings.goals().next().is_none(),
            )
        };
        let is_due =
            balance.looked.is_none_or(|(known, at)| known < nodes || now() - at >= AUTO_BALANCE_EVERY);
        if !is_calm || !is_due || !self.may_plan() {
            return Ok(());
        }
        let has_joined = balance.looked.replace((nodes, now())).is_some_and(|(known, _)| known < nodes);
        let mut usage = Arc::unwrap_or_clone(self.fresh_usage().await);
        usage.pinned.extend(self.last_plans.just_moved().filter(|_| !has_joined));
        let (usage, known) = (Arc::new(usage.clone()), usage);
        if self.plan(move |cluster| placement::is_worth_balancing(cluster, &known)).await {
            tracing::info!("balance.auto begins a balance");
            self.set_goal(BALANCING.to_owned(), Some(String::new())).await?;
            balance.usage = Some(usage);
        }
        Ok(())
    }

    /// Drains a node, and begins to move each of its replicas to the node `by`.
    ///
    /// # Errors
    /// See [`OperationError`].
    #[boxed]
    pub async fn replace(&self, node: NodeId, by: NodeId) -> Result<(), OperationError> {
        self.catch_up().await;
        if !self.reaches_level(levels::SETTINGS).await {
            return Err(OperationError::NoSettings(levels::SETTINGS));
        }
        check_successor(&self.cluster(), node, by).map_err(|why| OperationError::NoSuccessor {
            node,
            by,
            why,
        })?;
        self.empty(node, Some(by)).await.map(drop)
    }

    /// Ends all goals, and removes the new replicas of all partitions that move. Nodes stay drained.
    ///
    /// # Errors
    /// See [`OperationError`].
    #[boxed]
    pub async fn cancel_moves(&self) -> Result<(), OperationError> {
        self.catch_up().await;
        let mut goals = Vec::from_iter(self.cluster().settings.goals().map(|key| (key.clone(), None)));
        if self.cluster().settings.has(BALANCING) && self.cluster().level >= levels::SITES {
            goals.push((BALANCE_CANCELLED.to_owned(), Some(String::new())));
        }
        if !goals.is_empty() {
            self.change(Command::ChangeSettings(goals)).await?;
        }
        let moving = Vec::from_iter(
            self.cluster()
                .partitions
                .iter()
                .filter(|(_, one)| one.is_moving())
                .map(|(id, one)| (*id, one.origin())),
        );
        let back = |(partition, replicas): (PartitionId, _)| Command::Reassign { partition, replicas };
        let decisions = self.change_all(&Vec::from_iter(moving.iter().cloned().map(back))).await;
        for ((id, _), decision) in moving.iter().zip(decisions) {
            match QuorumError::check(decision) {
                // The topic was deleted since.
                Ok(()) | Err(QuorumError::Refused(Refusal::UnknownPartition)) => {}
                Err(QuorumError::Refused(Refusal::BadReplicas)) => {
                    let topic = self.cluster().topics.get(&id.topic).map(|topic| topic.name.clone());
                    return Err(OperationError::NotCancelled {
                        topic: topic.unwrap_or_default(),
                        partition: id.index,
                    });
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Cancels the moves to nodes that these commands do not want any more. Otherwise such a node would count
    /// as an old replica: it would continue to copy, and a later cancel would keep it.
    pub async fn drop_abandoned(&self, commands: &[Command]) {
        let cancel = |command: &Command| {
            let (Command::Reassign { partition, replicas }, cluster) = (command, self.cluster()) else {
                return None;
            };
            let known = cluster.partitions.get(partition).filter(|known| known.leader.is_some())?;
            // A command that is refused must not end the move.
            cluster.check_replicas(replicas, cluster.settings(*partition)).ok()?;
            let is_abandoned = |node| !replicas.contains(node) && !known.isr.contains(node);
            known
                .adding
                .iter()
                .any(is_abandoned)
                .then(|| Command::Reassign { partition: *partition, replicas: known.origin() })
        };
        let cancels = Vec::from_iter(commands.iter().filter_map(cancel));
        if !cancels.is_empty() {
            // Ignores the result: the commands have their effect even if a cancel is refused.
            self.change_all(&cancels).await;
        }
    }
}

/// Checks that `by` can take the replicas of `node`. The internal topics grow to new nodes by themselves, so
/// they may be on both.
fn check_successor(cluster: &Cluster, node: NodeId, by: NodeId) -> Result<(), String> {
    let is_on_both = |(id, known): &(&PartitionId, &Partition)| {
        known.target().filter(|one| [node, by].contains(one)).count() == 2
            && !is_internal(&cluster.topics[&id.topic].name)
    };
    match (cluster.nodes.get(&by), cluster.partitions.iter().find(is_on_both)) {
        _ if node == by => Err("that is the same node".to_owned()),
        (None, _) => Err("it has not joined; start it with `ringlog serve --join`".to_owned()),
        (Some(known), _) if !can_move_to(known) => Err("it is offline, drained or full".to_owned()),
        _ if !cluster.settings.stores_topics(by) => Err(format!("it is in {REPLICAS_NONE}")),
        (_, Some((id, _))) => Err(format!(
            "both have partition {} of topic `{}`; `ringlog cluster empty {node}` chooses a node for each partition",
            id.index, cluster.topics[&id.topic].name
        )),
        _ => Ok(()),
    }
}
