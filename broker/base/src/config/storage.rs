//! The data directory, and the sizes of journals and log memory.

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
    /// A coordinator's log restarts with a snapshot when it exceeds twice the snapshot's size by this many
    /// bytes.
    pub coordinator_log_bytes: usize,
}

/// The least log memory of a shard, and what it needs besides, in containers with little memory.
const LEAST_TAIL_BYTES: u64 = 2 * limits::DEFAULT_JOURNAL_FILE_BYTES;
const LEAST_SHARD_BYTES: u64 = 3 * LEAST_TAIL_BYTES;

impl StorageSizes {
    /// The most shards that fit into `memory` bytes.
    pub fn shards_within(memory: Option<u64>) -> usize {
        memory.map_or(usize::MAX, |bytes| (bytes / LEAST_SHARD_BYTES).max(1) as usize)
    }

    /// Reduces the log memory so that all shards together use at most half of `memory`. The other half is for
    /// everything else.
    pub fn within(self, memory: Option<u64>, shards: usize) -> StorageSizes {
        let share = memory.map_or(u64::MAX, |bytes| bytes / 2 / shards.max(1) as u64);
        StorageSizes { tail_bytes: self.tail_bytes.min(share.max(LEAST_TAIL_BYTES)), ..self }
    }

    /// The same sizes with the log memory that was `asked` for all shards together, or else with a quarter of
    /// what the process may use: the machine's memory, or the container's.
    pub(super) fn with_memory(
        self,
        asked: Option<u64>,
        usable: Option<u64>,
        shards: usize,
    ) -> Result<StorageSizes, ConfigError> {
        let count = shards.max(1) as u64;
        let Some(asked) = asked else {
            let quarter = usable.filter(|_| self.tail_bytes == limits::DEFAULT_TAIL_BYTES).unwrap_or(0) / 4;
            let sizes = self.within(usable, shards);
            return Ok(StorageSizes { tail_bytes: sizes.tail_bytes.max(quarter / count), ..sizes });
        };
        let (least, besides) = (count * LEAST_TAIL_BYTES, count * (LEAST_SHARD_BYTES - LEAST_TAIL_BYTES));
        if asked < least {
            return Err(ConfigError::Memory(format!(
                "--memory is too small ({asked} bytes): a shard needs {} MiB, and this broker has {count}; give --memory {}MiB or more, or fewer --cores",
                LEAST_TAIL_BYTES >> 20,
                least >> 20
            )));
        }
        // With the smallest batches, their index takes a third as much as log memory itself.
        match usable.map(|usable| (usable, (usable.saturating_sub(besides) / 4 * 3).max(least))) {
            Some((usable, most)) if asked > most => Err(ConfigError::Memory(format!(
                "--memory is too large: this machine or container has {} MiB, and the broker also needs some for clients and indexes; give --memory {}MiB or less",
                usable >> 20,
                most >> 20
            ))),
            _ => Ok(StorageSizes { tail_bytes: asked / count, ..self }),
        }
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

/// The data directory that a setting names. Shells replace `~/` only at the start of a word, and not in a
/// file.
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

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const GIB: u64 = 1 << 30;

    fn of_shard(asked: Option<u64>, usable: u64, shards: usize) -> Result<u64, String> {
        let sizes = StorageSizes::default().with_memory(asked, Some(usable), shards);
        sizes.map(|sizes| sizes.tail_bytes).map_err(|error| error.to_string())
    }

    #[test]
    fn log_memory_is_a_quarter_of_the_machine_and_not_less_than_in_earlier_versions() {
        assert_eq!(of_shard(None, 512 * GIB, 64), Ok(2 * GIB));
        assert_eq!(of_shard(None, GIB, 4), Ok(128 * MIB));
        assert_eq!(of_shard(None, 100 * MIB, 2), Ok(64 * MIB));
        let own = StorageSizes { tail_bytes: 16 * MIB, ..StorageSizes::default() };
        assert_eq!(own.with_memory(None, Some(512 * GIB), 1).unwrap(), own, "a program has chosen it");
    }

    #[test]
    fn memory_that_cannot_work_is_refused_with_a_value_that_can() {
        assert!(of_shard(Some(GIB), 8 * GIB, 32).unwrap_err().contains("--memory 2048MiB or more"));
        assert_eq!(of_shard(Some(2048 * MIB), 8 * GIB, 32), Ok(64 * MIB));
        assert!(of_shard(Some(8 * GIB), 8 * GIB, 8).unwrap_err().contains("--memory 5376MiB or less"));
        assert_eq!(of_shard(Some(5376 * MIB), 8 * GIB, 8), Ok(672 * MIB));
    }
}
