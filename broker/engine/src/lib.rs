//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! What the broker does for clients of all protocols: the state of a core, the operations on topics and
//! records, and the coordinators of groups and transactions. It knows no frames.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod coordinators;
#[doc(hidden)]
pub mod ops;
#[doc(hidden)]
pub mod shard;
