//! The controller creates, changes and deletes topics, and writes the metadata files. It makes one change at
//! a time. A change can be about many topics; then the files are written once for all of them.
//!
//! Invariants:
//! - A topic is durable in `hosted` before its directory is created. It is published only after all its
//!   partitions exist and the cluster's file names it durably.
//! - Partitions that return to this node exist before `hosted` names them. Otherwise a start could look for
//!   the files of their earlier replicas.
//! - A change runs to its end, even if the client that asked for it disconnects.
//! - If it is not known whether a file was written, no more changes are made until the next start.
//! - A creation does not use the disk's reserve, which is for deletions. So a full disk can always be freed.

mod groups;
mod removals;

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use ringlog_reactor::Notify;
use ringlog_reactor::marks::reached;
use ringlog_replication::cluster::command::AccessChanges;
use ringlog_replication::cluster::settings::{self, Settings};
use ringlog_replication::levels::Level;
use ringlog_storage::{make_topic, remove_topic};

use super::access::publish_access;
use super::at_once::at_once;
use super::topic_checks::{Room, added_partitions, check_alone, check_room, logs_of};
use super::topic_error::StoreFailure;
pub use super::topic_error::TopicError;
use ringlog_broker_base::cores::{CoreError, CoreMessage, Cores, TopicChange};
use ringlog_broker_base::limits::MAX_WAITING_CHANGES;
use ringlog_broker_base::metadata::cluster_file::ClusterFile;
use ringlog_broker_base::metadata::copied_file::Space;
use ringlog_broker_base::metadata::error::MetadataError;
use ringlog_broker_base::metadata::group::Logs;
use ringlog_broker_base::metadata::hosted_topic::HostedTopic;
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::node_file::NodeFile;
use ringlog_broker_base::metadata::topic::{Alteration, Growth, NewTopic, Topic};
use ringlog_broker_base::metadata::topic_config::change_settings;

/// Creates, changes and deletes the topics of this node.
pub struct Controller {
    metadata: RefCell<Metadata>,
    data_dir: PathBuf,
    cores: Cores,
    busy: Cell<bool>,
    done: Notify,
    waiting: Cell<usize>,
    /// Why no more changes are possible.
    broken: RefCell<Option<String>>,
}

/// A new topic, and its partitions on this node.
type NewHosted = (Arc<Topic>, Arc<HostedTopic>);

/// Held during one change.
struct Turn<'a>(&'a Controller);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.busy.set(false);
        self.0.done.notify_all();
    }
}

impl Controller {
    /// Starts from the contents of the metadata files.
    pub fn new(metadata: Metadata, data_dir: PathBuf, cores: Cores) -> Controller {
        Controller {
            metadata: RefCell::new(metadata),
            data_dir,
            cores,
            busy: Cell::new(false),
            done: Notify::new(),
            waiting: Cell::new(0),
            broken: RefCell::default(),
        }
    }

    /// Whether too many changes wait.
    pub fn is_overloaded(&self) -> bool {
        self.waiting.get() >= MAX_WAITING_CHANGES
    }

    /// Creates topics on all shards, durably. The valid ones are created together. If that fails, their
    /// partitions are removed again.
    pub async fn create(&self, requests: Vec<NewTopic>) -> Vec<Result<Arc<Topic>, TopicError>> {
        let _turn = match self.take_turn().await {
            Ok(turn) => turn,
            Err(error) => return vec![Err(error); requests.len()],
        };
        let mut room = Room::of(&self.metadata.borrow());
        let mut valid = Vec::new();
        let mut checked = Vec::new();
        for request in requests {
            let topic = room.take(request).map(Arc::new);
            valid.extend(topic.iter().map(|topic| (Arc::clone(topic), Arc::new(HostedTopic::of(topic)))));
            checked.push(topic);
        }
        let added = self.add(&valid).await;
        let is_added = |topic: Arc<Topic>| match &added {
            Ok(()) => Ok(topic),
            Err(failure) => Err(failure.about(&topic.name)),
        };
        checked.into_iter().map(|topic| topic.and_then(is_added)).collect()
    }

