//! The folders that all shards share. They are created before the shards recover, and removed when they are
//! not needed any more.
//!
//! Invariants
//! - The folder of a new generation is always created again, together with its directory entry. An existing
//!   entry can come from an earlier start whose sync has failed, and no later sync repairs that.
//! - The folder of a generation with journal files is removed only after the metadata names a later
//!   generation durably.
//!
//! Tested by `a_generation_is_durable_although_a_sync_of_an_earlier_start_has_failed` and
//! `journals_of_a_generation_that_the_metadata_does_not_know_stay`. The simulator checks the order of the
//! calls in a start.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ringlog_reactor::fs::{self, DirEntry, Kind};
use ringlog_reactor::marks::{mutant, reached};

use crate::config::PreviousGeneration;
use crate::error::{RecoveryError, SYNCING, StoreError};
use crate::files::{layout, side_files};
use crate::flush::reserve::Reserve;
use crate::types::PartitionId;

/// Creates the folder of a new generation, and the folders of all journals and topics, durably. Call it
/// before any shard recovers.
///
/// # Errors
/// When a folder cannot be created, or when there are journals of this generation or a later one. In the
/// second case the metadata file is an old copy, and nothing was changed.
pub async fn prepare_generation(data_dir: &Path, generation: u64) -> Result<(), RecoveryError> {
    match make_generation(data_dir, generation).await {
        // A new folder needs one block.
        Err(error) if error.is_disk_full() => {
            let given_up = Reserve::of(data_dir).give_up_some().await;
            given_up.map_err(StoreError::io("cutting", Reserve::of(data_dir).path()))?;
            make_generation(data_dir, generation).await
        }
        made => made,
    }
}

/// Removes what interrupted starts have left: the folders of `generation` and later ones, and incomplete side
/// files. Call it instead of [`prepare_generation`] if the node resumes the previous generation.
///
/// # Errors
/// As [`prepare_generation`].
pub async fn abandon_generations(data_dir: &Path, generation: u64) -> Result<(), RecoveryError> {
    refuse_later_journals(data_dir, generation).await?;
    side_files::remove_incomplete(data_dir).await;
    for begun in later_generations(data_dir, generation).await? {
        remove_folder(&begun).await?;
    }
    Ok(())
}

/// As [`prepare_generation`], but does not use the reserve on a full disk.
///
/// # Errors
/// As [`prepare_generation`].
pub async fn make_generation(data_dir: &Path, generation: u64) -> Result<(), RecoveryError> {
    abandon_generations(data_dir, generation).await?;
    let (journals, topics) = (layout::journals_dir(data_dir), layout::topics_dir(data_dir));
    for folder in [&journals, &topics] {
        remove_if_empty(folder).await?;
    }
    make_durable(&topics, data_dir).await?;
    Ok(make_durable(&layout::generation_dir(data_dir, generation), data_dir).await?)
}

/// With this file, an operator accepts that folders of the data directory are lost. The next start then
/// continues without their records.
pub const ACCEPT_LOSS: &str = "accept-loss";

/// Fails if a folder with records is missing: the live journals, or the folder of one of these topics (name
/// and id). The folder may be on a disk that is not mounted. Call this before anything is changed, because
/// new files would be created in the empty mount point.
///
/// # Errors
/// When a folder is missing, or cannot be read.
pub async fn check_folders(
    data_dir: &Path,
    previous: Option<PreviousGeneration>,
    topics: impl Iterator<Item = (&str, u64)>,
) -> Result<(), RecoveryError> {
    let Some(previous) = previous else { return Ok(()) };
    // An old copy of the metadata names journals that were removed.
    refuse_later_journals(data_dir, previous.generation + 1).await?;
    let journals = (0..previous.shards).map(|shard| layout::shard_dir(data_dir, previous.generation, shard));
    for dir in journals.chain(topics.map(|(name, id)| layout::topic_dir(data_dir, name, id))) {
        if !fs::exists(&dir).await.map_err(StoreError::io("reading", &dir))? {
            refuse_missing(data_dir, &dir).await?;
        }
    }
    Ok(())
}

/// Fails because a folder has none of its files, unless the operator accepts the loss.
pub(crate) async fn refuse_missing(data_dir: &Path, dir: &Path) -> Result<(), StoreError> {
    let accepted = data_dir.join(ACCEPT_LOSS);
    if mutant("missing-folder-is-damage") || fs::exists(&accepted).await.unwrap_or(false) {
        return Ok(());
    }
    let words = format!(
        "its files are missing; nothing was changed: mount its disk or restore it, and start again; if they are \
         lost for good, create the file {}, and the start goes on without their records",
        accepted.display()
    );
    Err(StoreError::io("opening", dir)(io::Error::new(ErrorKind::NotFound, words)))
}

