//! Topics are created, changed and deleted.

use std::collections::BTreeSet;

use crate::cluster::command::{Change, Refusal};
use crate::cluster::state::{Cluster, Partition, PartitionId, Topic, TopicId, TopicSettings};
use crate::quorum::voter::NodeId;

impl Cluster {
    pub(super) fn create_topic(
        &mut self,
        name: &str,
        settings: &TopicSettings,
        replicas: &[Vec<NodeId>],
    ) -> Result<Vec<Change>, Refusal> {
        if self.topics.values().any(|topic| topic.name == name) {
            return Err(Refusal::TopicExists);
        }
        replicas.iter().try_for_each(|replicas| self.check_replicas(replicas, settings))?;
        self.last_topic_id += 1;
        let topic = self.last_topic_id;
        self.topics.insert(topic, Topic { name: name.to_owned(), settings: settings.clone() });
        Ok(self.add_partitions(topic, 0, replicas))
    }

    pub(super) fn grow_topic(
        &mut self,
        topic: TopicId,
        present: u32,
        replicas: &[Vec<NodeId>],
    ) -> Result<Vec<Change>, Refusal> {
        let settings = &self.topics.get(&topic).ok_or(Refusal::UnknownPartition)?.settings;
        if self.partitions_of(topic).count() != present as usize {
            return Err(Refusal::StaleSettings);
        }
        replicas.iter().try_for_each(|replicas| self.check_replicas(replicas, settings))?;
        Ok(self.add_partitions(topic, present, replicas))
    }

    fn add_partitions(&mut self, topic: TopicId, first: u32, replicas: &[Vec<NodeId>]) -> Vec<Change> {
        let mut changes = vec![Change::Topic(topic)];
        for (index, replicas) in (first..).zip(replicas) {
            let id = PartitionId { topic, index };
            // An empty log is complete on every node, even on a fenced one.
            let (isr, elr) = replicas.iter().partition(|node| self.is_active(**node));
            self.partitions.insert(id, Partition::default());
            let partition = Partition { replicas: replicas.clone(), isr, elr, ..Partition::default() };
            self.replace(id, partition, &mut changes);
        }
        changes
    }

    pub(super) fn delete_topic(&mut self, topic: TopicId) -> Result<Vec<Change>, Refusal> {
        self.topics.remove(&topic).ok_or(Refusal::UnknownPartition)?;
        self.partitions.retain(|id, _| id.topic != topic);
        self.remove_queues(topic);
        Ok(vec![Change::TopicDeleted(topic)])
    }

    pub(super) fn alter_topic(
        &mut self,
        topic: TopicId,
        seen: &TopicSettings,
        settings: &TopicSettings,
    ) -> Result<Vec<Change>, Refusal> {
        let has_enough = |(_, partition): (PartitionId, &Partition)| {
            self.can_commit(settings, &Vec::from_iter(partition.target()))
        };
        let known = self.topics.get(&topic).ok_or(Refusal::UnknownPartition)?;
        if known.settings != *seen {
            return Err(Refusal::StaleSettings);
        }
        if settings.min_insync == 0 || !self.partitions_of(topic).all(has_enough) {
            return Err(Refusal::BadReplicas);
        }
        self.topics.get_mut(&topic).expect("it was there").settings = settings.clone();
        let mut changes = vec![Change::Topic(topic)];
        // If the minimum is smaller now, the in-sync replicas alone may be enough.
        let ids: Vec<PartitionId> = self.partitions_of(topic).map(|(id, _)| id).collect();
        for id in ids {
            self.replace(id, self.partitions[&id].clone(), &mut changes);
        }
        Ok(changes)
    }

    /// Checks that a partition can have these replicas.
    ///
    /// # Errors
    /// [`Refusal::BadReplicas`].
    pub fn check_replicas(&self, replicas: &[NodeId], settings: &TopicSettings) -> Result<(), Refusal> {
        let different: BTreeSet<NodeId> = replicas.iter().copied().collect();
        let are_known = replicas.iter().all(|node| self.nodes.contains_key(node));
        let is_one_active = replicas.iter().any(|node| self.is_active(*node));
        let is_enough = settings.min_insync >= 1 && self.can_commit(settings, replicas);
        if different.len() == replicas.len() && are_known && is_one_active && is_enough {
            Ok(())
        } else {
            Err(Refusal::BadReplicas)
        }
    }
}
