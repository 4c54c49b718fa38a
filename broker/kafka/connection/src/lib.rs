//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The path of a record in Kafka's protocol: connections, and the handlers that producers and consumers wait
//! for. `broker/kafka/` has the other handlers and the table of requests.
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
pub mod authorized_operations;
pub mod brokers;
pub mod client;
mod connection;
pub mod dispatch;
pub mod errors;
mod fetch;
mod handlers;
pub mod hot;
mod in_place;
pub mod leader_epoch;
mod listener;
mod login;
mod long_produce;
mod parcels;
mod produced;
mod quota;
mod receiver;
mod reply;
mod reply_queue;
pub mod share;
mod unserved;

pub use handlers::metadata::describe_partition;
pub use listener::{add_state, log_in, serve};
pub use quota::stated_ms;
pub use unserved::Served;
