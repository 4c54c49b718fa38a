//! The thread or runtime that a driver runs on. Only this folder knows which one it is.
//!
//! All tasks of a driver run inside one task of that runtime (`tasks`) and share one of its timers
//! (`timers`). For each connection an I/O task moves bytes between a socket of that runtime and a
//! [`Transport`]. In a simulation and with glommio, I/O tasks and sockets must stay on their thread;
//! everything else may move between threads.

#[cfg(all(target_os = "linux", not(ringlog_portable)))]
mod event_loop;
#[cfg(feature = "glommio")]
mod glommio;
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
mod reactor;
mod sockets;
mod tasks;
mod timers;
#[cfg(feature = "tls")]
pub(crate) mod tls;
#[cfg(any(feature = "tokio", not(target_os = "linux"), ringlog_portable))]
mod tokio;
#[cfg(any(not(target_os = "linux"), ringlog_portable))]
mod tokio_thread;
mod transport;

use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use crate::dialer::Dialer;
use crate::error::ConnectError;
use crate::platform::{Instant, now};
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub(crate) use event_loop::EventLoop;
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
use event_loop::Sharing;
pub(crate) use tasks::Task;
use tasks::Tasks;
use timers::{Sleep, Timers};
#[cfg(any(not(target_os = "linux"), ringlog_portable))]
pub(crate) use tokio_thread::EventLoop;
pub(crate) use transport::{Ended, Transport};

/// Where a client's connections run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Driver {
    /// On a background thread. This works under every runtime and without one.
    ///
    /// On Linux, the application's threads save switches to that thread. If the client has no other record in
    /// flight, `send` writes a small one to the socket itself, and a thread in [`block_on`](crate::block_on)
    /// or [`Delivery::wait`](crate::Delivery::wait) reads the replies. Clients share their threads when there
    /// are more clients than CPUs. With a callback or [`spin`](crate::ClientBuilder::spin), the background
    /// thread does all the work. On macOS and Windows it always does, on a tokio runtime.
    #[default]
    Thread,
    /// As a task of the tokio runtime in which `connect` is called, without another thread.
    ///
    /// That is true on a current-thread runtime, on a `LocalRuntime`, and in a `LocalSet` of either. On a
    /// multi-threaded runtime the driver runs on one of the worker threads. There, use the client from
    /// spawned tasks: the root future of `#[tokio::main]` runs on a thread of its own. The client works only
    /// while the runtime runs. The runtime needs its I/O driver and its time driver, as `enable_all` gives
    /// them.
    #[cfg(feature = "tokio")]
    Tokio,
    /// As a task of the glommio executor in which `connect` is called, without another thread.
    ///
    /// The client works only while the executor runs. The crate is `glommio-ng`, the maintained continuation
    /// of `glommio`; executors of the old crate do not work. Outside of an executor `connect` fails, and
    /// glommio first reports a panic on standard error. In a program that aborts on panics, such a call
    /// aborts the program, because glommio offers no other check.
    #[cfg(feature = "glommio")]
    Glommio,
    /// Only in the calls of the application, without another thread; on Linux. This is for a service with an
    /// event loop of its own on each core.
    ///
    /// The client works in [`Client::poll`](crate::Client::poll), and in [`block_on`](crate::block_on) if it
    /// is the last client that the thread has used. So give each thread one client, and connect it with
    /// `block_on`. Between these calls nothing is received, no heartbeat is sent, and records may wait. Close
    /// its producers: records that are left when the client is dropped fail.
    #[cfg(all(target_os = "linux", not(ringlog_portable)))]
    Polled,
}

/// Where a driver runs, and what decides about its thread.
#[cfg_attr(any(not(target_os = "linux"), ringlog_portable), expect(dead_code))]
pub(crate) struct Place {
    pub driver: Driver,
    /// A dialer takes precedence over `driver`.
    pub dialer: Option<Dialer>,
    pub spin: Duration,
    /// The driver calls code of the application.
    pub has_callbacks: bool,
}

/// Starts a driver: runs the future that `serve` returns on the chosen runtime. Returns its event loop, if it
/// has one.
pub(crate) fn start<F>(
    place: Place,
    serve: impl FnOnce(Arc<Runtime>) -> F,
) -> Result<Option<Arc<EventLoop>>, ConnectError>
where
    F: Future<Output = ()> + Send + 'static,
{
    let (tasks, timers) = (Arc::<Tasks>::default(), Arc::<Timers>::default());
    let main = |kind| {
        let runtime = Arc::new(Runtime { kind, tasks: Arc::clone(&tasks), timers: Arc::clone(&timers) });
        Arc::clone(&runtime).run(serve(runtime))
    };
    match place.driver {
        #[cfg(feature = "tokio")]
        _ if matches!(place.dialer, Some(Dialer::Tokio(_))) => {
            tokio::start(&tasks, Arc::clone(&timers), main(RuntimeKind::Tokio))?
        }
        #[cfg(all(target_os = "linux", not(ringlog_portable)))]
        Driver::Thread if reactor::is_simulated() || place.dialer.is_some() => {
            reactor::start(Arc::clone(&timers), main(RuntimeKind::Reactor))
        }
        #[cfg(all(target_os = "linux", not(ringlog_portable)))]
        Driver::Thread | Driver::Polled => {
            let Place { driver, spin, has_callbacks, .. } = place;
            let sharing =
                if has_callbacks || !spin.is_zero() { Sharing::Alone { spin } } else { Sharing::Shared };
            let event_loop =
                EventLoop::new(Arc::clone(&timers), (driver == Driver::Thread).then_some(sharing))
                    .map_err(|error| ConnectError::NoReactor { reason: error.to_string().into() })?;
            event_loop.start(main(RuntimeKind::EventLoop(Arc::downgrade(&event_loop))));
            return Ok(Some(event_loop));
        }
        #[cfg(any(not(target_os = "linux"), ringlog_portable))]
        Driver::Thread => tokio_thread::start(&tasks, Arc::clone(&timers), main(RuntimeKind::Tokio))?,
        #[cfg(feature = "tokio")]
        Driver::Tokio => tokio::start(&tasks, Arc::clone(&timers), main(RuntimeKind::Tokio))?,
        #[cfg(feature = "glommio")]
        Driver::Glommio => glommio::start(Arc::clone(&timers), main(RuntimeKind::Glommio))?,
    }
    Ok(None)
}

