//! TCP sockets.
//!
//! Invariants:
//! - A socket that is not read slows down its sender: only a few buffers wait for each socket. Then its
//!   receive is stopped until the reader has caught up, and TCP's window closes.
//! - Only one send and one receive at a time for each socket, because their bytes would be mixed.
//! - A socket can move to another core only when no operation on it is in flight.
//! - All connections have `TCP_NODELAY` and TCP keep-alive. If a peer disappears, a receive or send fails
//!   with `ETIMEDOUT` after at most 90 seconds of silence. While sent bytes are unacknowledged the kernel
//!   sends no probes, and its limit for retransmissions (`tcp_retries2`) applies.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::os::fd::IntoRawFd;
use std::os::unix::net::UnixStream;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};

use crate::core;
use crate::descriptor::Descriptor;
use crate::op::{Event, Gather, Item, Op, Operation, Ticket, to_result};
pub use crate::pool::RecvBuf;
use crate::sys::{self, KeepAlive};

/// Connections that may wait in the kernel to be accepted.
const BACKLOG: i32 = 1024;

/// The keep-alive settings: after 60 seconds of silence, three probes, 10 seconds apart.
pub(crate) const KEEPALIVE: KeepAlive = KeepAlive { idle_s: 60, interval_s: 10, probes: 3 };
const _: () =
    assert!(KEEPALIVE.idle_s + KEEPALIVE.interval_s * KEEPALIVE.probes == 90, "what the head promises");

/// Listens for connections.
pub struct Listener {
    // Declared before the descriptor, so that the accept stops before the socket is closed.
    accepting: RefCell<Option<Ticket>>,
    descriptor: Descriptor,
    local: SocketAddr,
}

impl Listener {
    /// Listens on `address` (`SO_REUSEADDR`). Port 0 chooses a free port.
    ///
    /// # Errors
    /// The errors of socket(2), bind(2) and listen(2).
    pub fn bind(address: SocketAddr) -> io::Result<Listener> {
        let (descriptor, local) = core::with(|core| match core.machine() {
            Some(machine) => machine.listen(address),
            None => {
                let descriptor = sys::listen(address, BACKLOG)?;
                let local = sys::local_addr(descriptor.raw())?;
                Ok((descriptor, local))
            }
        })?;
        Ok(Listener { accepting: RefCell::new(None), descriptor, local })
    }

    /// The address of the listener.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Accepts the next connection, and returns the peer's address. Only one caller at a time. The future can
    /// be dropped at any time. Connections that failed in the queue are skipped.
    ///
    /// # Errors
    /// The errors of accept(2) that are about the listener, not about one connection. `EMFILE`, `ENFILE`,
    /// `ENOBUFS` and `ENOMEM` last until something is released, so wait before the next call.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            let socket = poll_fn(|cx| self.poll_accept(cx)).await?;
            // getpeername(2) fails with ENOTCONN if the peer has already reset the connection.
            let Ok(peer) = peer_addr(&socket) else { continue };
            let Ok(stream) = TcpStream::new(socket, peer) else { continue };
            return Ok((stream, peer));
        }
    }

    fn poll_accept(&self, cx: &Context<'_>) -> Poll<io::Result<Descriptor>> {
        let mut accepting = self.accepting.borrow_mut();
        loop {
            let fd = self.descriptor.raw();
            let ticket = accepting.get_or_insert_with(|| Ticket::start(Op::AcceptMany { fd }));
            match ticket.poll_event(cx) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Event::Item(Item::Socket(socket))) => return Poll::Ready(Ok(socket)),
                Poll::Ready(Event::Item(Item::Received(_))) => unreachable!("an accept receives no bytes"),
                Poll::Ready(Event::Ended(result)) => {
                    *accepting = None;
                    match result {
                        // The accept was stopped because too many connections waited here, or it ended after
                        // a connection.
                        result if result == -libc::ECANCELED || result >= 0 => {}
                        result if concerns_one_connection(-result) => {}
                        result => {
                            return Poll::Ready(to_result(result).map(|_| unreachable!("it is negative")));
                        }
                    }
                }
            }
        }
    }
}

