//! The system calls for epoll and for sockets. None of them blocks, except [`wait`]. The calls for an
//! operation return what the ring would: a count, or a negative errno.

use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use libc::c_int;

use crate::descriptor::Descriptor;
use crate::driver::scratch::{Outgoing, Scratch};
use crate::op::{Gather, to_result};
use crate::sys::Address;

/// Repeats a call that a signal has interrupted. The kernel moves less than 2 GiB in one call.
pub(super) fn result_of(mut call: impl FnMut() -> i64) -> i32 {
    loop {
        match call() {
            done @ 0.. => return done as i32,
            _ => match io::Error::last_os_error().raw_os_error() {
                Some(libc::EINTR) => {}
                errno => return -errno.unwrap_or(libc::EIO),
            },
        }
    }
}

pub(super) fn create() -> io::Result<OwnedFd> {
    // SAFETY: the call takes no pointers.
    let fd = to_result(result_of(|| unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) }.into()))?;
    // SAFETY: `fd` is new and has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd as RawFd) })
}

/// Adds `fd` to the epoll set, edge-triggered. Each event carries the number of `fd`.
pub(super) fn add(epoll: &OwnedFd, fd: RawFd, flags: c_int) -> io::Result<()> {
    let mut event = libc::epoll_event { events: (flags | libc::EPOLLET) as u32, u64: fd as u64 };
    // SAFETY: `event` is readable.
    let call =
        || unsafe { libc::epoll_ctl(epoll.as_raw_fd(), libc::EPOLL_CTL_ADD, fd, &raw mut event) }.into();
    to_result(result_of(call)).map(drop)
}

pub(super) fn remove(epoll: &OwnedFd, fd: RawFd) {
    // SAFETY: a removal needs no event. It fails only if `fd` was not added.
    unsafe { libc::epoll_ctl(epoll.as_raw_fd(), libc::EPOLL_CTL_DEL, fd, null_mut()) };
}

/// Waits for events, and replaces the contents of `events` with them, up to its capacity.
pub(super) fn wait(
    epoll: &OwnedFd,
    events: &mut Vec<libc::epoll_event>,
    limit: Option<Duration>,
) -> io::Result<()> {
    /// Whether epoll_pwait2(2) works. Old seccomp profiles and emulators lack it; timers are then up to 1 ms
    /// late.
    static HAS_NANOSECONDS: AtomicBool = AtomicBool::new(true);
    events.clear();
    let (fd, place, room) = (epoll.as_raw_fd(), events.as_mut_ptr(), events.capacity() as c_int);
    let has_nanoseconds = HAS_NANOSECONDS.load(Ordering::Relaxed);
    let count = if has_nanoseconds {
        let limit = limit.map(|limit| [limit.as_secs().min(i32::MAX as u64), limit.subsec_nanos().into()]);
        let limit = limit.as_ref().map_or(null(), |timespec| timespec.as_ptr());
        // SAFETY: `place` has room for `room` events, and `limit` is null or has the layout of a timespec.
        unsafe { libc::syscall(libc::SYS_epoll_pwait2, fd, place, room, limit, null::<u8>(), 0_usize) }
    } else {
        let ms = limit.map_or(-1, |limit| limit.as_micros().div_ceil(1000).min(i32::MAX as u128) as c_int);
        // SAFETY: `place` has room for `room` events.
        unsafe { libc::epoll_wait(fd, place, room, ms) }.into()
    };
    let Ok(count) = usize::try_from(count) else {
        let error = io::Error::last_os_error();
        match error.raw_os_error() {
            Some(libc::EINTR) => {}
            Some(libc::ENOSYS | libc::EPERM) if has_nanoseconds => {
                HAS_NANOSECONDS.store(false, Ordering::Relaxed)
            }
            _ => return Err(error),
        }
        return Ok(());
    };
    // SAFETY: the kernel has written `count` events, within the capacity.
    unsafe { events.set_len(count) };
    Ok(())
}

/// Makes a socket non-blocking. connect(2) and accept(2) need this, because they have no flag like
/// `MSG_DONTWAIT`.
pub(super) fn set_nonblocking(fd: RawFd) -> i32 {
    // SAFETY: the call takes no pointers. A new socket has no other flags to keep.
    result_of(|| unsafe { libc::fcntl(fd, libc::F_SETFL, libc::O_NONBLOCK) }.into())
}

/// Begins to connect, or gets the result: a repeated connect(2) returns the result of the first.
pub(super) fn connect(fd: RawFd, to: SocketAddr) -> i32 {
    let address = Address::new(to);
    // SAFETY: `address` is readable for the length given.
    match -result_of(|| unsafe { libc::connect(fd, address.as_ptr(), address.len()) }.into()) {
        libc::EINPROGRESS | libc::EALREADY => -libc::EAGAIN,
        libc::EISCONN => 0,
        // The kernel lacks a resource, and no event will follow.
        libc::EAGAIN => -libc::EADDRNOTAVAIL,
        errno => -errno,
    }
}

pub(super) fn accept(fd: RawFd) -> (i32, Option<Descriptor>) {
    // SAFETY: the address is not asked for.
    let result =
        result_of(|| unsafe { libc::accept4(fd, null_mut(), null_mut(), libc::SOCK_CLOEXEC) }.into());
    (result, (result >= 0).then(|| Descriptor::new(result)))
}

pub(super) fn receive(fd: RawFd, room: &mut [MaybeUninit<u8>]) -> i32 {
    // SAFETY: `room` is writable for the length given.
    result_of(|| unsafe { libc::recv(fd, room.as_mut_ptr().cast(), room.len(), libc::MSG_DONTWAIT) } as i64)
}

pub(super) fn send(fd: RawFd, scratch: &mut Scratch, data: &Gather) -> i32 {
    let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
    // SAFETY: all pointers point into `data` and `scratch`, which are borrowed during the call.
    result_of(|| unsafe {
        match scratch.outgoing(data) {
            Outgoing::Slice(start, len) => libc::send(fd, start.cast(), len as usize, flags),
            Outgoing::Message(message) => libc::sendmsg(fd, message, flags),
        }
    } as i64)
}
