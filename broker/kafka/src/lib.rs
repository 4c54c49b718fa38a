//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Kafka's protocol, for clients that do not speak Ringlog's own one. Both use the same topics.
//!
//! This crate has the table of requests, and the handlers that no record waits for: topics, settings, ACLs,
//! users, quotas, the cluster, and the tools for groups and transactions. A release compiles it for size.
//! `broker/kafka/connection/` has the connections and the other handlers.
#![forbid(unsafe_code)]

mod handlers;
mod listener;
mod table;

pub use listener::{log_in, serve};
pub use ringlog_broker_kafka_connection::add_state;
// For the tests of whole nodes.
#[doc(hidden)]
pub use {ringlog_broker_kafka_connection::errors::code_of, table::served};
