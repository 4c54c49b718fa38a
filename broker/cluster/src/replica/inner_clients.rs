//! How an inner client reaches another node: through its port for nodes, with the name of its user.
//!
//! Invariant: a node accepts that name only if a member of its cluster states it. Tested by
//! `only_a_member_of_the_cluster_can_name_a_user`.

use std::net::SocketAddr;

use ringlog_broker_base::metadata::identity::Identity;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_base::security::state::{CERTIFICATE, NO_LOGIN};
use ringlog_reactor::boxed;
use ringlog_replication::introduction::{INTRODUCED, InnerClient, Opening};
use ringlog_replication::packet::{Hello, Packet};
use ringlog_replication::quorum::voter::NodeId;
use ringlog_security::access::Principal;

use super::replicas::Replicas;

/// Stands for [`Proof::Registry`] where other inner clients name their SASL mechanism.
const REGISTRY: &str = "registry";
/// Stands for [`Proof::Gateway`] in the same field.
const GATEWAY: &str = "gateway";

/// How to connect to another node.
pub struct Route {
    /// The addresses of the node, the most probable one first.
    pub addresses: Vec<SocketAddr>,
    /// The first bytes of the connection.
    pub opening: Vec<u8>,
}

/// Begins the connection of an inner client of this user.
pub fn opening_for(caller: &Caller) -> Opening {
    let Principal { user, groups, has_unknown_groups } = caller.principal.clone();
    let proof = match caller.proof {
        Proof::None => NO_LOGIN,
        Proof::Certificate => CERTIFICATE,
        Proof::Registry => REGISTRY,
        Proof::Gateway => GATEWAY,
        Proof::Login(mechanism) => mechanism.name(),
    };
    let proof = proof.to_owned();
    let address = caller.address.to_string();
    let client = InnerClient { user, groups, has_unknown_groups, proof, address, has_tls: caller.has_tls };
    Opening::InnerClient(client)
}

impl Replicas {
    /// The route to a node, for a connection that begins with `opening`.
    #[boxed]
    pub async fn route_to(&self, to: NodeId, opening: &Opening) -> Route {
        let mut addresses = Vec::new();
        for address in self.addresses().find(to) {
            addresses.extend(address.find().await);
        }
        let Identity { cluster, me, generation, .. } = self.identity;
        let hello = Packet::Hello(Hello { version: INTRODUCED, cluster, from: me, generation, to, shard: 0 });
        Route { addresses, opening: [hello.encode(0), opening.encode()].concat() }
    }

    /// Checks the sender of a `Hello` that names this cluster.
    ///
    /// # Errors
    /// If the sender is no member.
    pub fn check_member(&self, hello: &Hello) -> Result<(), String> {
        let refusal = || format!("node {} is not a member of the cluster", hello.from.node);
        self.registered_start(hello.from).map(drop).ok_or_else(refusal)
    }

    /// The user of an inner client of another node. The caller has checked the `Hello`.
    ///
    /// # Errors
    /// Why the client is refused.
    pub fn caller_of(&self, hello: &Hello, client: InnerClient) -> Result<Caller, String> {
        self.check_member(hello)?;
        let InnerClient { user, groups, has_unknown_groups, proof, address, has_tls } = client;
        let proof = match &*proof {
            NO_LOGIN => Proof::None,
            CERTIFICATE => Proof::Certificate,
            REGISTRY => Proof::Registry,
            GATEWAY => Proof::Gateway,
            mechanism => Proof::Login(mechanism.parse()?),
        };
        let address = address.parse().map_err(|_| "the address of the user is not valid")?;
        let stranger = Caller::new(self.security.config.admin_listener().into(), address, has_tls);
        Ok(Caller {
            principal: Principal { user, groups, has_unknown_groups },
            proof,
            is_local: false,
            ..stranger
        })
    }
}
