//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Who decides about topics: this node alone, or the metadata quorum of its cluster.
//!
//! A new topic: `Controller::create` → the node's file (`hosted`) → every shard prepares it → the cluster's
//! file → every shard publishes it → the reply. In a cluster, the committed entries of the metadata log take
//! the place of the request, and the steps are the same.
//!
//! A move of a partition: `moves` writes it into the metadata log → the new nodes create the partition
//! (`local_topics`) and follow its leader → the leader proposes them as in sync → the old replicas leave, and
//! their nodes delete the files.
//!
//! The start of a node of a cluster: `found_cluster` finds the other nodes, or asks them with `--join` →
//! recovery, as for a node alone → the node registers, and applies its own registration → its shards take
//! their roles → clients are accepted.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "it has no users outside of the broker")]

pub mod access;
mod apply_log;
pub mod at_once;
mod cluster_groups;
pub mod cluster_topics;
mod contact;
pub mod controller;
pub mod decider;
mod decisions;
pub mod found_cluster;
mod goals;
mod group_checks;
mod growth;
mod hold_level;
pub mod inside;
mod last_plans;
pub mod level;
pub mod local_topics;
pub mod log_entries;
mod lost_log;
mod members;
mod membership;
pub mod moves;
mod next_level;
mod no_room;
mod open_proposals;
pub mod operations;
pub mod planning;
mod proposals;
pub mod quorum;
pub mod quorum_error;
mod registration;
pub mod settings;
mod survival;
mod taking_part;
pub mod topic_checks;
mod topic_error;
pub mod topics_of_single_node;