enum RuntimeKind {
    #[cfg(all(target_os = "linux", not(ringlog_portable)))]
    EventLoop(std::sync::Weak<EventLoop>),
    #[cfg(all(target_os = "linux", not(ringlog_portable)))]
    Reactor,
    #[cfg(any(feature = "tokio", not(target_os = "linux"), ringlog_portable))]
    Tokio,
    #[cfg(feature = "glommio")]
    Glommio,
}

/// What a driver uses of its runtime.
pub(crate) struct Runtime {
    kind: RuntimeKind,
    tasks: Arc<Tasks>,
    timers: Arc<Timers>,
}

/// The time limit passed before the future was ready.
#[derive(Debug)]
pub(crate) struct Elapsed;

impl Runtime {
    /// Runs `main` to its end. Then, or when this future is dropped, all tasks are dropped.
    async fn run(self: Arc<Self>, main: impl Future<Output = ()> + Send + 'static) {
        let _closing = Closing(&self);
        let tasks = Arc::clone(&self.tasks);
        self.tasks.spawn(async move {
            main.await;
            tasks.end();
        });
        self.tasks.run().await;
    }

    /// Starts a task. It runs until it ends or the driver ends.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(future);
    }

    /// Starts a task that is cancelled when the returned handle is dropped.
    pub fn spawn_cancellable(&self, future: impl Future<Output = ()> + Send + 'static) -> Task {
        self.tasks.spawn_cancellable(future)
    }

    /// Waits for `duration`.
    pub fn sleep(&self, duration: Duration) -> Sleep {
        self.sleep_until(now() + duration)
    }

    /// Waits until `deadline`.
    pub fn sleep_until(&self, deadline: Instant) -> Sleep {
        self.timers.sleep_until(deadline)
    }

    /// Runs `future` for at most `duration`, and then drops it. If both are ready, the future's output is
    /// returned.
    pub async fn timeout<F: Future>(&self, duration: Duration, future: F) -> Result<F::Output, Elapsed> {
        let mut future = pin!(future);
        let mut limit = pin!(self.sleep(duration));
        poll_fn(|context| match future.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => limit.as_mut().poll(context).map(|()| Err(Elapsed)),
        })
        .await
    }

    /// Moves bytes between a connection of the client's owner and `transport`, until one of them ends.
    #[cfg_attr(
        all(not(feature = "tokio"), any(not(target_os = "linux"), ringlog_portable)),
        expect(unused_variables)
    )]
    pub fn start_dialed_io(&self, dialer: &Dialer, address: &str, transport: Arc<impl Transport>) {
        let node = Dialer::node_of(address);
        match *dialer {
            #[cfg(feature = "tokio")]
            Dialer::Tokio(ref dial) => self.tasks.spawn(tokio::carry_dialed(dial(node), transport)),
            #[cfg(all(target_os = "linux", not(ringlog_portable)))]
            Dialer::Core(ref dial) => reactor::carry(dial(node), transport),
        }
    }

    /// Connects, and moves bytes between the socket and `transport` until one of them ends.
    pub fn start_io(&self, address: SocketAddr, transport: Arc<impl Transport>) {
        match &self.kind {
            #[cfg(all(target_os = "linux", not(ringlog_portable)))]
            RuntimeKind::EventLoop(event_loop) => {
                event_loop.upgrade().expect("it runs this task").start_io(&self.tasks, address, transport);
            }
            #[cfg(all(target_os = "linux", not(ringlog_portable)))]
            RuntimeKind::Reactor => reactor::start_io(address, transport),
            #[cfg(any(feature = "tokio", not(target_os = "linux"), ringlog_portable))]
            RuntimeKind::Tokio => tokio::start_io(&self.tasks, address, transport),
            #[cfg(feature = "glommio")]
            RuntimeKind::Glommio => glommio::start_io(address, transport),
        }
    }
}

/// Ends the tasks and the timer loop with the driver.
struct Closing<'a>(&'a Runtime);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.tasks.end();
        self.0.timers.end();
    }
}
