//! The operations behind the requests, with typed arguments and results. They do not depend on a wire
//! protocol. Each takes the proof of its permission, or checks it: see `permissions.rs` and `access.rs`.

pub mod access;
pub mod access_changes;
pub mod append;
pub mod audit;
pub mod backlogs;
pub mod cluster;
pub mod delete_records;
pub mod error;
pub mod fetch;
pub mod health;
pub(crate) mod import;
pub mod last_resort;
pub mod layout;
pub mod near;
pub mod offsets;
pub mod on_owners;
pub mod operation;
pub mod owners;
pub mod partitions;
pub mod permissions;
pub mod produce;
pub mod producers;
pub mod read;
pub mod record_checks;
pub mod replicas;
pub mod schema_ids;
pub mod seek;
pub(crate) mod state_log;
pub mod status;
pub mod subjects;
pub mod subscribe;
pub mod timestamps;
pub mod topics;
pub mod usage;
pub mod watch;
