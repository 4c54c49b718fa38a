//! An operator's decision that the feature level must not rise for now: the file `hold`. Earlier
//! releases ignore it.

use std::path::Path;

use ringlog_reactor::boxed;
use ringlog_replication::readiness::Hold;
use serde::{Deserialize, Serialize};

use crate::metadata::copied_file::CopiedFile;
use crate::metadata::error::MetadataError;

/// `hold` and its copy.
pub const HOLD_FILE: CopiedFile = CopiedFile { names: ["hold", "hold.copy"], format: 1 };

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Contents {
    /// Counts the decisions of the cluster, so it also shows which copy is newer.
    number: u64,
    is_on: bool,
}

/// Reads the decision. Without one, and if the file is corrupt, the level may rise.
///
/// # Errors
/// If the file cannot be read now, or has a newer format.
#[boxed]
pub async fn load(data_dir: &Path) -> Result<Hold, MetadataError> {
    match HOLD_FILE.load_optional(data_dir, |contents: &Contents| contents.number).await {
        Ok(None) => Ok(Hold::default()),
        Ok(Some(read)) => Ok(Hold { number: read.newest.number, is_on: read.newest.is_on }),
        Err(error @ MetadataError::Damaged { .. }) => {
            tracing::warn!(%error, "whether the level of the cluster is held is unknown; the other nodes may know it");
            Ok(Hold::default())
        }
        Err(error) => Err(error),
    }
}

/// Writes the decision durably.
///
/// # Errors
/// If the file cannot be written.
#[boxed]
pub async fn store(hold: Hold, data_dir: &Path) -> Result<(), MetadataError> {
    HOLD_FILE.store(data_dir, &Contents { number: hold.number, is_on: hold.is_on }).await
}
