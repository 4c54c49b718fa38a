//! Queues, on the core that leads their partition. The crate `ringlog_queue` decides; this folder gives it
//! the records, the time and the state log.
//!
//! A record: `Worker::next` → `LiveQueue::scan` → the machine → `Records::read` → the client. Its outcome:
//! `Worker::settle` → `LiveQueue::change` → `PartitionQueues::store` → `SettleSink::stored`.

pub mod administration;
mod agenda;
mod dead_letters;
pub mod error;
pub mod inspection;
mod line;
mod live;
mod partition;
mod records;
pub mod registry;
mod scanning;
pub mod worker;

pub use agenda::SettleSink;
pub use ringlog_queue::{Outcome, Piece, Refused, Settlement};
