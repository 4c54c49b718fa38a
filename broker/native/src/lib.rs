//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Ringlog's own protocol: connections, sessions, and a handler for each request.
#![forbid(unsafe_code)]

mod connection;
mod core;
#[doc(hidden)]
pub mod errors;
mod forwarded;
mod forwarding;
mod handlers;
#[doc(hidden)]
pub mod handshake;
mod inner;
#[doc(hidden)]
pub mod login;
mod receiver;
mod renewal;
mod request;
mod session;
mod table;
mod timing;
mod working;

pub use self::core::{add_state, serve};
