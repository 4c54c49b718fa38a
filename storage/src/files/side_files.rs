//! The directory of the side files, which all shards share. `store/keep_aside.rs` writes them.

use std::io::{self, ErrorKind};
use std::path::Path;

use ringlog_reactor::fs::{self, DirEntry};

use crate::files::layout::{self, is_side_file};

/// The number of side files in a data directory.
///
/// # Errors
/// When their directory cannot be read.
pub(crate) async fn count_side_files(data_dir: &Path) -> io::Result<usize> {
    Ok(entries(data_dir).await?.iter().filter(|entry| is_side_file(&entry.name)).count())
}

/// Removes the side files that a crash has left incomplete. Their logs were not cut, so nothing is lost. Call
/// it only while no shard runs.
pub(crate) async fn remove_incomplete(data_dir: &Path) {
    for entry in entries(data_dir).await.unwrap_or_default() {
        if layout::is_incomplete_side_file(&entry.name) {
            let _only_takes_space = fs::remove_file(layout::side_dir(data_dir).join(entry.name)).await;
        }
    }
}

async fn entries(data_dir: &Path) -> io::Result<Vec<DirEntry>> {
    let dir = layout::side_dir(data_dir);
    // A listing needs a worker thread, and most nodes never have this directory.
    if !fs::exists(&dir).await? {
        return Ok(Vec::new());
    }
    match fs::read_dir_on_worker(dir).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed,
    }
}
