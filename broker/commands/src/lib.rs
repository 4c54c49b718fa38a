//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The subcommands of `ringlog` that manage a running broker. Each has a file or a folder. No record waits
//! for them, so a release compiles them for size. `broker/src/cli/` has the list, and the other subcommands.
//!
//! All subcommands share [`failure`], [`output`], [`stop`], [`broker_address`], [`misspelled`] and
//! [`internal`].
#![forbid(unsafe_code)]

pub mod access;
mod admin_port;
pub mod apply;
pub mod broker_address;
pub mod cluster;
pub mod failure;
pub mod group;
pub mod health;
pub mod internal;
pub mod manual;
pub mod mirror;
pub mod misspelled;
pub mod output;
pub mod queue;
pub mod remote;
pub mod schema;
pub mod stop;
pub mod top;
pub mod topic;