/// Whether an error of accept(2) is about one queued connection, which has then ended. Linux returns the
/// network errors of the new socket; see "Error handling" in the man page.
fn concerns_one_connection(errno: i32) -> bool {
    matches!(
        errno,
        libc::ECONNABORTED
            | libc::ENETDOWN
            | libc::EPROTO
            | libc::ENOPROTOOPT
            | libc::EHOSTDOWN
            | libc::ENONET
            | libc::EHOSTUNREACH
            | libc::ENETUNREACH
    )
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listener").field("local", &self.local).finish_non_exhaustive()
    }
}

fn peer_addr(socket: &Descriptor) -> io::Result<SocketAddr> {
    core::with(|core| match core.machine() {
        Some(machine) => machine.peer_addr(socket.raw()),
        None => sys::peer_addr(socket.raw()),
    })
}

/// A connection. Clones use the same socket on the same core. It is closed when the last one is dropped.
#[derive(Clone)]
pub struct TcpStream {
    inner: Rc<Inner>,
}

struct Inner {
    // Declared before the descriptor, so that the receive stops before the socket is closed.
    receiving: RefCell<Option<Ticket>>,
    descriptor: Descriptor,
    peer: SocketAddr,
    /// Bytes that a [`TcpStream::recv_into`] received but did not need.
    rest: RefCell<Bytes>,
    /// The peer has closed its sending side.
    ended: Cell<bool>,
    has_reader: Cell<bool>,
    has_sender: Cell<bool>,
}

/// Marks one direction of a socket as busy until this is dropped.
struct Claim<'a>(&'a Cell<bool>);

impl<'a> Claim<'a> {
    fn new(used: &'a Cell<bool>, what: &str) -> Claim<'a> {
        assert!(!used.replace(true), "one {what} at a time per socket");
        Claim(used)
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.0.set(false);
    }
}

impl TcpStream {
    fn new(descriptor: Descriptor, peer: SocketAddr) -> io::Result<TcpStream> {
        if core::with(|core| !core.is_simulated()) {
            sys::set_nodelay(descriptor.raw())?;
            sys::set_keepalive(descriptor.raw(), KEEPALIVE)?;
        }
        Ok(TcpStream::from_parts(SocketParts { descriptor, peer, rest: Bytes::new() }))
    }

    /// Connects to `address`. `TCP_NODELAY` and keep-alive are on.
    ///
    /// # Errors
    /// The errors of connect(2).
    pub async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
        let descriptor = core::with(|core| match core.machine() {
            Some(machine) => Ok(machine.socket()),
            None => sys::tcp_socket(address),
        })?;
        Operation::start(Op::Connect { fd: descriptor.raw(), to: address }).await.0?;
        TcpStream::new(descriptor, address)
    }

    /// Two connected sockets for the cores of this process. Both have `peer` as the address of the other
    /// side.
    ///
    /// # Errors
    /// The errors of socketpair(2).
    pub fn pair(peer: SocketAddr) -> io::Result<[TcpStream; 2]> {
        let descriptors = core::with(|core| match core.machine() {
            Some(machine) => Ok(machine.socket_pair(peer)),
            None => UnixStream::pair()
                .map(|pair| <[_; 2]>::from(pair).map(|end| Descriptor::new(end.into_raw_fd()))),
        })?;
        Ok(descriptors
            .map(|descriptor| TcpStream::from_parts(SocketParts { descriptor, peer, rest: Bytes::new() })))
    }

    /// The address of the peer.
    pub fn peer_addr(&self) -> SocketAddr {
        self.inner.peer
    }

