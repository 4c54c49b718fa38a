//! The operations of a core, and the table entry of an operation in flight.
//!
//! Invariants:
//! - An operation owns all memory that it uses, and returns it only after its last completion.
//! - If the future of an operation is dropped, the operation stays in the table until then. Its results (an
//!   open file, a socket, a received buffer) are released.

use std::collections::VecDeque;
use std::ffi::CString;
use std::future::Future;
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::{Buf, Bytes, BytesMut};

use crate::core;
use crate::descriptor::Descriptor;
use crate::pool::RecvBuf;
use crate::slab::Key;

/// The most slices of one gather operation in the kernel (`IOV_MAX`). More slices need several operations.
pub(crate) const MAX_SLICES: usize = 1024;

/// An operation with its arguments and its results.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Op {
    /// open(2)
    Open { path: CString, flags: i32, mode: u32, opened: Option<Descriptor> },
    /// Reads at most `len` bytes into the free capacity of `buf`.
    Read { file: Rc<Descriptor>, buf: BytesMut, offset: u64, len: u32 },
    /// Writes the first bytes of `data`. With `sync` they are on stable storage at the completion
    /// (`RWF_DSYNC`).
    Write { file: Rc<Descriptor>, data: Gather, offset: u64, sync: bool },
    /// fdatasync(2) with `data_only`, otherwise fsync(2)
    Sync { file: Rc<Descriptor>, data_only: bool },
    /// fallocate(2), mode 0
    Allocate { file: Rc<Descriptor>, offset: u64, len: u64 },
    /// ftruncate(2); `EINVAL` if the kernel's ring does not support it
    Truncate { file: Rc<Descriptor>, len: u64 },
    /// statx(2) of an open file, or of a path. Without `follow`, links are not followed.
    Stat { file: Option<Rc<Descriptor>>, path: CString, follow: bool, found: Metadata },
    /// mkdir(2)
    MakeDir { path: CString },
    /// rename(2)
    Rename { from: CString, to: CString },
    /// unlink(2), or rmdir(2) for a `folder`
    Unlink { path: CString, folder: bool },
    /// connect(2)
    Connect { fd: RawFd, to: SocketAddr },
    /// accept(2), repeatedly: each connection is an [`Item::Socket`].
    AcceptMany { fd: RawFd },
    /// recv(2), repeatedly, into the core's buffers: each result is an [`Item::Received`].
    ReceiveMany { fd: RawFd },
    /// recv(2) of at most `len` bytes into the free capacity of `buf`. With `whole` (`MSG_WAITALL`) there are
    /// usually fewer bytes only at the end of the stream. Epoll returns what has arrived.
    Receive { fd: RawFd, buf: BytesMut, len: u32, whole: bool },
    /// Sends the first bytes of `data`.
    Send { fd: RawFd, data: Gather },
}

impl Op {
    /// Whether the operation has several results.
    pub(crate) fn is_multishot(&self) -> bool {
        matches!(self, Op::AcceptMany { .. } | Op::ReceiveMany { .. })
    }

    /// How many results may wait before the operation is stopped. This slows down the peer of a socket.
    fn unread_limit(&self) -> usize {
        match self {
            Op::ReceiveMany { .. } => 8,
            _ => 64,
        }
    }

    /// The socket that the operation works on.
    pub fn socket(&self) -> Option<RawFd> {
        match *self {
            Op::Connect { fd, .. }
            | Op::AcceptMany { fd }
            | Op::ReceiveMany { fd }
            | Op::Receive { fd, .. }
            | Op::Send { fd, .. } => Some(fd),
            _ => None,
        }
    }

    /// Whether the operation can be cancelled. File operations always run to their end.
    pub(crate) fn is_cancellable(&self) -> bool {
        self.socket().is_some()
    }
}

/// The type of a folder's entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Kind {
    /// A regular file.
    #[default]
    File,
    /// A folder.
    Folder,
    /// A symbolic link.
    Link,
    /// A device, a pipe or a socket.
    Other,
}

