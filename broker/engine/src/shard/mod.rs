//! The state of one core. This folder knows no sockets.

pub mod acks;
pub mod clients;
pub mod commits;
pub mod decompressed;
pub mod entries;
pub mod joining;
pub mod known_schemas;
pub mod state;
