//! The clients that an ACL is for, by their address.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;

/// The host of an ACL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    /// `*`
    Any,
    /// One IP address.
    One(IpAddr),
    /// A range in CIDR notation (KIP-1276).
    Range(IpNet),
}

impl Host {
    /// Whether the host includes this client address. An IPv4 client matches by its IPv4 address, also on an
    /// IPv6 port.
    pub fn contains(self, address: IpAddr) -> bool {
        match self {
            Host::Any => true,
            Host::One(own) => own.to_canonical() == address.to_canonical(),
            Host::Range(range) => range.contains(&address.to_canonical()),
        }
    }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(text: &str) -> Result<Host, String> {
        let wrong = |advice| Err(format!("no client can have the host `{}`: {advice}", text.escape_debug()));
        match (text.parse(), text.parse()) {
            _ if text == "*" => Ok(Host::Any),
            (Ok(address), _) if IpAddr::is_unspecified(&address) => wrong("`*` means all addresses"),
            (Ok(address), _) => Ok(Host::One(address)),
            (_, Ok(IpNet::V6(range))) if range.network().to_ipv4_mapped().is_some() => {
                wrong("write a range of IPv4 addresses as 10.0.0.0/8")
            }
            (_, Ok(range)) => Ok(Host::Range(range)),
            _ => wrong("write an IP address, a range such as 10.0.0.0/8, or `*`; names are not looked up"),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Any => f.write_str("*"),
            Host::One(address) => address.fmt(f),
            Host::Range(range) => range.fmt(f),
        }
    }
}
