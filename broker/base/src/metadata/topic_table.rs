//! One shard's copy of the topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlog_protocol::internal_topics::is_internal;

use super::topic::Topic;

/// All topics, in the order of their names.
#[derive(Default)]
pub struct TopicTable {
    by_name: BTreeMap<String, Arc<Topic>>,
    by_id: BTreeMap<u64, Arc<Topic>>,
    /// The ids of the topics with the logs of coordinators.
    internal: Vec<u64>,
    revision: u64,
}

impl TopicTable {
    /// The topic with this name.
    pub fn get(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// The topic with this id.
    pub fn find(&self, id: u64) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// Whether the topic with this id has the logs of coordinators.
    #[inline]
    pub fn is_internal(&self, id: u64) -> bool {
        self.internal.contains(&id)
    }

    /// The number of topics.
    pub fn count(&self) -> usize {
        self.by_id.len()
    }

    /// Grows with every change.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// All topics, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.values()
    }

    /// Adds a topic, or replaces the one with its name.
    pub fn insert(&mut self, topic: Arc<Topic>) {
        self.revision += 1;
        if let Some(earlier) = self.by_name.insert(topic.name.clone(), topic.clone()) {
            self.by_id.remove(&earlier.id);
        }
        if is_internal(&topic.name) && !self.internal.contains(&topic.id) {
            self.internal.push(topic.id);
        }
        self.by_id.insert(topic.id, topic);
    }

    /// Removes the topic with this name and id.
    pub fn remove(&mut self, name: &str, id: u64) {
        self.revision += 1;
        self.by_id.remove(&id);
        self.internal.retain(|known| *known != id);
        if self.by_name.get(name).is_some_and(|topic| topic.id == id) {
            self.by_name.remove(name);
        }
    }
}
