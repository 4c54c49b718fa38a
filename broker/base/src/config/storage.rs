//! The data folder, and the sizes of journals and log memory.

use std::path::{Path, PathBuf};

use ringlog_storage::limits;

use super::error::ConfigError;
use crate::limits::COORDINATOR_LOG_BYTES;

/// Sizes for each shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StorageSizes {
    /// Bytes of one journal file.
    pub journal_file_bytes: u64,
    /// The most journal files.
    pub journal_files: u32,
    /// Bytes of recent log kept in memory.
    pub tail_bytes: u64,
    /// A batch of this size or more is written directly into its segment.
    pub direct_write_bytes: usize,
    /// The log of a coordinator begins with a new snapshot when it has so many more bytes than twice the
    /// snapshot.
    pub coordinator_log_bytes: usize,
}

/// The least log memory of a shard, and what it needs besides, in containers with little memory.
const LEAST_TAIL_BYTES: u64 = 2 * limits::DEFAULT_JOURNAL_FILE_BYTES;
const LEAST_SHARD_BYTES: u64 = 3 * LEAST_TAIL_BYTES;

impl StorageSizes {
    /// The most shards that fit into so much memory.
    pub fn shards_within(memory: Option<u64>) -> usize {
        memory.map_or(usize::MAX, |bytes| (bytes / LEAST_SHARD_BYTES).max(1) as usize)
    }

    /// The same sizes with less log memory, if these shards may use only so much memory. Half of it is for
    /// everything else.
    pub fn within(self, memory: Option<u64>, shards: usize) -> StorageSizes {
        let share = memory.map_or(u64::MAX, |bytes| bytes / 2 / shards.max(1) as u64);
        StorageSizes { tail_bytes: self.tail_bytes.min(share.max(LEAST_TAIL_BYTES)), ..self }
    }
}

impl Default for StorageSizes {
    fn default() -> Self {
        StorageSizes {
            journal_file_bytes: limits::DEFAULT_JOURNAL_FILE_BYTES,
            journal_files: limits::DEFAULT_JOURNAL_FILES,
            tail_bytes: limits::DEFAULT_TAIL_BYTES,
            direct_write_bytes: limits::DEFAULT_DIRECT_WRITE_BYTES,
            coordinator_log_bytes: COORDINATOR_LOG_BYTES,
        }
    }
}

/// The data folder that a setting names. Shells replace `~/` only at the start of a word, and not in a file.
///
/// # Errors
/// [`ConfigError::DataFolder`] if the name is empty, or the home folder is not known.
pub fn data_folder(path: PathBuf) -> Result<PathBuf, ConfigError> {
    if path.as_os_str().is_empty() {
        return Err(ConfigError::DataFolder("its name is empty".to_owned()));
    }
    let Ok(rest) = path.strip_prefix("~") else { return Ok(path) };
    if path.exists() {
        // Earlier versions did not expand `~`, so the data may be in a directory with that name.
        return Ok(path);
    }
    match std::env::var_os("HOME").filter(|home| !home.is_empty()) {
        Some(home) => Ok(Path::new(&home).join(rest)),
        None => Err(ConfigError::DataFolder(format!(
            "{} is in the home folder, and HOME is not set; give the whole path",
            path.display()
        ))),
    }
}
