//! Random runs of the replicas of a partition. See `explorer/mod.rs`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Instant;

use crate::explorer::{Seen, walk};

const STORMS: usize = 4;
/// The states that the runs must reach. Otherwise these states are not tested.
const DEMANDED: &[&str] = &[
    "cut",
    "reset",
    "in-sync set shrunk",
    "in-sync set grown",
    "proposal refused",
    "elected",
    "elected from the eligible",
    "elected after a crash, in memory",
    "batch of an old attachment dropped",
    "stale registration refused",
    "produce refused: not enough replicas",
    "disk lost",
    "disks of a rack lost",
    "healed",
];

/// States that only a faulty node could cause. The receiver refuses such messages, and nothing is lost.
const NEVER: &[&str] = &["report that cannot be", "batch after a gap", "batch of a wrong epoch"];

/// `RINGLOG_SEEDS=from..to` selects other seeds. With a single seed, every event is printed.
fn seeds() -> std::ops::Range<u64> {
    let Ok(given) = std::env::var("RINGLOG_SEEDS") else { return 1..ringlog_depth::pick(80, 400) };
    let (from, to) = given.split_once("..").expect("RINGLOG_SEEDS is a range like 100..200");
    from.parse().expect("a number")..to.parse().expect("a number")
}

#[test]
fn no_acknowledged_record_is_lost() {
    explore(1);
}

#[test]
fn logs_that_share_an_in_sync_set_lose_no_record() {
    explore(3);
}

fn explore(logs: usize) {
    let (seeds, began) = (seeds(), Instant::now());
    let is_verbose = seeds.end == seeds.start + 1;
    let mut seen = Seen::default();
    for seed in seeds {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| walk(seed, logs, STORMS, &mut seen, is_verbose)))
        {
            println!("to see every event: RINGLOG_SEEDS={seed}..{}", seed + 1);
            resume_unwind(panic);
        }
    }
    println!("{} events in {:?}: {seen:#?}", seen.events, began.elapsed());
    let wrong = NEVER.iter().filter(|mark| seen.marks.contains_key(**mark)).collect::<Vec<_>>();
    assert!(wrong.is_empty(), "refused: {wrong:?}");
    let missed = DEMANDED.iter().filter(|mark| !seen.marks.contains_key(**mark)).collect::<Vec<_>>();
    assert!(missed.is_empty() || is_verbose || !ringlog_depth::is_full(), "never reached: {missed:?}");
    assert!(seen.marks.contains_key("log added") == (logs > 1) || is_verbose);
}
