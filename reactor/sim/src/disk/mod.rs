//! The simulated disk: `tree` has the folders and files, `content` the bytes of a file, `io` reads and writes
//! them, and `faults` decides what fails.

mod content;
mod faults;
mod io;
mod tree;

use std::cell::RefCell;
use std::fmt;
use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::task::Poll;

pub(super) use self::content::PAGE;
pub use self::faults::DiskFaults;
use self::tree::Node;
pub(super) use self::tree::{Disk, Inode};

/// An error number of Linux.
pub(super) type Errno = i32;

/// A disk. It remains when the machines that use it end. Clones are handles to the same disk.
#[derive(Clone)]
pub struct SimDisk {
    state: Rc<RefCell<Disk>>,
}

impl SimDisk {
    /// An empty disk. `seed` determines what its crashes lose.
    pub fn new(seed: u64) -> SimDisk {
        SimDisk { state: Rc::new(RefCell::new(Disk::new(seed))) }
    }

    /// Simulates a power failure. Each write that was not synced is kept, lost, or torn at sectors of 512
    /// bytes. Each change of a folder that was not synced is kept or lost. Call it while no simulation uses
    /// the disk.
    pub fn crash(&self) {
        self.state.borrow_mut().crash();
    }

    /// The next write fails with `errno`, after a part of it was written.
    pub fn fail_next_write(&self, errno: i32) {
        self.state.borrow_mut().faults.next_write = Some(errno);
    }

    /// The next sync of a file or folder fails with `errno`. The data that it should have saved is lost in
    /// the next crash, even if a later sync succeeds.
    pub fn fail_next_sync(&self, errno: i32) {
        self.fail_sync_after(0, errno);
    }

    /// A later sync fails, after `others` syncs that succeed.
    pub fn fail_sync_after(&self, others: u64, errno: i32) {
        self.state.borrow_mut().faults.next_sync = Some((others, errno));
    }

    /// Whether a failure that `fail_next_sync` or `fail_sync_after` has scheduled is still pending.
    pub fn has_sync_to_fail(&self) -> bool {
        self.state.borrow().faults.next_sync.is_some()
    }

    /// The next read fails with `errno`.
    pub fn fail_next_read(&self, errno: i32) {
        self.state.borrow_mut().faults.next_read = Some(errno);
    }

    /// While the disk is full, everything that needs new space fails with `ENOSPC`: new files, new folders,
    /// and longer files.
    pub fn set_full(&self, full: bool) {
        self.state.borrow_mut().faults.full = full;
    }

    /// Without free inodes, new files and folders fail with `ENOSPC`. Files that exist can still grow.
    pub fn set_no_inodes(&self, no_inodes: bool) {
        self.state.borrow_mut().faults.no_inodes = no_inodes;
    }

    /// Sets the total size that the disk reports, for example to simulate an unmount. It does not limit
    /// writes.
    pub fn set_total_bytes(&self, bytes: u64) {
        self.state.borrow_mut().faults.total_bytes = bytes;
    }

    /// Flips one bit of the byte at `offset` of the file at `path`, in memory and on the disk. Returns false
    /// if there is no such byte.
    pub fn flip_bit(&self, path: impl AsRef<Path>, offset: u64, bit: u8) -> bool {
        let mut disk = self.state.borrow_mut();
        let Ok(inode) = disk.find(path.as_ref()) else { return false };
        match disk.nodes.get_mut(&inode) {
            Some(Node::File(content)) if offset < content.len() => {
                content.flip_bit(offset, bit);
                true
            }
            _ => false,
        }
    }

    /// From now on, the file or folder at `path` cannot be opened or listed: that fails with `errno`, and so
    /// does everything below a folder. With `writes_only`, it can still be opened for reading.
    pub fn forbid(&self, path: impl Into<PathBuf>, errno: i32, writes_only: bool) {
        self.state.borrow_mut().forbidden.insert(path.into(), (errno, writes_only));
    }

    /// Undoes [`SimDisk::forbid`] for `path`.
    pub fn allow(&self, path: impl AsRef<Path>) {
        self.state.borrow_mut().forbidden.remove(path.as_ref());
    }

    /// From now on, the disk has random faults, as `faults` says. The default stops them, but existing
    /// corruption stays.
    pub fn set_faults(&self, faults: DiskFaults) {
        let mut disk = self.state.borrow_mut();
        let growth = faults.full_after_bytes.map(|bytes| disk.used_bytes + bytes);
        disk.limit_bytes = growth.into_iter().chain(faults.capacity_bytes).min();
        disk.faults.plan = faults;
    }

    /// Removes a folder with everything in it, durably, as `rm -r` does. A process can still read and write
    /// the files that it has open. Returns false if there is no such folder.
    pub fn remove_all(&self, path: impl AsRef<Path>) -> bool {
        self.state.borrow_mut().remove_all(path.as_ref()).is_ok()
    }

    /// All files with their lengths, in the order of their paths.
    pub fn files(&self) -> Vec<(PathBuf, u64)> {
        let files = self.state.borrow().files();
        files.into_iter().map(|(path, _, len)| (path, len)).collect()
    }

    /// Waits until `more` further folder entries were created, renamed or removed.
    pub async fn folders_changed(&self, more: u64) {
        let until = self.state.borrow().changed + more;
        poll_fn(|cx| {
            let mut disk = self.state.borrow_mut();
            if disk.changed >= until {
                return Poll::Ready(());
            }
            disk.waiting.push(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Another disk with the same content and without faults. The next crash has the same result on both.
    /// A copy of a running machine's disk has its unsynced data, too, as after `cp -r`. After a
    /// [`crash`](SimDisk::crash) of the copy, it is a snapshot of the block device.
    pub fn copy(&self) -> SimDisk {
        let mut copy = self.state.borrow().clone();
        copy.faults = copy.faults.without_plan();
        copy.limit_bytes = None;
        copy.forbidden.clear();
        copy.waiting.clear();
        SimDisk { state: Rc::new(RefCell::new(copy)) }
    }

    /// How many bytes all reads have returned.
    pub fn bytes_read(&self) -> u64 {
        self.state.borrow().bytes_read
    }

    /// How many writes there were, and their bytes.
    pub fn writes(&self) -> (u64, u64) {
        self.state.borrow().writes
    }

    pub(super) fn with<R>(&self, f: impl FnOnce(&mut Disk) -> R) -> R {
        f(&mut self.state.borrow_mut())
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimDisk").field("nodes", &self.state.borrow().nodes.len()).finish_non_exhaustive()
    }
}
