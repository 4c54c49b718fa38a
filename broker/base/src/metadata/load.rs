//! Reads both metadata files, and completes or undoes a change that was interrupted between the two writes.
//!
//! - A new topic is added to `hosted` first, and to `cluster` when its partitions exist. A topic that is only
//!   in `hosted` was not completely created, and has no segment. If it does have one, `cluster` is an old
//!   copy, and the start is refused. On a node of a cluster, `cluster` may not have been written because the
//!   disk failed. The node learns from the metadata log whether the topic exists.
//! - A deleted topic is added to `deleting` first, and removed from `cluster` when its files are gone. A
//!   topic that is in both is deleted.
//! - New partitions of a topic are added to `hosted` first, and to `cluster` when they exist. Those that are
//!   only in `hosted` were not completely created, and have no segment.
//! - Changed settings are written to `cluster` first, so they are taken from there.
//! - A topic that is in `cluster` but neither in `hosted` nor in `deleting` shows that one of the files is an
//!   old copy.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, fs};
use ringlog_replication::cluster::settings::{REMOTE, ROUTING};
use ringlog_replication::levels::{self, Level};
use ringlog_storage::{partition_has_files, topic_has_files};

use crate::metadata::cluster_file::{CLUSTER_FILE, ClusterFile};
use crate::metadata::error::MetadataError;
use crate::metadata::group::Groups;
use crate::metadata::group_config;
use crate::metadata::hosted_topic::{HostedTopic, ranges};
use crate::metadata::node_file::{NODE_FILE, NodeFile, ReadNode};
use crate::metadata::old_formats::OldFile;
use crate::metadata::random_id::RandomId;
use crate::metadata::topic::{METADATA_TOPIC_ID, Topic};
use crate::metadata::topic_config::needed_level;

/// The contents of both files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// The node's file.
    pub node: NodeFile,
    /// The cluster's file.
    pub cluster: ClusterFile,
}

/// The result of reading the files.
#[derive(Debug)]
pub struct ReadMetadata {
    /// The contents of the files.
    pub metadata: Metadata,
    /// Corrupt copies, and what is wrong with them.
    pub damaged: Vec<(PathBuf, String)>,
    /// There is no `cluster` file. It must be written before `metadata`.
    pub lacks_cluster_file: bool,
}

impl Metadata {
    /// The metadata of a new data directory.
    fn of_new_folder() -> Metadata {
        let cluster = ClusterFile::new(RandomId::draw());
        Metadata { node: NodeFile::new(cluster.cluster), cluster }
    }

    /// Reads the files of a data directory. A directory without them, and without other files of Ringlog, is
    /// new.
    ///
    /// # Errors
    /// If a file cannot be read, or the two files do not belong together.
    #[boxed]
    pub async fn load(data_dir: &Path) -> Result<ReadMetadata, MetadataError> {
        if !NODE_FILE.exists(data_dir).await? {
            for there in ["journal", "topics"] {
                if fs::exists(data_dir.join(there)).await? {
                    return Err(MetadataError::Missing { there, missing: NODE_FILE.name() });
                }
            }
            let metadata = Metadata::of_new_folder();
            return Ok(ReadMetadata { metadata, damaged: Vec::new(), lacks_cluster_file: true });
        }
        let node = NODE_FILE.load(data_dir, NodeFile::decode, ReadNode::revision).await?;
        let node_damage = node.damaged.filter(|_| node.newest.revision() > 0);
        match node.newest {
            ReadNode::Old(old) => {
                reached("metadata of an earlier format");
                let metadata = Metadata::of_old(old);
                let damaged = node_damage.into_iter().collect();
                Ok(ReadMetadata { metadata, damaged, lacks_cluster_file: true })
            }
            ReadNode::Today(node) => {
                if !CLUSTER_FILE.exists(data_dir).await? {
                    let (there, missing) = (NODE_FILE.name(), CLUSTER_FILE.name());
                    return Err(MetadataError::Missing { there, missing });
                }
                let revision = |cluster: &ClusterFile| cluster.revision;
                let cluster = CLUSTER_FILE.load(data_dir, ClusterFile::decode, revision).await?;
                let damaged = node_damage.into_iter().chain(cluster.damaged).collect();
                let mut metadata = Metadata { node, cluster: cluster.newest };
                metadata.agree(data_dir).await?;
                Ok(ReadMetadata { metadata, damaged, lacks_cluster_file: false })
            }
        }
    }

