//! `ringlog schema import`, and the client of a schema registry.

pub mod import;
pub mod remote;