/// Creates a folder and its parents, and syncs each of them up to `root`. Existing folders are synced too,
/// because a killed start may have created them.
pub(crate) async fn make_durable(dir: &Path, root: &Path) -> Result<(), StoreError> {
    fs::create_dir_all(dir).await.map_err(StoreError::io("creating", dir))?;
    for above in dir.ancestors().skip(1).take_while(|above| above.starts_with(root)) {
        fs::sync_dir(above).await.map_err(StoreError::io(SYNCING, above))?;
    }
    Ok(())
}

/// Fails if there are journals of `generation` or a later one.
pub(crate) async fn refuse_later_journals(data_dir: &Path, generation: u64) -> Result<(), RecoveryError> {
    for path in later_generations(data_dir, generation).await? {
        for (shard, _) in list(&path).await? {
            let is_journal = |entry: &DirEntry| layout::journal_file_number(&entry.name).is_some();
            if list(&shard).await?.iter().any(|(_, entry)| is_journal(entry)) {
                reached("metadata file older than the journals");
                return Err(RecoveryError::OldMetadata { path });
            }
        }
    }
    Ok(())
}

/// The folders of `generation` and later ones. They come from starts that ended before the metadata named
/// their generation.
async fn later_generations(data_dir: &Path, generation: u64) -> Result<Vec<PathBuf>, RecoveryError> {
    let folders = list(&layout::journals_dir(data_dir)).await?.into_iter();
    let later =
        |entry: &DirEntry| layout::generation_number(&entry.name).is_some_and(|number| number >= generation);
    Ok(folders.filter(|(_, entry)| later(entry)).map(|(path, _)| path).collect())
}

/// The largest topic id in a folder's name, or 0. It may belong to a topic that was never created completely.
///
/// # Errors
/// When the folders cannot be listed.
pub async fn last_topic_id(data_dir: &Path) -> Result<u64, RecoveryError> {
    let folders = list(&layout::topics_dir(data_dir)).await?;
    let ids = folders
        .iter()
        .filter(|(_, entry)| entry.kind == Kind::Folder)
        .filter_map(|(_, entry)| layout::topic_id(&entry.name));
    Ok(ids.max().unwrap_or(0))
}

/// The entries of a folder. An absent folder has none.
pub(crate) async fn list(dir: &Path) -> Result<Vec<(PathBuf, DirEntry)>, RecoveryError> {
    match fs::read_dir(dir).await {
        Ok(entries) => Ok(entries.into_iter().map(|entry| (dir.join(&entry.name), entry)).collect()),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        Err(error) => Err(StoreError::io("listing", dir)(error).into()),
    }
}

/// Removes the journals of a generation. Call it when every shard of the next generation is active.
pub async fn remove_generation(data_dir: &Path, generation: u64) -> Result<(), StoreError> {
    remove_folder(&layout::generation_dir(data_dir, generation)).await
}

/// The generations before `live` that still have a folder. If a start is interrupted just after it has begun
/// a generation, the folder of the previous generation remains.
///
/// # Errors
/// When the folder of the journals cannot be read.
pub async fn earlier_generations(data_dir: &Path, live: u64) -> Result<Vec<u64>, RecoveryError> {
    let folders = list(&layout::journals_dir(data_dir)).await?.into_iter();
    let numbers = folders.filter_map(|(_, entry)| layout::generation_number(&entry.name));
    Ok(numbers.filter(|number| *number < live).collect())
}

/// Renames the folder of a generation to mark its journals as corrupt, so that they are kept.
pub async fn keep_damaged_generation(data_dir: &Path, generation: u64) -> Result<(), StoreError> {
    let from = layout::generation_dir(data_dir, generation);
    let to = layout::damaged_generation_dir(data_dir, generation);
    reached("damaged generation kept");
    absent_is_fine(fs::rename(&from, &to).await).map_err(StoreError::io("renaming", from))?;
    // Sync the rename: if a crash restored the old name, a later start could remove the folder.
    let journals = layout::journals_dir(data_dir);
    fs::sync_dir(&journals).await.map_err(StoreError::io(SYNCING, journals))
}

/// Creates the folder of a new topic durably. The folders of its partitions are created with their first
/// segments.
///
/// # Errors
/// When it cannot be created, or its sync fails.
pub async fn make_topic(data_dir: &Path, name: &str, id: u64) -> Result<(), StoreError> {
    ringlog_protocol::TopicName::check(name)?;
    make_durable(&layout::topic_dir(data_dir, name, id), data_dir).await
}

/// Removes the folder of a deleted topic durably, with everything that an interrupted deletion has left in
/// it.
///
/// # Errors
/// When it cannot be removed, or the sync of the removal fails.
pub async fn remove_topic(data_dir: &Path, name: &str, id: u64) -> Result<(), StoreError> {
    ringlog_protocol::TopicName::check(name)?;
    remove_folder(&layout::topic_dir(data_dir, name, id)).await?;
    let topics = layout::topics_dir(data_dir);
    absent_is_fine(fs::sync_dir(&topics).await).map_err(StoreError::io(SYNCING, topics))
}

