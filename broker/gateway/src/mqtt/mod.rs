//! MQTT 3.1, 3.1.1 and 5. `docs/mqtt.md` says what works. One core of each node serves all its clients.
//!
//! A message is a record with its topic as the key. The core reads each partition once, and matches the
//! records against the filters of all its clients. A session has offsets instead of a queue: a client that is
//! slow or returns continues at its offsets.
//!
//! # Map
//! - `codec`: packets, without I/O. `message` makes records of them, and back.
//! - `log`: follows a partition. `retained` and `sessions` are tables of two compacted topics, with `entry`.
//! - `feed`: the records for the `inbox` of each client, live and by `replay`. `hub` has all of these.
//! - `handshake`: CONNECT. `connection` then takes a `session` by `joining`, and runs `publishing`,
//!   `subscribing` and `delivering` for it. `permissions` has the ACLs of topics, and `shares` the queues.
//! - `maintenance`: stores offsets, and ends the sessions that no client ends. `listing` is for the console.

pub mod codec;
mod connection;
mod delivering;
mod entry;
mod feed;
mod handshake;
mod hub;
mod inbox;
mod joining;
mod limits;
mod listing;
mod log;
mod maintenance;
mod message;
mod permissions;
mod publishing;
mod replay;
mod retained;
mod session;
mod sessions;
mod shares;
mod subscribing;

use ringlog_broker_base::config::{MQTT, NodeConfig};
use ringlog_broker_base::cores::listings::Listings;
use ringlog_broker_base::cores::services::Services;

use crate::state::Gateway;

pub use handshake::accept;

/// Which core serves the clients: the last one, because the first has the ports and the metadata.
pub fn core(cores: u32) -> u32 {
    cores - 1
}

/// Adds what this protocol needs to the services of its core, if the node listens for it.
pub fn add_state(services: &mut Services, config: &NodeConfig) {
    let Some(gateway) = config.listens_for(&MQTT).then(|| services.get::<Gateway>()) else { return };
    if gateway.shard.index() == core(gateway.shard.cores().count()) {
        let server = session::Server::new(gateway);
        services.add(server.clone());
        ringlog_reactor::spawn(maintenance::run(server.clone())).detach();
        services.get::<Listings>().add(move |caller, listing| listing::extend(&server, caller, listing));
    }
}