    /// The topics that clients see: all but the metadata log of the cluster.
    pub fn visible_topics(&self) -> impl Iterator<Item = &Topic> {
        self.cluster.topics.iter().filter(|topic| topic.id != METADATA_TOPIC_ID)
    }

    /// The feature level that a cluster needs for the settings of these topics, and for the mirrors, the
    /// gateways and the object store.
    pub fn level_of_settings(&self) -> Level {
        let needed = self.visible_topics().filter_map(|topic| needed_level(&topic.config));
        let of_mirrors = (!self.cluster.settings.is_empty()).then_some(levels::SITES);
        let has_routing = self.cluster.settings.keys().any(|key| key.starts_with(ROUTING));
        let of_groups =
            self.cluster.groups.values().filter_map(|group| group_config::needed_level(&group.config));
        let of_store =
            self.cluster.settings.keys().any(|key| key.starts_with(REMOTE)).then_some(levels::REMOTE);
        let of_gateways = has_routing.then_some(levels::GATEWAYS);
        needed
            .chain(of_groups)
            .map(|(level, _)| level)
            .chain(of_mirrors)
            .chain(of_gateways)
            .chain(of_store)
            .max()
            .unwrap_or(levels::FIRST)
    }

    /// The settings and queues of groups, for the shards.
    pub fn groups(&self) -> Groups {
        self.cluster
            .groups
            .iter()
            .map(|(name, group)| (name.as_str().into(), Arc::new(group.clone())))
            .collect()
    }

    /// Converts a file of an old format, which had the topics in it.
    fn of_old(old: OldFile) -> Metadata {
        let cluster = ClusterFile {
            next_topic_id: old.next_topic_id,
            topics: old.topics,
            ..ClusterFile::new(RandomId::draw())
        };
        let node = NodeFile {
            revision: old.generation,
            generation: old.epoch,
            shards: old.shards,
            hosted: cluster.topics.iter().map(HostedTopic::of).collect(),
            deleting: old.deleting.iter().map(HostedTopic::of).collect(),
            ..NodeFile::new(cluster.cluster)
        };
        Metadata { node, cluster }
    }

    /// Compares the two files.
    async fn agree(&mut self, data_dir: &Path) -> Result<(), MetadataError> {
        let Metadata { node, cluster } = self;
        if node.cluster != cluster.cluster {
            let words =
                format!("`metadata` is of cluster {}, `cluster` of {}", node.cluster, cluster.cluster);
            return Err(MetadataError::Unlike(words));
        }
        let hosted: BTreeSet<u64> = node.hosted.iter().map(|topic| topic.id).collect_cold();
        let deleting: BTreeSet<u64> = node.deleting.iter().map(|topic| topic.id).collect_cold();
        cluster.topics.retain(|topic| hosted.contains(&topic.id) || !deleting.contains(&topic.id));
        if let Some(topic) = cluster.topics.iter().find(|topic| !hosted.contains(&topic.id)) {
            let words = format!("`cluster` names topic `{}`, and `metadata` does not", topic.name);
            return Err(MetadataError::Unlike(words));
        }
        let known: BTreeSet<u64> = cluster.topics.iter().map(|topic| topic.id).collect_cold();
        let unknown: Vec<_> = node.hosted.extract_if(.., |topic| !known.contains(&topic.id)).collect();
        for topic in unknown {
            match topic_has_files(data_dir, &topic.name, topic.id).await? {
                false => reached("topic hosted and never made"),
                // The metadata log decides whether the cluster has the topic.
                true if topic.is_replicated => node.hosted.push(topic),
                true => {
                    let name = topic.name;
                    return Err(MetadataError::Unlike(format!(
                        "`metadata` names topic `{name}`, which has records, and `cluster` does not"
                    )));
                }
            }
        }
        self.cluster.remove_queues_of_deleted_topics();
        self.undo_growth(data_dir).await?;
        self.take_settings();
        Ok(())
    }

    /// Removes partitions from the node's file that were about to be added to a topic. In a cluster, the
    /// metadata log decides about them.
    async fn undo_growth(&mut self, data_dir: &Path) -> Result<(), MetadataError> {
        for hosted in self.node.hosted.iter_mut().filter(|topic| !topic.is_replicated) {
            let topic = self.cluster.topics.iter().find(|topic| topic.id == hosted.id);
            let Some(topic) = topic else { continue };
            let (known, name) = (topic.partitions, &hosted.name);
            for added in hosted.numbers().range(known..) {
                if partition_has_files(data_dir, name, hosted.id, *added).await? {
                    return Err(MetadataError::Unlike(format!(
                        "`metadata` names partition {added} of topic `{name}`, which has records, and `cluster` does not"
                    )));
                }
            }
            hosted.partitions = ranges(hosted.numbers().range(..known).copied());
        }
        Ok(())
    }

