//! Who sends a request.

use std::net::IpAddr;
use std::sync::Arc;

use ringlog_reactor::Instant;
use ringlog_reactor::marks::mutant;
use ringlog_replication::cluster::state::NODES;
use ringlog_security::access::Principal;
use ringlog_security::sasl::Mechanism;
use ringlog_security::tls::certificate::Thumbprint;

use crate::config::{ListenerConfig, Mode};

/// A client, as all cores know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Who the client is.
    pub principal: Principal,
    /// How the client has proved who it is.
    pub proof: Proof,
    /// When the client must have authenticated again.
    pub expires: Option<Instant>,
    /// Whether the client's connection is encrypted.
    pub has_tls: bool,
    /// The client's machine.
    pub address: IpAddr,
    /// Whether the client runs on this machine. False if the listener does not trust loopback addresses.
    pub is_local: bool,
    /// The thumbprint of the client's verified certificate.
    pub thumbprint: Option<Thumbprint>,
    /// Where the client has connected.
    pub listener: Arc<ListenerConfig>,
    /// The client's name for itself.
    pub client: String,
}

/// How a client has shown who it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    None,
    Certificate,
    Login(Mechanism),
    /// The client is the schema registry of a node of this cluster. No external client can give this proof.
    Registry,
    /// The client is the gateway of a node of this cluster, which has checked its own clients. No external
    /// client can give this proof.
    Gateway,
}

impl Caller {
    /// A client that has just connected.
    pub fn new(listener: Arc<ListenerConfig>, address: IpAddr, has_tls: bool) -> Caller {
        let (principal, address) = (Principal::anonymous(), address.to_canonical());
        let is_local =
            address.is_loopback() && (listener.trusts_loopback || mutant("loopback-always-trusted"));
        Caller {
            principal,
            proof: Proof::None,
            expires: None,
            has_tls,
            address,
            is_local,
            thumbprint: None,
            listener,
            client: String::new(),
        }
    }

    /// A program that has connected to the port for nodes.
    pub fn node(address: IpAddr) -> Caller {
        Caller::new(Arc::new(ListenerConfig { protocol: NODES, ..ListenerConfig::default() }), address, false)
    }

    /// Whether the client must authenticate before its first request.
    pub fn needs_login(&self) -> bool {
        let lacks_proof = match self.proof {
            Proof::Login(_) | Proof::Registry | Proof::Gateway => false,
            Proof::Certificate => self.listener.requires_sasl && !mutant("certificate-replaces-login"),
            Proof::None => true,
        };
        lacks_proof && self.listener.authentication == Mode::Required && !mutant("served-before-login")
    }

    /// The client's address as Kafka writes it: `/127.0.0.1`.
    pub fn host(&self) -> String {
        format!("/{}", self.address)
    }

    /// Whether [`Caller::host`] equals `host`.
    pub fn has_host(&self, host: &str) -> bool {
        host.strip_prefix('/').and_then(|address| address.parse().ok()) == Some(self.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_written_as_kafka_writes_it() {
        let caller = Caller::node([10, 0, 0, 1].into());
        assert_eq!((&*caller.host(), caller.listener.protocol), ("/10.0.0.1", NODES));
        assert!(caller.has_host("/10.0.0.1") && !caller.has_host("/10.0.0.2"));
    }
}
