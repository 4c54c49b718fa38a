//! Reads the configuration file.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::{Args, Command, FromArgMatches};
use ringlog_reactor::small_file;
use ringlog_reactor::{Backend, WaitPolicy};
use serde::Deserialize;

use super::cores::{Cores, parse_wait};
use super::error::ConfigError;
use super::listeners::{OptionalListen, parse_listen, parse_optional_listen};
use super::node_address::NodeAddress;
use super::protocols::{KAFKA, NamedPorts, PROTOCOLS};
use super::security::SecurityConfig;

/// The configuration file: the flags of `ringlog serve`, in TOML. Flags override the file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct FileConfig {
    /// `data = "/var/lib/ringlog"`
    pub data: Option<PathBuf>,
    /// `listen = "0.0.0.0:7171"`, or `"localhost:7171"`
    #[serde(default, deserialize_with = "read_listen")]
    pub listen: Option<SocketAddr>,
    /// `cores = "0-3"`, `"all"`, or a count
    #[serde(default, deserialize_with = "read_cores")]
    pub cores: Option<Cores>,
    /// `wait = "spin:50us"`
    #[serde(default, deserialize_with = "read_wait")]
    pub wait: Option<WaitPolicy>,
    /// `io = "epoll"`
    #[serde(default, deserialize_with = "read_io")]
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
    #[serde(default, deserialize_with = "read_optional_listen")]
    pub kafka_listen: Option<OptionalListen>,
    /// That, and the same key of each further protocol
    #[serde(skip)]
    pub ports: NamedPorts,
    /// `kafka-advertise = "a.example.com:9092"`
    pub kafka_advertise: Option<String>,
    /// `kafka-port-per-core = true`, which has no effect
    pub kafka_port_per_core: Option<bool>,
    /// `kafka-new-topics = 4`
    pub kafka_new_topics: Option<u32>,
    /// `admin-listen = "0.0.0.0:9644"`, or `"none"`
    #[serde(default, deserialize_with = "read_optional_listen")]
    pub admin_listen: Option<OptionalListen>,
    /// `admin-names = ["a.example.com"]`, or separated by commas
    #[serde(default, deserialize_with = "read_names")]
    pub admin_names: Option<Vec<String>>,
    /// `tls-cert = "/etc/ringlog/broker.pem"`, and the other flags for security
    #[serde(skip)]
    pub security: SecurityConfig,
    /// All keys that the fields above do not have.
    #[serde(flatten)]
    pub others: toml::Table,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum CountOrText {
    Count(usize),
    Text(String),
}

fn read_cores<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Cores>, D::Error> {
    let text = match CountOrText::deserialize(from)? {
        CountOrText::Count(count) => count.to_string(),
        CountOrText::Text(text) => text,
    };
    text.parse().map(Some).map_err(serde::de::Error::custom)
}

fn read_listen<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<SocketAddr>, D::Error> {
    parse_listen(&String::deserialize(from)?).map(Some).map_err(serde::de::Error::custom)
}

fn read_optional_listen<'de, D: serde::Deserializer<'de>>(
    from: D,
) -> Result<Option<OptionalListen>, D::Error> {
    parse_optional_listen(&String::deserialize(from)?).map(Some).map_err(serde::de::Error::custom)
}

#[derive(Deserialize)]
#[serde(untagged)]
enum ListOrText {
    List(Vec<String>),
    Text(String),
}

fn read_names<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Vec<String>>, D::Error> {
    Ok(Some(match ListOrText::deserialize(from)? {
        ListOrText::List(names) => names,
        ListOrText::Text(text) => text.split(',').map(str::to_owned).collect(),
    }))
}

fn read_wait<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<WaitPolicy>, D::Error> {
    parse_wait(&String::deserialize(from)?).map(Some).map_err(serde::de::Error::custom)
}

fn read_io<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Backend>, D::Error> {
    String::deserialize(from)?.parse().map(Some).map_err(serde::de::Error::custom)
}

/// Reads a configuration file.
///
/// # Errors If the file cannot be read, is not TOML, or has an unknown key or value. The error names it.
pub fn load_file(path: &Path) -> Result<FileConfig, ConfigError> {
    let (file, unknown) = load_known_settings(path)?;
    let message = format!(
        "unknown field `{}`; the keys are the flags in `ringlog serve --help`. For the file of a later version, add --ignore-unknown-settings",
        unknown.join("`, `")
    );
    if unknown.is_empty() { Ok(file) } else { Err(ConfigError::File { path: path.to_path_buf(), message }) }
}

/// The same, but returns the unknown keys: they may be those of a later version.
///
/// # Errors As [`load_file`].
pub fn load_known_settings(path: &Path) -> Result<(FileConfig, Vec<String>), ConfigError> {
    let invalid = |message| ConfigError::File { path: path.to_path_buf(), message };
    let text = small_file::read(path, small_file::SETTINGS_BYTES)
        .and_then(|bytes| String::from_utf8(bytes).map_err(std::io::Error::other))
        .map_err(|source| ConfigError::Unreadable { path: path.to_path_buf(), source })?;
    let mut file: FileConfig = toml::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    for protocol in PROTOCOLS {
        if let Some(value) = file.others.remove(protocol.flag) {
            let address = read_optional_listen(value)
                .map_err(|error| invalid(format!("{}: {}", protocol.flag, error.message())))?;
            file.ports.0.extend(address.map(|address| (protocol.name, address)));
        }
    }
    file.ports.0.extend(file.kafka_listen.map(|address| (KAFKA.name, address)));
    let parser = SecurityConfig::augment_args(Command::new("").no_binary_name(true).disable_help_flag(true));
    // The flags have the variables of the environment already.
    let parser = parser.mut_args(|flag| flag.env(None));
    let (mut flags, mut unknown) = (Vec::new(), Vec::new());
    for (key, value) in &file.others {
        if parser.get_arguments().all(|flag| flag.get_long() != Some(key)) {
            unknown.push(key.clone());
            continue;
        }
        for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            flags.push(format!(
                "--{key}={}",
                value.as_str().map_or_else(|| value.to_string(), |text| text.trim().to_owned())
            ));
        }
    }
    let parsed =
        parser.try_get_matches_from(flags).and_then(|found| SecurityConfig::from_arg_matches(&found));
    file.security =
        parsed.map_err(|error| invalid(error.to_string().replacen("error: ", "", 1).trim().to_owned()))?;
    Ok((file, unknown))
}
