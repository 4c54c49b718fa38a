//! The leader of the quorum makes the voters and the internal topics follow the size of the cluster: three
//! nodes survive the loss of one, and five the loss of two.
//!
//! Only an operator shrinks them: see `operations.rs`.

use ringlog_broker_base::limits::MOVES_CHECKED_EVERY;
use ringlog_broker_base::metadata::topic_config::ReplicaSettings;
use ringlog_broker_base::metadata::topic_defaults::default_min_in_sync;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::sleep;
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::placement::{self, Move, can_move_to};
use ringlog_replication::cluster::settings::VOTERS;
use ringlog_replication::cluster::state::{Cluster, Node, Partition, TopicId};
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::membership::{MAX_VOTERS, VoterChange};
use ringlog_replication::quorum::message::Event;
use ringlog_replication::quorum::voter::{NodeId, Voter, Voters};

use crate::cluster_topics::{fewest_replicas, internal_replicas};
use crate::local_topics::settings;
use crate::quorum::Quorum;

impl Quorum {
    pub(crate) fn change_voters(&self) {
        let Some(voters) = self.better_voters() else { return };
        if !voters.contains(self.me()) {
            // Only another leader can remove this node from the voters.
            return self.step(Event::Resign);
        }
        if !self.members.begin_change_of_voters() {
            return;
        }
        self.run(async move |quorum| {
            let nodes: Vec<NodeId> = voters.iter().map(|voter| voter.node).collect();
            match quorum.decide(&Command::Voters(voters)).await {
                Decision::Applied(_) => tracing::info!(?nodes, "the metadata quorum has new voters"),
                // The new voter does not have the log yet, or another voter is silent.
                refused => tracing::debug!(?nodes, ?refused, "the voters cannot change now"),
            }
            quorum.members.end_change_of_voters();
        });
    }

    /// A voter that has lost its disk has lost its vote. It is removed first, and its new disk votes later.
    /// An even number of voters tolerates no more failures than one less, so another node is added then. An
    /// odd number grows when two nodes are free. While all voters run, they are spread over racks and
    /// machines.
    fn better_voters(&self) -> Option<Voters> {
        let machine = self.machine.borrow();
        let voters = machine.voters();
        let cluster = self.cluster();
        let has_new_disk =
            |voter: &Voter| cluster.nodes.get(&voter.node).is_some_and(|node| node.info.data != voter.data);
        if let Some(lost) = voters.iter().find(has_new_disk) {
            return Some(voters.without(lost));
        }
        let is_free = |node: &NodeId, known: &Node| can_move_to(known) && !voters.contains_node(*node);
        let free = cluster.nodes.iter().filter(|(node, known)| is_free(node, known));
        let free = free.map(|(node, known)| Voter { node: *node, data: known.info.data });
        let now = self.clock();
        // At `MAX_VOTERS`, one voter must be removed before it is known whether another is ready.
        let is_ready = |voter: &Voter| {
            voters.len() >= MAX_VOTERS || machine.change_voters(now, VoterChange::Add(*voter)).is_ok()
        };
        let mut ready = free.filter(is_ready);
        let wanted = Vec::from_iter(cluster.settings.nodes(VOTERS));
        if !wanted.is_empty() && wanted.iter().all(|node| cluster.nodes.contains_key(node)) {
            let all_run = wanted.iter().all(|node| cluster.is_active(*node));
            return towards(voters, &wanted, self.me().node, ready).filter(|_| all_run);
        }
        if cluster.has_places() && voters.iter().all(|voter| cluster.is_active(voter.node)) {
            return cluster.better_spread(voters, self.me().node, &Vec::from_iter(ready));
        }
        if voters.len() >= MAX_VOTERS {
            return None;
        }
        let first = ready.next()?;
        // Two voters are worse than one, and four than three, so both of the new ones must be ready.
        (voters.len().is_multiple_of(2) || ready.next().is_some()).then(|| voters.with(first))
    }

