//! Tests of leaders, followers, the metadata quorum and the state of a cluster: by rule, and in random runs.
#![forbid(unsafe_code)]

mod bootstrap;
mod cluster;
mod cluster_golden;
mod explore;
mod explorer;
#[cfg(feature = "mutants")]
mod mutants;
mod placement;
mod quorum;
mod rules;
mod voters;