impl std::fmt::Display for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Kind::File => "a file",
            Kind::Folder => "a folder",
            Kind::Link => "a symbolic link",
            Kind::Other => "a device, pipe or socket",
        })
    }
}

/// The metadata of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Metadata {
    /// The length in bytes.
    pub len: u64,
    /// The file's type.
    pub kind: Kind,
    /// When the file was created and last written.
    pub times: FileTimes,
}

/// When a file was created and last written, in milliseconds since the Unix epoch, by the machine's wall
/// clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FileTimes {
    /// When the file's contents were last changed.
    pub modified_ms: i64,
    /// When the file was created. If the file system does not know, the same as `modified_ms`.
    pub made_ms: i64,
}

/// Slices to write or send in order. A partial write removes the first bytes.
#[derive(Debug, Default)]
pub struct Gather {
    slices: Vec<Bytes>,
    /// The first slice that is not complete.
    first: usize,
}

impl Gather {
    pub(crate) fn new(slices: Vec<Bytes>) -> Gather {
        let mut gather = Gather { slices, first: 0 };
        gather.skip_empty();
        gather
    }

    fn skip_empty(&mut self) {
        while self.slices.get(self.first).is_some_and(Bytes::is_empty) {
            self.first += 1;
        }
    }

    /// Returns the empty vector, so that its memory can be used again.
    pub(crate) fn into_empty(mut self) -> Vec<Bytes> {
        self.slices.clear();
        self.slices
    }

    pub(crate) fn is_done(&self) -> bool {
        self.first == self.slices.len()
    }

    /// The bytes that are not written or sent yet.
    pub fn remaining(&self) -> &[Bytes] {
        &self.slices[self.first..]
    }

    /// Removes the first `bytes` bytes, after they were written or sent.
    pub(crate) fn advance(&mut self, mut bytes: usize) {
        while bytes > 0 {
            let slice = &mut self.slices[self.first];
            let step = bytes.min(slice.len());
            slice.advance(step);
            bytes -= step;
            self.skip_empty();
        }
    }
}

/// One result of an operation with several results. Dropping it releases its resources.
#[derive(Debug)]
pub enum Item {
    /// An accepted connection.
    Socket(Descriptor),
    /// Bytes from a socket.
    Received(RecvBuf),
}

/// One completion from the driver.
#[derive(Debug)]
pub struct Completion {
    /// The operation.
    pub key: Key,
    /// The kernel's result: a count, a descriptor, or a negative errno.
    pub result: i32,
    /// The operation will have more completions.
    pub more: bool,
    /// One of the results of an operation with several results.
    pub item: Option<Item>,
}

/// An operation that is in flight, or whose result was not read yet.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) op: Op,
    waker: Option<Waker>,
    items: VecDeque<Item>,
    /// The result of the last completion.
    outcome: Option<i32>,
    abandoned: bool,
    cancelling: bool,
}

/// What must be done after a completion, when the table is no longer borrowed.
#[derive(Debug, Default)]
pub(crate) struct Aftermath {
    pub(crate) waker: Option<Waker>,
    /// Too many results wait, so the operation must be stopped.
    pub(crate) cancel: bool,
    /// The future was dropped, and this was the last completion, so the operation must be removed.
    pub(crate) remove: bool,
    /// A result that must be dropped, because the future was dropped.
    pub(crate) refused: Option<Item>,
}

impl Entry {
    pub(crate) fn new(op: Op) -> Entry {
        Entry { op, waker: None, items: VecDeque::new(), outcome: None, abandoned: false, cancelling: false }
    }

    pub(crate) fn apply(&mut self, completion: Completion) -> Aftermath {
        let mut aftermath = Aftermath { refused: completion.item, ..Aftermath::default() };
        if !self.abandoned {
            self.items.extend(aftermath.refused.take());
            aftermath.waker = self.waker.take();
        }
        if !completion.more {
            self.outcome = Some(completion.result);
            aftermath.remove = self.abandoned;
        } else if self.items.len() >= self.op.unread_limit() && !self.cancelling {
            self.cancelling = true;
            aftermath.cancel = true;
        }
        aftermath
    }

