//! The lock of a data directory, and the free space of its file system.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::core;
use crate::driver::simulated::SimulatedMachine;
use crate::sys;

/// A file with an exclusive lock. The lock is released when this is dropped or the process ends.
#[derive(Debug)]
pub struct LockedFile {
    _held: Held,
}

enum Held {
    Kernel { _file: OwnedFd },
    Simulated { machine: Rc<dyn SimulatedMachine>, path: PathBuf },
}

impl std::fmt::Debug for Held {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Held::Kernel { _file } => f.debug_tuple("Kernel").field(_file).finish(),
            Held::Simulated { path, .. } => f.debug_tuple("Simulated").field(path).finish(),
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Held::Simulated { machine, path } = self {
            machine.unlock(path);
        }
    }
}

/// Creates the file at `path` if it does not exist, and locks it (flock(2)). `None` if it is already locked,
/// also by this process. Only for start-up, because it blocks the thread. Works on any thread.
///
/// # Errors
/// The errors of open(2) and flock(2).
pub fn lock(path: impl AsRef<Path>) -> io::Result<Option<LockedFile>> {
    let path = path.as_ref();
    if let Some(machine) = core::try_with(|core| core.machine().cloned()).flatten() {
        if !machine.try_lock(path)? {
            return Ok(None);
        }
        return Ok(Some(LockedFile { _held: Held::Simulated { machine, path: path.to_path_buf() } }));
    }
    let file = sys::open(&sys::c_path(path)?, libc::O_RDWR | libc::O_CREAT, 0o600)?;
    let locked = sys::try_lock(file.as_raw_fd())?;
    Ok(locked.then_some(LockedFile { _held: Held::Kernel { _file: file } }))
}

/// Lets files that are created in a folder be overwritten in place. On btrfs, each write takes new space
/// otherwise, which a full disk does not have, and direct writes go through the page cache. It has no effect
/// on other file systems. Only for start-up, because it blocks the thread.
///
/// # Errors
/// The errors of ioctl_iflags(2).
pub fn overwrite_in_place(folder: impl AsRef<Path>) -> io::Result<()> {
    let folder = sys::c_path(folder.as_ref())?;
    if core::is_simulated() || sys::file_system_magic(&folder)? != sys::BTRFS {
        return Ok(());
    }
    sys::disable_copy_on_write(&sys::open(&folder, libc::O_RDONLY | libc::O_DIRECTORY, 0)?)
}

/// The space of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Free bytes for this user.
    pub free_bytes: u64,
    /// The bytes in use. The rest is free, or reserved for others.
    pub used_bytes: u64,
    /// Total size in bytes.
    pub total_bytes: u64,
}

/// The space of the file system that has `path` (statvfs(3)). Only for start-up and maintenance.
///
/// # Errors
/// The errors of statvfs(3).
pub fn space(path: impl AsRef<Path>) -> io::Result<Space> {
    if let Some(space) = core::try_with(|core| core.machine().map(|machine| machine.space())).flatten() {
        return Ok(space);
    }
    let [free_bytes, used_bytes, total_bytes] = sys::file_system_space(&sys::c_path(path.as_ref())?)?;
    Ok(Space { free_bytes, used_bytes, total_bytes })
}