    /// The next received bytes, usually in one of the core's buffers. `None` if the peer has closed its
    /// sending side. Only one caller at a time. Dropping the future loses no bytes.
    ///
    /// Drop the buffer soon, because all sockets of the core share the buffers.
    ///
    /// # Errors
    /// The errors of recv(2).
    ///
    /// # Panics
    /// If another call for the same socket is in progress.
    pub async fn recv(&self) -> io::Result<Option<RecvBuf>> {
        let _reader = Claim::new(&self.inner.has_reader, "reader");
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    fn poll_recv(&self, cx: &Context<'_>) -> Poll<io::Result<Option<RecvBuf>>> {
        let rest = self.inner.rest.take();
        if !rest.is_empty() {
            return Poll::Ready(Ok(Some(RecvBuf::owned(rest))));
        }
        while !self.inner.ended.get() {
            let fd = self.inner.descriptor.raw();
            self.inner.receiving.borrow_mut().get_or_insert_with(|| Ticket::start(Op::ReceiveMany { fd }));
            if let Some(bytes) = ready!(self.poll_armed(cx))? {
                return Poll::Ready(Ok(Some(bytes)));
            }
        }
        Poll::Ready(Ok(None))
    }

    /// The next bytes of the running receive; `None` if no receive is running.
    fn poll_armed(&self, cx: &Context<'_>) -> Poll<io::Result<Option<RecvBuf>>> {
        let mut receiving = self.inner.receiving.borrow_mut();
        let Some(ticket) = receiving.as_mut() else { return Poll::Ready(Ok(None)) };
        let result = match ready!(ticket.poll_event(cx)) {
            Event::Item(Item::Received(bytes)) => return Poll::Ready(Ok(Some(bytes))),
            Event::Item(Item::Socket(_)) => unreachable!("a receive accepts no sockets"),
            Event::Ended(result) => result,
        };
        *receiving = None;
        match result {
            0 => self.inner.ended.set(true),
            // The receive can be started again. `ECANCELED`: too many buffers were unread, or `recv_into`
            // needed the bytes. `ENOBUFS`: all buffers were in use, and half of them are free again. A
            // positive result: the receive ended after its last bytes.
            result if result == -libc::ECANCELED || result == -libc::ENOBUFS || result > 0 => {}
            result => return Poll::Ready(to_result(result).map(|_| unreachable!("it is negative"))),
        }
        Poll::Ready(Ok(None))
    }

    /// Receives `len` bytes into the free capacity of `buf`, and returns the buffer. There are fewer bytes
    /// only if the peer closes its sending side. Bytes that are already in the core's buffers are copied; the
    /// kernel writes the others directly. This is for data that is much longer than a receive buffer: it
    /// stops the running receive of [`recv`](TcpStream::recv).
    ///
    /// If the future is dropped before it is ready, bytes are lost, and the connection must be closed.
    ///
    /// # Errors
    /// The errors of recv(2), and `InvalidInput` if `buf` has too little free capacity.
    ///
    /// # Panics
    /// If another receive for the same socket is in progress.
    pub async fn recv_into(&self, mut buf: BytesMut, len: usize) -> io::Result<BytesMut> {
        let _reader = Claim::new(&self.inner.has_reader, "reader");
        if buf.capacity() - buf.len() < len {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the buffer is too small for the receive",
            ));
        }
        let whole = buf.len() + len;
        buf.extend_from_slice(&self.take_rest(len));
        while buf.len() < whole {
            if let Some(ticket) = self.inner.receiving.borrow().as_ref() {
                ticket.cancel();
            }
            let Some(bytes) = poll_fn(|cx| self.poll_armed(cx)).await? else { break };
            let (wanted, rest) = bytes.split_at(bytes.len().min(whole - buf.len()));
            buf.extend_from_slice(wanted);
            // The bytes are copied, because other sockets of the core need the receive buffer.
            *self.inner.rest.borrow_mut() = Bytes::copy_from_slice(rest);
        }
        while buf.len() < whole && !self.inner.ended.get() {
            let len = u32::try_from(whole - buf.len()).unwrap_or(u32::MAX);
            buf = self.receive(buf, len, true).await?;
        }
        Ok(buf)
    }

    /// Gives received bytes back. The next receive returns them first, also on another core.
    pub fn unread(&self, bytes: &[u8]) {
        self.inner.rest.replace_with(|rest| [bytes, rest].concat().into());
    }

    /// Takes at most `max` of the remaining received bytes.
    fn take_rest(&self, max: usize) -> Bytes {
        let mut rest = self.inner.rest.borrow_mut();
        let len = rest.len().min(max);
        rest.split_to(len)
    }

    /// Runs one receive operation that is not multishot.
    async fn receive(&self, buf: BytesMut, len: u32, whole: bool) -> io::Result<BytesMut> {
        let op = Op::Receive { fd: self.inner.descriptor.raw(), buf, len, whole };
        let (result, op) = Operation::start(op).await;
        let Op::Receive { buf, .. } = op else { unreachable!("a receive comes back as a receive") };
        self.inner.ended.set(result? == 0);
        Ok(buf)
    }

    /// Receives at most `max` bytes once, into new memory. Empty if the peer has closed its sending side. No
    /// receive is left running, so the socket can move to another core. If the future is dropped before it is
    /// ready, arriving bytes may be lost.
    ///
    /// # Errors
    /// The errors of recv(2).
    ///
    /// # Panics
    /// If another receive is in progress, or if [`recv`](TcpStream::recv) was used after the last
    /// [`recv_into`](TcpStream::recv_into): see [`is_armed`](TcpStream::is_armed).
    pub async fn recv_once(&self, max: usize) -> io::Result<Bytes> {
        let _reader = Claim::new(&self.inner.has_reader, "reader");
        assert!(!self.is_armed(), "recv_once finds no receive armed");
        let rest = self.take_rest(max);
        if max == 0 || !rest.is_empty() || self.inner.ended.get() {
            return Ok(rest);
        }
        let len = u32::try_from(max).unwrap_or(u32::MAX);
        Ok(self.receive(BytesMut::with_capacity(len as usize), len, false).await?.freeze())
    }

    /// Whether a receive for [`recv`](TcpStream::recv) runs in the background.
    pub fn is_armed(&self) -> bool {
        self.inner.receiving.borrow().is_some()
    }

    /// Sends all slices of `data` without copying them. Only one send at a time.
    ///
    /// If the future is dropped before it is ready, an unknown part was sent, and the connection must be
    /// closed.
    ///
    /// # Errors
    /// The errors of sendmsg(2). After an error an unknown part was sent.
    ///
    /// # Panics
    /// If another send for the same socket is in progress.
    pub async fn send(&self, mut data: Vec<Bytes>) -> io::Result<()> {
        self.send_from(&mut data).await
    }

    /// Like [`send`](TcpStream::send), but leaves `slices` empty with its memory, so that the next send needs
    /// no allocation.
    ///
    /// # Errors
    /// Like [`send`](TcpStream::send).
    ///
    /// # Panics
    /// Like [`send`](TcpStream::send).
    pub async fn send_from(&self, slices: &mut Vec<Bytes>) -> io::Result<()> {
        let _sender = Claim::new(&self.inner.has_sender, "send");
        let mut data = Gather::new(std::mem::take(slices));
        while !data.is_done() {
            let (result, op) = Operation::start(Op::Send { fd: self.inner.descriptor.raw(), data }).await;
            let Op::Send { data: back, .. } = op else { unreachable!("a send comes back as a send") };
            data = back;
            data.advance(result?);
        }
        *slices = data.into_empty();
        Ok(())
    }

    /// Whether the peer has closed its sending side or the connection has failed, also if received bytes are
    /// still unread. The end of the stream arrives only after all bytes, so a peer with unsent bytes is
    /// noticed only after something was sent to it. This is a system call.
    pub fn has_peer_closed(&self) -> bool {
        let fd = self.inner.descriptor.raw();
        core::with(|core| match core.machine() {
            Some(machine) => machine.has_peer_closed(fd),
            None => sys::has_peer_closed(fd),
        })
    }

    /// Closes both directions. A receive in progress sees the end of the stream, and a send fails.
    pub fn shutdown(&self) {
        let fd = self.inner.descriptor.raw();
        core::with(|core| match core.machine() {
            Some(machine) => machine.shutdown(fd),
            None => sys::shutdown_socket(fd),
        });
    }

    /// Removes the socket from this core, to use it on another one with
    /// [`from_parts`](TcpStream::from_parts).
    ///
    /// # Panics
    /// If there are other clones, or [`recv`](TcpStream::recv) was used, because bytes that the core has
    /// already received would be lost.
    pub fn into_parts(self) -> SocketParts {
        let inner = Rc::into_inner(self.inner).expect("a socket is handed off by its only handle");
        assert!(inner.receiving.into_inner().is_none(), "a socket is handed off with nothing armed on it");
        core::with(|core| core.driver().borrow_mut().release(inner.descriptor.raw()));
        SocketParts { descriptor: inner.descriptor, peer: inner.peer, rest: inner.rest.into_inner() }
    }

    /// Adds a socket to the current core.
    pub fn from_parts(parts: SocketParts) -> TcpStream {
        let inner = Inner {
            receiving: RefCell::new(None),
            descriptor: parts.descriptor,
            peer: parts.peer,
            rest: RefCell::new(parts.rest),
            ended: Cell::new(false),
            has_reader: Cell::new(false),
            has_sender: Cell::new(false),
        };
        TcpStream { inner: Rc::new(inner) }
    }
}

