//! Deletes topics, and removes partitions that have moved to other nodes.
//!
//! Invariants:
//! - A deleted topic is durable in `deleting` before its files are removed. It stays there until its files,
//!   and its name in the cluster's file, are durably gone. If the broker stops before that, the next start
//!   finishes the deletion. The same is true of single partitions that are moved to other nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use ringlog_broker_base::cores::{CoreError, TopicChange};
use ringlog_broker_base::metadata::copied_file::Space;
use ringlog_broker_base::metadata::hosted_topic::HostedTopic;
use ringlog_broker_base::metadata::node_file::NodeFile;
use ringlog_reactor::boxed;
use ringlog_reactor::marks::reached;
use ringlog_storage::{remove_leftover_topics, remove_partitions, remove_topic};

use super::Controller;
use crate::at_once::at_once;
use crate::topic_error::{StoreFailure, TopicError};

impl Controller {
    /// Deletes topics and their files. All that exist are deleted together.
    pub async fn delete(&self, names: &[String]) -> Vec<Result<(), TopicError>> {
        let ids: Vec<Option<u64>> = names.iter().map(|name| self.metadata.borrow().topic_id(name)).collect();
        let deleted = async {
            let withdrawn = self.withdraw(ids.iter().flatten().copied()).await?;
            let _turn = self.take_turn().await?;
            let left: Vec<_> = withdrawn.iter().flat_map(|topic| self.deleting(topic.id)).collect();
            self.finish_removals(&left).await?;
            Ok::<_, TopicError>(withdrawn.iter().map(|topic| topic.id).collect::<BTreeSet<u64>>())
        };
        let deleted = deleted.await;
        let result = |(name, id): (&String, Option<u64>)| match (&deleted, id) {
            (Ok(deleted), Some(id)) if deleted.contains(&id) => Ok(()),
            (Err(error), Some(_)) => Err(error.clone()),
            _ => Err(TopicError::Unknown(name.clone())),
        };
        names.iter().zip(ids).map(result).collect()
    }

    /// Deletes topics, and returns what this node had of them. The files are removed by
    /// [`Controller::remove_left_files`].
    ///
    /// # Errors
    /// If the change could not be made durable.
    pub async fn withdraw(&self, ids: impl Iterator<Item = u64>) -> Result<Vec<HostedTopic>, TopicError> {
        let _turn = self.take_turn().await?;
        let mut next = self.metadata.borrow().clone();
        let topics: Vec<HostedTopic> = ids.filter_map(|id| next.begin_deletion(id)).collect();
        if topics.is_empty() {
            return Ok(topics);
        }
        match self.store_node(next.node, Space::Reserved).await {
            Ok(()) => self.metadata.borrow_mut().cluster.topics = next.cluster.topics,
            // The next start may find the topics deleted, so nothing more may be acknowledged in them. Or it
            // may find that they exist, so their files must stay.
            Err(StoreFailure { why, replaced: true }) => {
                for topic in topics {
                    self.change_shards(TopicChange::Freeze(Arc::new(topic))).await?;
                }
                return Err(TopicError::Storage(why.to_string()));
            }
            Err(error) => return Err(error.into()),
        }
        for topic in &topics {
            self.change_shards(TopicChange::Withdraw(Arc::new(topic.clone()))).await?;
            tracing::info!(topic = topic.name, id = topic.id, "topic deleted");
        }
        Ok(topics)
    }

    /// Whether [`Controller::remove_left_files`] has something to do.
    pub fn has_left_files(&self) -> bool {
        !self.metadata.borrow().node.deleting.is_empty()
    }

    /// Removes the files of deleted topics, and of partitions that were moved to other nodes.
    ///
    /// # Errors
    /// If some could not be removed. The next call or the next start tries again.
    pub async fn remove_left_files(&self) -> Result<(), TopicError> {
        let _turn = self.take_turn().await?;
        let deleting = self.metadata.borrow().node.deleting.clone();
        self.finish_removals(&deleting).await
    }

