//! AMQP 0-9-1, as RabbitMQ speaks it. `docs/amqp.md` says what works. The exchanges and queues themselves are
//! in `crate::routing`.
//!
//! # Map
//! - `codec`: frames, methods and tables, without I/O. `content` makes records of messages, and back.
//! - `handshake`: the handshake. `connection` then reads the frames, and passes them to their `channel`.
//! - `session`: what the channels of a connection share, and the confirms.
//! - `declaring`, `publishing`, `delivering`: the methods of a channel.
//! - `replies`: direct reply-to. `dead_letters`: routes dead messages to their exchanges.

mod channel;
pub mod codec;
mod connection;
mod content;
mod dead_letters;
mod declaring;
mod delivering;
mod exception;
mod handshake;
mod limits;
mod publishing;
mod replies;
mod session;

use ringlog_broker_base::config::{AMQP, NodeConfig};
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::cores::services::Services;

use crate::state::Gateway;

pub use handshake::accept;

/// Adds what this protocol needs to the services of a core, if the node listens for it.
pub fn add_state(services: &mut Services, config: &NodeConfig) {
    if !config.listens_for(&AMQP) {
        return;
    }
    let gateway = services.get::<Gateway>();
    services.add(replies::Replies::new(&gateway));
    if gateway.shard.index() == HOME_SHARD {
        ringlog_reactor::spawn(dead_letters::run(gateway)).detach();
    }
}
