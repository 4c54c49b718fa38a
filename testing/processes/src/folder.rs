//! Temporary folders for the data of brokers.
//!
//! Each start of a broker fills 128 MiB of journal files for each core with zeros. On a disk, most tests
//! would spend their time waiting for these writes, so their folders are in memory if the machine has enough.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{env, fs, thread};

use tempfile::TempDir;

/// The tmpfs that Linux systems have for shared memory.
const MEMORY: &str = "/dev/shm";
const GIB: u64 = 1 << 30;

/// A folder that is removed when it is dropped. It is in memory, unless `TMPDIR` is set or memory is short.
pub fn folder() -> TempDir {
    // Decided once, because tests move files between their folders.
    static PARENT: LazyLock<PathBuf> = LazyLock::new(|| {
        let is_in_memory = env::var_os("TMPDIR").is_none() && has_room_in_memory() == Some(true);
        if is_in_memory { MEMORY.into() } else { env::temp_dir() }
    });
    folder_in(&PARENT)
}

/// A folder in the system's temporary directory, for tests that need the timing or the direct I/O of a disk.
pub fn folder_on_disk() -> TempDir {
    folder_in(&env::temp_dir())
}

fn folder_in(parent: &Path) -> TempDir {
    let made = tempfile::Builder::new().prefix("ringlog-test-").tempdir_in(parent);
    made.unwrap_or_else(|error| panic!("cannot create a folder in {}: {error}; set TMPDIR", parent.display()))
}

/// Whether the folders of eight tests fit, and leave 2 GiB for their processes. By default, a broker has
/// a journal for each core.
fn has_room_in_memory() -> Option<bool> {
    let needed = (2 + thread::available_parallelism().ok()?.get() as u64) * GIB;
    let space = rustix::fs::statvfs(MEMORY).ok()?;
    let memory = fs::read_to_string("/proc/meminfo").ok()?;
    let available = memory.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let available_kib: u64 = available.split_whitespace().next()?.parse().ok()?;
    let is_writable = tempfile::tempfile_in(MEMORY).is_ok();
    Some(is_writable && space.f_bavail * space.f_frsize >= needed && available_kib * 1024 >= needed + 2 * GIB)
}
