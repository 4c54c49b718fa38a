//! Changes the settings and the queues of groups on a node without a cluster, and creates further logs.
//!
//! Invariant: the state logs of a topic are durable in `hosted`, and exist, before the cluster's file names
//! a queue on it. Tested by `acknowledged_jobs_stay_done_after_crashes`.

use std::sync::Arc;

use ringlog_broker_base::cores::TopicChange;
use ringlog_broker_base::metadata::copied_file::Space;
use ringlog_broker_base::metadata::group::{Group, Logs};

use super::Controller;
use crate::group_checks::{bytes_of, check_growth};
use crate::topic_checks::{check_room, logs_of};
use crate::topic_error::TopicError;

impl Controller {
    /// Changes a group durably, and on all shards. `change` gets the group as it is when no other change is
    /// in progress.
    ///
    /// # Errors
    /// The errors of `change`, or if the files cannot be written.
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
        let has_grown = check_growth(name, (before, group), self.bytes_of_groups(), &cluster.access)?;
        for topic in group.queues.keys().filter(|topic| !before.queues.contains_key(topic)) {
            self.create_logs(*topic, Logs::WithState).await?;
        }
        self.store_cluster(cluster, if has_grown { Space::Free } else { Space::Reserved }).await?;
        Ok(self.change_shards(TopicChange::Group(name.into(), Arc::clone(group))).await?)
    }

    pub(crate) fn bytes_of_groups(&self) -> usize {
        let cluster = &self.metadata().cluster;
        bytes_of(cluster.groups.iter().map(|(name, group)| (name.as_str(), group)), &cluster.settings)
    }

    /// Gives each partition of a topic these logs, unless they have them. The logs stay as long as the topic.
    ///
    /// # Errors
    /// If that is not possible now.
    pub async fn add_logs(&self, topic: u64, logs: Logs) -> Result<(), TopicError> {
        let _turn = self.take_turn().await?;
        self.create_logs(topic, logs).await
    }

    async fn create_logs(&self, topic: u64, logs: Logs) -> Result<(), TopicError> {
        let mut node = self.metadata().node.clone();
        let lacking = node.hosted.iter_mut().find(|hosted| hosted.id == topic && hosted.logs() < logs);
        let Some(hosted) = lacking else { return Ok(()) };
        if !hosted.is_replicated {
            let more = hosted.numbers().len() as u32 * (logs.count() - hosted.logs().count());
            check_room(logs_of(&self.metadata()), more)?;
        }
        *hosted = hosted.clone().with_logs(logs);
        let hosted = Arc::new(hosted.clone());
        self.store_node(node, Space::Free).await?;
        Ok(self.change_shards(TopicChange::AddLogs(hosted)).await?)
    }
}
