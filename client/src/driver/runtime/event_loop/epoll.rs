//! An epoll set whose wait another thread can end.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::time::Duration;

use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::event::{EventfdFlags, Timespec, eventfd};
use rustix::io::Errno;

/// The most events of one wait.
pub(super) const EVENTS_AT_ONCE: usize = 64;
/// The limit of a wait is rounded up to a multiple of this.
pub(super) const RESOLUTION: Duration = Duration::from_millis(1);
/// The token of the doorbell. Neither of its halves is a valid number of a client or a descriptor.
const DOORBELL: u64 = u64::MAX;

/// An epoll set with a doorbell. All its descriptors are edge-triggered.
pub(super) struct Epoll {
    set: OwnedFd,
    doorbell: OwnedFd,
}

impl Epoll {
    pub fn new() -> io::Result<Epoll> {
        let set = epoll::create(CreateFlags::CLOEXEC)?;
        let doorbell = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        epoll::add(&set, &doorbell, EventData::new_u64(DOORBELL), EventFlags::IN | EventFlags::ET)?;
        Ok(Epoll { set, doorbell })
    }

    /// If a descriptor is in several sets, its event goes only to the first one in which a thread waits. It
    /// leaves all sets when it is closed.
    pub fn watch(&self, descriptor: BorrowedFd<'_>, token: u64) -> io::Result<()> {
        let flags = EventFlags::IN | EventFlags::OUT | EventFlags::ET | EventFlags::EXCLUSIVE;
        Ok(epoll::add(&self.set, descriptor, EventData::new_u64(token), flags)?)
    }

    pub fn unwatch(&self, descriptor: BorrowedFd<'_>) {
        // The call fails only for a descriptor that is not in the set.
        let _ = epoll::delete(&self.set, descriptor);
    }

    /// Ends the present or the next wait.
    pub fn ring(&self) {
        // Each write is an event, so the counter is never read. It has 64 bits.
        let _ = rustix::io::write(&self.doorbell, &1_u64.to_ne_bytes());
    }

    /// Returns the number of tokens in `ready`. A signal ends the wait too.
    pub fn wait(&self, ready: &mut [u64; EVENTS_AT_ONCE], limit: Option<Duration>) -> usize {
        // A limit of weeks would need a newer system call.
        let limit = limit.and_then(|limit| Timespec::try_from(limit.min(Duration::from_secs(3600))).ok());
        let mut events = [MaybeUninit::uninit(); EVENTS_AT_ONCE];
        match epoll::wait(&self.set, &mut events, limit.as_ref()) {
            Ok((events, _)) => {
                ready.iter_mut().zip(&*events).for_each(|(token, event)| *token = { event.data }.u64());
                events.len()
            }
            Err(Errno::INTR) => 0,
            Err(error) => panic!("the client's epoll descriptor is not valid any more: {error}"),
        }
    }
}
