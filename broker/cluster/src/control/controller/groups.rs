//! Changes the settings and the queues of groups, on a node without a cluster.
//!
//! Invariant: the state logs of a topic are durable in `hosted`, and exist, before the cluster's file names
//! a queue on it. Tested by `acknowledged_jobs_stay_done_after_crashes`.

use std::sync::Arc;

use ringlog_broker_base::cores::TopicChange;
use ringlog_broker_base::limits::MAX_GROUP_ENTRY_BYTES;
use ringlog_broker_base::metadata::copied_file::Space;
use ringlog_broker_base::metadata::group::Group;

use super::Controller;
use crate::control::topic_checks::{check_room, logs_of};
use crate::control::topic_error::TopicError;

impl Controller {
    /// Changes a group durably, and on all shards. `change` gets the group as it is when no other change is
    /// in progress.
    ///
    /// # Errors
    /// Those of `change`, or if the files cannot be written.
    pub async fn change_group<E: From<TopicError>>(
        &self,
        name: &str,
        change: impl FnOnce(&mut Group) -> Result<(), E>,
    ) -> Result<(), E> {
        let _turn = self.take_turn().await?;
        self.metadata.borrow_mut().cluster.remove_queues_of_deleted_topics();
        let before = self.metadata().cluster.groups.get(name).cloned().unwrap_or_default();
        let mut group = before.clone();
        change(&mut group)?;
        if group != before {
            self.store_group(name, &before, &Arc::new(group)).await?;
        }
        Ok(())
    }

    async fn store_group(&self, name: &str, before: &Group, group: &Arc<Group>) -> Result<(), TopicError> {
        let mut cluster = self.metadata().cluster.clone();
        cluster.groups.insert(name.to_owned(), Group::clone(group));
        cluster.groups.retain(|_, group| *group != Group::default());
        let has_grown = group.queues.len() > before.queues.len() || group.config.len() > before.config.len();
        if has_grown && cluster.bytes_of_groups() > MAX_GROUP_ENTRY_BYTES {
            return Err(TopicError::Config(format!(
                "the names and settings of all queues may have {} MiB; delete some with `ringlog group delete`",
                MAX_GROUP_ENTRY_BYTES >> 20
            )));
        }
        for topic in group.queues.keys().filter(|topic| !before.queues.contains_key(topic)) {
            self.add_state_logs(*topic).await?;
        }
        self.store_cluster(cluster, if has_grown { Space::Free } else { Space::Reserved }).await?;
        Ok(self.change_shards(TopicChange::Group(name.into(), Arc::clone(group))).await?)
    }

    /// Gives each partition of a topic a state log, unless they have one. The logs stay as long as the topic.
    async fn add_state_logs(&self, topic: u64) -> Result<(), TopicError> {
        let mut node = self.metadata().node.clone();
        let taken = logs_of(&self.metadata());
        let hosted = node.hosted.iter_mut().find(|hosted| hosted.id == topic);
        let hosted = hosted.expect("a new queue is on a topic that exists");
        if std::mem::replace(&mut hosted.has_state_logs, true) {
            return Ok(());
        }
        let hosted = Arc::new(hosted.clone());
        check_room(taken, hosted.numbers().len() as u32)?;
        self.store_node(node, Space::Free).await?;
        Ok(self.change_shards(TopicChange::AddStateLogs(hosted)).await?)
    }
}
