//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The path of a record in Ringlog's own protocol: connections, sessions, and the handlers for produce, fetch
//! and subscriptions. A quick build optimizes this crate, so all other handlers are in `broker/native/`,
//! which passes its table of requests to each connection.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod acks;
#[doc(hidden)]
pub mod connection;
#[doc(hidden)]
pub mod dispatch;
#[doc(hidden)]
pub mod errors;
mod forwarding;
#[doc(hidden)]
pub mod handlers;
mod receiver;
mod renewal;
#[doc(hidden)]
pub mod request;
#[doc(hidden)]
pub mod session;
mod timing;
#[doc(hidden)]
pub mod working;
