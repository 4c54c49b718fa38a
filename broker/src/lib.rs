//! The Ringlog broker: one shard per core, and one port for all of them.
//!
//! The path of a request: `node` accepts the client, `native` receives and decodes the request, the `shard`
//! that owns the partition executes it, and `net` sends the reply. ARCHITECTURE.md lists the functions on
//! this path.
#![forbid(unsafe_code)]

pub mod check;
// Exported for the binary, which then only has to be linked.
#[doc(hidden)]
pub mod cli;
pub mod doctor;
pub mod offline;

pub use node::descriptors;
pub use ringlog_broker_admin as admin;
#[doc(hidden)]
pub use ringlog_broker_base::metadata::topic_config::{check_new as check_kept_settings, has_no_effect};
pub use ringlog_broker_base::{config, limits};
pub use ringlog_broker_node as node;
