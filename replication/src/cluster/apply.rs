//! Applies the entries of the metadata log. Each command has its own function. A refused command changes
//! nothing.

use crate::cluster::command::{Change, Command, Refusal};
use crate::cluster::state::{Cluster, Generation, Node};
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