    /// Records that the future was dropped. The flag is true if the operation has completed and can be
    /// removed now.
    pub(crate) fn abandon(&mut self) -> (bool, Option<Waker>, VecDeque<Item>) {
        self.abandoned = true;
        (self.outcome.is_some(), self.waker.take(), std::mem::take(&mut self.items))
    }

    /// True if the operation can be cancelled and was not cancelled before.
    pub(crate) fn begin_cancel(&mut self) -> bool {
        let begin = self.outcome.is_none() && !self.cancelling && self.op.is_cancellable();
        self.cancelling |= begin;
        begin
    }

    pub(crate) fn next_item(&mut self) -> Option<Item> {
        self.items.pop_front()
    }

    pub(crate) fn outcome(&self) -> Option<i32> {
        self.outcome
    }

    pub(crate) fn wait(&mut self, waker: Waker) -> Option<Waker> {
        self.waker.replace(waker)
    }

    pub(crate) fn into_op(self) -> Op {
        self.op
    }
}

/// Owns an operation in the current core's table. Dropping it abandons the operation.
#[derive(Debug)]
pub(crate) struct Ticket {
    /// A key is valid only on its own core, so the core is stored too.
    core: u64,
    key: Option<Key>,
    local: PhantomData<Rc<()>>,
}

/// The next event of an operation with several results.
#[derive(Debug)]
pub(crate) enum Event {
    Item(Item),
    /// The operation has ended with this result, and must be started again for more.
    Ended(i32),
}

impl Ticket {
    /// Starts `op` on the current core.
    pub(crate) fn start(op: Op) -> Ticket {
        core::with(|core| Ticket { core: core.id(), key: Some(core.start(op)), local: PhantomData })
    }

    fn key(&self) -> Key {
        self.key.expect("a completed operation is not polled again")
    }

    fn poll_single(&mut self, cx: &Context<'_>) -> Poll<(i32, Op)> {
        let key = self.key();
        let done = core::with(|core| {
            assert_eq!(core.id(), self.core, "an operation is awaited on the core that started it");
            core.poll_single(key, cx)
        });
        if done.is_ready() {
            self.key = None;
        }
        done
    }

    /// Stops the operation, if possible. Its results up to now can still be read.
    pub(crate) fn cancel(&self) {
        let key = self.key();
        core::with(|core| core.cancel(key));
    }

    pub(crate) fn poll_event(&mut self, cx: &Context<'_>) -> Poll<Event> {
        let key = self.key();
        let event = core::with(|core| {
            assert_eq!(core.id(), self.core, "a socket is used on the core it belongs to");
            core.poll_event(key, cx)
        });
        if let Poll::Ready(Event::Ended(_)) = event {
            self.key = None;
        }
        event
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let Some(key) = self.key.take() else { return };
        core::try_with(|core| {
            if core.id() == self.core {
                core.abandon(key);
            }
        });
    }
}

/// A single operation as a future. Returns its result, and the operation with its memory.
#[must_use = "dropping an operation cancels it"]
pub(crate) struct Operation(Ticket);

impl Operation {
    pub(crate) fn start(op: Op) -> Operation {
        debug_assert!(!op.is_multishot());
        Operation(Ticket::start(op))
    }
}

impl Future for Operation {
    type Output = (io::Result<usize>, Op);

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_single(cx).map(|(result, op)| (to_result(result), op))
    }
}

/// Converts a result of the kernel.
pub(crate) fn to_result(result: i32) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::from_raw_os_error(-result))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gather_forgets_what_is_done_and_skips_empty_slices() {
        let mut gather = Gather::new(vec![
            Bytes::new(),
            Bytes::from_static(b"abc"),
            Bytes::new(),
            Bytes::from_static(b"defg"),
        ]);
        gather.advance(2);
        assert_eq!(gather.remaining()[0], "c");
        gather.advance(3);
        assert_eq!(gather.remaining(), [Bytes::from_static(b"fg")]);
        gather.advance(2);
        assert!(gather.is_done());
        assert!(Gather::new(vec![Bytes::new()]).is_done());
    }
}
