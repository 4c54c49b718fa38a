//! Mutants in how a node judges its health and that of others.

use crate::mutant::{Finder, Mutant, mutant};

const LIVENESS: &str = "7 liveness";

/// Those that the tests of simulated clusters in the broker find.
pub const MUTANTS: &[Mutant] = &[
    mutant("weak-node-leads-again", "partitions go back to a node that is not well", LIVENESS)
        .found_by(Finder::Broker),
    mutant("notices-unknown", "a node sends and reads no notices, as an earlier release", LIVENESS)
        .found_by(Finder::Broker),
    mutant("fence-in-one-step", "a fence changes all partitions between two heartbeats", LIVENESS)
        .found_by(Finder::Broker),
    mutant("cut-off-leader-vouches", "a node that was cut off says that it has been in sync", "1 acked")
        .found_by(Finder::Broker),
    mutant("history-not-compared", "a node takes a metadata log with the same epochs for its own", "1 acked")
        .found_by(Finder::Broker),
];