    /// Adds replicas to the internal topics whenever this node leads, for as long as it runs.
    pub(crate) async fn grow_internal_topics(&self) {
        let (mut internal, mut last_seen): (Vec<TopicId>, TopicId) = (Vec::new(), 0);
        loop {
            sleep(MOVES_CHECKED_EVERY).await;
            if !self.may_plan() {
                continue;
            }
            let commands: Vec<Command> = {
                let cluster = self.cluster();
                // Topic ids only grow, so each name is checked once.
                let new = cluster.topics.range(last_seen + 1..);
                internal.extend(new.filter(|(_, topic)| is_internal(&topic.name)).map(|(id, _)| *id));
                internal.retain(|id| cluster.topics.contains_key(id));
                last_seen = last_seen.max(cluster.last_topic_id);
                internal.iter().flat_map(|topic| next_step(&cluster, *topic)).collect()
            };
            // After a refusal, the next round plans again.
            let _decisions = self.decide_all(commands.iter()).await;
        }
    }
}

/// The next step towards the voters that an operator has named. Additions come before removals.
fn towards(
    voters: &Voters,
    wanted: &[NodeId],
    leader: NodeId,
    mut ready: impl Iterator<Item = Voter>,
) -> Option<Voters> {
    if voters.len() < MAX_VOTERS && wanted.iter().any(|node| !voters.contains_node(*node)) {
        return ready.find(|voter| wanted.contains(&voter.node)).map(|new| voters.with(new));
    }
    let unwanted = voters.iter().filter(|voter| !wanted.contains(&voter.node));
    unwanted.min_by_key(|voter| voter.node == leader).map(|old| voters.without(old))
}

/// The commands that give an internal topic more replicas, or the `min.insync.replicas` for those it has.
fn next_step(cluster: &Cluster, topic: TopicId) -> Vec<Command> {
    let name = &cluster.topics[&topic].name;
    let wanted = internal_replicas(cluster);
    let moves = placement::widen(cluster, topic, wanted);
    if !moves.is_empty() {
        tracing::info!(topic = name, replicas = wanted, "an internal topic gets more replicas");
        let reassign = |Move { partition, replicas }| Command::Reassign { partition, replicas };
        return moves.into_iter().map(reassign).collect();
    }
    // A higher minimum must not stop the partitions, nor a node that is being emptied.
    let is_complete = |partition: &Partition| {
        let stays = |node: &NodeId| partition.isr.contains(node) && !cluster.nodes[node].is_draining;
        !partition.is_moving() && partition.replicas.iter().all(stays)
    };
    let replicas = fewest_replicas(cluster, topic);
    let may_rise = cluster.partitions_of(topic).all(|(_, partition)| is_complete(partition));
    let is_due = may_rise || replicas < replicas_in_settings(cluster, topic);
    settings_for_replicas(cluster, topic, replicas).filter(|_| is_due).into_iter().collect()
}

/// The number of replicas for which the settings of a topic were chosen.
pub(crate) fn replicas_in_settings(cluster: &Cluster, topic: TopicId) -> u32 {
    ReplicaSettings::of(&cluster.topics[&topic].settings.others).replicas.unwrap_or(1)
}

/// The command that moves `min.insync.replicas` to a majority of `replicas`. `None` if the settings
/// were chosen for that number: a value that an operator has set stays until the number changes.
pub(crate) fn settings_for_replicas(cluster: &Cluster, topic: TopicId, replicas: u32) -> Option<Command> {
    let seen = &cluster.topics[&topic].settings;
    let before = replicas_in_settings(cluster, topic);
    let majority = default_min_in_sync(replicas);
    let min_insync =
        if replicas > before { seen.min_insync.max(majority) } else { seen.min_insync.min(majority) };
    (replicas != before).then(|| Command::AlterTopic {
        topic,
        seen: seen.clone(),
        settings: settings(seen.others.clone(), replicas, min_insync),
    })
}
