//! `ringlog_broker::node` is this crate. Under its own name it is internal, and changes without notice.
//!
//! A node: its data directory, its cores, and the order in which they start and stop.
//!
//! The start: lock the data directory → bind the port → create the folder of the new generation → recover
//! every shard from the previous generation → make the new generation durable → activate the shards → remove
//! the previous generation → accept clients. After a crash at any step, the next start recovers the same
//! records.
#![forbid(unsafe_code)]

pub mod descriptors;

mod acceptor;
mod bring_up;
mod checkup;
mod claim;
mod core_loop;
mod errors;
mod folder;
mod handshakes;
mod listen;
mod listeners;
mod lost_directory;
mod membership;
mod mount;
mod peer_acceptor;
mod protocols;
mod refusing;
mod replication;
mod resumed;
mod start;
mod summary;

use std::net::SocketAddr;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;

use ringlog_reactor::{mailbox, probe, signal};

pub use errors::{NodeError, StartError, StopError};
// Exported for the work on a data directory without a broker.
#[doc(hidden)]
pub use folder::{LOCK_NAME, find_folders};
// Exported for the command line.
#[doc(hidden)]
pub use ringlog_broker_base::net::refusal::{RECOVERS_ALONE, RECOVERS_IN_CLUSTER};
pub use summary::StartSummary;
// Exported for the tests of whole nodes.
#[doc(hidden)]
pub use {resumed::begin_generation, start::run};

use ringlog_broker_admin::Stage;
use ringlog_broker_base::config::{BrokerConfig, NodeConfig};
use ringlog_broker_base::limits::SIGNAL_CHECKED_EVERY;
use start::core_config;

/// A running node.
pub struct Node {
    summary: StartSummary,
    /// The node may end without a signal: it belongs to a cluster, or other machines may have mounted its
    /// data directory.
    may_end: bool,
    stop: mailbox::Sender<()>,
    thread: JoinHandle<Result<(), NodeError>>,
}

impl Node {
    /// Starts a node. Returns when it accepts clients.
    ///
    /// # Errors
    /// If the node cannot start. The data directory is then unchanged, or the next start recovers the same
    /// records from it.
    pub fn start(config: BrokerConfig) -> Result<Node, StartError> {
        Node::start_watched(config, Stage::default())
    }

    /// Starts a node that reports each of its steps to `stage`.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub fn start_watched(config: BrokerConfig, stage: Stage) -> Result<Node, StartError> {
        Node::start_with(config.into(), stage)
    }

    /// Starts a node with settings of later versions, such as further listeners.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub fn start_with(mut all: NodeConfig, stage: Stage) -> Result<Node, StartError> {
        let config = all.broker.clone();
        if let Some(mount_point) = mount::missing_mount(&config.data_dir) {
            return Err(StartError::NotMounted { path: config.data_dir, mount_point });
        }
        let (cpus, storage) = all.fit(&probe::allowed_cpus().map_err(StartError::Core)?)?;
        all.has_spare_memory = all.memory.is_none() && storage.tail_bytes > config.storage.tail_bytes;
        let limit = probe::open_files().map_err(StartError::Core)?.soft;
        let open_files = config.open_files.min(usize::try_from(limit).unwrap_or(usize::MAX));
        let config = BrokerConfig { open_files, storage, ..config };
        all.broker = config.clone();
        let has_cluster = config.cluster.is_some();
        let is_shared = claim::is_shared(&config.data_dir);
        let (ready, started) = mpsc::channel();
        let (stop, stopped) = mailbox::channel(1);
        let core = core_config(&config, 0, cpus[0]);
        let thread = std::thread::Builder::new()
            .name(core.name.clone())
            .spawn(move || {
                let ready = move |summary| drop(ready.send(summary));
                let stopped = async move { stopped.recv().await.unwrap_or_default() };
                let main = run(all, cpus, is_shared, stage, ready, stopped);
                ringlog_reactor::run(core.clone(), main).map_err(StartError::Core)??;
                // A broker on another machine may be starting on a shared data directory already.
                if !is_shared {
                    let begun = ringlog_reactor::run(core, resumed::begin_generation(&config));
                    begun.map_err(StartError::Core)?;
                }
                Ok(())
            })
            .map_err(StartError::Core)?;
        // A node waits for a majority of its cluster. A signal must end that wait.
        let summary = loop {
            match started.recv_timeout(SIGNAL_CHECKED_EVERY) {
                Err(RecvTimeoutError::Timeout) => {
                    if has_cluster && signal::is_termination_pending() {
                        let _ = stop.try_send(());
                    }
                }
                received => break received,
            }
        };
        match summary {
            Ok(summary) => Ok(Node { summary, may_end: is_shared || has_cluster, stop, thread }),
            Err(_) => match join(thread) {
                Err(NodeError::Start(error)) => Err(error),
                Err(NodeError::Stop(StopError::TakenOver(path))) => Err(StartError::InUse { path }),
                Err(NodeError::Stop(_)) => {
                    Err(StartError::Core(std::io::Error::other("the first core ended early")))
                }
                Ok(()) => Err(StartError::Interrupted),
            },
        }
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.summary.address
    }

    /// What the start found.
    pub fn summary(&self) -> &StartSummary {
        &self.summary
    }

    /// Runs until SIGTERM, SIGINT or SIGHUP, and then stops. Call [`signal::block_termination`] before
    /// [`Node::start`].
    ///
    /// # Errors
    /// If the node did not stop cleanly.
    pub fn wait(self) -> Result<(), StopError> {
        while self.may_end && !signal::is_termination_pending() {
            if self.thread.is_finished() {
                return self.stop();
            }
            std::thread::sleep(SIGNAL_CHECKED_EVERY);
        }
        let signal = signal::wait_for_termination()
            .map_err(|error| StopError::Failed(format!("cannot wait for signals: {error}")))?;
        tracing::info!("{}: stopping: finishing commits, writing a checkpoint", signal.name());
        self.stop()
    }

    /// Stops the node: accepts no more clients, finishes all commits, and writes everything into segments and
    /// checkpoints.
    ///
    /// # Errors
    /// If the node did not stop cleanly.
    pub fn stop(self) -> Result<(), StopError> {
        let _ = self.stop.send_blocking(());
        match join(self.thread) {
            Ok(()) => Ok(()),
            Err(NodeError::Stop(error)) => Err(error),
            Err(NodeError::Start(error)) => Err(StopError::Failed(error.to_string())),
        }
    }
}

fn join(thread: JoinHandle<Result<(), NodeError>>) -> Result<(), NodeError> {
    thread.join().unwrap_or_else(|_| Err(NodeError::Stop(StopError::Failed("a core panicked".into()))))
}

/// Runs a node with this many shards on the current core, until `stop` is ready. For simulated machines;
/// [`Node`] uses threads of its own. `ready` is called when the node accepts clients.
///
/// # Errors
/// If the node cannot start, or does not stop cleanly.
///
/// # Panics
/// If the number of shards is zero or above the maximum.
pub async fn serve(
    config: BrokerConfig,
    shards: usize,
    ready: impl FnOnce(StartSummary),
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    serve_with(config.into(), shards, ready, stop).await
}

/// Runs a node as [`serve`] does, with settings of later versions.
///
/// # Errors
/// If the node cannot start, or does not stop cleanly.
///
/// # Panics
/// If the number of shards is zero or above the maximum.
pub async fn serve_with(
    config: NodeConfig,
    shards: usize,
    ready: impl FnOnce(StartSummary),
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    run(config, vec![None; shards], false, Stage::default(), ready, stop).await
}
