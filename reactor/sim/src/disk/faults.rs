//! The faults of a disk.

use std::time::Duration;

use ringlog_reactor::Random;

use super::Errno;
use super::content::PAGE;

/// How often a disk fails, and how ([`SimDisk::set_faults`](super::SimDisk::set_faults)). Each number except
/// the last two means "about once in this many operations". 0 means never, and the default is a disk without
/// faults.
///
/// A program must handle the first faults. The last ones (`misdirect`, `lost_write`, `bit_rot`) are silent:
/// the operation reports success, and a program can only detect the corruption later.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// A read fails with `EIO`.
    pub read_error: u64,
    /// A write fails with `EIO`, after a part of it was written.
    pub write_error: u64,
    /// An fsync, or a write with `RWF_DSYNC`, fails with `EIO`. The data that it should have saved is lost in
    /// the next crash.
    pub sync_error: u64,
    /// A read, write or sync takes `stall_for` longer.
    pub stall: u64,
    /// A read returns less than it was asked for: whole blocks if the file was opened for direct I/O,
    /// otherwise any number of bytes.
    pub short_read: u64,
    /// A write writes less than it was asked for, in the same units. Long writes are sometimes short even
    /// without this fault.
    pub short_write: u64,
    /// A direct or synced write goes to another place of this or another file, and reports success.
    pub misdirect: u64,
    /// An fsync or a write with `RWF_DSYNC` reports success, but the data does not reach the disk. With
    /// direct I/O the next read shows this; otherwise the first read after a crash.
    pub lost_write: u64,
    /// A read flips one bit of the data that it reads, also on the disk.
    pub bit_rot: u64,
    /// How much longer a stalled operation takes; see `stall`.
    pub stall_for: Duration,
    /// From now on, all files together may grow by this many bytes. Removed files free their space.
    pub full_after_bytes: Option<u64>,
    /// The most bytes that all files together may have.
    pub capacity_bytes: Option<u64>,
}

/// The faults of one disk: those of the plan, and those that a test asked for.
#[derive(Clone)]
pub(super) struct Faults {
    /// A separate generator, so that the other random choices of the disk do not depend on the faults.
    random: Random,
    pub(super) plan: DiskFaults,
    pub(super) next_write: Option<Errno>,
    /// How many syncs succeed before one fails, and its error.
    pub(super) next_sync: Option<(u64, Errno)>,
    pub(super) next_read: Option<Errno>,
    pub(super) full: bool,
    pub(super) no_inodes: bool,
    pub(super) total_bytes: u64,
    /// A description of the last silent fault.
    lie: Option<String>,
}

impl Faults {
    pub(super) fn new(seed: u64) -> Faults {
        Faults {
            random: Random::new(seed ^ 0xFA17),
            plan: DiskFaults::default(),
            next_write: None,
            next_sync: None,
            next_read: None,
            full: false,
            no_inodes: false,
            total_bytes: 1 << 40,
            lie: None,
        }
    }

    /// A copy with the same random numbers, but without any fault.
    pub(super) fn without_plan(&self) -> Faults {
        Faults { random: self.random.clone(), ..Faults::new(0) }
    }

    fn happens(&self, one_in: u64) -> bool {
        one_in > 0 && self.random.below(one_in) == 0
    }

    fn error(&self, one_in: u64) -> Option<Errno> {
        self.happens(one_in).then_some(libc::EIO)
    }

    pub(super) fn read_error(&mut self) -> Option<Errno> {
        self.next_read.take().or_else(|| self.error(self.plan.read_error))
    }

    pub(super) fn write_error(&mut self) -> Option<Errno> {
        self.next_write.take().or_else(|| self.error(self.plan.write_error))
    }

    pub(super) fn sync_error(&mut self) -> Option<Errno> {
        match &mut self.next_sync {
            Some((0, errno)) => {
                let errno = *errno;
                self.next_sync = None;
                return Some(errno);
            }
            Some((others, _)) => *others -= 1,
            None => {}
        }
        self.error(self.plan.sync_error)
    }

    /// The error of a write with `RWF_DSYNC`, if it is to fail. `next_sync` applies only to fsync.
    pub(super) fn synced_write_error(&self) -> Option<Errno> {
        self.error(self.plan.sync_error)
    }

    /// How much longer an operation takes, in nanoseconds.
    pub(super) fn stall(&self) -> u64 {
        if !self.happens(self.plan.stall) {
            return 0;
        }
        u64::try_from(self.plan.stall_for.as_nanos()).unwrap_or(u64::MAX / 4)
    }

    pub(super) fn short_read(&self, len: usize, direct: bool) -> usize {
        if self.happens(self.plan.short_read) { self.shorten(len, direct) } else { len }
    }

    pub(super) fn short_write(&self, len: usize, direct: bool) -> usize {
        if self.happens(self.plan.short_write) { self.shorten(len, direct) } else { len }
    }

    fn shorten(&self, len: usize, direct: bool) -> usize {
        let unit = if direct { PAGE } else { 1 };
        if len <= unit {
            return len;
        }
        unit * (1 + self.random.below(((len - 1) / unit) as u64) as usize)
    }

    pub(super) fn is_misdirected(&self) -> bool {
        self.happens(self.plan.misdirect)
    }

    pub(super) fn is_lost(&self) -> bool {
        self.happens(self.plan.lost_write)
    }

    /// Decides whether bit rot flips a bit in these `len` bytes. Returns the index of the byte and of the
    /// bit.
    pub(super) fn rot(&self, len: u64) -> Option<(u64, u8)> {
        let rots = len > 0 && self.happens(self.plan.bit_rot);
        rots.then(|| (self.random.below(len), self.random.below(8) as u8))
    }

    /// A random number below `choices`, which must not be 0.
    pub(super) fn draw(&self, choices: u64) -> u64 {
        self.random.below(choices)
    }

    /// Stores the description of a silent fault for the event log.
    pub(super) fn lied(&mut self, how: String) {
        self.lie = Some(how);
    }

    pub(super) fn take_lie(&mut self) -> Option<String> {
        self.lie.take()
    }
}
