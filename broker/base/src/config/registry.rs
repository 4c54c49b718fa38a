//! The settings of the schema registry.

use std::net::SocketAddr;

use super::addresses::OptionalListen;
use super::error::ConfigError;

/// What the schema registry does with the topic `_schemas`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum RegistryMode {
    /// It serves the topic, and is its only writer.
    #[value(alias = "true")]
    On,
    /// It serves what another registry writes.
    ReadOnly,
    /// The topic is like any other.
    #[default]
    #[value(alias = "false")]
    Off,
}

/// Whether a node has a schema registry, and where.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RegistryConfig {
    /// The mode is off by default, because another registry may own the topic already.
    pub mode: RegistryMode,
    /// A port of its own, besides `/registry` on the admin port.
    pub listen: Option<SocketAddr>,
    /// The host names of that port, besides `localhost` and the advertised one.
    pub names: Vec<String>,
}

impl RegistryConfig {
    /// Checks the settings. A port enables the registry, unless the mode is `off`.
    pub(super) fn new(
        (mode, listen): (Option<RegistryMode>, Option<OptionalListen>),
        names: Vec<String>,
        has_admin_port: bool,
    ) -> Result<RegistryConfig, ConfigError> {
        let listen = match listen {
            Some(OptionalListen::On(address)) if mode != Some(RegistryMode::Off) => Some(address),
            _ => None,
        };
        let mode = mode.or(listen.map(|_| RegistryMode::On)).unwrap_or_default();
        if mode != RegistryMode::Off && listen.is_none() && !has_admin_port {
            let why = "the schema registry has no port; give --registry-listen HOST:PORT, or --admin-listen";
            return Err(ConfigError::Listener(why.to_owned()));
        }
        Ok(RegistryConfig { mode, listen, names })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::sources::tests::node_config;

    #[test]
    fn a_port_switches_the_registry_on_unless_the_mode_is_given() {
        for (line, mode, has_port) in [
            ("--cores 1", RegistryMode::Off, false),
            ("--registry ON", RegistryMode::On, false),
            ("--registry-listen none", RegistryMode::Off, false),
            ("--registry-listen 127.0.0.1:8081", RegistryMode::On, true),
            ("--registry-listen 127.0.0.1:8081 --registry read-only", RegistryMode::ReadOnly, true),
            ("--registry-listen 127.0.0.1:8081 --registry off", RegistryMode::Off, false),
        ] {
            let registry = node_config("", &[], line).registry;
            assert_eq!((registry.mode, registry.listen.is_some()), (mode, has_port), "{line}");
        }
        assert!(RegistryConfig::new((Some(RegistryMode::On), None), Vec::new(), false).is_err());
    }
}
