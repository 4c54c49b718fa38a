//! The thread or runtime that a driver runs on. Only this folder knows which one it is.
//!
//! All tasks of a driver run inside one task of that runtime (`tasks`) and share one of its timers
//! (`timers`). For each connection an I/O task moves bytes between a socket of that runtime and a
//! [`Transport`]. With the reactor and with glommio, I/O tasks and sockets must stay on their thread;
//! everything else may move between threads.

#[cfg(feature = "glommio")]
mod glommio;
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
mod reactor;
#[cfg(any(feature = "tokio", feature = "glommio", not(target_os = "linux"), ringlog_portable))]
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

use crate::error::ConnectError;
use crate::platform::{Instant, now};
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
use reactor as own_thread;
pub(crate) use tasks::Task;
use tasks::Tasks;
use timers::{Sleep, Timers};
#[cfg(any(not(target_os = "linux"), ringlog_portable))]
use tokio_thread as own_thread;
pub(crate) use transport::{Ended, Transport};

/// Where a client's connections run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Driver {
    /// On a background thread of the client. This works under every runtime and without one. It costs two
    /// thread wake-ups for each record whose ack is awaited. On Linux the thread uses io_uring, or epoll
    /// where that is forbidden, as in most containers. On macOS and Windows it runs a tokio runtime.
    #[default]
    Thread,
    /// As a task of the tokio runtime in which `connect` is called, without another thread.
    ///
    /// This holds on a current-thread runtime, on a `LocalRuntime`, and in a `LocalSet` of either. On a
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
}

/// Starts a driver: runs the future that `serve` returns on the chosen runtime.
pub(crate) fn start<F>(
    driver: Driver,
    spin: Duration,
    serve: impl FnOnce(Arc<Runtime>) -> F,
) -> Result<(), ConnectError>
where
    F: Future<Output = ()> + Send + 'static,
{
    let kind = match driver {
        Driver::Thread => RuntimeKind::OwnThread,
        #[cfg(feature = "tokio")]
        Driver::Tokio => RuntimeKind::Tokio,
        #[cfg(feature = "glommio")]
        Driver::Glommio => RuntimeKind::Glommio,
    };
    let runtime = Arc::new(Runtime { kind, tasks: Arc::default(), timers: Arc::default() });
    let timers = Arc::clone(&runtime.timers);
    let tasks = Arc::clone(&runtime.tasks);
    let main = Arc::clone(&runtime).run(serve(runtime));
    match driver {
        Driver::Thread => own_thread::start(spin, &tasks, timers, main),
        #[cfg(feature = "tokio")]
        Driver::Tokio => tokio::start(&tasks, timers, main),
        #[cfg(feature = "glommio")]
        Driver::Glommio => glommio::start(timers, main),
    }
}

enum RuntimeKind {
    OwnThread,
    #[cfg(feature = "tokio")]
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

    /// Connects, and moves bytes between the socket and `transport` until one of them ends.
    pub fn start_io(&self, address: SocketAddr, transport: Arc<impl Transport>) {
        match self.kind {
            RuntimeKind::OwnThread => own_thread::start_io(&self.tasks, address, transport),
            #[cfg(feature = "tokio")]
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
