//! The number and the addresses of the running node, for its clients.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use ringlog_replication::cluster::state::NATIVE;

use crate::config::{BrokerConfig, ClusterConfig, NodeAddress, Protocol};
use crate::metadata::load::Metadata;
use crate::metadata::random_id::RandomId;

/// The number and the addresses of the running node, for its clients.
#[derive(Clone, Debug)]
pub struct ThisNode {
    /// Its number in the cluster.
    pub number: u32,
    /// The id of its cluster.
    pub cluster: String,
    /// Its addresses.
    pub addresses: Addresses,
}

impl ThisNode {
    /// The node that these files describe. It may have begun the cluster `founded` since.
    pub fn new(metadata: &Metadata, founded: Option<u128>, addresses: Addresses) -> ThisNode {
        let cluster = founded.map_or(metadata.cluster.cluster, RandomId::from_bits);
        ThisNode { number: metadata.node.node, cluster: cluster.to_string(), addresses }
    }
}

/// The addresses of a node for clients, as `HOST:PORT`, by the name of the listener.
#[derive(Clone, Debug)]
pub struct Addresses(Vec<(&'static str, String)>);

impl Addresses {
    /// For a node that listens for Ringlog's own clients on `native`, and for others on these addresses.
    pub fn new(
        config: &BrokerConfig,
        native: SocketAddr,
        others: impl Iterator<Item = (&'static Protocol, SocketAddr)>,
    ) -> Addresses {
        let for_nodes = config.cluster.as_ref().map(ClusterConfig::peer_address);
        let others = others.map(|(protocol, address)| (protocol.name, address, config.advertised(protocol)));
        let all = [(NATIVE, native, config.advertise.as_deref())].into_iter().chain(others);
        let all = all
            .map(|(name, address, advertised)| (name, address_for_clients(address, advertised, for_nodes)));
        Addresses(all.filter(|(_, address)| !address.is_empty()).collect())
    }

    /// The address of a listener. Empty if the node has no such listener, or if it is alone and listens on
    /// all addresses of its machine: it cannot know which of them a client can reach.
    pub fn of(&self, listener: &str) -> &str {
        self.all().find(|(name, _)| *name == listener).map_or("", |(_, address)| address)
    }

    /// The listeners that have an address.
    pub fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, address)| (*name, address.as_str()))
    }

    /// Their hosts, each once.
    pub fn hosts(&self) -> Vec<String> {
        let hosts: BTreeSet<_> =
            self.all().filter_map(|(_, address)| Some(address.rsplit_once(':')?.0)).collect();
        hosts.into_iter().map(str::to_owned).collect()
    }
}

/// The address for clients of a node that listens on this one. `advertise` is the address for clients, if it
/// is another one. A node that listens on all addresses of its machine has the host of `for_nodes`, which is
/// its address for the other nodes of its cluster.
fn address_for_clients(
    listens_on: SocketAddr,
    advertise: Option<&str>,
    for_nodes: Option<&NodeAddress>,
) -> String {
    let is_everywhere = |ip: IpAddr| ip.is_unspecified();
    let host = for_nodes.filter(|address| !address.ip().is_some_and(is_everywhere)).map(NodeAddress::host);
    match (advertise, host) {
        (Some(address), _) => address.to_owned(),
        (None, _) if !is_everywhere(listens_on.ip()) => listens_on.to_string(),
        (None, Some(host)) => NodeAddress::new(host, listens_on.port()).to_string(),
        (None, None) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_listens_everywhere_names_no_address() {
        for (listens_on, address) in
            [("127.0.0.1:7171", "127.0.0.1:7171"), ("0.0.0.0:7171", ""), ("[::]:7171", "")]
        {
            assert_eq!(address_for_clients(listens_on.parse().unwrap(), None, None), address);
        }
        let behind_nat = address_for_clients("0.0.0.0:7171".parse().unwrap(), Some("a.example:1"), None);
        assert_eq!(behind_nat, "a.example:1");
    }

    #[test]
    fn a_node_of_a_cluster_that_listens_everywhere_has_its_address_for_the_others() {
        for (for_nodes, address) in
            [("node-1:7172", "node-1:7171"), ("[::1]:7172", "[::1]:7171"), ("0.0.0.0:7172", "")]
        {
            let for_nodes = for_nodes.parse().unwrap();
            let everywhere = "0.0.0.0:7171".parse().unwrap();
            assert_eq!(address_for_clients(everywhere, None, Some(&for_nodes)), address);
        }
    }
}
