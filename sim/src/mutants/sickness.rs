//! Mutants that the incidents with sick brokers, and with full, emptied and restored disks, must find.

use crate::mutant::{Finder, Mutant, mutant};
use crate::plan::Incident;

/// One for each kind of fault.
pub const MUTANTS: &[Mutant] = &[
    mutant("hung-disk-keeps-leading", "a node whose disk hangs stays the leader", "7 liveness")
        .found_by(Finder::Incident(Incident::HungDisk)),
    mutant("unreached-leader-stays", "a leader whose records reach no follower stays", "7 liveness")
        .found_by(Finder::Incident(Incident::Bottleneck)),
    mutant("own-pause-counts-as-silence", "a node that stood still blames the others", "7 liveness")
        .found_by(Finder::Incident(Incident::Starved)),
    mutant("removed-directory-serves", "a node does not notice that its directory is gone", "7 liveness")
        .found_by(Finder::Incident(Incident::RemovedDirectory)),
    mutant("missing-replica-leads", "a node leads a partition that it could not create", "7 liveness")
        .found_by(Finder::Incident(Incident::NoInodes)),
    mutant(
        "founds-without-listening",
        "a node with an empty data directory founds a cluster while members of the first one call it",
        "1 acked",
    )
    .found_by(Finder::Incident(Incident::EmptiedFounder)),
    mutant("start-needs-space", "a start on a full disk does not go on with the old journals", "7 liveness")
        .found_by(Finder::Incident(Incident::FullJournals)),
    mutant("cut-keeps-nothing", "records that a cut removes are not copied into a side file", "1 acked")
        .found_by(Finder::Incident(Incident::RestoredLeader)),
    mutant("slow-disk-counts-as-hung", "a node steps aside at each commit of a second", "7 liveness")
        .found_by(Finder::Incident(Incident::SlowDisk)),
];
