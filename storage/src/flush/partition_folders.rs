//! The folders of partitions. Each is created with its first segment.
//!
//! Invariants
//! - The directory entry of a partition's folder is on stable storage before a segment in the folder is used.
//! - If neither the checkpoint nor the journal knows a segment of a partition, an existing folder is removed
//!   and created again. The sync of its directory entry may have failed at an earlier start, and no later
//!   sync repairs that.
//! - A segment that was put aside is emptied on stable storage before it is removed. If a failed sync of the
//!   folder has lost both changes, a crash brings back the old name, but a start does not take an empty file
//!   for a part of the log.
//! - Shards share the folders of topics. If a sync fails, it can lose a directory entry of another shard,
//!   whose own sync would then succeed anyway. So only one shard at a time creates and syncs entries.
//!
//! Tested by `without_a_bug_no_run_fails` and `merged_segments_do_not_come_back_after_a_failed_sync`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::fs::{self, File, OpenOptions};
use ringlog_reactor::marks::reached;

use crate::error::{SYNCING, StoreError};
use crate::files::descriptors::Descriptors;
use crate::files::folders::{absent_is_fine, make_durable};
use crate::files::layout;
use crate::files::parallel::in_parallel;
use crate::limits::SYNCS_IN_FLIGHT;
use crate::partition::{Folder, Partition, Shared};

/// Creates the missing folders of these partitions, and syncs each topic's folder once for all of them. The
/// caller has entered the partitions' [activities](crate::files::permits::Activity).
pub(crate) async fn make(
    shared: &Shared,
    partitions: impl Iterator<Item = &Partition>,
) -> Result<(), StoreError> {
    let lacking: Vec<_> = partitions.filter(|partition| partition.lacks_folder()).collect();
    if lacking.is_empty() {
        return Ok(());
    }
    let _turn = shared.folder_turn.take().await;
    // Do not create a removed data directory again: a start refuses one that has only these folders.
    fs::kind(&shared.data_dir).await.map_err(StoreError::io("looking for", &*shared.data_dir))?;
    make_entries(shared, &lacking).await?;
    let topics: BTreeSet<_> =
        lacking.iter().filter_map(|partition| partition.dir().parent().map(Path::to_path_buf)).collect_cold();
    for topic in &topics {
        shared.descriptors.sync_dir(topic).await.map_err(StoreError::io(SYNCING, topic))?;
    }
    lacking.iter().for_each(|partition| partition.set_folder(Folder::Durable));
    Ok(())
}

/// Creates several folders at a time. If one fails, those that were created are marked, so that a retry skips
/// them.
async fn make_entries(shared: &Shared, lacking: &[&Partition]) -> Result<(), StoreError> {
    let unknown = lacking.iter().enumerate().filter(|(_, partition)| partition.folder() == Folder::Unknown);
    let unknown: Vec<_> = unknown.map(|(at, partition)| (at, partition.dir())).collect();
    let made: Rc<RefCell<Vec<usize>>> = Rc::default();
    let result = in_parallel(SYNCS_IN_FLIGHT, unknown.iter(), |(at, dir)| {
        let (shared, made) = (shared.clone(), Rc::clone(&made));
        async move {
            create_again(&shared, &dir).await?;
            made.borrow_mut().push(at);
            Ok(())
        }
    })
    .await;
    made.borrow().iter().for_each(|at| lacking[*at].set_folder(Folder::Made));
    result
}

async fn create_again(shared: &Shared, dir: &Path) -> Result<(), StoreError> {
    let made = fs::create_dir_all(dir).await.map_err(StoreError::io("creating", dir))?;
    match made.len() {
        1 => return Ok(()),
        0 => {}
        // The topic's folder is missing too.
        _ => {
            let topic = dir.parent().unwrap_or(dir);
            return make_durable(topic, &shared.data_dir).await;
        }
    }
    reached("partition folder made again");
    match fs::remove_dir(dir).await {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => drop(put_aside(dir).await?),
        // An operator may have mounted a disk there, or replaced the folder with a link. It is used as it is.
        Err(error) if matches!(error.kind(), ErrorKind::NotADirectory | ErrorKind::ResourceBusy) => {}
        Err(error) => return Err(StoreError::io("removing", dir)(error)),
    }
    fs::create_dir_all(dir).await.map(drop).map_err(StoreError::io("creating", dir))
}

