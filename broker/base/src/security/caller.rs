//! Who sends a request.

use std::net::IpAddr;

use ringlog_reactor::Instant;
use ringlog_security::access::Principal;
use ringlog_security::sasl::Mechanism;

/// A client, as all cores know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Who it is.
    pub principal: Principal,
    /// How it has shown that.
    pub proof: Proof,
    /// When it must have logged in again.
    pub expires: Option<Instant>,
    /// Whether its connection is encrypted.
    pub has_tls: bool,
    /// Its machine.
    pub address: IpAddr,
    /// Its name for itself.
    pub client: String,
}

/// How a client has shown who it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    None,
    Certificate,
    Login(Mechanism),
}

impl Caller {
    /// A client that has just connected.
    pub fn new(address: IpAddr, has_tls: bool) -> Caller {
        let (principal, address) = (Principal::anonymous(), address.to_canonical());
        Caller { principal, proof: Proof::None, expires: None, has_tls, address, client: String::new() }
    }

    /// Its address as Kafka writes it: `/127.0.0.1`.
    pub fn host(&self) -> String {
        format!("/{}", self.address)
    }

    /// Whether [`Caller::host`] is this one.
    pub fn has_host(&self, host: &str) -> bool {
        host.strip_prefix('/').and_then(|address| address.parse().ok()) == Some(self.address)
    }
}
