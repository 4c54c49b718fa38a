//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The broker as a member of a cluster: its replicas, and its connections to other nodes. It knows no
//! clients.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod replica;
