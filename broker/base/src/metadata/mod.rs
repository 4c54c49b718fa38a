//! The metadata of the node and of the cluster's topics, and the files for it. This module knows no sockets
//! and no shards.

pub mod cluster_file;
pub mod copied_file;
pub mod error;
pub mod group;
pub mod group_config;
pub mod hold_file;
pub mod hosted_topic;
pub mod identity;
pub mod load;
pub mod node_file;
pub mod old_formats;
pub mod quorum_file;
pub mod random_id;
pub mod remote_config;
pub mod replica_restore;
pub mod starts_file;
pub mod stopped_file;
pub mod this_node;
pub mod topic;
pub mod topic_config;
pub mod topic_defaults;
pub mod topic_table;

#[cfg(test)]
mod tests;
