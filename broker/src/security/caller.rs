//! Who sends a request.

use std::net::IpAddr;

/// A client, as all cores know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Its machine.
    pub address: IpAddr,
    /// Its name for itself.
    pub client: String,
}

impl Caller {
    /// A client that has just connected.
    pub fn new(address: IpAddr, client: String) -> Caller {
        Caller { address: address.to_canonical(), client }
    }

    /// Its address as Kafka writes it: `/127.0.0.1`.
    pub fn host(&self) -> String {
        format!("/{}", self.address)
    }
}
