//! Writes and reads the two copies of a shard's checkpoint file.
//!
//! Invariants:
//! - The second copy is replaced only after the first one is on stable storage. So after a crash at least one
//!   copy is complete.
//! - What an older copy needs is deleted only after both copies were replaced. So a start may use either
//!   copy. It uses the newer one, because then less is replayed.
//! - If one copy is corrupt or cannot be read, nothing is lost: a start reports it, and the first checkpoint
//!   writes both copies again.
//!
//! Tested by `acknowledged_batches_survive_kills_and_power_failures_at_any_await`,
//! `one_damaged_or_old_copy_of_each_checkpoint_loses_nothing` and `one_copy_of_a_checkpoint_is_enough`.

use std::io;
use std::path::{Path, PathBuf};

use ringlog_reactor::fs;
use ringlog_reactor::marks::reached;

use crate::error::{MISSING, RecoveryError, StoreError};
use crate::files::layout;
use crate::files::reading::retried;
use crate::flush::reserve::replace_copies;
use crate::format::FormatError;
use crate::format::checkpoint::Checkpoint;

/// The result of reading both copies.
pub(crate) struct ReadCheckpoint {
    /// The newest valid copy.
    pub(crate) best: Option<Checkpoint>,
    /// Both copies are valid, and need the same part of the journal.
    pub(crate) agree: bool,
    /// The copies that cannot be used, and the reasons.
    pub(crate) damaged: Vec<(PathBuf, String)>,
}

/// Replaces both copies durably. After an error, each copy has either the old or the new content.
pub(crate) async fn write(dir: &Path, checkpoint: &Checkpoint) -> io::Result<()> {
    replace_copies(dir, &layout::checkpoint_files(dir), &checkpoint.encode()).await
}

/// Reads the checkpoint of a shard's journal.
///
/// # Errors
/// When neither copy can be used, and one of them could not be read now. That copy may be intact.
pub(crate) async fn read(dir: &Path, generation: u64, shard: u32) -> Result<ReadCheckpoint, RecoveryError> {
    let mut read = ReadCheckpoint { best: None, agree: false, damaged: Vec::new() };
    let mut unread = None;
    let mut has_one_copy = false;
    for path in layout::checkpoint_files(dir) {
        match read_copy(&path, generation, shard).await? {
            Ok((copy, is_only_one)) => {
                has_one_copy |= is_only_one;
                read.agree = read.best.as_ref().is_some_and(|best| best.journal_from == copy.journal_from);
                let is_newer = read.best.as_ref().is_none_or(|best| copy.is_newer_than(best));
                if is_newer {
                    read.best = Some(copy);
                }
            }
            Err(Unusable::Damaged(reason)) => read.damaged.push((path, reason)),
            Err(Unusable::Unread(error)) => {
                read.damaged.push((path, error.to_string()));
                unread = Some(error);
            }
        }
    }
    if has_one_copy && read.damaged.iter().all(|(_, reason)| reason == MISSING) {
        read.damaged.clear();
    }
    if let Some(error) = unread.filter(|_| read.best.is_none()) {
        return Err(error.into());
    }
    if read.best.is_some() && !read.damaged.is_empty() {
        reached("one copy of a checkpoint damaged");
    }
    Ok(read)
}

/// Why a copy is not used.
enum Unusable {
    Damaged(String),
    /// The copy could not be read now, but may be intact.
    Unread(StoreError),
}

/// Reads one copy. Also returns whether its format is so old that no second copy exists.
async fn read_copy(
    path: &Path,
    generation: u64,
    shard: u32,
) -> Result<Result<(Checkpoint, bool), Unusable>, RecoveryError> {
    let bytes = match retried(|| fs::read(path)).await {
        Ok(bytes) => bytes,
        Err(error) => {
            let reason = StoreError::unreadable("reading", path, error);
            return Ok(Err(reason.map_or_else(Unusable::Unread, Unusable::Damaged)));
        }
    };
    match Checkpoint::decode(&bytes) {
        Ok(checkpoint)
            if (checkpoint.journal.generation, checkpoint.journal.shard) == (generation, shard) =>
        {
            Ok(Ok((checkpoint, Checkpoint::has_one_copy(&bytes))))
        }
        Ok(_) => Ok(Err(Unusable::Damaged("it belongs to another journal".to_owned()))),
        Err(error @ FormatError::Version { .. }) => {
            Err(RecoveryError::Format { path: path.to_path_buf(), error })
        }
        Err(error) => Ok(Err(Unusable::Damaged(error.to_string()))),
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::Simulation;

    use super::*;
    use crate::format::identity::JournalIdentity;

    #[test]
    fn only_a_release_that_wrote_two_copies_misses_one() {
        Simulation::new(1).run(async {
            let dir = Path::new("/data");
            fs::create_dir_all(dir).await.unwrap();
            let checkpoint = Checkpoint {
                journal: JournalIdentity { generation: 1, shard: 0, salt: 5 },
                clean: true,
                journal_from: 0,
                partitions: Vec::new(),
            };
            for (version, damaged) in [(3, 1), (1, 0)] {
                let mut bytes = checkpoint.encode();
                bytes[4] = version;
                let crc = crc32c::crc32c_append(crc32c::crc32c(&bytes[..44]), &bytes[48..]);
                bytes[44..48].copy_from_slice(&crc.to_le_bytes());
                fs::replace(&layout::checkpoint_files(dir)[0], &bytes).await.unwrap();
                let read = read(dir, 1, 0).await.unwrap();
                assert_eq!((read.best.is_some(), read.damaged.len()), (true, damaged), "version {version}");
            }
        });
    }
}
