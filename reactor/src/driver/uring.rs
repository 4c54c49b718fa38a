//! The driver for a real io_uring.
//!
//! Invariants:
//! - All pointers in a submission point into memory of the operation's table entry (buffers, paths), or into
//!   its [`Scratch`] (iovecs, message header, addresses). Neither is moved or freed before the operation's
//!   last completion, because the entry stays in the table until then.
//! - `in_flight` is the number of submissions that have not completed. The ring is freed only when it is
//!   zero.
//! - The submissions of one turn are sent in this order: all kinds not named here; the first few sends; file
//!   writes; the other sends; file reads, cancellations and closes. Submissions of the same kind stay in
//!   order. So a cancellation or a close never comes before the operation it is for.

use std::collections::VecDeque;
use std::io;
use std::os::fd::RawFd;
use std::rc::Rc;
use std::time::Duration;

use io_uring::types::{Fd, FsyncFlags, SubmitArgs, Timespec};
use io_uring::{IoUring, cqueue, opcode, squeue};

use crate::descriptor::Descriptor;
use crate::driver::scratch::{Outgoing, STAT_MASK, Scratch, Scratches};
use crate::op::{Completion, Entry, Item, Op};
use crate::pool::Pool;
use crate::slab::{Key, Slab};

/// The `user_data` of completions without an owner: closes and cancellations. Keys never have the top bit
/// set.
const UNWATCHED: u64 = u64::MAX;
/// The `user_data` of the read of the doorbell.
const DOORBELL: u64 = u64::MAX - 1;
/// The only buffer group of a ring.
const BUFFER_GROUP: u16 = 0;

/// This many sends come before the file writes of a turn, and the others after them. A direct write reaches
/// the device inside the system call that submits it. Later submissions wait for that, about as long as two
/// sends take. So a few replies should come first, but the device must not be idle during many sends.
const SENDS_BEFORE_FILES: usize = 2;

/// The driver for a real io_uring.
pub(crate) struct Uring {
    // The first field is dropped first, so the ring is freed before the memory that it may use.
    ring: IoUring,
    pool: Rc<Pool>,
    scratch: Scratches,
    /// Submissions that did not fit into the queue.
    backlog: VecDeque<squeue::Entry>,
    /// The submissions of this turn, before they are sorted.
    turn: Turn,
    reaped: VecDeque<cqueue::Entry>,
    doorbell: RawFd,
    /// The buffer into which the doorbell's counter is read.
    rung: Box<u64>,
    in_flight: usize,
    draining: bool,
    overflows: u64,
}

/// The submissions of one turn whose order changes.
#[derive(Default)]
struct Turn {
    sends: Vec<squeue::Entry>,
    writes: Vec<squeue::Entry>,
    /// File reads, cancellations and closes.
    last: Vec<squeue::Entry>,
}

impl Turn {
    /// Removes all submissions, in their final order.
    fn drain(&mut self) -> impl Iterator<Item = squeue::Entry> {
        let mut sends = self.sends.drain(..);
        let first: [Option<squeue::Entry>; SENDS_BEFORE_FILES] = std::array::from_fn(|_| sends.next());
        first.into_iter().flatten().chain(self.writes.drain(..)).chain(sends).chain(self.last.drain(..))
    }
}

/// The size of a ring.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RingSize {
    pub(crate) submissions: u32,
    pub(crate) completions: u32,
}

/// Creates a ring with a core's settings. `ringlog doctor` uses it for its test.
pub(crate) fn set_up(size: RingSize) -> io::Result<IoUring> {
    IoUring::builder()
        .setup_single_issuer()
        .setup_defer_taskrun()
        // The kernel then sets a flag in shared memory if it has work to do, so a turn without work needs no
        // system call.
        .setup_taskrun_flag()
        .setup_submit_all()
        .setup_clamp()
        .setup_cqsize(size.completions)
        .build(size.submissions)
}

