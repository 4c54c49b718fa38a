//! One listener with all its settings: its address, its advertised address, TLS and authentication.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use ringlog_replication::cluster::state::NATIVE;
use ringlog_security::access::Host;
use ringlog_security::sasl::Mechanism;

use super::named_listener::NamedListener;
use super::node_address::NodeAddress;
use super::security::Mode;

/// The name of the admin port among the protocols.
pub const ADMIN_PORT: &str = "admin";

/// The file of a certificate, and that of its key, which may be the same one.
pub type CertificateFiles = (PathBuf, PathBuf);

/// One listener with all its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerConfig {
    /// The name of the listener's protocol in labels.
    pub protocol: &'static str,
    /// `None` for the first listener of a protocol.
    pub name: Option<String>,
    /// The address to listen on. Port 0 chooses a free port.
    pub listen: SocketAddr,
    /// The address for its clients, if it is not the one to listen on.
    pub advertise: Option<String>,
    /// Whether the listener's clients use TLS.
    pub tls: Mode,
    /// The certificate that the listener shows to its clients.
    pub certificate: Option<CertificateFiles>,
    /// Whether the clients show a certificate.
    pub tls_client_cert: Mode,
    /// Whether the clients authenticate. With `Off` the listener offers no SASL.
    pub authentication: Mode,
    /// A certificate does not replace SASL authentication (KIP-684).
    pub requires_sasl: bool,
    /// The mechanisms that the listener has.
    pub mechanisms: Vec<Mechanism>,
    /// The network is trusted, so passwords and tokens may be sent without TLS.
    pub is_insecure: bool,
    /// The addresses of proxies, which send their client's address with the PROXY protocol.
    pub proxy_from: Vec<Host>,
    /// Whether a client at a loopback address counts as a program of this machine.
    pub trusts_loopback: bool,
}

impl Default for ListenerConfig {
    /// A listener that accepts no client.
    fn default() -> ListenerConfig {
        ListenerConfig {
            protocol: NATIVE,
            name: None,
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            advertise: None,
            tls: Mode::Off,
            certificate: None,
            tls_client_cert: Mode::Off,
            authentication: Mode::Required,
            requires_sasl: false,
            mechanisms: Vec::new(),
            is_insecure: false,
            proxy_from: Vec::new(),
            trusts_loopback: false,
        }
    }
}

impl ListenerConfig {
    /// A further listener of the same protocol, with the settings of `named` in place of these.
    pub(super) fn with(self, named: &NamedListener) -> ListenerConfig {
        let own = named.tls_cert.clone().map(|file| (file.clone(), named.tls_key.clone().unwrap_or(file)));
        let authentication = named.authentication.unwrap_or(self.authentication);
        ListenerConfig {
            name: Some(named.name.clone()),
            listen: named.listen,
            advertise: named.advertise.clone(),
            tls: named.tls.unwrap_or(if own.is_some() { Mode::Required } else { self.tls }),
            certificate: own.or(self.certificate),
            tls_client_cert: named.tls_client_cert.unwrap_or(self.tls_client_cert),
            authentication,
            requires_sasl: named
                .require_sasl
                .unwrap_or(self.requires_sasl && authentication == Mode::Required),
            mechanisms: named.sasl_mechanisms.clone().unwrap_or(self.mechanisms),
            proxy_from: named.proxy_from.clone().unwrap_or(self.proxy_from),
            is_insecure: named.insecure.unwrap_or(self.is_insecure),
            ..self
        }
    }

    /// The listener's name in the metadata of the cluster. Replies name the addresses that the nodes have
    /// under the key of the listener that was asked (KIP-103).
    pub fn key(&self) -> String {
        self.name.as_ref().map_or(self.protocol.to_owned(), |name| format!("{}.{name}", self.protocol))
    }

    /// The address to advertise, if the listener has this port. A listener on all addresses of its machine
    /// advertises the host of `for_nodes`, which is the node's address for the other nodes of its cluster.
    pub fn address_for_clients(&self, port: u16, for_nodes: Option<&NodeAddress>) -> Option<String> {
        let is_everywhere = |ip: IpAddr| ip.is_unspecified();
        let for_nodes = for_nodes.filter(|address| !address.ip().is_some_and(is_everywhere));
        match &self.advertise {
            Some(address) => Some(address.clone()),
            None if is_everywhere(self.listen.ip()) => {
                Some(NodeAddress::new(for_nodes?.host(), port).to_string())
            }
            None => Some(SocketAddr::new(self.listen.ip(), port).to_string()),
        }
    }
}

impl fmt::Display for ListenerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = if self.protocol == NATIVE { "ringlog" } else { self.protocol };
        match &self.name {
            Some(name) => write!(f, "the listener `{name}` ({protocol})"),
            None if self.protocol == NATIVE => f.write_str("--listen"),
            None => write!(f, "--{protocol}-listen"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(listen: &str) -> ListenerConfig {
        ListenerConfig { listen: listen.parse().unwrap(), ..ListenerConfig::default() }
    }

    #[test]
    fn a_node_that_listens_everywhere_names_no_address() {
        for (listen, address) in
            [("127.0.0.1:0", Some("127.0.0.1:7171")), ("0.0.0.0:0", None), ("[::]:0", None)]
        {
            assert_eq!(on(listen).address_for_clients(7171, None).as_deref(), address);
        }
        let behind_nat = ListenerConfig { advertise: Some("a.example:1".into()), ..on("0.0.0.0:7171") };
        assert_eq!(behind_nat.address_for_clients(7171, None).unwrap(), "a.example:1");
    }

    #[test]
    fn a_node_of_a_cluster_that_listens_everywhere_has_its_address_for_the_others() {
        for (for_nodes, address) in
            [("node-1:7172", Some("node-1:7171")), ("[::1]:7172", Some("[::1]:7171")), ("0.0.0.0:7172", None)]
        {
            let for_nodes = for_nodes.parse().unwrap();
            assert_eq!(on("0.0.0.0:7171").address_for_clients(7171, Some(&for_nodes)).as_deref(), address);
        }
    }
}