impl fmt::Debug for TcpStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TcpStream").field("peer", &self.inner.peer).finish_non_exhaustive()
    }
}

/// A socket that moves from one core to another.
#[derive(Debug)]
pub struct SocketParts {
    rest: Bytes,
    descriptor: Descriptor,
    peer: SocketAddr,
}

impl SocketParts {
    /// Two connected sockets: one for a core, which gets `peer` as the address of the other side, and one
    /// for another thread of this process. A simulation has no such threads.
    ///
    /// # Errors
    /// The errors of socketpair(2).
    pub fn pair(peer: SocketAddr) -> io::Result<(SocketParts, UnixStream)> {
        let (own, other) = UnixStream::pair()?;
        Ok((SocketParts { rest: Bytes::new(), descriptor: Descriptor::new(own.into_raw_fd()), peer }, other))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Backend, CoreConfig, run, sleep, spawn, timeout};

    #[test]
    fn a_socket_that_has_moved_leaves_nothing_for_the_next_one_with_its_number() {
        let moves = async {
            let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
            for _ in 0..20 {
                let near = TcpStream::connect(listener.local_addr()).await.expect("connect");
                let (far, _) = listener.accept().await.expect("accept");
                // The receive has to wait, so epoll watches the socket.
                let sending = spawn(async move {
                    sleep(Duration::from_millis(1)).await;
                    near.send(vec![Bytes::from_static(b"x")]).await
                });
                assert_eq!(far.recv_once(1).await.expect("receive"), "x");
                sending.await.expect("send");
                let parts = far.into_parts();
                std::thread::spawn(move || drop(parts)).join().expect("it is closed there");
                sleep(Duration::from_millis(1)).await;
            }
        };
        let config = CoreConfig { backend: Some(Backend::Epoll), ..CoreConfig::default() };
        run(config, async { timeout(Duration::from_secs(30), moves).await })
            .expect("the core runs")
            .expect("none hangs");
    }

    #[test]
    fn both_ends_of_a_connection_are_kept_alive() {
        run(CoreConfig::default(), async {
            let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
            let connecting = spawn(TcpStream::connect(listener.local_addr()));
            let (accepted, _) = listener.accept().await.expect("accept");
            let connected = connecting.await.expect("connect");
            for stream in [accepted, connected] {
                let found = sys::keepalive(stream.inner.descriptor.raw()).expect("a socket");
                assert_eq!(found, Some(KEEPALIVE));
            }
        })
        .expect("the core runs");
    }
}