/// Registers `pool` with `ring`.
pub(crate) fn register_pool(ring: &IoUring, pool: &Pool) -> io::Result<()> {
    // SAFETY: the address is that of `count` ring entries, page-aligned. They exist until after the ring is
    // dropped: `Uring` drops its ring before its pool, and every `RecvBuf` keeps the pool alive.
    unsafe {
        ring.submitter().register_buf_ring_with_flags(pool.ring_address(), pool.count(), BUFFER_GROUP, 0)
    }
}

impl Uring {
    pub(crate) fn new(size: RingSize, pool: Pool, doorbell: RawFd) -> io::Result<Uring> {
        let ring = set_up(size)?;
        register_pool(&ring, &pool)?;
        let mut uring = Uring {
            ring,
            pool: Rc::new(pool),
            scratch: Scratches::default(),
            backlog: VecDeque::new(),
            turn: Turn::default(),
            reaped: VecDeque::new(),
            doorbell,
            rung: Box::new(0),
            in_flight: 0,
            draining: false,
            overflows: 0,
        };
        uring.listen_for_doorbell();
        Ok(uring)
    }

    pub(crate) fn pool(&self) -> &Pool {
        &self.pool
    }

    /// How often the completion queue has overflowed.
    pub(crate) fn overflows(&self) -> u64 {
        self.overflows
    }

    pub(crate) fn start(&mut self, key: Key, op: &mut Op) {
        let entry = prepare(op, self.scratch.of(key)).user_data(key.to_u64());
        self.in_flight += 1;
        match op {
            Op::Send { .. } => self.turn.sends.push(entry),
            Op::Write { .. } => self.turn.writes.push(entry),
            Op::Read { .. } => self.turn.last.push(entry),
            _ => self.enqueue(entry),
        }
    }

    pub(crate) fn cancel(&mut self, key: Key) {
        self.push_last(opcode::AsyncCancel::new(key.to_u64()).build());
    }

    pub(crate) fn close(&mut self, fd: RawFd) {
        self.push_last(opcode::Close::new(Fd(fd)).build());
    }

    fn listen_for_doorbell(&mut self) {
        let read =
            opcode::Read::new(Fd(self.doorbell), (&raw mut *self.rung).cast(), size_of::<u64>() as u32);
        self.in_flight += 1;
        // An eventfd has no position.
        self.enqueue(read.offset(u64::MAX).build().user_data(DOORBELL));
    }

    fn push_last(&mut self, entry: squeue::Entry) {
        self.in_flight += 1;
        self.turn.last.push(entry.user_data(UNWATCHED));
    }

    fn enqueue(&mut self, entry: squeue::Entry) {
        if self.backlog.is_empty() && self.try_push(&entry) {
            return;
        }
        self.backlog.push_back(entry);
    }

    fn try_push(&mut self, entry: &squeue::Entry) -> bool {
        // SAFETY: the entry's pointers stay valid until its last completion: see the head of this file.
        unsafe { self.ring.submission().push(entry) }.is_ok()
    }

    /// Moves submissions from the backlog into the queue, as far as there is room.
    fn refill(&mut self) {
        let mut turn = std::mem::take(&mut self.turn);
        turn.drain().for_each(|entry| self.enqueue(entry));
        self.turn = turn;
        while let Some(entry) = self.backlog.pop_front() {
            if !self.try_push(&entry) {
                self.backlog.push_front(entry);
                return;
            }
        }
    }

    /// Submits, and runs the kernel's deferred work if there is any. It never waits, and makes no system call
    /// if there is nothing to do.
    pub(crate) fn poke(&mut self) -> io::Result<()> {
        loop {
            self.refill();
            let queue = self.ring.submission();
            if queue.is_empty() && !queue.taskrun() && !queue.cq_overflow() {
                return Ok(());
            }
            drop(queue);
            forgive(self.ring.submit())?;
            if self.backlog.is_empty() {
                return Ok(());
            }
            // Many submissions lead to many completions, and the completion queue must not overflow.
            self.reap();
        }
    }

