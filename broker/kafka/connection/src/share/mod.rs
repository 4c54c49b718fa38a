//! The state of Kafka's share groups (KIP-932). Their records and locks are those of the engine's queues.
//!
//! The core of a group's coordinator has its `members`, which only decide who fetches from which partitions.
//! A connection has a `session`, and that has `workers` on each core that owns some of its partitions. None
//! of it is stored. `handlers/share_*.rs` use them.

pub mod members;
pub(crate) mod outcomes;
pub(crate) mod session;
pub(crate) mod workers;
