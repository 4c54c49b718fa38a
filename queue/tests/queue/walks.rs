//! Random runs of a queue. See `walker/mod.rs`.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::walker::{Seen, walk};

/// The states that the runs must reach. Otherwise these states are not tested.
const DEMANDED: &[&str] = &[
    "redelivered",
    "window full",
    "too many delayed",
    "late settlement refused",
    "rejected",
    "delivery limit",
    "done records lost",
    "overtaken by retention",
];

/// `RINGLOG_SEEDS=from..to` selects other seeds.
fn seeds() -> std::ops::Range<u64> {
    let Ok(given) = std::env::var("RINGLOG_SEEDS") else { return 1..ringlog_depth::pick(100, 400) };
    let (from, to) = given.split_once("..").expect("RINGLOG_SEEDS is a range like 100..200");
    from.parse().expect("a number")..to.parse().expect("a number")
}

#[test]
fn each_record_is_done_once_or_counted() {
    let mut seen = Seen::default();
    for seed in seeds() {
        let result = catch_unwind(AssertUnwindSafe(|| walk(seed, &mut seen)));
        assert!(result.is_ok(), "to repeat it: RINGLOG_SEEDS={seed}..{}", seed + 1);
    }
    let missed = Vec::from_iter(DEMANDED.iter().filter(|state| !seen.contains_key(**state)));
    assert!(
        missed.is_empty() || seeds().count() == 1 || !ringlog_depth::is_full(),
        "never reached: {missed:?}"
    );
}