    /// Submits and waits for a completion, for at most `limit`.
    pub(crate) fn wait(&mut self, limit: Option<Duration>) -> io::Result<()> {
        self.refill();
        if !self.backlog.is_empty() || self.has_completions() {
            return self.poke();
        }
        let submitter = self.ring.submitter();
        match limit {
            None => forgive(submitter.submit_and_wait(1)),
            Some(limit) => {
                let limit = Timespec::from(limit);
                forgive(submitter.submit_with_args(1, &SubmitArgs::new().timespec(&limit)))
            }
        }
    }

    /// Whether completions can be read without a system call.
    pub(crate) fn has_completions(&mut self) -> bool {
        !self.reaped.is_empty() || !self.ring.completion().is_empty()
    }

    pub(crate) fn reap(&mut self) {
        self.overflows += u64::from(self.ring.submission().cq_overflow());
        self.reaped.extend(self.ring.completion());
    }

    pub(crate) fn next_completion(&mut self, ops: &mut Slab<Entry>) -> Option<Completion> {
        while let Some(cqe) = self.reaped.pop_front() {
            let more = cqueue::more(cqe.flags());
            if !more {
                self.in_flight -= 1;
            }
            match cqe.user_data() {
                UNWATCHED => {}
                DOORBELL => {
                    if !self.draining {
                        self.listen_for_doorbell();
                    }
                }
                raw => {
                    let key = Key::from_u64(raw);
                    let entry = ops.get_mut(key).expect("an operation stays until its last completion");
                    let item = self.finish(key, &mut entry.op, cqe.result(), cqe.flags());
                    return Some(Completion { key, result: cqe.result(), more, item });
                }
            }
        }
        None
    }

    /// Updates `op` with the kernel's result.
    fn finish(&mut self, key: Key, op: &mut Op, result: i32, flags: u32) -> Option<Item> {
        let buffer = cqueue::buffer_select(flags);
        if let Some(id) = buffer {
            let received = self.pool.take_out(id, result.max(0) as u32);
            // An empty buffer is returned at once.
            return if result > 0 { Some(Item::Received(received)) } else { None };
        }
        if matches!(op, Op::AcceptMany { .. }) && result >= 0 {
            return Some(Item::Socket(Descriptor::new(result)));
        }
        self.scratch.of(key).finish(op, result);
        None
    }

    pub(crate) fn begin_drain(&mut self) {
        self.draining = true;
        self.push_last(opcode::AsyncCancel::new(DOORBELL).build());
    }

    pub(crate) fn drain_turn(&mut self) -> bool {
        if self.in_flight == 0 {
            return true;
        }
        if let Err(error) = self.wait(None) {
            // The kernel may still write to this memory, so it must not be freed, and there is no other way
            // to find out when the kernel has finished.
            crate::say!("ringlog-reactor: cannot wait for io_uring operations: {error}");
            std::process::abort();
        }
        false
    }
}

/// Ignores errors that are not failures of a submission: a signal, a time-out, or completions that the kernel
/// wants to be read first.
fn forgive(result: io::Result<usize>) -> io::Result<()> {
    match result {
        Ok(_) => Ok(()),
        Err(error) => match error.raw_os_error() {
            Some(libc::EINTR | libc::ETIME | libc::EBUSY | libc::EAGAIN) => Ok(()),
            _ => Err(error),
        },
    }
}

