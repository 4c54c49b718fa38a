//! The schema registry, with Confluent's REST API. docs/registry.md describes it.
//!
//! `ringlog_schemas::registry` decides. `log` follows the topic `_schemas` and appends to it, `rest` has the
//! paths, and `visit` checks a user's permissions with the help of the [`Host`]. `handle` starts all that on
//! a thread of its own, so that a search for records does not delay a serializer. `decoding` is for other
//! handlers.

mod decoding;
mod handle;
mod host;
mod log;
mod rest;
mod visit;

pub use self::decoding::Decoded;
pub use self::handle::{Figures, Port, Registry, THREAD};
pub use self::host::{Asked, Host};
pub use self::rest::{PREFIX, refuse};
