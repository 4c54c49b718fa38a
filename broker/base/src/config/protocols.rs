//! The protocols for clients besides Ringlog's own. A row defines the flags for a protocol's addresses, and
//! its label in metrics. `node/protocols.rs` defines how the protocol is served.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::addresses::{OptionalListen, parse_optional_listen};
use super::security::{Mode, SecurityConfig};

/// The default address for Kafka's clients.
pub const DEFAULT_KAFKA_LISTEN: &str = "127.0.0.1:9092";

/// A protocol, with its flags and its default address.
#[derive(Debug)]
pub struct Protocol {
    /// The protocol's name in labels.
    pub name: &'static str,
    /// The protocol's human-readable name.
    pub title: &'static str,
    /// The flag with its address, which is also the key in the file.
    pub flag: &'static str,
    variable: &'static str,
    /// The address without that flag, or `none`.
    default: &'static str,
    /// The protocol's flags are under this heading in the help.
    pub(super) heading: &'static str,
    /// Whether the protocol's clients use TLS.
    pub tls: fn(&SecurityConfig) -> Mode,
}

/// Kafka's protocol.
pub const KAFKA: Protocol = Protocol {
    name: "kafka",
    title: "Kafka",
    flag: "kafka-listen",
    variable: "RINGLOG_KAFKA_LISTEN",
    default: DEFAULT_KAFKA_LISTEN,
    heading: "Kafka's clients (see docs/kafka.md)",
    tls: SecurityConfig::kafka_tls,
};

/// The heading of the flags for AMQP, MQTT and STOMP.
pub(super) const GATEWAYS: &str = "AMQP, MQTT and STOMP (see docs/gateways.md)";

/// AMQP 0-9-1.
pub const AMQP: Protocol = Protocol {
    name: "amqp",
    title: "AMQP",
    flag: "amqp-listen",
    variable: "RINGLOG_AMQP_LISTEN",
    default: "none",
    heading: GATEWAYS,
    tls: SecurityConfig::tls,
};

/// MQTT 3.1, 3.1.1 and 5.
pub const MQTT: Protocol = Protocol {
    name: "mqtt",
    title: "MQTT",
    flag: "mqtt-listen",
    variable: "RINGLOG_MQTT_LISTEN",
    default: "none",
    heading: GATEWAYS,
    tls: SecurityConfig::tls,
};

/// STOMP 1.0 to 1.2.
pub const STOMP: Protocol = Protocol {
    name: "stomp",
    title: "STOMP",
    flag: "stomp-listen",
    variable: "RINGLOG_STOMP_LISTEN",
    default: "none",
    heading: GATEWAYS,
    tls: SecurityConfig::tls,
};

/// All protocols besides Ringlog's own.
pub const PROTOCOLS: &[Protocol] = &[KAFKA, AMQP, MQTT, STOMP];

/// Where a node listens for the clients of a protocol.
#[derive(Clone, Copy, Debug)]
pub struct Port {
    /// The protocol.
    pub protocol: &'static Protocol,
    /// The address. Port 0 chooses a free port.
    pub address: SocketAddr,
    /// If the port is not free, the node starts without it.
    pub is_optional: bool,
}

/// The addresses that a user has named, by the names of their protocols.
#[derive(Clone, Debug, Default)]
pub struct NamedPorts {
    listen: BTreeMap<&'static str, OptionalListen>,
}

impl NamedPorts {
    pub(super) fn listen(&self, protocol: &Protocol) -> Option<OptionalListen> {
        self.listen.get(protocol.name).copied()
    }

    /// The ports of all protocols: those named here, or else in `others`, or else the default ones.
    pub fn ports(&self, others: &NamedPorts) -> Vec<Port> {
        let port = |protocol: &'static Protocol| {
            let named = self.listen(protocol).or(others.listen(protocol));
            match named.unwrap_or_else(|| parse_optional_listen(protocol.default).expect("an address")) {
                // The default port may belong to another broker. A port that the user names must be free.
                OptionalListen::On(address) => Some(Port { protocol, address, is_optional: named.is_none() }),
                OptionalListen::Off => None,
            }
        };
        PROTOCOLS.iter().filter_map(port).collect()
    }
}

impl Args for NamedPorts {
    fn augment_args(command: Command) -> Command {
        command.args(PROTOCOLS.iter().map(|Protocol { title, flag, variable, default, heading, .. }| {
            let if_free = if *default == "none" { "" } else { ", if it is free" };
            let help = format!(
                "Address to listen on for clients of {title}, or `none` [default: {default}{if_free}]"
            );
            let arg = Arg::new(flag).long(flag).value_name("HOST:PORT|none").help(help);
            arg.env(variable).hide_env_values(true).value_parser(parse_optional_listen).help_heading(heading)
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        NamedPorts::augment_args(command)
    }
}

impl FromArgMatches for NamedPorts {
    fn from_arg_matches(found: &ArgMatches) -> Result<NamedPorts, clap::Error> {
        let mut named = NamedPorts::default();
        named.update_from_arg_matches(found).map(|()| named)
    }

    fn update_from_arg_matches(&mut self, found: &ArgMatches) -> Result<(), clap::Error> {
        for Protocol { name, flag, .. } in PROTOCOLS {
            self.listen.extend(found.get_one(flag).map(|address| (*name, *address)));
        }
        Ok(())
    }
}
