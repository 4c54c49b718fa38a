//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Kafka's protocol, for clients that do not speak Ringlog's own one. Both use the same topics.
//!
//! The core that has a client's socket splits its requests by the cores that own the partitions. A client
//! gets the replies in the order of its requests.
//!
//! The frequent requests are served in place if this core has their partitions or their group: `in_place.rs`.
//!
//! A produce: the core with the socket appends the batches for its own partitions in place, and passes small
//! ones for other cores on (`parcels.rs`). From the first one that needs more, it decodes the request, and
//! gives each owning core its partitions. All use the same operation as Ringlog's own clients. Then the next
//! request of the client begins, before the batches are on stable storage.
#![forbid(unsafe_code)]

mod appending;
mod authorized_operations;
mod brokers;
mod client;
mod connection;
mod errors;
mod fetch;
mod handlers;
mod in_place;
mod leader_epoch;
mod listener;
mod login;
mod long_produce;
mod parcels;
mod produced;
mod quota;
mod receiver;
mod reply;
mod reply_queue;
mod share;
mod table;
mod unserved;

pub use listener::{add_state, log_in, serve};
// For the tests of whole nodes.
#[doc(hidden)]
pub use {errors::code_of, table::served};