    /// Finishes what an earlier run of the broker has begun: removes the files of deleted topics, and of
    /// topics that were not completely created. This start has written the metadata files again. So the names
    /// in them are durable, which is not certain for files that a start only reads.
    #[boxed]
    pub async fn clean_up(&self) {
        let Ok(_turn) = self.take_turn().await else { return };
        let NodeFile { hosted, deleting, .. } = self.metadata.borrow().node.clone();
        let known: BTreeSet<u64> = hosted.iter().chain(&deleting).map(|topic| topic.id).collect();
        if let Err(error) = remove_leftover_topics(&self.data_dir, |id| known.contains(&id)).await {
            tracing::warn!(%error, "the folder of an incomplete topic could not be removed; the next start tries again");
        }
        match self.finish_removals(&deleting).await {
            Ok(()) if deleting.is_empty() => {}
            Ok(()) => reached("deletion of a topic finished by a start"),
            Err(error) => {
                tracing::warn!(%error, "files of a deleted topic could not be removed; the next start tries again");
            }
        }
    }

    /// Removes partitions of a topic. The cluster has moved them to other nodes. Their files are removed by
    /// [`Controller::remove_left_files`].
    ///
    /// # Errors
    /// If that is not durable.
    pub async fn remove_partitions(&self, removed: HostedTopic) -> Result<(), TopicError> {
        let _turn = self.take_turn().await?;

        let mut node = self.metadata.borrow().node.clone();
        node.change_partitions(&removed, |hosted, removed| hosted.difference(removed).copied().collect());
        node.deleting.push(removed.clone());
        self.store_node(node, Space::Reserved).await?;
        Ok(self.change_shards(TopicChange::Remove(Arc::new(removed))).await?)
    }

    /// Removes the files, and then the entries in `deleting`. In between, the cluster's file is written
    /// without the names of deleted topics.
    ///
    /// # Errors
    /// If some files could not be removed. The others are gone.
    pub(super) async fn finish_removals(&self, removed: &[HostedTopic]) -> Result<(), TopicError> {
        let noted: BTreeSet<u64> = self.metadata().node.deleting.iter().map(|left| left.id).collect();
        assert!(removed.iter().all(|left| noted.contains(&left.id)), "a removal is durable before it begins");
        let of_topics: BTreeSet<u64> =
            removed.iter().map(|left| left.id).filter(|id| !self.is_published(*id)).collect();
        let folder = &self.data_dir;
        let done = at_once(removed, |left| {
            let folder = folder.clone();
            let whole = of_topics.contains(&left.id);
            async move {
                match whole {
                    true => remove_topic(&folder, &left.name, left.id).await,
                    false => {
                        remove_partitions(
                            &folder,
                            &left.name,
                            left.id,
                            left.ids_of(0, 1).map(|id| id.partition),
                        )
                        .await
                    }
                }
            }
        });
        let done = done.await;
        let finished: Vec<&HostedTopic> =
            removed.iter().zip(&done).filter(|(_, done)| done.is_ok()).map(|(left, _)| left).collect();
        if finished.iter().any(|left| of_topics.contains(&left.id)) {
            let cluster = self.metadata.borrow().cluster.clone();
            self.store_cluster(cluster, Space::Reserved).await?;
        }
        if !finished.is_empty() {
            let mut node = self.metadata.borrow().node.clone();
            node.deleting.retain(|left| !finished.contains(&left));
            self.store_node(node, Space::Reserved).await?;
        }
        Ok(done.into_iter().collect::<Result<(), _>>().map_err(CoreError::from)?)
    }

    pub(super) fn deleting(&self, topic: u64) -> Vec<HostedTopic> {
        let metadata = self.metadata.borrow();
        metadata.node.deleting.iter().filter(|left| left.id == topic).cloned().collect()
    }
}
