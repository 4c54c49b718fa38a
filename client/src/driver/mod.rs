//! The driver: executes the application's commands, and runs the partition senders of producers and the
//! subscriptions of consumers.
//!
//! A ring of the doorbell names an endpoint whose shared state has changed (`engine`). The partition
//! senders of a producer (`partition_sender`) then take batches and send them to the right shard
//! (`pool`, `connection`). What a connection receives completes those batches, or goes into a consumer's
//! inbox (`subscription`). `runtime` is the thread or runtime that all this runs on.
//!
//! Only `runtime` knows where the driver runs: in an event loop of its own, or as one task of
//! the application's tokio runtime or glommio executor. The driver's own tasks (`tasks`) run inside that
//! task, and share one of its timers (`timers`). For each connection, an I/O task moves bytes between a
//! socket and a `Connection`.

mod assignment;
mod backoff;
pub(crate) mod command;
pub(crate) mod commits;
pub(crate) mod config;
pub(crate) mod connection;
mod consumers;
pub(crate) mod control;
pub(crate) mod coordinators;
mod current;
pub(crate) mod doorbell;
pub(crate) mod engine;
mod group_starts;
mod growth;
mod heartbeats;
mod known_topic;
pub(crate) mod lock;
#[cfg(feature = "tls")]
mod login;
pub(crate) mod members;
pub(crate) mod named;
mod near;
pub(crate) mod next_leader;
pub(crate) mod node_shard;
pub(crate) mod notify;
mod numbering;
pub(crate) mod offsets;
mod partition_sender;
pub(crate) mod pool;
pub(crate) mod queues;
mod race;
pub(crate) mod runtime;
mod shared;
mod silence;
mod split;
mod subscription;
mod takeovers;
mod topics;
mod window;
pub(crate) mod worker;
pub(crate) mod worker_link;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use crate::error::ConnectError;
use crate::statistics::Counters;
use command::{Command, CommandReceiver, CommandSender};
use config::DriverConfig;
use engine::Engine;
use runtime::{Place, Runtime};

/// Starts a driver. It ends when the last clone of the returned sender is dropped.
pub(crate) fn start(place: Place, config: DriverConfig) -> Result<CommandSender, ConnectError> {
    let (mut commands, receiver) = CommandSender::new();
    let serve = |runtime| run(runtime, config, receiver);
    commands.event_loop = runtime::start(place, serve)?;
    Ok(commands)
}

/// Runs until the last command sender is dropped and all remaining batches are sent or given up.
async fn run(runtime: Arc<Runtime>, config: DriverConfig, commands: CommandReceiver) {
    let reporting = runtime.spawn_cancellable(report(Arc::clone(&runtime), config.counters.clone()));
    let engine = Engine::new(&runtime, config, &commands.doorbell);
    let answering = runtime.spawn_cancellable(Arc::clone(&engine).answer_doorbell());
    let watching = runtime.spawn_cancellable(Arc::clone(&engine).watch_topics());
    while let Some(Command(start)) = commands.queue.recv().await {
        runtime.spawn(start(Arc::clone(&engine)));
    }
    drop((answering, watching, reporting));
    engine.finish().await;
}

/// Passes the statistics to the application's callback, if it has one.
async fn report(runtime: Arc<Runtime>, counters: Counters) {
    while let Some((interval, callback)) = &counters.report {
        runtime.sleep(*interval).await;
        let statistics = counters.lock().clone();
        // The panic hook has reported a panic. Records must not fail because of a metric.
        let _ = catch_unwind(AssertUnwindSafe(|| callback(&statistics)));
    }
}
