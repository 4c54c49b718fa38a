//! One file for each kind of request, or for some that belong together. A handler gets the decoded request
//! and returns the reply.

pub mod acls;
pub mod cluster;
pub mod configs;
pub mod consumer_groups;
pub mod group_admin;
mod group_configs;
pub mod log_dirs;
mod move_rates;
pub mod moves;
pub mod partitions;
pub mod quorum;
pub mod quotas;
pub mod records;
mod schedules;
pub mod share_groups;
pub mod share_offsets;
pub mod topics;
pub mod transaction_tools;
pub mod users;
