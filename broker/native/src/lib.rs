//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Ringlog's own protocol: connections, sessions, and a handler for each request.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod connection;
#[doc(hidden)]
pub mod errors;
#[doc(hidden)]
pub mod forwarded;
#[doc(hidden)]
pub mod forwarding;
#[doc(hidden)]
pub mod handlers;
#[doc(hidden)]
pub mod handshake;
#[doc(hidden)]
pub mod login;
#[doc(hidden)]
pub mod receiver;
mod renewal;
#[doc(hidden)]
pub mod request;
#[doc(hidden)]
pub mod session;
#[doc(hidden)]
pub mod table;
mod timing;
