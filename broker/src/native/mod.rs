//! Ringlog's own protocol: connections, sessions, and a handler for each request.

pub mod connection;
pub mod errors;
pub mod forwarded;
pub mod forwarding;
pub mod handlers;
pub mod handshake;
pub mod login;
pub mod receiver;
mod renewal;
pub mod request;
pub mod session;
pub mod table;
mod timing;
#[cfg(test)]
pub mod wire_client;
