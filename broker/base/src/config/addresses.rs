//! The addresses on which a node listens for clients, and those that it advertises to them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};

use ringlog_reactor::say;

use super::error::ConfigError;
use super::node_address::NodeAddress;

/// How a node listens for Kafka's clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaConfig {
    /// The address to listen on. Port 0 chooses a free port.
    pub listen: SocketAddr,
    /// The address for clients in the metadata, if it is not the one to listen on.
    pub advertise: Option<String>,
    /// Also listen on the next ports, one for each further core, for clients that were set up for version
    /// 0.1.
    pub port_per_core: bool,
    /// The number of partitions of a topic that is created when a client first names it. Zero: topics are not
    /// created automatically.
    pub new_topics: u32,
}

impl KafkaConfig {
    /// Listens on this address, with the default settings.
    pub fn on(listen: SocketAddr) -> KafkaConfig {
        KafkaConfig { listen, advertise: None, port_per_core: false, new_topics: 0 }
    }

    /// Checks the settings. Returns `None` if the node is not to listen.
    ///
    /// # Errors
    /// [`ConfigError::KafkaAddress`] when clients could not reach the node.
    pub fn new(
        listen: OptionalListen,
        advertise: Option<String>,
        port_per_core: bool,
        new_topics: u32,
    ) -> Result<Option<KafkaConfig>, ConfigError> {
        match listen {
            OptionalListen::Off => Ok(None),
            OptionalListen::On(listen) if listen.ip().is_unspecified() && advertise.is_none() => {
                Err(ConfigError::KafkaAddress(listen))
            }
            OptionalListen::On(listen) => {
                Ok(Some(KafkaConfig { listen, advertise, port_per_core, new_topics }))
            }
        }
    }
}

/// The port for health checks and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminConfig {
    /// The address to listen on. Port 0 chooses a free port.
    pub listen: SocketAddr,
    /// The host names that requests for metrics may use, besides IP addresses and `localhost`.
    pub names: Vec<String>,
}

/// Who may read and change data through the admin port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Console {
    /// Programs of this machine. So a port that was opened for metrics shows no records.
    #[default]
    Local,
    /// Other machines too.
    #[value(alias = "true")]
    On,
    /// All machines may read, and none may change anything.
    ReadOnly,
    /// The port has only health checks and metrics.
    #[value(alias = "false")]
    Off,
}

/// Where to listen, for a port that can be switched off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionalListen {
    /// Nowhere.
    Off,
    /// On this address.
    On(SocketAddr),
}

/// Reads `none`, or an address as [`parse_listen`] does.
///
/// # Errors
/// The errors of [`parse_listen`].
pub fn parse_optional_listen(text: &str) -> Result<OptionalListen, ConfigError> {
    if text.trim().eq_ignore_ascii_case("none") {
        Ok(OptionalListen::Off)
    } else {
        parse_listen(text).map(OptionalListen::On)
    }
}

/// Parses an address to listen on: an IP address or a host name, a colon, and a port. If a name has several
/// addresses, the first IPv4 address is used, because clients use IPv4 for the default broker address.
///
/// # Errors
/// [`ConfigError::Listen`] if the text has another form or the name has no address.
pub fn parse_listen(text: &str) -> Result<SocketAddr, ConfigError> {
    let bad = |why: String| ConfigError::Listen { text: text.to_string(), why };
    let addresses: Vec<_> = text.trim().to_socket_addrs().map_err(|error| bad(error.to_string()))?.collect();
    let address = addresses.iter().find(|address| address.is_ipv4()).or(addresses.first());
    let address = *address.ok_or_else(|| bad("the name has no address".to_string()))?;
    // Debian's /etc/hosts gives a machine's own name the address 127.0.1.1.
    if address.ip().is_loopback()
        && text.trim().parse::<SocketAddr>().is_err()
        && !text.to_lowercase().contains("localhost")
    {
        say!(
            "ringlog: {text} is {address} here, which other machines cannot reach; for them, listen on 0.0.0.0:{} and advertise the name",
            address.port()
        );
    }
    Ok(address)
}

/// Reads an address that clients are to use. Without a port, it has the one that the broker listens on.
///
/// # Errors
/// [`ConfigError::Advertise`] if it is neither HOST:PORT nor a host, or no client can connect to it.
pub fn parse_advertise(text: &str, port: u16) -> Result<String, ConfigError> {
    let address = text.parse::<NodeAddress>().or_else(|_| format!("{}:{port}", text.trim()).parse());
    match address {
        // Resolvers read the name `0` as 0.0.0.0.
        Ok(address)
            if address.port() > 0 && address.host() != "0" && address.ip().is_none_or(is_of_one_machine) =>
        {
            Ok(address.to_string())
        }
        _ => Err(ConfigError::Advertise(text.to_owned())),
    }
}

fn is_of_one_machine(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST
}
