//! Faults of a machine that still runs: its disk hangs or is slow, or its process gets little CPU time.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use super::host::Host;
use super::net::PACKET_NANOS;
use super::world::{OpRef, nanos};
use crate::op::Op;

/// Which operations of a hung disk wait ([`Host::hang_disk`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskHang {
    /// All operations on files and folders, as on a network volume without its server.
    All,
    /// Only those that change or sync something, as after `fsfreeze`.
    Writes,
}

/// The present faults of one machine. They outlast its processes.
#[derive(Default)]
pub(super) struct Sickness {
    hang: Cell<Option<DiskHang>>,
    /// The operations that wait for the hung disk.
    hung: RefCell<Vec<OpRef>>,
    /// How much longer a sync or a synced write takes.
    sync_nanos: Cell<u64>,
    starving: Cell<Option<Starving>>,
}

/// From `since` on, the process stands still for `pause` and runs for `slice`, in turn. In nanoseconds.
#[derive(Clone, Copy)]
struct Starving {
    since: u64,
    pause: u64,
    slice: u64,
}

impl Sickness {
    /// Whether `op` must wait for the disk. If so, it is scheduled again when the disk is released.
    pub(super) fn holds(&self, op: &Op, this: OpRef) -> bool {
        let holds = match self.hang.get() {
            None => false,
            Some(hang) => changes_disk(op) || hang == DiskHang::All && reads_disk(op),
        };
        if holds {
            self.hung.borrow_mut().push(this);
        }
        holds
    }

    /// How much longer than usual `op` takes, in nanoseconds.
    pub(super) fn delay_of(&self, op: &Op) -> u64 {
        if matches!(op, Op::Sync { .. } | Op::Write { sync: true, .. }) { self.sync_nanos.get() } else { 0 }
    }

    /// When the next slice begins, if a starved process stands still at `now`.
    pub(super) fn next_slice(&self, now: u64) -> Option<u64> {
        let Starving { since, pause, slice } = self.starving.get()?;
        let passed = (now - since) % (pause + slice);
        (passed < pause).then(|| now + pause - passed)
    }
}

fn changes_disk(op: &Op) -> bool {
    match op {
        Op::Open { flags, .. } => flags & (libc::O_CREAT | libc::O_TRUNC) != 0,
        Op::Write { .. } | Op::Sync { .. } | Op::Allocate { .. } | Op::Truncate { .. } => true,
        Op::MakeDir { .. } | Op::Rename { .. } | Op::Unlink { .. } => true,
        _ => false,
    }
}

fn reads_disk(op: &Op) -> bool {
    matches!(op, Op::Open { .. } | Op::Read { .. } | Op::Stat { .. })
}

impl Host {
    /// From now on, operations on the disk neither end nor fail, until [`release_disk`](Host::release_disk).
    /// They cannot be cancelled. The process can still be killed. Calls that are not operations of the
    /// reactor (listing a folder, its free space, a lock) still return.
    pub fn hang_disk(&self, hang: DiskHang) {
        self.state.sickness.hang.set(Some(hang));
        self.world.log(&self.state.name, || format!("disk hangs: {hang:?}"));
    }

    /// The hung disk works again, and the operations that have waited end in any order.
    pub fn release_disk(&self) {
        self.state.sickness.hang.set(None);
        for op in self.state.sickness.hung.take() {
            self.world.schedule(op, PACKET_NANOS);
        }
        self.world.log(&self.state.name, || "disk is released".to_owned());
    }

    /// Each sync and each synced write that begins from now on takes this much longer. Zero ends that.
    pub fn slow_disk(&self, sync_time: Duration) {
        self.state.sickness.sync_nanos.set(nanos(sync_time));
        self.world.log(&self.state.name, || format!("disk needs {sync_time:?} more for each sync"));
    }

    /// From now on, the process stands still for `pause` (see [`pause`](Host::pause)) and then runs for
    /// `slice`, again and again, as under a CPU quota. A poll takes about a microsecond.
    ///
    /// # Panics
    /// If `slice` is zero.
    pub fn starve(&self, slice: Duration, pause: Duration) {
        assert!(!slice.is_zero(), "a process without any slice is paused, not starved");
        let starving = Starving { since: self.world.nanos(), pause: nanos(pause), slice: nanos(slice) };
        self.state.sickness.starving.set(Some(starving));
        self.world.log(&self.state.name, || format!("runs for {slice:?} after each pause of {pause:?}"));
    }

    /// Ends what [`starve`](Host::starve) has begun.
    pub fn stop_starving(&self) {
        self.state.sickness.starving.set(None);
        self.world.log(&self.state.name, || "runs without pauses".to_owned());
    }
}
