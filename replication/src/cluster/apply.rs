//! Applies the entries of the metadata log. Each command has its own function. A refused command changes
//! nothing.

use crate::cluster::command::{Change, Command, Refusal};
use crate::cluster::settings;
use crate::cluster::state::{Cluster, Generation, Node, Partition, PartitionId};
use crate::quorum::voter::NodeId;

/// How many producer ids a node gets at once. The block is large enough that a node seldom asks, and small
/// enough that the ids are not used up: a thousand blocks a second last for 290,000 years.
pub const PRODUCER_ID_BLOCK: u64 = 1_000;

impl Cluster {
    /// Applies one committed entry.
    ///
    /// # Errors
    /// See [`Refusal`]. The state is then unchanged, on every node.
    pub fn apply(&mut self, command: &Command) -> Result<Vec<Change>, Refusal> {
        let changes = self.execute(command)?;
        changed_partitions(&changes).for_each(|id| self.check(id, &self.partitions[&id]));
        Ok(changes)
    }

    /// Tries a command of a client or an operator on a copy, and returns the invariant that it would break.
    /// If such a command got into the log, it would crash all nodes, and again at each restart.
    pub fn would_break(&self, command: &Command) -> Option<(PartitionId, &'static str)> {
        let mut copy = self.touched_by(command)?;
        let changes = copy.execute(command).ok()?;
        changed_partitions(&changes)
            .find_map(|id| Some((id, copy.broken_invariant(id, &copy.partitions[&id])?)))
    }

    /// A copy with only the partitions that the command may change: a whole copy for each of a thousand
    /// elections would stop the shard for seconds. `None` if the command need not be tried.
    fn touched_by(&self, command: &Command) -> Option<Cluster> {
        let touched: Vec<(PartitionId, &Partition)> = match command {
            Command::CreateTopic { .. } => Vec::new(),
            Command::AlterTopic { topic, .. } | Command::GrowTopic { topic, .. } => {
                self.partitions_of(*topic).collect()
            }
            Command::ElectPreferred { partition }
            | Command::ElectUnclean { partition, .. }
            | Command::Reassign { partition, .. } => {
                vec![(*partition, self.partitions.get(partition)?)]
            }
            Command::Drain { node, .. } => {
                let all = self.partitions.iter().map(|(id, known)| (*id, known));
                all.filter(|(_, known)| known.leader == Some(*node)).collect()
            }
            // These commands change no partition that exists afterwards.
            Command::DeleteTopic { .. }
            | Command::Leave { .. }
            | Command::Voters(_)
            | Command::ChangeAccess(_)
            | Command::ChangeGroup { .. }
            | Command::AddLogs { .. }
            | Command::ChangeSettings(_)
            | Command::ReplaceSettings { .. }
            | Command::SetLevel(_) => return None,
            // With these commands, nodes report facts, so a refusal would not help.
            Command::Snapshot(_)
            | Command::Register { .. }
            | Command::Fence { .. }
            | Command::Unfence { .. }
            | Command::DiskFull { .. }
            | Command::AlterIsr { .. }
            | Command::ReplicaDamaged { .. }
            | Command::AllocateProducerIds { .. }
            | Command::Leader { .. } => return None,
        };
        Some(self.copy_with(touched.into_iter()))
    }

    /// A copy with all nodes, and only these partitions with their topics.
    pub(super) fn copy_with<'a>(
        &self,
        partitions: impl Iterator<Item = (PartitionId, &'a Partition)>,
    ) -> Cluster {
        let level = self.level;
        let nodes = self.nodes.clone();
        let last_topic_id = self.last_topic_id;
        let mut copy = Cluster { level, nodes, last_topic_id, ..Cluster::default() };
        for (id, partition) in partitions {
            copy.topics.entry(id.topic).or_insert_with(|| self.topics[&id.topic].clone());
            copy.partitions.insert(id, partition.clone());
        }
        copy
    }