/// Renames a partition's folder that has no known segment. Returns the new path.
pub(crate) async fn put_aside(dir: &Path) -> Result<PathBuf, StoreError> {
    let to = free_name(|attempt| layout::unsynced_dir(dir, attempt)).await?;
    fs::rename(dir, &to).await.map_err(StoreError::io("renaming", dir))?;
    Ok(to)
}

/// Renames a segment that is not part of the log. Returns the new path.
pub(crate) async fn put_segment_aside(dir: &Path, base_offset: i64) -> Result<PathBuf, StoreError> {
    reached("segment put aside");
    let from = layout::segment_file(dir, base_offset);
    let to = free_name(|attempt| layout::unsynced_file(dir, base_offset, attempt)).await?;
    fs::rename(&from, &to).await.map_err(StoreError::io("renaming", from))?;
    Ok(to)
}

/// Renames the folder of a corrupt partition before a reset, to keep its files.
pub(crate) async fn keep_damaged(partition: &Partition) -> Result<(), StoreError> {
    let dir = partition.dir();
    let to = free_name(|attempt| layout::damaged_dir(&dir, attempt)).await?;
    match fs::rename(&dir, &to).await {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Err(StoreError::io("renaming", dir)(error));
        }
        _ => {}
    }
    partition.forget_segments();
    partition.set_folder(Folder::Unknown);
    Ok(())
}

async fn free_name(name: impl Fn(u32) -> PathBuf) -> Result<PathBuf, StoreError> {
    let mut attempt = 0;
    loop {
        let path = name(attempt);
        if !fs::exists(&path).await.map_err(StoreError::io("reading", &path))? {
            return Ok(path);
        }
        attempt += 1;
    }
}

/// Removes the file of a segment that is not part of the log any more, if there is one.
pub(crate) async fn remove_segment(descriptors: &Rc<Descriptors>, path: &Path) -> Result<(), StoreError> {
    let empty = async || {
        let file = File::open(path, &OpenOptions::new().write(true)).await?;
        file.truncate(0).await?;
        // A failed sync must not be repeated, but a failed truncation may.
        Ok(file.sync_all().await)
    };
    match descriptors.with_one(empty).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        emptied => {
            emptied.map_err(StoreError::io("emptying", path))?.map_err(StoreError::io(SYNCING, path))?
        }
    }
    absent_is_fine(fs::remove_file(path).await).map_err(StoreError::io("removing", path))
}

/// Removes files and folders that are not part of a log any more. If one cannot be removed, it stays.
pub(crate) async fn remove_aside(descriptors: &Rc<Descriptors>, paths: &[PathBuf]) {
    let remove = |path: PathBuf| {
        let descriptors = Rc::clone(descriptors);
        async move {
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let removed = match layout::unsynced_dir_of(name) {
                Some(_) => {
                    absent_is_fine(remove_folder(&path).await).map_err(StoreError::io("removing", &path))
                }
                None => remove_segment(&descriptors, &path).await,
            };
            if let Err(error) = removed {
                tracing::warn!(%error, "a file that is not needed could not be removed");
            }
            Ok(())
        }
    };
    in_parallel(SYNCS_IN_FLIGHT, paths.iter(), remove).await.expect("errors are only reported");
}

/// Removes the folder and its Ringlog files. If there are other files, the folder stays.
async fn remove_folder(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir).await? {
        let is_ours = layout::segment_base(&entry.name).or_else(|| layout::index_base(&entry.name)).is_some()
            || layout::is_unsynced_file(&entry.name);
        if is_ours {
            fs::remove_file(dir.join(&entry.name)).await?;
        }
    }
    match fs::remove_dir(dir).await {
        Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed,
    }
}
