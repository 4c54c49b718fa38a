//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! What the broker does for clients of all protocols: the state of a core, the operations on topics and
//! records, the coordinators of groups and transactions, and queues. It knows no frames.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod coordinators;
#[doc(hidden)]
pub mod ops;
#[doc(hidden)]
pub mod queues;
#[doc(hidden)]
pub mod shard;
