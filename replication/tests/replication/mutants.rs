//! Enables one mutant at a time. The random runs must find it, or they would not find a new bug like it.
//!
//! Needs the feature `mutants`. `sim/src/mutants.rs` describes each bug.

use std::panic::{AssertUnwindSafe, catch_unwind};

use ringlog_reactor_sim::Simulation;

use crate::explorer::{Seen, walk};

/// A mutant must be found within this many seeds.
const SEEDS: u64 = 400;
/// Storms in each run. Some bugs need several rare events in a row.
const STORMS: usize = 40;

/// Bugs of leaders and followers.
const MACHINES: &[&str] = &[
    "hw-without-min-insync",
    "isr-joined-early",
    "isr-joined-below-election-end",
    "old-epoch-appended",
    "old-watermark-taken",
];
/// Bugs in elections, in the model of the controller. The checks must see the loss that they cause.
const CONTROLLER: &[&str] = &["elr-kept-after-damage"];

/// Bugs that need a partition with several logs.
const SEVERAL_LOGS: &[&str] = &["in-sync-by-one-log"];

/// The first seed that finds the bug.
fn first_seed_that_finds(mutant: &'static str) -> Option<u64> {
    let logs = if SEVERAL_LOGS.contains(&mutant) { 2 } else { 1 };
    (1..=SEEDS).find(|seed| {
        let run = || {
            let simulation = Simulation::new(*seed);
            simulation.set_mutant(Some(mutant));
            simulation.run(async { walk(*seed, logs, STORMS, &mut Seen::default(), false) });
        };
        catch_unwind(AssertUnwindSafe(run)).is_err()
    })
}

/// Tests all mutants, or the one in `RINGLOG_MUTANT`.
#[test]
fn every_mutant_is_found() {
    let only = std::env::var("RINGLOG_MUTANT").ok();
    let all = MACHINES.iter().chain(CONTROLLER).chain(SEVERAL_LOGS);
    let chosen = all.filter(|mutant| only.as_deref().is_none_or(|only| only == **mutant));
    let found = chosen.map(|mutant| (mutant, first_seed_that_finds(mutant)));
    let missed: Vec<_> = found
        .inspect(|(mutant, seed)| println!("{mutant}: {seed:?}"))
        .filter_map(|(mutant, seed)| seed.is_none().then_some(mutant))
        .collect();
    assert!(missed.is_empty(), "{missed:?} were not found in {SEEDS} seeds");
}
