//! The shard's memory for the reassembly of large frames, and how it is shared.
//!
//! A client can announce a frame of 8 MiB with only 16 bytes. So only one half of the memory is available for
//! announced frames. It is given for the whole frame at once, which needs no copy. The other half is given in
//! steps of at most `STEP_FACTOR` times the bytes already received. If neither is available, the frame
//! waits for one of them.
//!
//! Invariants:
//! - Permits for at most [`REASSEMBLY_BYTES`] exist.
//! - Frames that are announced but not sent cannot take the memory for frames that are sent.
//! - Frames that hold memory while they wait for more cannot block each other forever. Frames with enough
//!   memory end within `STALLED_AFTER`, and waiting frames come before new ones.
//! - While a frame waits, connections that fill their memory more slowly than `SLOWEST_BYTES_PER_SECOND`
//!   are disconnected.

use std::cell::Cell;
use std::rc::{Rc, Weak};

use ringlog_reactor::marks::reached;
use ringlog_reactor::{Notify, boxed, timeout};

use crate::limits::{REASSEMBLY_BYTES, REASSEMBLY_FREE_BYTES, SLOW_CLIENT_CHECK_EVERY};
use crate::net::holder::{Deadlines, Holder};

/// The size of a step, as a multiple of the received bytes. A larger factor means fewer copies, but lets a
/// client hold more memory for each byte it has sent.
const STEP_FACTOR: usize = 4;

/// The two halves of the memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Half {
    Announced,
    Filled,
}

/// The shard's memory for the reassembly of large frames, and how it is shared.
#[derive(Default)]
pub struct ReassemblyBudget {
    /// The bytes in use, by [`Half`].
    taken: [Cell<usize>; 2],
    returned: Notify,
    waiting: Cell<usize>,
    most_taken: Cell<usize>,
    deadlines: Deadlines,
}

impl ReassemblyBudget {
    /// The most memory in use since the last call, in bytes.
    pub fn most_taken(&self) -> usize {
        self.most_taken.replace(self.taken())
    }

    fn taken(&self) -> usize {
        self.taken.iter().map(Cell::get).sum()
    }

    /// Returns memory for a whole frame whose header has arrived, if it is available.
    pub fn try_take_whole(
        self: &Rc<Self>,
        whole: usize,
        holder: &Weak<dyn Holder>,
    ) -> Option<ReassemblyPermit> {
        // Waiting frames come first.
        if self.waiting.get() > 0 { None } else { self.try_take(Half::Announced, whole, holder) }
    }

    /// Waits for memory for a frame of `whole` bytes, of which `have` are received: for one step, or for the
    /// whole frame.
    #[boxed]
    pub async fn take_step(
        self: &Rc<Self>,
        have: usize,
        whole: usize,
        holder: &Weak<dyn Holder>,
    ) -> ReassemblyPermit {
        let step = whole.min(have.max(REASSEMBLY_FREE_BYTES) * STEP_FACTOR);
        let take = || {
            let step = self.try_take(Half::Filled, step, holder);
            step.or_else(|| self.try_take(Half::Announced, whole, holder))
        };
        if let Some(permit) = take() {
            return permit;
        }
        reached("large frame waits for memory");
        let _waiting = WaitCount::new(&self.waiting);
        loop {
            let returned = self.returned.notified();
            if let Some(permit) = take() {
                return permit;
            }
            for holder in self.deadlines.take_late() {
                reached("slow sender of a large frame disconnected");
                holder.disconnect();
            }
            let _ = timeout(SLOW_CLIENT_CHECK_EVERY, returned).await;
        }
    }

    fn try_take(
        self: &Rc<Self>,
        half: Half,
        bytes: usize,
        holder: &Weak<dyn Holder>,
    ) -> Option<ReassemblyPermit> {
        let taken = &self.taken[half as usize];
        if bytes > REASSEMBLY_BYTES / 2 - taken.get() {
            return None;
        }
        taken.set(taken.get() + bytes);
        self.most_taken.set(self.most_taken.get().max(self.taken()));
        let number = self.deadlines.add(bytes, holder.clone());
        Some(ReassemblyPermit { budget: self.clone(), half, bytes, number })
    }
}

/// Counts a waiting frame until it is dropped.
struct WaitCount<'a>(&'a Cell<usize>);

impl<'a> WaitCount<'a> {
    fn new(count: &'a Cell<usize>) -> WaitCount<'a> {
        count.set(count.get() + 1);
        WaitCount(count)
    }
}

impl Drop for WaitCount<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

/// A part of the budget; dropping it frees the memory.
pub struct ReassemblyPermit {
    budget: Rc<ReassemblyBudget>,
    half: Half,
    bytes: usize,
    number: u64,
}

impl ReassemblyPermit {
    /// The size of the memory.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Notes that the memory is filled. Its holder then cannot be disconnected for being too slow.
    pub fn mark_filled(&self) {
        self.budget.deadlines.remove(self.number);
    }
}

impl Drop for ReassemblyPermit {
    fn drop(&mut self) {
        self.mark_filled();
        let taken = &self.budget.taken[self.half as usize];
        assert!(self.bytes <= taken.get(), "memory is returned once");
        taken.set(taken.get() - self.bytes);
        self.budget.returned.notify_all();
    }
}
