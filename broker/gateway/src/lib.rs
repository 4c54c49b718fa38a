//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The listeners for AMQP, MQTT and STOMP. Their clients know no leaders. So a connection stays where it
//! arrives, and its core reaches all partitions with the client library: the *inner client*. The inner client
//! acts as the node, after `user` has checked the permissions and quotas of the real client. `permit` has the
//! proofs of those checks.
//!
//! # Map
//! - `amqp`, `mqtt`, `stomp`: the protocols. They share the modules below, and do not use each other.
//! - `handshake`: the first packets and the authentication, on shard 0. `websocket` upgrades a connection
//!   there.
//! - `wire`: a connection on its core. `input` has its received bytes.
//! - `state`: the inner client and the rest of what the connections of a core share.
//! - `sending`: records on their way to stable storage.
//! - `routing`: exchanges, queues and bindings, for AMQP and STOMP. `filters` matches names with wildcards.
//!
//! # Invariant
//! A client learns that a message is stored only from `Sending::next`, which waits for all its records.
//! Tested by `a_confirm_waits_for_each_queue_of_its_message`.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "it has no users outside of the broker")]

pub mod amqp;
pub mod filters;
pub mod handshake;
pub mod input;
pub mod limits;
pub mod mqtt;
pub mod permit;
pub mod refusal;
pub mod routing;
pub mod sending;
pub mod state;
pub mod stomp;
pub mod user;
mod websocket;
pub mod wire;

use std::rc::Rc;

use ringlog_broker_base::config::{AMQP, NodeConfig, STOMP};
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::cores::listings::Listings;
use ringlog_broker_base::cores::services::Services;

/// Adds what gateways share to the services of a core, if the node has one.
pub fn add_state(services: &mut Services, config: &NodeConfig) {
    let listings = Rc::<Listings>::default();
    services.add(listings.clone());
    if !config.has_gateways() {
        return;
    }
    let gateway = state::Gateway::new(&services.get());
    services.add(gateway.clone());
    if gateway.shard.index() == HOME_SHARD && (config.listens_for(&AMQP) || config.listens_for(&STOMP)) {
        ringlog_reactor::spawn(routing::maintenance::run(Rc::clone(&gateway))).detach();
        listings.add(move |caller, listing| routing::listing::extend(&gateway, caller, listing));
    }
}
