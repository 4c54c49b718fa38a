//! The settings and queues of groups, as a shard has them.

use std::collections::BTreeSet;
use std::sync::Arc;

pub use ringlog_replication::cluster::groups::{Group, Groups, Logs, QueueEntry, QueueStart};

/// One shard's copy of the groups.
#[derive(Default)]
pub struct GroupTable {
    by_name: Groups,
    /// The topic's id and the group of each queue.
    by_topic: BTreeSet<(u64, Arc<str>)>,
}

impl GroupTable {
    pub fn get(&self, name: &str) -> Option<&Arc<Group>> {
        self.by_name.get(name)
    }

    /// Whether the group with this name has a queue.
    pub fn has_queue(&self, name: &str) -> bool {
        self.get(name).is_some_and(|group| !group.queues.is_empty())
    }

    /// All groups, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<Group>)> {
        self.by_name.iter()
    }

    /// The groups with a queue on this topic.
    pub fn on_topic(&self, topic: u64) -> impl Iterator<Item = &Arc<str>> {
        let from_there = self.by_topic.range((topic, Arc::from(""))..);
        from_there.take_while(move |(id, _)| *id == topic).map(|(_, name)| name)
    }

    /// Replaces a group. One without settings and queues is removed.
    pub fn set(&mut self, name: &Arc<str>, group: Arc<Group>) {
        for topic in self.by_name.remove(name).iter().flat_map(|earlier| earlier.queues.keys()) {
            self.by_topic.remove(&(*topic, Arc::clone(name)));
        }
        self.by_topic.extend(group.queues.keys().map(|topic| (*topic, Arc::clone(name))));
        if *group != Group::default() {
            self.by_name.insert(Arc::clone(name), group);
        }
    }

    /// Removes the queues of a deleted topic.
    pub fn forget_topic(&mut self, topic: u64) {
        for name in Vec::from_iter(self.on_topic(topic).cloned()) {
            let mut group = Group::clone(&self.by_name[&name]);
            group.queues.remove(&topic);
            self.set(&name, Arc::new(group));
        }
    }
}
