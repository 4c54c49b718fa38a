//! The parts of a fetch: what a client reads, what was found, and the wait for more.
//! `handlers/fetch.rs` uses them.

pub mod gathered;
pub mod session;
pub mod waits;
