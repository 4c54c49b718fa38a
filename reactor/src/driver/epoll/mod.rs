//! The driver for machines that forbid io_uring. Sockets are tried at once, and again when epoll reports a
//! change. Threads do the work on files.
//!
//! Invariants:
//! - An operation on a socket is either in `ready`, or waits in the [`Watch`] of its socket, or has its last
//!   completion in `done`. It waits only after the kernel has answered `EAGAIN`, because epoll reports each
//!   change once (`EPOLLET`).
//! - A socket is in the epoll of one core at most, and leaves it before it is closed or moves.
//! - `in_flight` is the number of operations without their last completion.

mod calls;
mod files;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::fd::{OwnedFd, RawFd};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use self::files::FileThreads;
use super::scratch::Scratches;
use crate::op::{Completion, Entry, Item, Op};
use crate::pool::Pool;
use crate::shared::Shared;
use crate::slab::{Key, Slab};
use crate::sys;

/// The most events of one system call.
const EVENTS: usize = 256;
const WOULD_BLOCK: i32 = -libc::EAGAIN;

/// The driver for machines that forbid io_uring.
pub(crate) struct Epoll {
    epoll: OwnedFd,
    events: Vec<libc::epoll_event>,
    pool: Rc<Pool>,
    scratch: Scratches,
    /// The sockets in the epoll.
    watched: BTreeMap<RawFd, Watch>,
    /// Operations on sockets to try next.
    ready: VecDeque<Key>,
    /// Last completions that were not taken yet.
    done: VecDeque<(Key, i32)>,
    files: FileThreads,
    in_flight: usize,
}

/// The operations that wait for a socket.
#[derive(Default)]
struct Watch {
    reader: Option<Key>,
    writer: Option<Key>,
}

impl Watch {
    fn place_of(&mut self, op: &Op) -> &mut Option<Key> {
        if matches!(op, Op::Send { .. } | Op::Connect { .. }) { &mut self.writer } else { &mut self.reader }
    }
}

impl Epoll {
    pub(crate) fn new(pool: Pool, shared: &Arc<Shared>) -> io::Result<Epoll> {
        let epoll = calls::create()?;
        // Each write to an eventfd is a change, so its counter is never read.
        calls::add(&epoll, shared.doorbell().expect("a real core has a doorbell"), libc::EPOLLIN)?;
        Ok(Epoll {
            epoll,
            events: Vec::with_capacity(EVENTS),
            pool: Rc::new(pool),
            scratch: Scratches::default(),
            watched: BTreeMap::new(),
            ready: VecDeque::new(),
            done: VecDeque::new(),
            files: FileThreads::new(Arc::clone(shared)),
            in_flight: 0,
        })
    }

    pub(crate) fn pool(&self) -> &Pool {
        &self.pool
    }

    pub(crate) fn start(&mut self, key: Key, op: &mut Op) {
        self.in_flight += 1;
        let started = match op {
            Op::Connect { fd, .. } | Op::AcceptMany { fd } => calls::set_nonblocking(*fd),
            Op::Send { .. } => {
                // Tries the send at once, so that the data is sent even if the core ends in this turn.
                let (result, _) = self.attempt(key, op);
                return self.settle(key, op, result);
            }
            Op::ReceiveMany { .. } | Op::Receive { .. } => 0,
            _ => return self.files.start(key, op, self.scratch.of(key)),
        };
        if started < 0 { self.done.push_back((key, started)) } else { self.ready.push_back(key) }
    }

    /// Makes one system call for an operation on a socket.
    fn attempt(&mut self, key: Key, op: &mut Op) -> (i32, Option<Item>) {
        match op {
            Op::Connect { fd, to } => (calls::connect(*fd, *to), None),
            Op::AcceptMany { fd } => {
                let (result, socket) = calls::accept(*fd);
                (result, socket.map(Item::Socket))
            }
            Op::ReceiveMany { fd } => {
                let (result, received) = self.pool.fill(|room| calls::receive(*fd, room));
                (result, received.map(Item::Received))
            }
            Op::Receive { fd, buf, len, .. } => {
                (calls::receive(*fd, &mut buf.spare_capacity_mut()[..*len as usize]), None)
            }
            Op::Send { fd, data } => (calls::send(*fd, self.scratch.of(key), data), None),
            _ => unreachable!("threads do the work on files"),
        }
    }

