//! Runs the driver on a background thread with a tokio runtime of its own, on systems without the reactor.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::tasks::Tasks;
use super::timers::Timers;
use super::tokio::run_timers;
use crate::error::ConnectError;
use crate::platform::threads;

/// These systems have no event loop, so the client's thread does all the work.
#[derive(Debug)]
pub(crate) enum EventLoop {}

impl EventLoop {
    pub fn has_thread(&self) -> bool {
        match *self {}
    }

    pub fn prepare_for_callbacks(&self) {
        match *self {}
    }

    pub fn run_at_once(&self, _wake: impl FnOnce() -> bool) -> bool {
        match *self {}
    }

    pub fn wait(&self, _limit: Option<Duration>, _is_woken: impl FnOnce() -> bool) -> bool {
        match *self {}
    }

    pub fn interrupt(&self) {
        match *self {}
    }
}

/// Starts the client's thread.
pub(crate) fn start(
    tasks: &Arc<Tasks>,
    timers: Arc<Timers>,
    driver: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ConnectError> {
    let failed = |error: io::Error| ConnectError::NoReactor { reason: error.to_string().into() };
    let (report, started) = flume::bounded(1);
    tasks.spawn(run_timers(timers));
    // The thread builds the runtime, because tokio panics if the caller's task drops one after an error.
    let main = move || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            drop(report);
            runtime.block_on(driver);
        }
        Err(error) => drop(report.send(error)),
    };
    // The thread ends by itself. After a panic the producers and consumers report that the client is closed.
    threads::start("ringlog-client", main).map_err(failed)?;
    started.recv().map_or(Ok(()), |error| Err(failed(error)))
}
