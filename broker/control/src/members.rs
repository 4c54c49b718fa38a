//! The nodes of the cluster: this one gives up its partitions before it ends, and the leader of the quorum
//! fences the others, and balances their leaders.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ringlog_broker_base::limits::{
    BALANCE_EVERY, ELECTED_TOGETHER, FENCED_AFTER, HEARD_WITHIN, HELD_BACK_FOR, LEADER_HEARD_WITHIN,
    MOVES_CHECKED_EVERY,
};
use ringlog_broker_cluster::replica::metadata_log::MetadataLog;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, now, sleep, timeout};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::state::{Cluster, Node, Partition, PartitionId};
use ringlog_replication::notice::Severity;
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::message::Event;
use ringlog_replication::quorum::voter::{NodeId, Voter};
use ringlog_replication::report::NodeRequest;

use crate::quorum::Quorum;

impl Quorum {
    // This node.

    /// Before a stop: whether the quorum can elect other leaders for the partitions of this node now.
    pub fn can_hand_over(&self) -> bool {
        self.is_current() && !self.standing.is_retired() && MetadataLog::leader(self).is_some()
    }

    /// Before a stop: lets other nodes lead.
    #[boxed]
    pub async fn leave(&self) {
        // Without this, the node would ask to lead again as soon as it is fenced.
        self.standing.retire();
        if self.standing.is_registered() && self.is_current() {
            let _ = timeout(FENCED_AFTER, self.propose(self.own_fence())).await;
            // The next leaders must learn that this is committed, before clients ask them, and before this
            // node stops leading the quorum.
            sleep(HEARD_WITHIN + self.parts.replicas.round_trip()).await;
        }
        let has_led = self.leads();
        self.step(Event::Resign);
        if has_led {
            // The stop closes the connections. A voter that misses the resignation delays an election by 1 s.
            sleep(HEARD_WITHIN + self.parts.replicas.round_trip()).await;
        }
    }

    /// The storage of a shard has failed, so this node acknowledges nothing more until its next start.
    /// Others lead from now on, also the quorum.
    #[boxed]
    pub async fn storage_failed(&self) {
        reached("node retired because its storage failed");
        if !self.standing.retire() {
            return;
        }
        tracing::error!(
            "storage failed: other nodes take over the partitions of this one; start it again when the cause is found"
        );
        self.step(Event::Resign);
        while self.is_current()
            && matches!(self.propose(self.own_fence()).await, Decision::NotLeader | Decision::Unknown)
        {
        }
    }

    /// Notes that a shard has had no space for a while, or has space again. Then others lead the partitions
    /// of this node where that is possible, or it leads them again.
    pub fn note_disk(&self, shard: u32, is_full: bool) {
        self.standing.note_disk(shard, is_full);
    }

    pub(crate) fn own_fence(&self) -> Command {
        Command::Fence { node: self.me().node, generation: self.parts.info.generation }
    }

    // The leader of the quorum, for all nodes.

    pub(crate) fn look_after_nodes(&self) {
        if self.leads() {
            self.fence_silent_nodes();
            self.change_voters();
        }
    }

    /// The leader fences nodes that it does not hear. All nodes have connections to the voters, so a new
    /// leader knows how long its predecessor has been silent.
    ///
    /// If the network fails in one direction only, a node is heard and hears no leader any more. It reports
    /// that, and has already refused its clients.
    fn fence_silent_nodes(&self) {
        let me = self.me().node;
        self.members.note_epoch(self.leader().0);
        // A fenced node's reports are dropped: it is unfenced before it reports that it hears the leader.
        let is_fenced = |node: &NodeId| self.cluster().nodes.get(node).is_some_and(|known| known.is_fenced);
        self.members.forget_reports(is_fenced);
        let is_deaf = |voter| {
            let heard_at = self.members.has_heard_leader_at(voter);
            heard_at.is_some_and(|at| self.parts.replicas.health.attention.since(at) > LEADER_HEARD_WITHIN)
        };
        let is_silent = |node: NodeId, known: &Node| {
            let voter = Voter { node, data: known.info.data };
            self.parts.replicas.silence_of(voter) > FENCED_AFTER || is_deaf(voter)
        };
        let silent: Vec<_> = self
            .cluster()
            .nodes
            .iter()
            .filter(|(node, known)| **node != me && !known.is_fenced && is_silent(**node, known))
            .map(|(node, known)| (*node, known.info.generation))
            .collect();
        for (node, generation) in silent {
            if self.members.begin_fence(node) {
                reached("silent node fenced");
                tracing::warn!(node, "a node is silent: other nodes take over its partitions");
                self.run(async move |quorum| {
                    let _decision = quorum.decide(&Command::Fence { node, generation }).await;
                    quorum.members.end_fence(node);
                });
            }
        }
    }

