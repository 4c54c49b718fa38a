//! An owned file descriptor, of the kernel or of a simulation.
//!
//! Invariant: no operation uses a descriptor that was closed, because its number may stand for another file
//! then. An operation on a file holds the descriptor until its last completion: the kernel looks up the
//! number of an fsync, fallocate, ftruncate or statx only when it begins the work. Operations on a socket
//! take the socket when they are submitted, so there the close is queued after them. Tested by
//! `an_operation_whose_future_is_dropped_changes_no_file_that_is_opened_later`.

use std::os::fd::RawFd;

use crate::core;
use crate::sys;

/// The lowest simulated descriptor. It is far above the kernel's descriptors, so the two can never be
/// confused.
pub const FIRST_SIMULATED: RawFd = 1 << 30;

/// An open file or socket. Dropping it closes it.
#[derive(Debug, PartialEq, Eq)]
pub struct Descriptor(RawFd);

impl Descriptor {
    /// Takes ownership of an open descriptor.
    pub(crate) fn new(raw: RawFd) -> Descriptor {
        debug_assert!(raw >= 0);
        Descriptor(raw)
    }

    /// Takes ownership of an open descriptor of a simulation.
    ///
    /// # Panics
    /// If the number is in the range of real descriptors.
    pub fn simulated(raw: RawFd) -> Descriptor {
        assert!(raw >= FIRST_SIMULATED, "a simulation must not close a descriptor of the kernel");
        Descriptor(raw)
    }

    /// The number of the descriptor.
    pub fn raw(&self) -> RawFd {
        self.0
    }

    pub(crate) fn is_simulated(&self) -> bool {
        self.0 >= FIRST_SIMULATED
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        let simulated = self.is_simulated();
        let queued = core::try_with(|core| {
            let ours = core.is_simulated() == simulated;
            if ours {
                core.close_later(self.0);
            }
            ours
        });
        // Without a core, the thread closes the descriptor itself. A simulated descriptor ended with its
        // simulation.
        if queued != Some(true) && !simulated {
            sys::close(self.0);
        }
    }
}
