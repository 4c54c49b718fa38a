//! Enables one mutant at a time. The random runs must find it, or they would not find a new bug like it.

use std::panic::{AssertUnwindSafe, catch_unwind};

use ringlog_reactor_sim::Simulation;

use crate::walker::{Seen, walk};

/// A mutant must be found within this many seeds.
const SEEDS: u64 = 400;

/// Each mutant, and the guarantee that it breaks.
const MUTANTS: &[(&str, &str)] = &[
    ("start-over-gap", "21 nothing lost"),
    ("settled-before-durable", "17 done stays done"),
    ("snapshot-without-unread", "17 done stays done"),
    ("late-ack-counts", "18 one holder"),
    ("keys-ignored", "20 key order"),
    ("unread-not-lost", "21 nothing lost"),
];

fn breaks(mutant: &'static str, guarantee: &str, seed: u64) -> bool {
    let run = || {
        let simulation = Simulation::new(seed);
        simulation.set_mutant(Some(mutant));
        simulation.run(async { walk(seed, &mut Seen::default()) });
    };
    let Err(panic) = catch_unwind(AssertUnwindSafe(run)) else { return false };
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    text.is_some_and(|text| text.contains(guarantee))
}

#[test]
fn each_mutant_breaks_its_guarantee() {
    let is_found = |mutant, guarantee| (1..=SEEDS).any(|seed| breaks(mutant, guarantee, seed));
    let missed: Vec<_> = MUTANTS.iter().filter(|(mutant, guarantee)| !is_found(mutant, guarantee)).collect();
    assert!(missed.is_empty(), "{missed:?} were not found in {SEEDS} seeds");
}
