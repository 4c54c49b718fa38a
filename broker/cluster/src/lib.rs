//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The broker as a member of a cluster: its replicas, its connections to other nodes, and the decisions about
//! topics. It knows no clients.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod control;
#[doc(hidden)]
pub mod inside;
#[doc(hidden)]
pub mod replica;
