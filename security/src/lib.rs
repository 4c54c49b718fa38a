//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! What the broker and the client share of TLS, authentication and ACLs. This crate does no I/O.
//!
//! - [`tls`]: certificates, and the state of an encrypted connection;
//! - [`sasl`]: both sides of each SASL mechanism;
//! - [`access`]: users, ACLs and quotas, and the text in which they are stored and sent.
#![forbid(unsafe_code)]

pub mod access;
mod platform;
pub mod sasl;
pub mod tls;
