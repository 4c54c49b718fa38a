//! Applies a command about a node in steps. Such a command changes all partitions of the node, and the thread
//! that applies it also sends the node's heartbeats.
//!
//! These commands change each partition without regard to the others. So each step applies the whole command
//! to a copy of the next few partitions, and the last one replaces the state.
//!
//! Invariant: the state after a sweep is that after [`Cluster::apply`], and until then it is unchanged.
//! Tested by `a_sweep_has_the_effect_of_its_command`.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::cluster::command::{Change, Command, Refusal};
use crate::cluster::state::{Cluster, Partition, PartitionId};

/// The partitions of one step: about a tenth of a millisecond.
const STEP: usize = 100;

/// A command that is being applied. Nothing else may change the cluster meanwhile.
pub struct Sweep<'a> {
    command: &'a Command,
    /// The new state of the partitions that the steps have processed so far.
    partitions: BTreeMap<PartitionId, Partition>,
    changes: Vec<Change>,
}

/// The result of a sweep.
pub struct Swept {
    /// What the command has changed.
    pub changes: Vec<Change>,
    /// The old partitions. The caller should free them in steps too.
    pub replaced: BTreeMap<PartitionId, Partition>,
}

impl Sweep<'_> {
    /// Begins to apply a command. `None` if it is not about all partitions of a node.
    pub fn of(command: &Command) -> Option<Sweep<'_>> {
        let is_about_node = matches!(
            command,
            Command::Register { .. }
                | Command::Fence { .. }
                | Command::Unfence { .. }
                | Command::Drain { .. }
                | Command::DiskFull { .. }
        );
        is_about_node.then(|| Sweep { command, partitions: BTreeMap::new(), changes: Vec::new() })
    }

    /// Does the next step. The last one changes the cluster, and has a result.
    ///
    /// # Errors
    /// The refusal of the command, in the first step.
    pub fn step(&mut self, cluster: &mut Cluster) -> Result<Option<Swept>, Refusal> {
        let done = self.partitions.last_key_value().map_or(Bound::Unbounded, |(id, _)| Bound::Excluded(*id));
        let next = cluster.partitions.range((done, Bound::Unbounded)).take(STEP);
        let mut part = cluster.copy_with(next.map(|(id, partition)| (*id, partition)));
        let changes = part.apply(self.command)?;
        let is_first = done == Bound::Unbounded;
        self.changes
            .extend(changes.into_iter().filter(|change| is_first || !matches!(change, Change::Node(_))));
        self.partitions.extend(part.partitions);
        if self.partitions.len() < cluster.partitions.len() {
            return Ok(None);
        }
        cluster.nodes = part.nodes;
        let replaced = std::mem::replace(&mut cluster.partitions, std::mem::take(&mut self.partitions));
        Ok(Some(Swept { changes: std::mem::take(&mut self.changes), replaced }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::apply::tests::cluster_with;
    use crate::cluster::state::NodeInfo;

    #[test]
    fn a_sweep_has_the_effect_of_its_command() {
        let (mut whole, mut swept) = (cluster_with(3), cluster_with(3));
        let new_disk = NodeInfo { data: 77, ..whole.nodes[&2].info.clone() };
        let commands = [
            Command::Drain { node: 3, on: true },
            Command::Fence { node: 1, generation: 1 },
            Command::Fence { node: 1, generation: 9 },
            Command::Fence { node: 2, generation: 1 },
            Command::Register { node: 2, info: new_disk, stopped_in_order: false, damaged: [].into() },
            Command::Fence { node: 3, generation: 1 },
            Command::Unfence { node: 3, generation: 1 },
            Command::DiskFull { node: 3, generation: 1, is_full: true },
        ];
        let sorted = |changes: Vec<Change>| {
            let mut texts: Vec<String> = changes.iter().map(|change| format!("{change:?}")).collect();
            texts.sort_unstable();
            texts
        };
        for command in commands {
            let (mut sweep, mut steps) = (Sweep::of(&command).unwrap(), 1);
            let result = loop {
                match sweep.step(&mut swept).transpose() {
                    Some(result) => break result.map(|swept| sorted(swept.changes)),
                    None => assert!(swept == whole, "{command:?} is seen before its last step"),
                }
                steps += 1;
            };
            assert_eq!(steps, if result.is_ok() { 3 } else { 1 });
            assert_eq!(result, whole.apply(&command).map(sorted));
            assert!(swept == whole, "{command:?}");
        }
    }
}