/// Creates the submission for `op`. All its pointers point into `op` or `scratch`.
fn prepare(op: &mut Op, scratch: &mut Scratch) -> squeue::Entry {
    let here = Fd(libc::AT_FDCWD);
    match op {
        Op::Open { path, flags, mode, .. } => {
            opcode::OpenAt::new(here, path.as_ptr()).flags(*flags | libc::O_CLOEXEC).mode(*mode).build()
        }
        Op::Read { file, buf, offset, len } => {
            let room = buf.spare_capacity_mut();
            assert!(*len as usize <= room.len(), "a read has room for what it asks");
            opcode::Read::new(Fd(file.raw()), room.as_mut_ptr().cast(), *len).offset(*offset).build()
        }
        Op::Write { file, data, offset, sync } => {
            let flags = if *sync { libc::RWF_DSYNC } else { 0 };
            let (pointer, count) = scratch.gather(data);
            opcode::Writev::new(Fd(file.raw()), pointer, count).offset(*offset).rw_flags(flags).build()
        }
        Op::Sync { file, data_only } => {
            let flags = if *data_only { FsyncFlags::DATASYNC } else { FsyncFlags::empty() };
            opcode::Fsync::new(Fd(file.raw())).flags(flags).build()
        }
        Op::Allocate { file, offset, len } => {
            opcode::Fallocate::new(Fd(file.raw()), *len).offset(*offset).build()
        }
        Op::Truncate { file, len } => opcode::Ftruncate::new(Fd(file.raw()), *len).build(),
        Op::Stat { file, path, follow, .. } => {
            let (folder, flags) = Scratch::stat_from(file.as_deref(), *follow);
            opcode::Statx::new(Fd(folder), path.as_ptr(), scratch.statx())
                .flags(flags)
                .mask(STAT_MASK)
                .build()
        }
        Op::MakeDir { path } => opcode::MkDirAt::new(here, path.as_ptr()).mode(0o700).build(),
        Op::Rename { from, to } => opcode::RenameAt::new(here, from.as_ptr(), here, to.as_ptr()).build(),
        Op::Unlink { path, folder } => {
            let flags = if *folder { libc::AT_REMOVEDIR } else { 0 };
            opcode::UnlinkAt::new(here, path.as_ptr()).flags(flags).build()
        }
        Op::Connect { fd, to } => {
            let (address, len) = scratch.address(*to);
            opcode::Connect::new(Fd(*fd), address, len).build()
        }
        Op::AcceptMany { fd } => opcode::AcceptMulti::new(Fd(*fd)).flags(libc::SOCK_CLOEXEC).build(),
        Op::ReceiveMany { fd } => opcode::RecvMulti::new(Fd(*fd), BUFFER_GROUP).build(),
        Op::Receive { fd, buf, len, whole } => {
            let flags = if *whole { libc::MSG_WAITALL } else { 0 };
            let room = buf.spare_capacity_mut();
            assert!(*len as usize <= room.len(), "a receive has room for what it asks");
            opcode::Recv::new(Fd(*fd), room.as_mut_ptr().cast(), *len).flags(flags).build()
        }
        Op::Send { fd, data } => {
            // With MSG_WAITALL the kernel itself continues after an incomplete send.
            let flags = libc::MSG_NOSIGNAL | libc::MSG_WAITALL;
            match scratch.outgoing(data) {
                Outgoing::Slice(start, len) => opcode::Send::new(Fd(*fd), start, len).flags(flags).build(),
                Outgoing::Message(message) => {
                    opcode::SendMsg::new(Fd(*fd), message).flags(flags as u32).build()
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries<const N: usize>(numbers: [u64; N]) -> Vec<squeue::Entry> {
        numbers.iter().map(|number| opcode::Nop::new().build().user_data(*number)).collect()
    }

    fn order(sends: Vec<squeue::Entry>) -> Vec<u64> {
        let mut turn = Turn { sends, writes: entries([10, 11]), last: entries([20, 21]) };
        let order = turn.drain().map(|entry| entry.get_user_data()).collect();
        assert_eq!(turn.drain().count(), 0);
        order
    }

    #[test]
    fn two_replies_leave_before_the_writes_and_the_others_behind_them() {
        assert_eq!(order(entries([])), [10, 11, 20, 21]);
        assert_eq!(order(entries([1])), [1, 10, 11, 20, 21]);
        assert_eq!(order(entries([1, 2, 3, 4])), [1, 2, 10, 11, 3, 4, 20, 21]);
    }
}
