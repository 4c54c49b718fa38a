//! Transactions: records in several partitions, and committed offsets, become visible together or not at all.
//!
//! The coordinator of a transactional id knows which producer has it, and which partitions its transaction
//! has. To end the transaction, it stores the decision, writes a marker to each partition, and stores that
//! this is done. After a crash it continues from the last stored step.

pub mod administration;
pub mod coordinator;
mod ending;
pub mod error_numbers;
pub mod joining;
pub mod node_requests;
