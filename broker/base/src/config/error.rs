//! What can be wrong with the settings.

use std::net::SocketAddr;
use std::path::PathBuf;

/// An invalid configuration.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// `--cores` is neither `all`, a count nor a list.
    #[error(
        "cores `{0}`: expected `all`, a count from 1 to 256 (`2`), or a list of different CPUs (`0,2` or `0-3`)"
    )]
    Cores(String),
    /// `--listen` is not an address.
    #[error(
        "listen `{text}`: {why}; expected ADDRESS:PORT or NAME:PORT, such as `0.0.0.0:7171` or `localhost:7171`"
    )]
    Listen {
        /// The text.
        text: String,
        /// Why it is invalid.
        why: String,
    },
    /// `--advertise` or `--kafka-advertise` is not an address.
    #[error(
        "clients cannot use the address `{0}`; give HOST:PORT without a prefix such as PLAINTEXT://, as in --advertise a.example.com:7171 or --kafka-advertise a.example.com:9092. IPv6 needs brackets, 0.0.0.0 is no host, and a second address needs --listener"
    )]
    Advertise(String),
    /// `--memory` does not fit the machine, or the number of shards.
    #[error("{0}")]
    Memory(String),
    /// The data directory has no usable name.
    #[error("data folder: {0}")]
    DataFolder(String),
    /// `--wait` is none of the three policies.
    #[error("wait `{0}`: expected `block`, `spin:50us` or `busy`")]
    Wait(String),
    /// The settings of a cluster do not fit together.
    #[error("{0}")]
    Cluster(String),
    /// The settings for TLS and authentication do not fit together, or one of their files cannot be used.
    #[error("{0}")]
    Security(String),
    /// The settings of a listener conflict with each other, or with those of another listener.
    #[error("{0}")]
    Listener(String),
    /// Kafka's clients connect to the advertised address, and the broker knows none that they can reach.
    #[error(
        "Kafka's clients cannot connect to {0}; name an address that they can reach with --kafka-advertise HOST:PORT"
    )]
    KafkaAddress(SocketAddr),
    /// A listed CPU does not exist, or the process may not use it.
    #[error("this process may not use CPU {cpu}, only {allowed:?}")]
    CpuNotAllowed {
        /// The CPU in the list.
        cpu: usize,
        /// The CPUs that the process may use.
        allowed: Vec<usize>,
    },
    /// The file cannot be read.
    #[error("cannot read the configuration file {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// Why the file cannot be read.
        source: std::io::Error,
    },
    /// An environment variable has an invalid name or value.
    #[error("variable {name}: {message}")]
    Variable {
        /// The variable's name.
        name: String,
        /// The problem.
        message: String,
    },
    /// The file has invalid contents.
    #[error("configuration file {}: {message}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The place and the problem.
        message: String,
    },
}
