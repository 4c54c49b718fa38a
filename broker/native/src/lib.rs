//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Ringlog's own protocol: the handshake, the table of requests, and their handlers. The crate in
//! `connection/` serves a client with this table, and has the handlers on the path of a record.
#![forbid(unsafe_code)]

mod core;
mod forwarded;
mod handlers;
#[doc(hidden)]
pub mod handshake;
mod inner;
#[doc(hidden)]
pub mod login;
mod table;

#[doc(hidden)]
pub use ringlog_broker_native_connection::{acks, errors};

pub use self::core::{add_state, serve};
