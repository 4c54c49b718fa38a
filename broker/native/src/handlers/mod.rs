//! The handlers, one file for each kind of request. Each decodes the request, calls one operation, and
//! encodes the result. The request table calls them on the shard that must handle the request. The handlers
//! on the path of a record are in `connection/src/handlers/`.

pub mod access;
pub mod cluster;
pub mod groups;
pub mod health;
pub mod metadata;
pub mod mirrors;
pub mod offsets;
pub mod open;
pub mod operation;
pub mod queues;
pub mod remote;
pub mod replicas;
pub mod resume;
pub mod topics;
pub mod transactions;
pub mod upgrade;
pub mod work;
