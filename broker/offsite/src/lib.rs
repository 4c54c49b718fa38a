//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Copies of records at another site: `mirrors` reads the topics of another cluster, and `remote` writes logs
//! and restore points to an object store. No producer waits for either.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod mirrors;
#[doc(hidden)]
pub mod remote;
