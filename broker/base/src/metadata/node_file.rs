//! The node's file: its identity, the live journal generation, and the partitions on its disk.
//!
//! Invariants:
//! - [`NodeFile::last_start`] grows at every start, and `generation` with it, unless the disk is full.
//!   Journals of any other generation are not read.
//! - Every partition with records on this disk is in `hosted` or in `deleting`. It is added before it gets
//!   its first record, and removed when its last file is durably gone. So recovery does not depend on later
//!   decisions of the cluster.
//! - No partition is in both. A deleted topic is never used again, but a partition that has moved away may
//!   return when its files are gone.
//!
//! Tested by `the_epoch_of_an_earlier_start_ends_where_the_next_one_begins`,
//! `a_start_that_finds_a_topic_deleted_removes_nothing_before_that_is_durable` and
//! `a_topic_that_was_begun_to_be_deleted_is_deleted`.

use std::collections::BTreeSet;
use std::path::Path;

use ringlog_reactor::boxed;
use ringlog_replication::levels::{self, Level};
use ringlog_storage::PreviousGeneration;
use ringlog_storage::check::Known;
use ringlog_storage::limits::MAX_GENERATION;
use serde::{Deserialize, Serialize};

use crate::metadata::copied_file::{CopiedFile, Space};
use crate::metadata::error::MetadataError;
use crate::metadata::hosted_topic::{HostedTopic, ranges};
use crate::metadata::old_formats::{self, OldFile};
use crate::metadata::random_id::RandomId;
use crate::metadata::topic::{Topic, check_settings};

/// `metadata` and its copy. Format 4 names the cluster's feature level, and is written from level 2 on.
/// Before that, the earlier release can still use the data directory. Format 5 is written only with
/// `resumed_by`, and format 6 only with state logs.
pub const NODE_FILE: CopiedFile = CopiedFile { names: ["metadata", "metadata.copy"], format: 6 };

/// The format without a feature level.
const WITHOUT_LEVEL: u32 = 3;
/// The format with a feature level.
const WITH_LEVEL: u32 = 4;
/// The format with `resumed_by`.
const RESUMED: u32 = 5;

/// The number of the first node of a cluster.
const FIRST_NODE: u32 = 1;

/// What a node stores about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeFile {
    /// Grows with every write, and shows which of the two copies is newer.
    pub revision: u64,
    /// The id of the node's cluster.
    pub cluster: RandomId,
    /// The node's number in the cluster.
    pub node: u32,
    /// A random id that is created with the data directory. With a new disk the node is another voter, even
    /// if its number is the same.
    pub data_id: RandomId,
    /// The data directory may have data of this feature level.
    #[serde(default = "first_level", skip_serializing_if = "is_first_level")]
    pub level: Level,
    /// The live journal generation; 0 before the first start.
    pub generation: u64,
    /// The number of the last start, if it continued the live generation because the disk was full.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed_by: Option<u64>,
    /// How many shards wrote that generation.
    pub shards: u32,
    /// The topics with partitions on this node.
    pub hosted: Vec<HostedTopic>,
    /// Deleted topics whose files are not removed yet. If a topic is also in `hosted`, only these partitions
    /// of it are deleted.
    pub deleting: Vec<HostedTopic>,
}

/// The contents of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadNode {
    /// The current format.
    Today(NodeFile),
    /// An old format, which had the topics in it.
    Old(OldFile),
}

impl ReadNode {
    /// Shows which of two copies is newer, also between old and current format.
    pub fn revision(&self) -> u64 {
        match self {
            ReadNode::Today(node) => node.revision,
            ReadNode::Old(old) => old.generation,
        }
    }
}

fn first_level() -> Level {
    levels::FIRST
}

fn is_first_level(level: &Level) -> bool {
    *level == levels::FIRST
}

impl NodeFile {
    /// The file of a new data directory.
    pub fn new(cluster: RandomId) -> NodeFile {
        NodeFile {
            revision: 0,
            cluster,
            node: FIRST_NODE,
            data_id: RandomId::draw(),
            level: levels::FIRST,
            generation: 0,
            resumed_by: None,
            shards: 0,
            hosted: Vec::new(),
            deleting: Vec::new(),
        }
    }