    /// Creates topics that the cluster has created, with the partitions of this node.
    ///
    /// # Errors
    /// If they could not be created.
    pub async fn host(&self, topics: Vec<(Topic, HostedTopic)>) -> Result<(), TopicError> {
        let _turn = self.take_turn().await?;
        let topics = topics.into_iter().map(|(topic, hosted)| (Arc::new(topic), Arc::new(hosted)));
        let topics: Vec<NewHosted> = topics.collect();
        let names = || topics.iter().map(|(topic, _)| topic.name.as_str()).collect::<Vec<_>>().join("`, `");
        self.add(&topics).await.map_err(|failure| failure.about(&names()))
    }

    /// The contents of the metadata files.
    pub fn metadata(&self) -> Ref<'_, Metadata> {
        self.metadata.borrow()
    }

    /// Records that the data directory may have data of this feature level. Earlier releases refuse it then.
    ///
    /// # Errors
    /// If that is not durable.
    pub async fn raise_level(&self, level: Level) -> Result<(), TopicError> {
        if self.metadata.borrow().node.level >= level {
            return Ok(());
        }
        let _turn = self.take_turn().await?;
        let mut node = self.metadata.borrow().node.clone();
        node.level = node.level.max(level);
        Ok(self.store_node(node, Space::Reserved).await?)
    }

    /// The ids of the topics on this node.
    pub fn hosted_topics(&self) -> BTreeSet<u64> {
        self.metadata.borrow().node.hosted.iter().map(|topic| topic.id).collect()
    }

    /// A topic, and its partitions on this node.
    pub fn hosted(&self, topic: u64) -> Option<HostedTopic> {
        self.metadata.borrow().node.hosted.iter().find(|hosted| hosted.id == topic).cloned()
    }

    fn is_published(&self, topic: u64) -> bool {
        self.metadata.borrow().cluster.topics.iter().any(|known| known.id == topic)
    }

    /// Creates more partitions of a topic. The cluster has moved them to this node.
    ///
    /// # Errors
    /// If they could not be created. They are removed again then.
    pub async fn add_partitions(&self, added: HostedTopic) -> Result<(), TopicError> {
        let _turn = self.take_turn().await?;
        // An earlier replica may have left files.
        self.finish_removals(&self.deleting(added.id)).await?;
        let added = Arc::new(added);
        let made = match self.change_shards(TopicChange::Prepare(added.clone())).await {
            // The file names the partitions only now, because a start replays the entries of hosted
            // partitions. The entries of an earlier replica are void when the new partitions exist.
            Ok(()) => {
                let mut node = self.metadata.borrow().node.clone();
                node.change_partitions(&added, |hosted, added| hosted.union(added).copied().collect());
                self.store_node(node, Space::Free).await.map_err(TopicError::from)
            }
            Err(error) => Err(error.into()),
        };
        if made.is_err() {
            self.change_shards(TopicChange::Remove(added)).await?;
        }
        made
    }

    async fn add(&self, topics: &[NewHosted]) -> Result<(), StoreFailure> {
        // The ids are used up even if the creation fails, because the directory of a topic may remain: see
        // `last_topic_id`.
        let Some(last_id) = topics.iter().map(|(topic, _)| topic.id).max() else { return Ok(()) };
        {
            let next_topic_id = &mut self.metadata.borrow_mut().cluster.next_topic_id;
            *next_topic_id = (*next_topic_id).max(last_id + 1);
        }
        let made = match self.prepare(topics).await {
            Ok(()) => self.publish_in_cluster(topics.iter().map(|(topic, _)| &**topic)).await,
            Err(why) => Err(StoreFailure { why, replaced: false }),
        };
        if let Err(failure) = made {
            self.undo(topics, &failure).await;
            return Err(failure);
        }
        for (topic, _) in topics {
            let published = self.change_shards(TopicChange::Publish(Arc::clone(topic))).await;
            published.map_err(|why| StoreFailure { why, replaced: true })?;
            tracing::info!(topic = topic.name, id = topic.id, partitions = topic.partitions, "topic created");
        }
        Ok(())
    }

    /// Creates the partitions of topics that are not visible yet.
    async fn prepare(&self, topics: &[NewHosted]) -> Result<(), CoreError> {
        let mut node = self.metadata.borrow().node.clone();
        node.hosted.extend(topics.iter().map(|(_, hosted)| (**hosted).clone()));
        self.store_node(node, Space::Free).await.map_err(|error| error.why)?;
        let made = at_once(topics, |(topic, _)| {
            let folder = self.data_dir.clone();
            async move { make_topic(&folder, &topic.name, topic.id).await }
        });
        made.await.into_iter().collect::<Result<(), _>>()?;
        for (_, hosted) in topics {
            self.change_shards(TopicChange::Prepare(Arc::clone(hosted))).await?;
        }
        Ok(())
    }

    /// Makes a topic visible as the cluster has it, with changed settings too. An earlier attempt to create
    /// it may have failed after its partitions were created.
    ///
    /// # Errors
    /// If the cluster's file could not be written.
    pub async fn publish(&self, topic: &Topic) -> Result<(), TopicError> {
        if self.metadata.borrow().cluster.topics.contains(topic) {
            return Ok(());
        }
        let _turn = self.take_turn().await?;
        if self.is_published(topic.id) {
            return self.replace(vec![topic.clone()], Space::Reserved).await;
        }
        self.publish_in_cluster([topic].into_iter()).await?;
        Ok(self.change_shards(TopicChange::Publish(Arc::new(topic.clone()))).await?)
    }

    /// Adds topics to the cluster's file.
    async fn publish_in_cluster(&self, topics: impl Iterator<Item = &Topic>) -> Result<(), StoreFailure> {
        let mut cluster = self.metadata.borrow().cluster.clone();
        let hosted = self.hosted_topics();
        for topic in topics {
            assert!(hosted.contains(&topic.id), "a topic is in `hosted` before it is published");
            cluster.topics.push(topic.clone());
        }
        self.store_cluster(cluster, Space::Free).await
    }

    /// A topic as it would be with other settings.
    pub(crate) fn altered(&self, Alteration { name, changes }: &Alteration) -> Result<Topic, TopicError> {
        let known = self.visible_topic(name)?;
        let config = change_settings(&known.config, changes).map_err(TopicError::Config)?;
        check_alone(&config)?;
        Ok(Topic { config, ..known })
    }

    /// Changes settings of different topics. The changes that are possible are made together.
    pub async fn alter(&self, wanted: &[Alteration]) -> Vec<Result<(), TopicError>> {
        let _turn = match self.take_turn().await {
            Ok(turn) => turn,
            Err(error) => return vec![Err(error); wanted.len()],
        };
        let checked: Vec<Result<Topic, TopicError>> = wanted.iter().map(|one| self.altered(one)).collect();
        let changed: Vec<Topic> = checked.iter().flatten().cloned().collect();
        // New settings may free space, so the change may use the reserve.
        let made = if changed.is_empty() { Ok(()) } else { self.replace(changed, Space::Reserved).await };
        checked.into_iter().map(|checked| checked.and_then(|_| made.clone())).collect()
    }

    /// Changes users, ACLs and quotas. That works on a full disk too, because an ACL may have to be removed
    /// at once.
    pub async fn change_access(&self, changes: &AccessChanges) -> Result<(), TopicError> {
        let _turn = self.take_turn().await?;
        let mut cluster = self.metadata.borrow().cluster.clone();
        changes.apply(&mut cluster.access);
        let entries = cluster.access.clone();
        self.store_cluster(cluster, Space::Reserved).await?;
        publish_access(&self.cores, entries).await;
        Ok(())
    }

    /// Changes the settings of a single node. Returns false if the keys of `seen` have other values now.
    pub async fn change_settings(
        &self,
        seen: &[(String, Option<String>)],
        changes: &[(String, Option<String>)],
    ) -> Result<bool, TopicError> {
        let _turn = self.take_turn().await?;
        if !settings::are_as(&self.metadata().cluster.settings, seen) {
            return Ok(false);
        }
        let mut cluster = self.metadata.borrow().cluster.clone();
        settings::change(&mut cluster.settings, changes);
        let changed = Arc::new(Settings(cluster.settings.clone()));
        self.store_cluster(cluster, Space::Reserved).await?;
        self.change_shards(TopicChange::Settings(changed)).await?;
        Ok(true)
    }

    /// Adds partitions to topics. The valid changes are made together.
    pub async fn grow(&self, wanted: &[Growth]) -> Vec<Result<(), TopicError>> {
        let _turn = match self.take_turn().await {
            Ok(turn) => turn,
            Err(error) => return vec![Err(error); wanted.len()],
        };
        let mut grown = Vec::new();
        let mut checked = Vec::new();
        let mut taken = logs_of(&self.metadata.borrow());
        for one in wanted {
            checked.push(self.plan_growth(one, taken).map(|(known, count, logs)| {
                taken += (count * logs.count()) as usize;
                let ranges = vec![(known.partitions, count)];
                let added =
                    Arc::new(HostedTopic { partitions: ranges, ..HostedTopic::of(&known) }.with_logs(logs));
                grown.push((Topic { partitions: one.partitions, ..known }, added));
            }));
        }
        let made = self.add_to(&grown).await;
        checked.into_iter().map(|checked| checked.and_then(|()| made.clone())).collect()
    }

    /// A topic that is to grow, how many partitions it gains, and their logs. The node has `taken` logs.
    pub(crate) fn plan_growth(
        &self,
        wanted: &Growth,
        taken: usize,
    ) -> Result<(Topic, u32, Logs), TopicError> {
        let known = self.visible_topic(&wanted.name)?;
        let count = added_partitions(&wanted.name, known.partitions, wanted.partitions)?;
        let logs = self.hosted(known.id).map_or(Logs::Records, |hosted| hosted.logs());
        check_room(taken, count * logs.count())?;
        Ok((known, count, logs))
    }

    /// Creates the added partitions, and then stores the grown topics.
    async fn add_to(&self, grown: &[(Topic, Arc<HostedTopic>)]) -> Result<(), TopicError> {
        if grown.is_empty() {
            return Ok(());
        }
        let mut node = self.metadata.borrow().node.clone();
        for (_, added) in grown {
            node.change_partitions(added, |hosted, added| hosted.union(added).copied().collect());
        }
        self.store_node(node, Space::Free).await?;
        let making = async {
            for (_, added) in grown {
                self.change_shards(TopicChange::Prepare(added.clone())).await?;
            }
            self.replace(grown.iter().map(|(topic, _)| topic.clone()).collect(), Space::Free).await
        };
        let made = making.await;
        let is_grown = |topic: &Topic| grown.iter().any(|(grown, _)| grown == topic);
        let has_old_counts =
            self.broken.borrow().is_none() && !self.metadata.borrow().cluster.topics.iter().any(is_grown);
        if made.is_err() && has_old_counts {
            // The node's file still names the new partitions. The next start removes them from it.
            for (_, added) in grown {
                self.change_shards(TopicChange::Remove(added.clone())).await?;
            }
        }
        made
    }

    /// Replaces what the cluster's file has of topics. The node's file gets changed settings with its next
    /// change; until then, a start takes them from the cluster's file.
    async fn replace(&self, topics: Vec<Topic>, space: Space) -> Result<(), TopicError> {
        let mut cluster = self.metadata.borrow().cluster.clone();
        for known in &mut cluster.topics {
            if let Some(topic) = topics.iter().find(|topic| topic.id == known.id) {
                known.clone_from(topic);
            }
        }
        self.store_cluster(cluster, space).await?;
        self.metadata.borrow_mut().take_settings();
        for topic in topics {
            let hosted = self.hosted(topic.id);
            self.change_shards(TopicChange::Publish(Arc::new(topic))).await?;
            if let Some(hosted) = hosted {
                self.change_shards(TopicChange::Configure(Arc::new(hosted))).await?;
            }
        }
        Ok(())
    }

    fn visible_topic(&self, name: &str) -> Result<Topic, TopicError> {
        let metadata = self.metadata.borrow();
        let known = metadata.visible_topics().find(|topic| topic.name == name);
        known.cloned().ok_or_else(|| TopicError::Unknown(name.to_owned()))
    }

    /// Removes topics that could not be created. If the cluster's file may name them, their directories stay:
    /// these are durable now, and the next start might not be able to create them durably again.
    async fn undo(&self, topics: &[NewHosted], failure: &StoreFailure) {
        reached("topic could not be made");
        if !failure.replaced
            && let Err(more) = self.remove_prepared(topics).await
        {
            tracing::warn!(%more, "a topic that could not be created could not be removed either");
        }
    }

    async fn remove_prepared(&self, topics: &[NewHosted]) -> Result<(), CoreError> {
        for (topic, hosted) in topics {
            self.change_shards(TopicChange::Withdraw(Arc::clone(hosted))).await?;
            remove_topic(&self.data_dir, &topic.name, topic.id).await?;
        }
        let is_new = |hosted: &HostedTopic| topics.iter().any(|(topic, _)| topic.id == hosted.id);
        let mut node = self.metadata.borrow().node.clone();
        node.hosted.retain(|hosted| !is_new(hosted));
        let stored = self.store_node(node, Space::Free).await;
        // If the file still names the topics, its next write or the next start corrects that.
        self.metadata.borrow_mut().node.hosted.retain(|hosted| !is_new(hosted));
        stored.map_err(|error| error.why)
    }

    async fn change_shards(&self, change: TopicChange) -> Result<(), CoreError> {
        self.cores.ask_all(|_, done| CoreMessage::Topics { change: change.clone(), done }).await.map(|_| ())
    }

    /// Writes the node's file.
    async fn store_node(&self, mut node: NodeFile, space: Space) -> Result<(), StoreFailure> {
        node.revision += 1;
        if let Err(error) = node.store_in(space, &self.data_dir).await {
            self.metadata.borrow_mut().node.revision = node.revision;
            return Err(self.store_failed(error, |found| found.node.revision < node.revision).await);
        }
        self.metadata.borrow_mut().node = node;
        Ok(())
    }

    /// Writes the cluster's file.
    async fn store_cluster(&self, mut cluster: ClusterFile, space: Space) -> Result<(), StoreFailure> {
        cluster.revision += 1;
        if let Err(error) = cluster.store_in(space, &self.data_dir).await {
            self.metadata.borrow_mut().cluster.revision = cluster.revision;
            return Err(self.store_failed(error, |found| found.cluster.revision < cluster.revision).await);
        }
        self.metadata.borrow_mut().cluster = cluster;
        Ok(())
    }

    /// Finds out whether the new file may be on disk. On a full disk the old file remains, and the next
    /// change may succeed.
    async fn store_failed(&self, error: MetadataError, is_old: impl Fn(&Metadata) -> bool) -> StoreFailure {
        let why = error.to_string();
        let replaced = !Metadata::load(&self.data_dir).await.is_ok_and(|found| is_old(&found.metadata));
        if replaced {
            reached("metadata file in doubt");
            tracing::error!(%why, "it is not known whether the metadata is on disk: topics cannot be changed before a restart");
            *self.broken.borrow_mut() = Some(why.clone());
        }
        let why = if error.is_disk_full() { CoreError::DiskFull(why) } else { CoreError::Failed(why) };
        StoreFailure { why, replaced }
    }

    async fn take_turn(&self) -> Result<Turn<'_>, TopicError> {
        self.waiting.set(self.waiting.get() + 1);
        while self.busy.get() {
            self.done.notified().await;
        }
        self.waiting.set(self.waiting.get() - 1);
        if let Some(why) = &*self.broken.borrow() {
            let message = format!("topics cannot be changed before a restart of the broker: {why}");
            return Err(TopicError::Storage(message));
        }
        assert!(!self.busy.replace(true), "only one change is made at a time");
        Ok(Turn(self))
    }
}
