//! Faults of a machine that still runs: its disk hangs or is slow, or its process gets little CPU time.

use std::cell::{Cell, RefCell};

/// Which operations of a hung disk wait ([`Host::hang_disk`](super::Host::hang_disk)).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskHang {
    /// All operations on files and folders, as on a network volume without its server.
    All,
    /// Only operations that change or sync something, as after `fsfreeze`.
    Writes,
}

/// What an operation does to the disk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskUse {
    Reads,
    Changes,
    /// An fsync, or a write with `RWF_DSYNC`.
    Syncs,
}

/// The current faults of one machine. They remain when its process ends. `O` identifies an operation.
pub(super) struct Sickness<O> {
    pub(super) hang: Cell<Option<DiskHang>>,
    /// The operations that wait for the hung disk.
    pub(super) hung: RefCell<Vec<O>>,
    /// How much longer an fsync or a write with `RWF_DSYNC` takes.
    pub(super) sync_nanos: Cell<u64>,
    pub(super) starving: Cell<Option<Starving>>,
}

/// From `since` on, the process is alternately paused for `pause` and runs for `slice`. All times are in
/// nanoseconds.
#[derive(Clone, Copy)]
pub(super) struct Starving {
    pub(super) since: u64,
    pub(super) pause: u64,
    pub(super) slice: u64,
}

impl<O> Sickness<O> {
    pub(super) fn none() -> Sickness<O> {
        Sickness {
            hang: Default::default(),
            hung: Default::default(),
            sync_nanos: Default::default(),
            starving: Default::default(),
        }
    }

    /// Whether `op` must wait for the disk. If so, it is kept until the disk is released.
    pub(super) fn holds(&self, op: O, disk_use: DiskUse) -> bool {
        let holds = self.hang.get().is_some_and(|hang| hang == DiskHang::All || disk_use != DiskUse::Reads);
        if holds {
            self.hung.borrow_mut().push(op);
        }
        holds
    }

    /// How much longer than usual an operation takes, in nanoseconds.
    pub(super) fn delay_of(&self, disk_use: DiskUse) -> u64 {
        if disk_use == DiskUse::Syncs { self.sync_nanos.get() } else { 0 }
    }

    /// When the next slice begins, if a starved process is paused at `now`.
    pub(super) fn next_slice(&self, now: u64) -> Option<u64> {
        let Starving { since, pause, slice } = self.starving.get()?;
        let passed = (now - since) % (pause + slice);
        (passed < pause).then(|| now + pause - passed)
    }
}
