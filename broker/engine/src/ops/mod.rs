//! The operations behind the requests, with typed arguments and results. They do not depend on a wire
//! protocol.

pub mod access;
pub mod access_changes;
pub mod append;
pub mod audit;
pub mod error;
pub mod fetch;
pub mod last_resort;
pub mod offsets;
pub mod on_owners;
pub mod owners;
pub mod produce;
pub mod read;
pub mod record_checks;
pub mod replicas;
pub mod seek;
pub(crate) mod state_log;
pub mod subscribe;
pub mod timestamps;
pub mod topics;
