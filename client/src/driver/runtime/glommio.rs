//! Runs the driver as a task of the application's glommio executor, with its sockets on that executor's ring.

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io;
use std::net::{Shutdown, SocketAddr};
use std::panic::catch_unwind;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_io::{AsyncRead, AsyncWrite};
use futures_util::future::select;
use glommio_ng::net::TcpStream;
use glommio_ng::spawn_local;
use glommio_ng::timer::Timer;
use socket2::{Domain, Protocol, Socket, Type};

use super::sockets::{RECEIVE_BYTES, gather, keepalive};
use super::timers::{NextCheck, Timers};
use super::transport::{Ended, Transport, while_alive};
use crate::driver::lock::Lock;
use crate::error::ConnectError;
use crate::platform::now;

pub(crate) fn start(
    timers: Arc<Timers>,
    driver: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ConnectError> {
    // glommio offers no other check: outside of its executors this panics.
    if catch_unwind(|| glommio_ng::executor().id()).is_err() {
        return Err(ConnectError::NoRuntime { runtime: "glommio" });
    }
    spawn_local(run_timers(timers)).detach();
    // The task ends by itself. After a panic the producers and consumers report that the client is closed.
    spawn_local(live(driver)).detach();
    Ok(())
}

/// Runs a driver until it ends or its executor stops.
///
/// An executor that stops does not drop its waiting tasks, so an application that waits for an ack would wait
/// forever. But it does drop the wakers of its timers. So the waker of a timer that never fires owns the
/// driver, and drops it.
async fn live(driver: impl Future<Output = ()> + Send + 'static) {
    let driver: Held = Arc::new(Lock::new(Some(Box::pin(driver))));
    let mut never = pin!(Timer::new(NEVER));
    let guard = Waker::from(Arc::new(Guard(Arc::clone(&driver))));
    let _pending = never.as_mut().poll(&mut Context::from_waker(&guard));
    drop(guard);
    poll_fn(|context| match &mut *driver.lock() {
        Some(driver) => driver.as_mut().poll(context),
        None => Poll::Ready(()),
    })
    .await;
}

/// An executor of glommio-ng 0.12 goes to sleep although tasks are ready, if its time slice ends before it
/// has run the first one. That happens on a busy machine. It sleeps until the next event, so a timer limits
/// this.
const WAKE_EVERY: Duration = Duration::from_millis(10);
/// The task that sets that timer may be one of those that are ready. These timers wake the executor then.
const SPARE_WAKE_UPS: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(100)];
/// A hundred years.
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

type Held = Arc<Lock<Option<Pin<Box<dyn Future<Output = ()> + Send>>>>>;

/// Drops the driver when it is dropped.
struct Guard(Held);

impl Wake for Guard {
    fn wake(self: Arc<Self>) {}
}

impl Drop for Guard {
    fn drop(&mut self) {
        let driver = self.0.lock().take();
        drop(driver);
    }
}

async fn run_timers(timers: Arc<Timers>) {
    loop {
        let changed = timers.changed.notified();
        let pause = match timers.fire() {
            NextCheck::At(deadline) => (deadline - now()).min(WAKE_EVERY),
            NextCheck::WhenChanged => WAKE_EVERY,
            NextCheck::Never => return,
        };
        let mut spare = SPARE_WAKE_UPS.map(Timer::new);
        for timer in &mut spare {
            // Polls the timer only once, because each poll sets a further timer.
            let _pending = Pin::new(timer).poll(&mut Context::from_waker(Waker::noop()));
        }
        drop(select(pin!(changed), Timer::new(pause)).await);
    }
}

pub(crate) fn start_io(address: SocketAddr, transport: Arc<impl Transport>) {
    spawn_local(async move {
        match while_alive(&*transport, GlommioSocket::open(address)).await {
            Some(Ok(peer)) => {
                let peer = Rc::new(peer);
                spawn_local(receive(Rc::clone(&peer), Arc::clone(&transport))).detach();
                while_alive(&*transport, send(&peer, &*transport)).await;
                // This ends the task that receives.
                let _ = peer.socket.shutdown(Shutdown::Both);
            }
            Some(Err(error)) => transport.end(Ended::Io(error)),
            None => {}
        }
    })
    .detach();
}

struct GlommioSocket {
    /// Borrowed during single polls only, because one task receives while another one sends.
    stream: RefCell<TcpStream>,
    /// The same socket, for options that glommio's stream does not offer.
    socket: Socket,
}

impl GlommioSocket {
    /// Connects with the socket options of the reactor's sockets. glommio's own `connect` cannot set them.
    async fn open(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        socket.set_tcp_nodelay(true)?;
        socket.set_tcp_keepalive(&keepalive())?;
        socket.set_nonblocking(true)?;
        match socket.connect(&address.into()) {
            Err(error) if !is_under_way(&error) => return Err(error),
            _ => {}
        }
        let stream = RefCell::new(TcpStream::from(socket.try_clone()?));
        let peer = Self { stream, socket };
        // An empty write is ready when the connection is made or has failed.
        poll_fn(|context| Pin::new(&mut *peer.stream.borrow_mut()).poll_write(context, &[])).await?;
        Ok(peer)
    }
}

fn is_under_way(error: &io::Error) -> bool {
    // EINPROGRESS, for which the standard library has no stable kind.
    error.kind() == io::ErrorKind::WouldBlock || error.raw_os_error() == Some(115)
}

async fn receive(peer: Rc<GlommioSocket>, transport: Arc<impl Transport>) {
    let mut memory = vec![0; RECEIVE_BYTES];
    while !transport.has_ended() {
        let received =
            poll_fn(|context| Pin::new(&mut *peer.stream.borrow_mut()).poll_read(context, &mut memory));
        match received.await {
            Ok(0) => transport.end(Ended::Closed),
            Ok(length) => transport.receive(&memory[..length]),
            Err(error) => transport.end(Ended::Io(error)),
        }
    }
}

async fn send(peer: &GlommioSocket, transport: &impl Transport) {
    let mut output = Vec::new();
    while transport.take_output(&mut output).await {
        let sent = gather(&mut output, |context, slices| {
            Pin::new(&mut *peer.stream.borrow_mut()).poll_write_vectored(context, slices)
        });
        transport.sent(sent.await);
    }
}
