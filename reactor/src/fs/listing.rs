//! Lists a folder without blocking the core. io_uring has no operation for that.

use std::io;
use std::path::PathBuf;

use super::folder::{DirEntry, list, read_dir};
use crate::workers::Workers;
use crate::{boxed, core};

/// As [`read_dir`], but a worker thread waits for the disk, so the core can do other work.
///
/// # Errors
/// The errors of [`read_dir`], and an error if no thread can be started.
#[boxed]
pub async fn read_dir_on_worker(path: PathBuf) -> io::Result<Vec<DirEntry>> {
    static LISTING: Workers = Workers::new("ringlog-listing", 1);
    if core::with(|core| core.machine().is_some()) {
        return read_dir(path).await;
    }
    let mut entries = LISTING.run(move || list(&path)).await??;
    entries.sort();
    Ok(entries)
}
