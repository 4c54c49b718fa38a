//! Changes groups, and gives topics further logs.

use std::sync::Arc;

use crate::cluster::command::{Change, Refusal};
use crate::cluster::groups::{Group, Logs};
use crate::cluster::state::{Cluster, TopicId};

impl Cluster {
    pub(super) fn change_group(
        &mut self,
        name: &Arc<str>,
        seen: &Group,
        group: &Arc<Group>,
    ) -> Result<Vec<Change>, Refusal> {
        if *self.groups.get(name).cloned().unwrap_or_default() != *seen {
            return Err(Refusal::StaleSettings);
        }
        if !group.queues.keys().all(|topic| self.topics.contains_key(topic)) {
            return Err(Refusal::UnknownPartition);
        }
        let mut changes = Vec::new();
        for topic in group.queues.keys() {
            changes.extend(self.add_logs(*topic, Logs::WithState)?);
        }
        if **group == Group::default() {
            self.groups.remove(name)
        } else {
            self.groups.insert(Arc::clone(name), Arc::clone(group))
        };
        Ok(changes)
    }

    pub(super) fn add_logs(&mut self, topic: TopicId, logs: Logs) -> Result<Vec<Change>, Refusal> {
        if !self.topics.contains_key(&topic) {
            return Err(Refusal::UnknownPartition);
        }
        if logs <= self.logs_of(topic) {
            return Ok(Vec::new());
        }
        self.logs.insert(topic, logs);
        Ok(vec![Change::Topic(topic)])
    }

    /// Removes the further logs and the queues of a topic that does not exist any more.
    pub fn remove_queues(&mut self, topic: TopicId) {
        if self.logs.remove(&topic).is_some() {
            for group in self.groups.values_mut().filter(|group| group.queues.contains_key(&topic)) {
                Arc::make_mut(group).queues.remove(&topic);
            }
            self.groups.retain(|_, group| **group != Group::default());
        }
    }
}
