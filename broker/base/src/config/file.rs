//! The configuration file, for programs that read it with this library. `ringlog` itself uses `Settings`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use ringlog_reactor::{Backend, WaitPolicy};
use serde::{Deserialize, Deserializer};
use toml::Table;

use super::addresses::OptionalListen;
use super::cores::Cores;
use super::error::ConfigError;
use super::node_address::NodeAddress;
use super::protocols::{KAFKA, NamedPorts};
use super::security::SecurityConfig;
use super::settings::Settings;
use super::sources::{Unknown, in_file, read_table};

/// The settings of a configuration file. New settings get no field here: they are in `others`.
#[derive(Clone, Debug, Default)]
pub struct FileConfig {
    /// `data = "/var/lib/ringlog"`
    pub data: Option<PathBuf>,
    /// `listen = "0.0.0.0:7171"`, or `"localhost:7171"`
    pub listen: Option<SocketAddr>,
    /// `cores = "0-3"`, `"all"`, or a count
    pub cores: Option<Cores>,
    /// `wait = "spin:50us"`
    pub wait: Option<WaitPolicy>,
    /// `io = "epoll"`
    pub io: Option<Backend>,
    /// `cluster = ["a:7172", "b:7172", "c:7172"]`
    pub cluster: Option<Vec<NodeAddress>>,
    /// `join = ["a:7172"]`
    pub join: Option<Vec<NodeAddress>>,
    /// `node = 1`
    pub node: Option<u32>,
    /// `peer-listen = "0.0.0.0:7172"`
    pub peer_listen: Option<NodeAddress>,
    /// `advertise = "a.example.com:7171"`
    pub advertise: Option<String>,
    /// `kafka-listen = "0.0.0.0:9092"`, or `"none"`
    pub kafka_listen: Option<OptionalListen>,
    /// `kafka-listen`, and the same key of each further protocol
    pub ports: NamedPorts,
    /// `kafka-advertise = "a.example.com:9092"`
    pub kafka_advertise: Option<String>,
    /// `kafka-port-per-core = true`
    pub kafka_port_per_core: Option<bool>,
    /// `kafka-new-topics = 4`
    pub kafka_new_topics: Option<u32>,
    /// `admin-listen = "0.0.0.0:9644"`, or `"none"`
    pub admin_listen: Option<OptionalListen>,
    /// `admin-names = ["a.example.com"]`, or separated by commas
    pub admin_names: Option<Vec<String>>,
    /// `tls-cert = "/etc/ringlog/broker.pem"`, and the other flags for security
    pub security: SecurityConfig,
    /// All keys that the fields above do not have.
    pub others: toml::Table,
}

impl FileConfig {
    /// Reads the settings from a TOML table. Also returns the unknown keys.
    fn of(mut table: Table) -> Result<(FileConfig, Vec<String>), String> {
        let mut read = Settings::default();
        let unknown = read.add_table(&table)?;
        table.retain(|key, _| !OWN_FIELDS.split(' ').any(|field| field == key));
        let file = FileConfig {
            data: read.data,
            listen: read.listen,
            cores: read.cores,
            wait: read.wait,
            io: read.io,
            cluster: read.cluster,
            join: read.join,
            node: read.node,
            peer_listen: read.peer_listen,
            advertise: read.advertise,
            kafka_listen: read.ports.listen(&KAFKA),
            kafka_advertise: read.kafka_advertise,
            ports: read.ports,
            kafka_port_per_core: read.kafka_port_per_core,
            kafka_new_topics: read.kafka_new_topics,
            admin_listen: read.admin_listen,
            admin_names: read.admin_names,
            security: read.security,
            others: table,
        };
        Ok((file, unknown))
    }
}

/// The keys that are not in [`FileConfig::others`].
const OWN_FIELDS: &str = "data listen cores wait io cluster join node peer-listen advertise kafka-listen \
    kafka-advertise kafka-port-per-core kafka-new-topics admin-listen admin-names";

impl<'de> Deserialize<'de> for FileConfig {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<FileConfig, D::Error> {
        FileConfig::of(Table::deserialize(from)?).map(|(file, _)| file).map_err(serde::de::Error::custom)
    }
}

/// Reads a configuration file.
///
/// # Errors
/// If the file cannot be read, is not TOML, or has an unknown key or value. The error names it.
pub fn load_file(path: &Path) -> Result<FileConfig, ConfigError> {
    let (file, unknown) = load_known_settings(path)?;
    Unknown::refuse(unknown.into_iter().map(|key| Unknown::key(path, key)).collect()).map(|()| file)
}

/// As [`load_file`], but returns the unknown keys: they may be those of a later version.
///
/// # Errors
/// As [`load_file`].
pub fn load_known_settings(path: &Path) -> Result<(FileConfig, Vec<String>), ConfigError> {
    FileConfig::of(read_table(path)?).map_err(|message| in_file(path, message))
}
