//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! What the broker does for clients of all protocols: the state of a core, the operations on topics and
//! records, the coordinators of groups and transactions, queues, mirrors, and the object store. It knows no
//! frames.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod coordinators;
#[doc(hidden)]
pub mod mirrors;
#[doc(hidden)]
pub mod ops;
#[doc(hidden)]
pub mod queues;
#[doc(hidden)]
pub mod remote;
#[doc(hidden)]
pub mod shard;
