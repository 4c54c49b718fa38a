//! The topics of the cluster.
//!
//! Invariant: a topic id is used only once. Each cluster begins at a different id. So a client that was
//! disconnected while the data directory was replaced does not take a topic of the new directory for the old
//! one.
//!
//! Tested by `the_id_of_a_topic_that_could_not_be_made_is_used_up`,
//! `the_id_of_a_topic_that_was_deleted_before_is_not_used_again` and
//! `a_consumer_does_not_go_on_in_another_data_folder`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ringlog_reactor::boxed;
use ringlog_reactor::cold::ColdCollect;
use ringlog_security::access::{Access, Entries};
use serde::{Deserialize, Serialize};

use crate::metadata::copied_file::{CopiedFile, Space};
use crate::metadata::error::MetadataError;
use crate::metadata::group::Group;
use crate::metadata::group_config::GroupConfig;
use crate::metadata::random_id::RandomId;
use crate::metadata::topic::Topic;

/// `cluster` and its copy.
pub const CLUSTER_FILE: CopiedFile = CopiedFile { names: ["cluster", "cluster.copy"], format: 4 };
/// The format of a file without users, ACLs and quotas. Earlier versions can read it.
const WITHOUT_ACCESS: u32 = 1;
/// The format of a file with users, ACLs and quotas, and without groups.
const WITHOUT_GROUPS: u32 = 2;
/// The format of a file with groups, and without mirrors.
const WITHOUT_SETTINGS: u32 = 3;

/// The low bits of a topic id, which count the topics of a cluster. The higher bits are random. The whole id
/// stays exact in programs that read a JSON number as a double.
const COUNTED_BITS: u32 = 16;

/// What all nodes of a cluster agree on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterFile {
    /// Grows with every write, and shows which of the two copies is newer.
    pub revision: u64,
    /// The id of the cluster.
    pub cluster: RandomId,
    /// The id for the next topic.
    pub next_topic_id: u64,
    /// All topics.
    pub topics: Vec<Topic>,
    /// The users, ACLs and quotas of a node that is alone. A cluster has them in its metadata log.
    #[serde(default, skip_serializing_if = "Entries::is_empty")]
    pub access: Entries,
    /// The settings and queues of groups, by name, on a node that is alone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, Group>,
    /// The mirrors of a node that is alone, as a cluster has them in its settings.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, String>,
}

impl ClusterFile {
    /// The file of a new cluster.
    pub fn new(cluster: RandomId) -> ClusterFile {
        let next_topic_id = Self::first_topic_id(cluster);
        ClusterFile {
            revision: 0,
            cluster,
            next_topic_id,
            topics: Vec::new(),
            access: Entries::new(),
            groups: BTreeMap::new(),
            settings: BTreeMap::new(),
        }
    }

    /// The id of the first topic of a cluster.
    pub fn first_topic_id(cluster: RandomId) -> u64 {
        (u64::from(cluster.first_32_bits()) << COUNTED_BITS) + 1
    }

    /// Decodes a file.
    ///
    /// # Errors
    /// [`MetadataError::NewerFormat`], [`MetadataError::Damaged`] or [`MetadataError::Settings`].
    pub fn decode(file: &[u8]) -> Result<ClusterFile, MetadataError> {
        let cluster: ClusterFile = CLUSTER_FILE.decode(file)?;
        cluster.topics.iter().try_for_each(Topic::check_settings)?;
        Access::read(&cluster.access).map_err(|why| CLUSTER_FILE.damaged(why))?;
        for group in cluster.groups.values() {
            GroupConfig::read(&group.config).map_err(|why| CLUSTER_FILE.damaged(why))?;
        }
        Ok(cluster)
    }

    /// Removes the queues of deleted topics. The file may name them until the next change of a group.
    pub fn remove_queues_of_deleted_topics(&mut self) {
        let topics: BTreeSet<u64> = self.topics.iter().map(|topic| topic.id).collect_cold();
        self.groups.values_mut().for_each(|group| group.queues.retain(|topic, _| topics.contains(topic)));
        self.groups.retain(|_, group| *group != Group::default());
    }

    /// Writes both copies durably.
    ///
    /// # Errors
    /// If one cannot be written. Each copy then has its old or its new contents.
    #[boxed]
    pub async fn store(&mut self, data_dir: &Path) -> Result<(), MetadataError> {
        debug_assert!(self.topics.iter().all(|topic| topic.id < self.next_topic_id), "no id is used again");
        self.revision += 1;
        self.store_in(Space::Reserved, data_dir).await
    }

    /// Writes both copies without a new revision.
    #[boxed]
    pub async fn store_in(&self, space: Space, data_dir: &Path) -> Result<(), MetadataError> {
        let format = match (self.groups.is_empty(), self.access.is_empty()) {
            _ if !self.settings.is_empty() => CLUSTER_FILE.format,
            (false, _) => WITHOUT_SETTINGS,
            (true, false) => WITHOUT_GROUPS,
            (true, true) => WITHOUT_ACCESS,
        };
        CopiedFile { format, ..CLUSTER_FILE }.store_in(space, data_dir, self).await
    }
}
