//! Formats 1 and 2 of `metadata`, which had the cluster's topics in it. They are only read.

use serde::Deserialize;

use crate::metadata::topic::Topic;

/// The first of these formats. It had one copy, and no `generation`.
pub const FIRST: u32 = 1;
/// The last of these formats.
pub const LAST: u32 = 2;

/// The contents of a file in format 1 or 2.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OldFile {
    /// Shows which of two copies is newer.
    #[serde(default)]
    pub generation: u64,
    /// The live journal generation.
    pub epoch: u64,
    /// How many shards wrote that generation.
    pub shards: u32,
    /// The id for the next topic.
    pub next_topic_id: u64,
    /// All topics. The node stored all of them.
    pub topics: Vec<Topic>,
    /// Deleted topics whose files were not removed yet.
    pub deleting: Vec<Topic>,
}
