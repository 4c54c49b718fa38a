//! Why a node did not start, or did not stop cleanly.

use std::net::SocketAddr;
use std::path::PathBuf;

use ringlog_broker_base::config::{ConfigError, Port};
use ringlog_broker_base::metadata::error::MetadataError;

use super::descriptors::TooFewFiles;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration is invalid on this machine.
    #[error("{0}")]
    Config(#[from] ConfigError),
    /// The limit of open files is too low.
    #[error("{0}")]
    Files(#[from] TooFewFiles),
    /// The data directory cannot be used.
    #[error("cannot use the data folder {}: {source}; choose a folder that this user may write with --data", path.display())]
    DataDir {
        /// The data directory.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The disk for a new data directory is missing.
    #[error(
        "the data folder {} is new, and nothing is mounted at {}, which /etc/fstab names: mount that disk, or choose another folder with --data", path.display(), mount_point.display()
    )]
    NotMounted {
        /// The data directory.
        path: PathBuf,
        /// Where the disk should be mounted.
        mount_point: PathBuf,
    },
    /// Another broker uses the data directory.
    #[error("the data folder {} is in use by another broker; stop it, or use another folder with --data", path.display())]
    InUse {
        /// The data directory.
        path: PathBuf,
    },
    /// The metadata cannot be used.
    #[error("data folder {}: {source}", path.display())]
    Metadata {
        /// The data directory.
        path: PathBuf,
        /// The cause.
        source: MetadataError,
    },
    /// The address cannot be used.
    #[error("cannot listen on {address}: {source}; use another address with --listen")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// The address for Kafka's clients cannot be used.
    #[error(
        "cannot listen on {address} for clients of Kafka: {source}; use another address with --kafka-listen, or `--kafka-listen none`"
    )]
    ListenForKafka {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// The address for the clients of a further protocol cannot be used.
    #[error(
        "cannot listen on {} for clients of {}: {source}; use another address with --{flag}, or `--{flag} none`", port.address, port.protocol.title, flag = port.protocol.flag
    )]
    ListenForClients {
        /// The protocol and the address.
        port: Port,
        /// The cause.
        source: std::io::Error,
    },
    /// The address of a listener with a name cannot be used.
    #[error(
        "cannot listen on {address} for {listener}: {source}; give it another address with listen=HOST:PORT"
    )]
    ListenByName {
        /// The listener, as messages name it.
        listener: String,
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// A signal ended the start, before the other nodes of the cluster were reachable.
    #[error("stopped before the other nodes of the cluster were there")]
    Interrupted,
    /// The node cannot belong to the cluster.
    #[error("{why}")]
    Cluster {
        /// The cause, and what to do.
        why: String,
    },
    /// The address for other nodes cannot be used.
    #[error("cannot listen on {address} for other nodes: {source}; use another address with --peer-listen")]
    ListenForNodes {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// A core cannot be started.
    #[error("cannot start a core: {0}; run `ringlog doctor` to find the cause")]
    Core(#[source] std::io::Error),
    /// Recovery failed.
    #[error("cannot recover the data folder {}: {why}", path.display())]
    Recovery {
        /// The data directory.
        path: PathBuf,
        /// The shard and the reason.
        why: String,
    },
}

/// Why a node did not stop cleanly.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StopError {
    /// A step of the stop failed. No acknowledged record is lost: the next start recovers them.
    #[error("the broker did not stop cleanly: {0}; the next start recovers all acknowledged records")]
    Failed(String),
    /// Another broker uses the data directory now.
    #[error("another broker has taken over the data folder {}; run only one broker on a folder", .0.display())]
    TakenOver(PathBuf),
    /// The data directory of a node in a cluster was removed or moved away. The directory is back, or the
    /// other nodes have everything, so the node may start again with the same settings.
    #[error("the data directory {} was removed or moved away; start the broker again", .0.display())]
    DirectoryGone(PathBuf),
}

/// Why a node failed to start or to stop.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The node did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The node did not stop cleanly.
    #[error(transparent)]
    Stop(StopError),
}
