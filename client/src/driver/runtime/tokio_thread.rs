//! Runs the driver on a background thread with a tokio runtime of its own, on systems without the reactor.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::tasks::Tasks;
use super::timers::Timers;
use super::tokio::run_timers;
pub(crate) use super::tokio::start_io;
use crate::error::ConnectError;

/// Starts the client's thread. A tokio runtime cannot spin.
pub(crate) fn start(
    _spin: Duration,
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
    std::thread::Builder::new().name("ringlog-client".into()).spawn(main).map_err(failed)?;
    started.recv().map_or(Ok(()), |error| Err(failed(error)))
}
