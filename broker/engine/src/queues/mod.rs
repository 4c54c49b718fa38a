//! Queues, on the core that leads their partition. The crate `ringlog_queue` decides; this folder gives it
//! the records, the time and the state log.
//!
//! A record: `Worker::next` → `LiveQueue::scan` → the machine → `Records::read` → the client. Its outcome:
//! `Worker::settle` → `LiveQueue::change` → `PartitionQueues::store` → `SettleSink::stored`.
//!
//! `administration`, `copied`, `declared`, `inspection` and `revival` run on any core. They send `requests`
//! to the cores that lead the partitions, on this node or on others, where `answers` handles them.

pub mod administration;
mod agenda;
pub mod answers;
mod consumers;
pub mod copied;
mod dead_letters;
pub mod declared;
pub mod error;
pub mod inspection;
mod line;
mod live;
mod partition;
mod records;
pub mod registry;
mod requests;
mod restoring;
pub mod revival;
mod scanning;
pub mod schedule_export;
pub mod scheduler;
mod shedding;
pub mod snapshots;
pub mod worker;

pub use agenda::SettleSink;
pub use consumers::Role;
pub use ringlog_queue::{Outcome, Piece, Refused, Settlement};