/// Removes the folders of partitions durably, if a deletion has left any.
///
/// # Errors
/// When a folder cannot be removed, or the sync of the removal fails.
pub async fn remove_partitions(
    data_dir: &Path,
    name: &str,
    id: u64,
    partitions: impl IntoIterator<Item = u32>,
) -> Result<(), StoreError> {
    ringlog_protocol::TopicName::check(name)?;
    let topic = layout::topic_dir(data_dir, name, id);
    for partition in partitions {
        remove_folder(&topic.join(crate::PartitionId { topic: id, partition }.label())).await?;
    }
    absent_is_fine(fs::sync_dir(&topic).await).map_err(StoreError::io(SYNCING, topic))
}

/// Removes the empty folders of topics that the metadata does not know. An interrupted creation leaves them.
/// `is_known` gets the id from the name. Folders with files are kept, because the metadata file may be an old
/// copy.
///
/// # Errors
/// When the folders cannot be listed, or an empty one cannot be removed.
pub async fn remove_leftover_topics(
    data_dir: &Path,
    is_known: impl Fn(u64) -> bool,
) -> Result<(), RecoveryError> {
    for (path, entry) in list(&layout::topics_dir(data_dir)).await? {
        if layout::topic_id(&entry.name).is_some_and(|id| !is_known(id)) {
            reached("folder of a topic that was not made");
            remove_if_empty(&path).await?;
        }
    }
    Ok(())
}

/// Whether the folder of a topic has any files. After an interrupted creation it is empty or absent.
///
/// # Errors
/// When the folder cannot be listed.
pub async fn topic_has_files(data_dir: &Path, name: &str, id: u64) -> std::io::Result<bool> {
    match fs::read_dir(layout::topic_dir(data_dir, name, id)).await {
        Ok(entries) => Ok(!entries.is_empty()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether a partition has a folder. It is created with the first segment.
///
/// # Errors
/// When the file system fails.
pub async fn partition_has_files(
    data_dir: &Path,
    name: &str,
    topic: u64,
    partition: u32,
) -> std::io::Result<bool> {
    fs::exists(layout::partition_dir(data_dir, name, PartitionId { topic, partition })).await
}

async fn remove_folder(dir: &Path) -> Result<(), StoreError> {
    absent_is_fine(fs::remove_dir_all(dir).await).map_err(StoreError::io("removing", dir))
}

pub(crate) async fn remove_if_empty(dir: &Path) -> Result<(), StoreError> {
    use ErrorKind::{DirectoryNotEmpty, NotADirectory, ResourceBusy};
    match fs::remove_dir(dir).await {
        // An operator may have mounted a disk there, or replaced the folder with a link. Both are kept.
        Err(error) if matches!(error.kind(), DirectoryNotEmpty | NotADirectory | ResourceBusy) => Ok(()),
        removed => absent_is_fine(removed).map_err(StoreError::io("removing", dir)),
    }
}

/// Treats "not found" as success, for the removal or rename of a file.
pub(crate) fn absent_is_fine(done: std::io::Result<()>) -> std::io::Result<()> {
    match done {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::Simulation;

    use super::*;

    const EIO: i32 = 5;

    #[test]
    fn a_generation_is_durable_although_a_sync_of_an_earlier_start_has_failed() {
        let data_dir = Path::new("/data");
        for good_syncs in 0..3 {
            let simulation = Simulation::new(good_syncs);
            let disk = simulation.disk();
            simulation.run(async {
                make_durable(data_dir, Path::new("/")).await.unwrap();
                disk.fail_sync_after(good_syncs, EIO);
                prepare_generation(data_dir, 1).await.expect_err("a sync fails");
                prepare_generation(data_dir, 1).await.unwrap();
            });
            simulation.crash();
            Simulation::with_disk(good_syncs, disk).run(async {
                for folder in [layout::generation_dir(data_dir, 1), layout::topics_dir(data_dir)] {
                    assert!(fs::exists(&folder).await.unwrap(), "{folder:?} after {good_syncs} good syncs");
                }
            });
        }
    }

    #[test]
    fn journals_of_a_generation_that_the_metadata_does_not_know_stay() {
        Simulation::new(1).run(async {
            let data_dir = Path::new("/data");
            let shard = layout::shard_dir(data_dir, 2, 0);
            let journal = layout::journal_file(&shard, 0);
            fs::create_dir_all(&shard).await.unwrap();
            fs::replace(&journal, b"records").await.unwrap();
            for generation in [1, 2] {
                let prepared = prepare_generation(data_dir, generation).await;
                assert!(matches!(prepared, Err(RecoveryError::OldMetadata { .. })), "{prepared:?}");
            }
            assert!(fs::exists(&journal).await.unwrap());
        });
    }
}
