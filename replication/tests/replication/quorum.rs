//! Random runs of the voters of the metadata quorum. Messages are lost, delayed and duplicated, nodes crash
//! at any write, disks are lost, connections break, and voters are changed.
//!
//! `RINGLOG_QUORUM_SEEDS` is the number of seeds. `RINGLOG_QUORUM_SEED` runs one seed and prints each step.

use std::collections::BTreeMap;

use ringlog_reactor_sim::Simulation;

use crate::voters::world::{Summary, play};

const SEEDS: u64 = 40;
/// Rare states that the rules are for. The seeds must reach them, or they do not test the rules.
const RARE: [&str; 8] = [
    "snapshot installed",
    "leader hears no majority",
    "leader removed itself",
    "majority has entries of old epochs alone",
    "vote refused to a shorter log",
    "second vote of an epoch refused",
    "removed voter stands",
    "voter has its log again",
];

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

#[test]
fn voters_agree_during_faults_and_elect_a_leader_after_them() {
    if let Some(seed) = number("RINGLOG_QUORUM_SEED") {
        println!("{:?}", Simulation::new(seed).run(async { play(true) }));
        return;
    }
    let mut all = Summary::default();
    let mut reached = BTreeMap::new();
    for seed in 1..=number("RINGLOG_QUORUM_SEEDS").unwrap_or(ringlog_depth::pick(SEEDS / 5, SEEDS)) {
        println!("RINGLOG_QUORUM_SEED={seed}");
        let simulation = Simulation::new(seed);
        all.add(simulation.run(async { play(false) }));
        simulation.reached().into_iter().for_each(|(mark, count)| *reached.entry(mark).or_insert(0) += count);
    }
    println!("{all:?} {reached:#?}");
    let missed: Vec<_> = RARE.iter().filter(|mark| !reached.contains_key(**mark)).collect();
    assert!(missed.is_empty() || !ringlog_depth::is_full(), "never reached: {missed:?}");
}

/// Each of these mutants must be found.
#[cfg(feature = "mutants")]
#[test]
fn mutants_are_found() {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    const MUTANTS: [&str; 6] = [
        "vote-sent-before-persisted",
        "old-epoch-committed-by-count",
        "votes-twice-an-epoch",
        "shorter-log-elected",
        "voters-changed-early",
        "votes-without-log",
    ];
    let finds = |mutant, seed| {
        let simulation = Simulation::new(seed);
        simulation.set_mutant(Some(mutant));
        catch_unwind(AssertUnwindSafe(|| simulation.run(async { play(false) }))).is_err()
    };
    let found = MUTANTS.map(|mutant| (mutant, (1..=50).find(|seed| finds(mutant, *seed))));
    println!("{found:?}");
    assert!(found.iter().all(|(_, seed)| seed.is_some()), "not found in 50 seeds: {found:?}");
}
