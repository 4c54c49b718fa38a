//! The address of a node for other nodes: a host name or an IP address, and a port.
//!
//! Invariant: it is kept as text, because a name can have another address tomorrow, or none while its machine
//! is away. It is looked up at each connect. Tested by `a_name_is_looked_up_each_time`.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use ringlog_reactor::{boxed, look_up};
use serde::{Deserialize, Serialize};

/// The address of a node for other nodes: a host name or an IP address, and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NodeAddress {
    /// The host, in lower case because host names are case-insensitive. An IPv6 address has no brackets.
    host: String,
    port: u16,
}

/// The text is not a valid address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("want HOST:PORT, such as node-1.example.com:7172 or 10.0.0.1:7172")]
pub struct NotAnAddress;

impl NodeAddress {
    /// The address of a host.
    pub fn new(host: &str, port: u16) -> NodeAddress {
        NodeAddress { host: host.to_lowercase(), port }
    }

    /// The name or the IP address of the host.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The IP address, if the host is one and not a name.
    pub fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// The present address of the host. If it has several, an IPv4 address is preferred: a host's name often
    /// has an IPv6 address that nothing listens on.
    ///
    /// # Errors
    /// The errors of [`look_up`].
    #[boxed]
    pub async fn find(&self) -> io::Result<SocketAddr> {
        let found = look_up(&self.host).await?;
        let found = found.iter().find(|address| address.is_ipv4()).or(found.first());
        let found = found.ok_or_else(|| io::Error::other("the name has no address"))?;
        Ok(SocketAddr::new(*found, self.port))
    }
}

impl FromStr for NodeAddress {
    type Err = NotAnAddress;

    fn from_str(text: &str) -> Result<NodeAddress, NotAnAddress> {
        let text = text.trim();
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Ok(address.into());
        }
        let (host, port) = text.rsplit_once(':').ok_or(NotAnAddress)?;
        let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let is_name = (1..=253).contains(&host.len()) && host.bytes().all(is_part);
        let port = port.parse().ok().filter(|_| is_name).ok_or(NotAnAddress)?;
        Ok(NodeAddress::new(host, port))
    }
}

impl From<SocketAddr> for NodeAddress {
    fn from(address: SocketAddr) -> NodeAddress {
        NodeAddress::new(&address.ip().to_string(), address.port())
    }
}

impl TryFrom<String> for NodeAddress {
    type Error = NotAnAddress;

    fn try_from(text: String) -> Result<NodeAddress, NotAnAddress> {
        text.parse()
    }
}

impl From<NodeAddress> for String {
    fn from(address: NodeAddress) -> String {
        address.to_string()
    }
}

impl fmt::Display for NodeAddress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ip() {
            Some(ip) => SocketAddr::new(ip, self.port).fmt(formatter),
            None => write!(formatter, "{}:{}", self.host, self.port),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn an_address_is_a_name_or_an_ip_address_with_a_port() {
        for (typed, kept) in [
            ("10.0.0.1:7172", "10.0.0.1:7172"),
            (" Node-1.Example.com:7172 ", "node-1.example.com:7172"),
            ("[2001:DB8::1]:7172", "[2001:db8::1]:7172"),
            ("broker_1:1", "broker_1:1"),
        ] {
            assert_eq!(typed.parse::<NodeAddress>().map(|address| address.to_string()), Ok(kept.to_owned()));
        }
        for wrong in ["", "a", "a:", ":1", "a:b", "a:65536", "a b:1", "2001:db8::1:7172", "http://a:1"] {
            assert_eq!(wrong.parse::<NodeAddress>(), Err(NotAnAddress), "{wrong}");
        }
    }

    #[test]
    fn a_name_is_looked_up_each_time() {
        let simulation = Simulation::new(1);
        let network = simulation.network();
        simulation.run(async {
            let address: NodeAddress = "a:1".parse().unwrap();
            assert!(address.find().await.is_err());
            for last in [1, 2] {
                let ip = IpAddr::V4(Ipv4Addr::new(10, 0, 0, last));
                network.set_name("a", Some(ip));
                assert_eq!(address.find().await.unwrap(), SocketAddr::new(ip, 1));
            }
        });
    }
}
