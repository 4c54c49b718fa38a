//! Exchanges, queues and bindings, as RabbitMQ's clients know them.
//!
//! A queue is a topic and a group with one name. Its options, the exchanges and the bindings are `entries` in
//! the metadata, and each core has a `catalog` of them. `queues` and `exchanges` change them for a client,
//! and `maintenance` removes what has ended. A message goes through `publishing` to its queues, and through
//! `consuming` to a client.

pub mod catalog;
pub mod consuming;
pub mod entries;
pub mod exchanges;
pub mod headers;
pub(crate) mod listing;
pub mod maintenance;
pub mod names;
pub mod publishing;
pub mod queues;
pub mod replies;
