//! Checks the data directory: write access, file system, direct I/O and free space.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ringlog_reactor::{DIRECT_ALIGN, fs as reactor_fs, probe};

use super::line::{Line, Status};

/// Journals take about 128 MiB a shard. With less free space than this, the disk is soon full.
const ENOUGH_FREE_BYTES: u64 = 2 << 30;

/// One line for each check. Only one line if the data directory cannot be used.
pub fn lines(data_dir: &Path) -> Vec<Line> {
    let folder = nearest(data_dir);
    let writable = writable(data_dir, &folder, write_a_file(&folder));
    match writable.status {
        Status::Fail => vec![writable],
        _ => vec![writable, file_system(&folder), direct(&folder), space(&folder)],
    }
}

/// The line for the result of writing a file into `folder`.
fn writable(data_dir: &Path, folder: &Path, written: io::Result<()>) -> Line {
    const WHAT: &str = "data folder";
    let name = data_dir.display();
    match written {
        Ok(()) if folder == data_dir => Line::ok(WHAT, format!("{name} may be written")),
        Ok(()) => Line::ok(WHAT, format!("{name} may be written (will be created in {})", folder.display())),
        // A broker has a reserve, and frees space there: it may start where nothing else can be written.
        Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
            Line::warning(
                WHAT,
                format!("{name} has no room for another file: {error}"),
                "free blocks or inodes (df, df -i); `ringlog topic delete NAME --data DIR` needs neither",
            )
        }
        Err(error) => Line::fail(
            WHAT,
            format!("{name} cannot be written: {error}"),
            "choose a folder that this user may write with --data",
        ),
    }
}

/// The data directory, or its nearest parent if it does not exist.
pub fn nearest(data_dir: &Path) -> PathBuf {
    // The last parent of a relative path is the empty path, which stands for the current folder.
    match data_dir.parent() {
        _ if data_dir.as_os_str().is_empty() => PathBuf::from("."),
        Some(parent) if data_dir.symlink_metadata().is_err() => nearest(parent),
        _ => data_dir.to_path_buf(),
    }
}

fn write_a_file(folder: &Path) -> io::Result<()> {
    let path = folder.join(format!(".ringlog-probe-{}", std::process::id()));
    fs::write(&path, b"")?;
    fs::remove_file(&path)
}

fn file_system(folder: &Path) -> Line {
    const WHAT: &str = "file system";
    match probe::file_system(folder) {
        Ok(name) if name == "tmpfs" => Line::warning(
            WHAT,
            "tmpfs is memory: nothing on it survives a power cut or a reboot",
            "for durable data, choose a folder on a disk with --data",
        ),
        Ok(name) if name == "overlayfs" => Line::warning(
            WHAT,
            "overlayfs is the container's own file system: all records are lost with the container",
            "mount a volume for the data folder, such as docker run -v ringlog:/data",
        ),
        Ok(name) if name == "nfs" || name == "fuse" => Line::warning(
            WHAT,
            format!(
                "{name}: a synced write is only as durable as on the remote side, and if its locks are local, only a heartbeat in `LOCK` keeps a broker on another machine out"
            ),
            "for durable data, choose a folder on a local ext4 or xfs with --data",
        ),
        Ok(name) if name == "btrfs" || name == "zfs" => Line::warning(
            WHAT,
            format!(
                "{name} needs free space to overwrite a file: on a full disk, a broker stops until its next start"
            ),
            "ext4 and xfs do not; on btrfs, a broker avoids it for a folder that it creates (chattr +C)",
        ),
        Ok(name) => Line::ok(WHAT, name),
        Err(error) => Line::warning(WHAT, format!("is unknown: {error}"), "ext4 and xfs are known to work"),
    }
}

fn direct(folder: &Path) -> Line {
    const WHAT: &str = "direct I/O";
    const ADVICE: &str =
        "a broker works without it, but more slowly; ext4 and xfs on a local disk support it";
    match probe::direct_io(folder) {
        Ok(direct) if direct.works => {
            let align = match (direct.memory_align, direct.offset_align) {
                (Some(memory), Some(offset)) if memory.max(offset) as usize > DIRECT_ALIGN => {
                    let what = format!("the disk needs blocks of {} bytes", memory.max(offset));
                    return Line::warning(WHAT, what, ADVICE);
                }
                (Some(memory), Some(offset)) => format!("alignment {memory} in memory, {offset} in the file"),
                _ => "the file system does not say its alignment; 4096 works".to_owned(),
            };
            Line::ok(WHAT, format!("O_DIRECT works, {align}"))
        }
        Ok(_) => Line::warning(WHAT, "this file system does not support O_DIRECT", ADVICE),
        Err(error) => Line::warning(WHAT, format!("cannot be tested: {error}"), ADVICE),
    }
}

fn space(folder: &Path) -> Line {
    const WHAT: &str = "free space";
    match reactor_fs::space(folder) {
        Ok(space) => {
            let gib = |bytes: u64| format!("{:.1} GiB", bytes as f64 / f64::from(1 << 30));
            let detail = format!("{} of {}", gib(space.free_bytes), gib(space.total_bytes));
            if space.free_bytes >= ENOUGH_FREE_BYTES {
                Line::ok(WHAT, detail)
            } else {
                Line::warning(WHAT, detail, "free some space: on a full disk a broker refuses new records")
            }
        }
        Err(error) => Line::warning(WHAT, format!("is unknown: {error}"), "check it with df"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_folder_is_one_that_is_there() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(nearest(&folder.path().join("a/b/c")), folder.path());
        assert_eq!(nearest(folder.path()), folder.path());
        assert_eq!(nearest(Path::new("surely-not-here/b")), Path::new("."));
    }

    #[test]
    fn a_full_disk_keeps_no_broker_from_starting() {
        let status = |kind: ErrorKind| writable(Path::new("d"), Path::new("d"), Err(kind.into())).status;
        assert_eq!(status(ErrorKind::StorageFull), Status::Warning);
        assert_eq!(status(ErrorKind::QuotaExceeded), Status::Warning);
        assert_eq!(status(ErrorKind::PermissionDenied), Status::Fail);
    }

    #[test]
    fn a_folder_that_may_be_written_has_a_line_for_each_thing_and_stays_empty() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(lines(folder.path()).len(), 4);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