    /// Decodes a file.
    ///
    /// # Errors
    /// [`MetadataError::NewerFormat`], [`MetadataError::NewerLevel`], [`MetadataError::Damaged`] or
    /// [`MetadataError::Settings`].
    pub fn decode(file: &[u8]) -> Result<ReadNode, MetadataError> {
        let (format, json) = NODE_FILE.open(file)?;
        let read = match format {
            old_formats::FIRST..=old_formats::LAST => serde_json::from_slice(json).map(ReadNode::Old),
            _ => serde_json::from_slice(json).map(ReadNode::Today),
        };
        let read = read.map_err(|error| NODE_FILE.damaged(error))?;
        let generation = match &read {
            ReadNode::Today(node) if node.level > levels::newest() => {
                return Err(MetadataError::NewerLevel { found: node.level, known: levels::newest() });
            }
            ReadNode::Today(node) => node.last_start(),
            ReadNode::Old(old) => old.epoch,
        };
        if generation >= MAX_GENERATION {
            return Err(NODE_FILE.damaged("there is no generation after the one it names"));
        }
        match &read {
            ReadNode::Today(node) => node.check()?,
            ReadNode::Old(old) => old.topics.iter().try_for_each(Topic::check_settings)?,
        }
        Ok(read)
    }

    /// Writes both copies durably.
    ///
    /// # Errors
    /// If one cannot be written. Each copy then has its old or its new contents.
    #[boxed]
    pub async fn store(&mut self, data_dir: &Path) -> Result<(), MetadataError> {
        let is_hosted = |left: &HostedTopic| {
            self.hosted
                .iter()
                .any(|topic| topic.id == left.id && !topic.numbers().is_disjoint(&left.numbers()))
        };
        debug_assert!(!self.deleting.iter().any(is_hosted), "no partition is hosted while it is deleted");
        self.revision += 1;
        self.store_in(Space::Reserved, data_dir).await
    }

    /// Writes both copies durably, with the revision as it is.
    ///
    /// # Errors
    /// If one cannot be written. Each copy then has its old or its new contents.
    #[boxed]
    pub async fn store_in(&self, space: Space, data_dir: &Path) -> Result<(), MetadataError> {
        let format = match self.resumed_by {
            _ if self.hosted.iter().chain(&self.deleting).any(|topic| topic.has_state_logs) => {
                NODE_FILE.format
            }
            Some(_) => RESUMED,
            None if is_first_level(&self.level) => WITHOUT_LEVEL,
            None => WITH_LEVEL,
        };
        CopiedFile { format, ..NODE_FILE }.store_in(space, data_dir, self).await
    }

    /// The number of the last start; 0 before the first one.
    pub fn last_start(&self) -> u64 {
        self.generation.max(self.resumed_by.unwrap_or(0))
    }

    /// Notes the start with this number. Unless it `is_resumed`, its generation is the live one.
    pub fn note_start(&mut self, number: u64, shards: u32, is_resumed: bool) {
        self.resumed_by = is_resumed.then_some(number);
        if !is_resumed {
            (self.generation, self.shards) = (number, shards);
        }
    }

    /// The live generation; `None` before the first start.
    pub fn previous(&self) -> Option<PreviousGeneration> {
        (self.generation > 0)
            .then_some(PreviousGeneration { generation: self.generation, shards: self.shards })
    }

    /// What the storage must know to read this data directory while no broker runs.
    pub fn known(&self) -> Known {
        Known {
            previous: self.previous(),
            partitions: self.hosted.iter().flat_map(|topic| topic.owned_by(0, 1)).collect(),
            deleted: self.deleting.iter().map(|topic| (topic.name.clone(), topic.id)).collect(),
        }
    }

    /// Replaces the partitions of a hosted topic. `change` gets the present ones and those of `topic`.
    pub fn change_partitions(
        &mut self,
        topic: &HostedTopic,
        change: impl Fn(&BTreeSet<u32>, &BTreeSet<u32>) -> BTreeSet<u32>,
    ) {
        if let Some(hosted) = self.hosted.iter_mut().find(|hosted| hosted.id == topic.id) {
            hosted.partitions = ranges(change(&hosted.numbers(), &topic.numbers()));
        }
    }

    fn check(&self) -> Result<(), MetadataError> {
        self.hosted.iter().try_for_each(|topic| check_settings(&topic.name, &topic.config))?;
        match self.hosted.iter().chain(&self.deleting).find(|topic| !topic.is_sound()) {
            Some(topic) => Err(NODE_FILE.damaged(format!("partitions of `{}` that cannot be", topic.name))),
            None => Ok(()),
        }
    }
}