    fn execute(&mut self, command: &Command) -> Result<Vec<Change>, Refusal> {
        match command {
            Command::Snapshot(state) => {
                *self = (**state).clone();
                Ok(Vec::new())
            }
            Command::Register { node, info, stopped_in_order, damaged } => {
                self.register(*node, info, *stopped_in_order, damaged)
            }
            Command::Fence { node, generation } => self.set_fenced(*node, *generation, true),
            Command::Unfence { node, generation } => self.set_fenced(*node, *generation, false),
            Command::Leave { node } => self.leave(*node),
            Command::Drain { node, on } => self.drain(*node, *on),
            Command::DiskFull { node, generation, is_full } => {
                self.set_disk_full(*node, *generation, *is_full)
            }
            Command::CreateTopic { name, settings, replicas } => self.create_topic(name, settings, replicas),
            Command::DeleteTopic { topic } => self.delete_topic(*topic),
            Command::AlterTopic { topic, seen, settings } => self.alter_topic(*topic, seen, settings),
            Command::GrowTopic { topic, present, replicas } => self.grow_topic(*topic, *present, replicas),
            Command::AlterIsr { partition, leader_epoch, partition_epoch, members } => {
                self.alter_isr(*partition, *leader_epoch, *partition_epoch, members)
            }
            Command::ElectPreferred { partition } => self.elect_preferred(*partition),
            Command::ElectUnclean { partition, leader } => self.elect_unclean(*partition, *leader),
            Command::Reassign { partition, replicas } => self.reassign(*partition, replicas),
            Command::ReplicaDamaged { partition, node, generation } => {
                self.known(*node, *generation)?;
                self.replica_damaged(*partition, *node)
            }
            Command::AllocateProducerIds { node, generation } => {
                self.known(*node, *generation)?;
                let first = self.next_producer_id;
                self.next_producer_id += PRODUCER_ID_BLOCK;
                Ok(vec![Change::ProducerIds { node: *node, first }])
            }
            Command::Voters(voters) => {
                self.voters = voters.clone();
                Ok(vec![Change::Voters])
            }
            Command::ChangeAccess(changes) => {
                changes.apply(&mut self.access);
                Ok(Vec::new())
            }
            Command::ChangeGroup { name, seen, group } => self.change_group(name, seen, group),
            Command::AddLogs { topic, logs } => self.add_logs(*topic, *logs),
            Command::ReplaceSettings { seen, .. } if !settings::are_as(&self.settings.0, seen) => {
                Err(Refusal::StaleSettings)
            }
            Command::ChangeSettings(changes) | Command::ReplaceSettings { changes, .. } => {
                settings::change(&mut self.settings.0, changes);
                Ok(Vec::new())
            }
            Command::Leader { .. } => Ok(Vec::new()),
            Command::SetLevel(level) if *level <= self.level => Ok(Vec::new()),
            Command::SetLevel(level) => {
                self.level = *level;
                Ok(vec![Change::Level])
            }
        }
    }

    /// The node, if `generation` is its current one.
    pub(super) fn known(&mut self, node: NodeId, generation: Generation) -> Result<&mut Node, Refusal> {
        let node = self.nodes.get_mut(&node).ok_or(Refusal::UnknownNode)?;
        if node.info.generation == generation { Ok(node) } else { Err(Refusal::StaleGeneration) }
    }
}

fn changed_partitions(changes: &[Change]) -> impl Iterator<Item = PartitionId> {
    changes.iter().filter_map(|change| if let Change::Partition(id) = change { Some(*id) } else { None })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::cluster::state::{NodeInfo, TopicSettings};

    /// Three nodes, and topics with a hundred partitions each.
    pub fn cluster_with(topics: u32) -> Cluster {
        let mut cluster = Cluster::default();
        for node in 1..=3 {
            let info = NodeInfo {
                data: node.into(),
                generation: 1,
                start_id: 0,
                listeners: Default::default(),
                shards: 1,
                rack: Default::default(),
            };
            cluster
                .nodes
                .insert(node, Node { info, is_fenced: false, is_draining: false, is_disk_full: false });
        }
        for topic in 0..topics {
            let settings = TopicSettings { min_insync: 2, is_volatile: false, others: [].into() };
            let replicas = (0..100).map(|first| (first..first + 3).map(|at| at % 3 + 1).collect()).collect();
            cluster.apply(&Command::CreateTopic { name: topic.to_string(), settings, replicas }).unwrap();
        }
        cluster
    }

    #[test]
    fn a_trial_finds_what_would_end_all_nodes() {
        let (sound, partition) = (cluster_with(3), PartitionId { topic: 2, index: 0 });
        // No known command breaks a valid state, so the test begins with an invalid one.
        let mut wrong = sound.clone();
        wrong.partitions.get_mut(&partition).unwrap().isr.insert(9);
        let reassign = Command::Reassign { partition, replicas: vec![3, 2, 1] };
        assert_eq!(sound.touched_by(&reassign).unwrap().partitions.len(), 1);
        for command in [reassign, Command::Drain { node: 1, on: true }] {
            assert_eq!(sound.would_break(&command), None);
            assert_eq!(wrong.would_break(&command), Some((partition, "no fenced node is in sync")));
            assert!(std::panic::catch_unwind(|| wrong.clone().apply(&command)).is_err());
        }
    }
}
