//! `ringlog_broker` exports `config` and `limits`. The rest is internal, and changes without notice.
//!
//! What all parts of the broker need: limits and settings, the metadata files, authentication, sockets, and
//! the mailboxes between the cores. It knows no replicas and no requests.
#![forbid(unsafe_code)]

pub mod config;
#[doc(hidden)]
pub mod cores;
#[doc(hidden)]
pub mod health;
pub mod limits;
#[doc(hidden)]
pub mod metadata;
#[doc(hidden)]
pub mod meters;
#[doc(hidden)]
pub mod net;
#[doc(hidden)]
pub mod pending;
#[doc(hidden)]
pub mod security;
