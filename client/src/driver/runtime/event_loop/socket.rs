//! The I/O tasks of an event loop, on sockets that do not block.

use std::future::poll_fn;
use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use socket2::{Domain, Type};

use crate::driver::lock::Lock;
use crate::driver::runtime::sockets::{RECEIVE_BYTES, gather, keepalive};
use crate::driver::runtime::tasks::Tasks;
use crate::driver::runtime::transport::{Ended, Transport, while_alive};

const READING: usize = 0;
const WRITING: usize = 1;

/// Passes the events of sockets on.
pub(super) trait Watcher: Send + Sync {
    fn watch(&self, socket: Arc<socket2::Socket>, readiness: Arc<Readiness>) -> io::Result<()>;
    fn forget(&self, socket: &socket2::Socket);
}

/// The tasks that wait for a socket. Any thread may notify them, also while another one runs them.
#[derive(Default)]
pub(super) struct Readiness {
    events: AtomicU64,
    wakers: Lock<[Option<Waker>; 2]>,
}

impl Readiness {
    pub fn notify(&self) {
        self.events.fetch_add(1, Ordering::SeqCst);
        let wakers = std::mem::take(&mut *self.wakers.lock());
        wakers.into_iter().flatten().for_each(Waker::wake);
    }
}

struct Socket {
    inner: Arc<socket2::Socket>,
    readiness: Arc<Readiness>,
    watcher: Weak<dyn Watcher>,
}

impl Socket {
    async fn connect(watcher: Weak<dyn Watcher>, address: SocketAddr) -> io::Result<Socket> {
        let inner = socket2::Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
        inner.set_tcp_nodelay(true)?;
        inner.set_tcp_keepalive(&keepalive())?;
        match inner.connect(&address.into()) {
            Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => return Err(error),
            _ => {}
        }
        let socket = Socket { inner: Arc::new(inner), readiness: Arc::default(), watcher };
        let Socket { inner, readiness, watcher } = &socket;
        watcher.upgrade().expect("it runs this task").watch(Arc::clone(inner), Arc::clone(readiness))?;
        let connected = || match (inner.peer_addr(), inner.take_error()?) {
            (_, Some(error)) => Err(error),
            (Err(error), _) if error.kind() == ErrorKind::NotConnected => Err(ErrorKind::WouldBlock.into()),
            (peer, _) => peer.map(drop),
        };
        poll_fn(|context| socket.poll(WRITING, context, connected)).await?;
        Ok(socket)
    }

    /// Tries an operation, and again after each event while it would block.
    fn poll<T>(
        &self,
        side: usize,
        context: &mut Context<'_>,
        mut operation: impl FnMut() -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        let Readiness { events, wakers } = &*self.readiness;
        loop {
            let seen = events.load(Ordering::SeqCst);
            match operation() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
            let mut wakers = wakers.lock();
            if events.load(Ordering::SeqCst) == seen {
                wakers[side] = Some(context.waker().clone());
                return Poll::Pending;
            }
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.watcher.upgrade().inspect(|watcher| watcher.forget(&self.inner));
    }
}

pub(super) fn start_io(
    watcher: Weak<dyn Watcher>,
    tasks: &Arc<Tasks>,
    address: SocketAddr,
    transport: Arc<impl Transport>,
) {
    let carriers = Arc::clone(tasks);
    tasks.spawn(async move {
        match while_alive(&*transport, Socket::connect(watcher, address)).await {
            Some(Ok(socket)) => {
                let socket = Arc::new(socket);
                carriers.spawn(receive(Arc::clone(&socket), Arc::clone(&transport)));
                while_alive(&*transport, send(&socket, &*transport)).await;
                // This ends the task that receives.
                let _ = socket.inner.shutdown(Shutdown::Both);
                socket.readiness.notify();
            }
            Some(Err(error)) => transport.end(Ended::Io(error)),
            None => {}
        }
    });
}

/// Reads until the socket would block: the end of the stream may have shared its event with the last bytes.
async fn receive(socket: Arc<Socket>, transport: Arc<impl Transport>) {
    let mut memory = vec![0; RECEIVE_BYTES];
    while !transport.has_ended() {
        match poll_fn(|context| socket.poll(READING, context, || (&*socket.inner).read(&mut memory))).await {
            Ok(0) => transport.end(Ended::Closed),
            Ok(bytes) => {
                transport.receive(&memory[..bytes]);
                if bytes == RECEIVE_BYTES {
                    let_others_run().await;
                }
            }
            Err(error) => transport.end(Ended::Io(error)),
        }
    }
}

/// Yields once. A calling thread can then return with its first records, and leave a long stream to the
/// background thread.
async fn let_others_run() {
    let mut has_waited = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

async fn send(socket: &Socket, transport: &impl Transport) {
    let mut output = Vec::new();
    while transport.take_output(&mut output).await {
        // `MSG_NOSIGNAL` is needed, because the application might not ignore SIGPIPE.
        let sent = gather(&mut output, |context, slices| {
            socket
                .poll(WRITING, context, || socket.inner.send_vectored_with_flags(slices, libc::MSG_NOSIGNAL))
        });
        transport.sent(sent.await);
    }
}
