//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Replication of partitions and of the cluster's metadata. Leaders, followers and the metadata quorum are
//! pure state machines: events go in, actions come out.
//!
//! # Architecture invariant
//! This crate does no I/O, reads no clock and draws no random numbers: times and random numbers are
//! arguments. From the reactor crate it uses only `marks` and `cold`. `scripts/tidy` checks that.
//!
//! # Map
//! - `quorum/`: elects the leader of the metadata log, and decides how far that log is committed.
//! - `cluster/`: applies the committed commands of that log, and returns the changes, the same on every node.
//! - `leader`: how far records are committed, for `disk` and for `memory`; whether a batch may be appended;
//!   where a follower continues; which replicas join and leave the in-sync set, which several logs can share.
//! - `follower`: which batches a follower takes, what it cuts off, how far it may be read.
//! - `isr`: which replicas the leader waits for while a change of the in-sync set is pending. `minimum`:
//!   whether such a set is enough.
//! - `epochs`: up to where two logs are equal. `lag`: since when a follower lacks something.
//! - `messages`, `packet`: the messages between nodes, and their bytes. `notice`: the health of nodes.
//!   `queue_request`: tasks for the queues of another node. `report`: disks, mirrors and readers of a node.
//! - `collections`: B-trees and sorts with little machine code.
//!
//! A batch: `Leader::admit` → the leader's log → `Leader::appended` → `Follower::check_append` → the
//! follower's log → `Follower::stored` → its report → `Leader::progress`; meanwhile `Leader::synced` →
//! `Leader::watermarks`. A node that leads alone calls the same, and waits for nothing else.

#![forbid(unsafe_code)]

pub mod backlog;
pub mod cluster;
pub mod epochs;
pub mod follower;
pub mod introduction;
pub mod isr;
mod lag;
pub mod leader;
pub mod levels;
pub mod messages;
pub mod minimum;
pub mod notice;
pub mod packet;
pub mod queue_request;
pub mod quorum;
pub mod readiness;
pub mod remote;
pub mod report;
