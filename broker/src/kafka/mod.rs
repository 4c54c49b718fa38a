//! Kafka's protocol, for clients that do not speak Ringlog's own one. Both use the same topics.
//!
//! The core that has a client's socket splits its requests by the cores that own the partitions. A client
//! gets the replies in the order of its requests.
//!
//! The frequent requests are served in place if this core has their partitions or their group: `in_place.rs`.
//!
//! A produce: the core with the socket appends the batches for its own partitions in place. From the first
//! one that needs more, it decodes the request, and gives each owning core its partitions. All use the same
//! operation as Ringlog's own clients. Then the next request of the client begins, before the batches are
//! on stable storage.

mod authorized_operations;
pub mod brokers;
pub mod client;
pub mod connection;
pub mod errors;
mod fetch;
pub mod handlers;
mod in_place;
pub mod login;
mod long_produce;
pub mod owners;
mod produced;
mod quota;
pub mod receiver;
pub mod reply;
pub mod reply_queue;
pub mod table;
mod unserved;