    /// Ends an operation with this result, or lets it wait for its socket.
    fn settle(&mut self, key: Key, op: &Op, result: i32) {
        if result != WOULD_BLOCK {
            return self.done.push_back((key, result));
        }
        let fd = op.socket().expect("only sockets wait");
        if !self.watched.contains_key(&fd)
            && let Err(error) = calls::add(&self.epoll, fd, libc::EPOLLIN | libc::EPOLLOUT)
        {
            return self.done.push_back((key, -error.raw_os_error().unwrap_or(libc::EIO)));
        }
        let earlier = self.watched.entry(fd).or_default().place_of(op).replace(key);
        assert!(earlier.is_none(), "one operation at a time for each direction of a socket");
    }

    pub(crate) fn cancel(&mut self, key: Key, op: &Op) {
        let watch = op.socket().and_then(|fd| self.watched.get_mut(&fd));
        let waited = watch.and_then(|watch| watch.place_of(op).take_if(|waiting| *waiting == key));
        let queued = || self.ready.remove(self.ready.iter().position(|ready| *ready == key)?);
        if waited.or_else(queued).is_some() {
            self.done.push_back((key, -libc::ECANCELED));
        }
    }

    /// Removes a socket from this core's epoll set, before it is closed or moves to another core.
    pub(crate) fn release(&mut self, fd: RawFd) {
        if let Some(watch) = self.watched.remove(&fd) {
            assert!(watch.reader.is_none() && watch.writer.is_none(), "its operations were cancelled");
            calls::remove(&self.epoll, fd);
        }
    }

    /// Closes `fd` at once. No file thread uses it, because a file operation holds its descriptor until it
    /// completes.
    pub(crate) fn close(&mut self, fd: RawFd) {
        self.release(fd);
        sys::close(fd);
    }

    /// Waits for a change, for at most `limit`.
    pub(crate) fn wait(&mut self, limit: Option<Duration>) -> io::Result<()> {
        let limit = if self.has_completions() { Some(Duration::ZERO) } else { limit };
        calls::wait(&self.epoll, &mut self.events, limit)?;
        for event in &self.events {
            let (fd, flags) = (event.u64 as RawFd, event.events as i32);
            let Some(watch) = self.watched.get_mut(&fd) else { continue };
            let has = |flag| flags & (flag | libc::EPOLLERR | libc::EPOLLHUP) != 0;
            self.ready.extend(watch.writer.take_if(|_| has(libc::EPOLLOUT)));
            self.ready.extend(watch.reader.take_if(|_| has(libc::EPOLLIN)));
        }
        Ok(())
    }

    /// Whether [`Epoll::next_completion`] has something to do.
    pub(crate) fn has_completions(&self) -> bool {
        !self.ready.is_empty() || !self.done.is_empty() || self.files.has_results()
    }

    pub(crate) fn reap(&mut self) {
        self.done.extend(self.files.results());
    }

    pub(crate) fn next_completion(&mut self, ops: &mut Slab<Entry>) -> Option<Completion> {
        const STAYS: &str = "an operation stays until its last completion";
        loop {
            if let Some((key, result)) = self.done.pop_front() {
                self.in_flight -= 1;
                self.scratch.of(key).finish(&mut ops.get_mut(key).expect(STAYS).op, result);
                return Some(Completion { key, result, more: false, item: None });
            }
            let key = self.ready.pop_front()?;
            let op = &mut ops.get_mut(key).expect(STAYS).op;
            match self.attempt(key, op) {
                (result, None) => self.settle(key, op, result),
                // The receive continues until the socket is empty, or until too many results are unread.
                (result, item) => {
                    self.ready.push_front(key);
                    return Some(Completion { key, result, more: true, item });
                }
            }
        }
    }

    /// Waits for file operations while the core ends; those on sockets are cancelled already. True once
    /// nothing is in flight.
    pub(crate) fn drain_turn(&mut self) -> bool {
        if self.in_flight > 0 && !self.has_completions() {
            self.done.push_back(self.files.wait_for_result());
        }
        self.in_flight == 0
    }
}