    /// The leader gives partitions back to their preferred leaders when those are in sync again. Otherwise a
    /// node that was offline would lead nothing. Avoided nodes lose the partitions that another can lead.
    pub(crate) async fn balance_regularly(&self) {
        let mut balanced_at = now();
        let mut full = Vec::new();
        loop {
            sleep(MOVES_CHECKED_EVERY).await;
            let were_full = std::mem::replace(&mut full, self.full_nodes());
            // A full node has kept its partitions if no other node had space. Now one has.
            let has_relief = !full.is_empty() && were_full.iter().any(|node| !full.contains(node));
            let is_due = has_relief || now() - balanced_at >= BALANCE_EVERY;
            let partitions = if is_due { self.led_by_others().await } else { self.moved() };
            for some in partitions.chunks(ELECTED_TOGETHER) {
                self.hand_over_all(some).await;
                let elections =
                    Vec::from_iter(some.iter().map(|&partition| Command::ElectPreferred { partition }));
                let _decisions = self.decide_all(elections.iter()).await;
            }
            if is_due {
                balanced_at = now();
            }
        }
    }

    /// Before an election: the leaders of these partitions complete the batches that they have accepted.
    #[boxed]
    pub async fn hand_over_all(&self, partitions: &[PartitionId]) {
        let mut by_leader = BTreeMap::<NodeId, Vec<PartitionId>>::new();
        for id in partitions {
            let cluster = self.cluster();
            let known =
                cluster.partitions.get(id).filter(|known| cluster.preferred_leader(known) != known.leader);
            known
                .and_then(|known| known.leader)
                .into_iter()
                .for_each(|node| by_leader.entry(node).or_default().push(*id));
        }
        join_all(by_leader.into_iter().map(|(node, ids)| self.hand_over_at(node, ids))).await;
    }

    /// Asks a node to complete the batches of these partitions, or of all. The wait for its answer is short.
    pub(crate) async fn hand_over_at(&self, node: NodeId, partitions: Vec<PartitionId>) {
        let replicas = &self.parts.replicas;
        let within = HELD_BACK_FOR / 2 + 3 * replicas.round_trip();
        let _ = timeout(within, replicas.send_node_request(node, NodeRequest::HandOver(partitions))).await;
    }

    fn full_nodes(&self) -> Vec<NodeId> {
        self.cluster().nodes.iter().filter(|(_, node)| node.is_disk_full).map(|(id, _)| *id).collect()
    }

    /// The partitions whose move has ended, and that their first node does not lead yet.
    fn moved(&self) -> Vec<PartitionId> {
        let cluster = self.cluster();
        let is_moving = |id: &PartitionId| cluster.partitions.get(id).is_some_and(Partition::is_moving);
        let ended = self.members.take_moved(is_moving);
        let leads = self.leads();
        let is_due = |id: &PartitionId| {
            leads && cluster.partitions.get(id).is_some_and(|known| is_led_by_other(&cluster, known))
        };
        ended.into_iter().filter(is_due).collect()
    }

    async fn led_by_others(&self) -> Vec<PartitionId> {
        let mut due = Vec::new();
        let look = |cluster: &Cluster, id, partition: &Partition| {
            if is_led_by_other(cluster, partition) && !self.waits_for_health(cluster, partition) {
                due.push(id);
            }
        };
        if self.leads() {
            self.walk(look).await;
        }
        due
    }

    /// Whether the partition stays with its leader, because the preferred one is sick or has only just
    /// recovered. Otherwise the leadership could move back and forth.
    fn waits_for_health(&self, cluster: &Cluster, partition: &Partition) -> bool {
        let is_weak = |node| self.parts.replicas.health.severity_of(node) >= Some(Severity::Weak);
        let is_kept = partition.leader.is_some_and(|leader| !cluster.nodes[&leader].is_avoided());
        is_kept && cluster.preferred_leader(partition).is_some_and(is_weak)
    }
}

/// Whether another node should lead the partition, and can.
fn is_led_by_other(cluster: &Cluster, partition: &Partition) -> bool {
    let Some(leader) = partition.leader else { return false };
    let preferred = cluster.preferred_leader(partition);
    let is_first = preferred.is_some() && preferred == partition.target().next();
    (is_first || cluster.nodes[&leader].is_avoided()) && preferred.is_some_and(|node| node != leader)
}
