//! Consumer groups: which member reads which partitions, and up to where the group has read.

pub mod administration;
mod assignor;
pub mod classic;
pub mod consumer;
pub mod coordinator;
pub mod described;
pub mod group;
pub mod in_place;
pub mod member;
mod mixed;
pub mod pending_commits;
