//! Queues: many workers share the records of a topic, and settle each one.

mod admin;
pub(crate) mod error;
mod job;
pub mod steered;
mod worker;

pub use admin::QueuePartition;
pub use job::Job;
pub use worker::{Queue, QueueBuilder};