    /// Takes over changed settings from the cluster's file, which has them first.
    pub fn take_settings(&mut self) {
        for hosted in &mut self.node.hosted {
            let topic = self.cluster.topics.iter().find(|topic| topic.id == hosted.id);
            if let Some(topic) = topic.filter(|topic| topic.config != hosted.config) {
                hosted.config = topic.config.clone();
            }
        }
    }

    /// The id of the topic with this name.
    pub fn topic_id(&self, name: &str) -> Option<u64> {
        self.cluster.topics.iter().find(|topic| topic.name == name).map(|topic| topic.id)
    }

    /// Moves a topic from `hosted` to `deleting`, and returns it. `None` if there is no such topic. The
    /// caller then stores the node's file, removes the topic's files, stores the cluster's file, and removes
    /// the topic from `deleting`, in that order.
    pub fn begin_deletion(&mut self, id: u64) -> Option<HostedTopic> {
        let at = self.node.hosted.iter().position(|topic| topic.id == id)?;
        self.cluster.topics.retain(|topic| topic.id != id);
        let topic = self.node.hosted.remove(at);
        self.node.deleting.push(topic.clone());
        Some(topic)
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::Simulation;

    use super::*;

    const DATA: &str = "/data";

    fn sample() -> Metadata {
        let topic = Topic { id: 1, name: "orders".into(), partitions: 3, config: Default::default() };
        let mut metadata = Metadata::of_new_folder();
        metadata.node.hosted.push(HostedTopic::of(&topic));
        metadata.cluster.topics.push(topic);
        (metadata.node.generation, metadata.node.shards) = (7, 2);
        metadata
    }

    async fn store(metadata: &mut Metadata) {
        fs::create_dir_all(DATA).await.unwrap();
        metadata.node.store(Path::new(DATA)).await.unwrap();
        metadata.cluster.store(Path::new(DATA)).await.unwrap();
    }

    #[boxed]
    async fn load() -> Result<ReadMetadata, MetadataError> {
        Metadata::load(Path::new(DATA)).await
    }

    /// Changes the sample, writes it into a directory, and reads it back.
    fn read_back(change: impl Fn(&mut Metadata), has_records: bool) -> Result<Metadata, MetadataError> {
        Simulation::new(1).run(async {
            let mut metadata = sample();
            change(&mut metadata);
            store(&mut metadata).await;
            if has_records {
                fs::create_dir_all("/data/topics/orders@1/0").await.unwrap();
            }
            load().await.map(|read| read.metadata)
        })
    }

    #[test]
    fn what_is_stored_is_read() {
        Simulation::new(1).run(async {
            let mut stored = sample();
            store(&mut stored).await;
            let read = load().await.unwrap();
            assert!(read.metadata == stored && read.damaged.is_empty() && !read.lacks_cluster_file);
        });
    }

    #[test]
    fn either_copy_of_either_file_may_be_lost_and_the_newer_one_is_used() {
        for (file, lost) in [(&NODE_FILE, 0), (&NODE_FILE, 1), (&CLUSTER_FILE, 0), (&CLUSTER_FILE, 1)] {
            for contents in [None, Some(&b""[..]), Some(b"ringlog-metadata 3 crc32c=00000000\n{}")] {
                Simulation::new(1).run(async {
                    let mut stored = sample();
                    store(&mut stored).await;
                    stored.cluster.next_topic_id = 9;
                    store(&mut stored).await;
                    let path = file.paths(Path::new(DATA))[lost].clone();
                    match contents {
                        Some(contents) => fs::replace(&path, contents).await.unwrap(),
                        None => fs::remove_file(&path).await.unwrap(),
                    }
                    let read = load().await.unwrap();
                    assert_eq!(read.metadata, stored);
                    let damaged: Vec<_> = read.damaged.into_iter().map(|(path, _)| path).collect();
                    assert_eq!(damaged, [path]);
                });
            }
        }
    }

    #[test]
    fn of_two_copies_the_newer_one_is_used() {
        Simulation::new(1).run(async {
            let mut old = sample();
            store(&mut old).await;
            let mut new = old.clone();
            new.node.generation += 1;
            new.node.revision += 1;
            let [first, _] = NODE_FILE.paths(Path::new(DATA));
            fs::replace(&first, &NODE_FILE.encode(&new.node)).await.unwrap();
            assert_eq!(load().await.unwrap().metadata, new);
            fs::remove_file(&first).await.unwrap();
            assert_eq!(load().await.unwrap().metadata, old);
        });
    }

    #[test]
    fn a_topic_that_was_begun_to_be_made_was_never_made() {
        let begun = |metadata: &mut Metadata| metadata.cluster.topics.clear();
        assert!(read_back(begun, false).unwrap().node.hosted.is_empty());
        // The topic has records, so it was created. Then `cluster` must be an old copy.
        let refused = read_back(begun, true).unwrap_err();
        assert!(matches!(&refused, MetadataError::Unlike(words) if words.contains("orders")), "{refused}");
        // In a cluster, the metadata log decides.
        let replicated = |metadata: &mut Metadata| {
            begun(metadata);
            metadata.node.hosted[0].is_replicated = true;
        };
        assert!(read_back(replicated, false).unwrap().node.hosted.is_empty());
        assert_eq!(read_back(replicated, true).unwrap().node.hosted.len(), 1);
    }

    #[test]
    fn partitions_that_were_begun_to_be_added_are_not_there() {
        let begun = |metadata: &mut Metadata| metadata.node.hosted[0].partitions = vec![(0, 5)];
        assert_eq!(read_back(begun, true).unwrap().node.hosted[0].partitions, [(0, 3)]);
        // Partition 0 has records, so this `cluster` is an old copy.
        let old = |metadata: &mut Metadata| {
            begun(metadata);
            metadata.cluster.topics[0].partitions = 0;
        };
        let refused = read_back(old, true).unwrap_err();
        assert!(
            matches!(&refused, MetadataError::Unlike(words) if words.contains("partition 0")),
            "{refused}"
        );
    }

    #[test]
    fn a_topic_that_was_begun_to_be_deleted_is_deleted() {
        let begun = |metadata: &mut Metadata| {
            let cluster = metadata.cluster.clone();
            metadata.begin_deletion(1).unwrap();
            metadata.cluster = cluster;
        };
        let read = read_back(begun, true).unwrap();
        assert!(read.cluster.topics.is_empty() && read.node.hosted.is_empty());
        assert_eq!(read.node.deleting.len(), 1);
    }

    #[test]
    fn a_topic_stays_while_a_partition_that_has_moved_away_is_deleted() {
        let moved = |metadata: &mut Metadata| {
            let topic = &mut metadata.node.hosted[0];
            (topic.partitions, topic.is_replicated) = (vec![(0, 2)], true);
            metadata.node.deleting.push(HostedTopic { partitions: vec![(2, 1)], ..topic.clone() });
        };
        let Metadata { node, cluster } = read_back(moved, true).unwrap();
        assert_eq!((cluster.topics.len(), node.hosted.len(), node.deleting.len()), (1, 1, 1));
    }

    #[test]
    fn files_that_do_not_belong_together_are_refused() {
        let unknown = |metadata: &mut Metadata| metadata.node.hosted.clear();
        let of_another = |metadata: &mut Metadata| metadata.cluster = Metadata::of_new_folder().cluster;
        for unlike in [unknown, of_another] {
            let refused = read_back(unlike, false).unwrap_err();
            assert!(matches!(refused, MetadataError::Unlike(_)), "{refused}");
        }
    }

    #[test]
    fn a_file_that_is_missing_beside_another_is_named() {
        Simulation::new(1).run(async {
            store(&mut sample()).await;
            for path in CLUSTER_FILE.paths(Path::new(DATA)) {
                fs::remove_file(path).await.unwrap();
            }
            let refused = load().await.unwrap_err().to_string();
            assert!(refused.contains("`metadata` but no file `cluster`"), "{refused}");
            for path in NODE_FILE.paths(Path::new(DATA)) {
                fs::remove_file(path).await.unwrap();
            }
            fs::create_dir_all("/data/journal").await.unwrap();
            let refused = load().await.unwrap_err().to_string();
            assert!(refused.contains("`journal` but no file `metadata`"), "{refused}");
        });
    }
}
