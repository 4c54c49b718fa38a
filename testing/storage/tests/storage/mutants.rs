//! Tests the tests: each mutant of the storage is switched on alone, and must be found.
//!
//! This needs the feature `mutants`. `sim/src/mutants.rs` describes each mutant.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::common::lives::{Faults, Run};
use crate::common::lost_end::{Size, lives_with_a_lost_end};
use crate::common::rot::Rot;
use crate::common::scenarios::what_a_replica_keeps;
use crate::common::{not_now, replicas, side_files, watermarks};

/// At least one of these seeds must find a mutant.
const SEEDS: u64 = 50;
/// Runs of one seed on the same disk. Some bugs need a crash at one exact moment.
const LIVES: u64 = 24;

/// Mutants that are found with power failures and kills alone.
const CRASHES: &[&str] = &[
    "torn-tail-skipped",
    "ack-before-sync",
    "stopped-before-committed",
    "direct-write-before-flush-is-synced",
    "segment-entry-unsynced",
    "sealed-unsynced",
    "read-past-high-watermark",
    "old-frames-taken",
    "replay-crc-unchecked",
    "segment-commits-ignored",
    "replayed-unsynced",
    "taken-over-unsynced",
];
/// Mutants that are found when followers' logs are cut.
const REPLICAS: &[&str] = &["cut-replays-superseded"];
/// Mutants that are found when writes and syncs fail too.
const IO_ERRORS: &[&str] = &["failed-write-acked", "retry-after-failed-sync"];
/// Mutants that are found with corrupt bytes.
const ROT: &[(&str, Rot)] = &[("cut-mid-log", Rot::Frame), ("read-crc-unchecked", Rot::Segment)];
/// Mutants that are found when the end of a journal is lost.
const LOST_END: &[&str] = &["lost-end-ignored"];
/// Mutants that are found when old segments are removed.
const RETENTION: &[&str] = &["start-offset-not-durable"];

/// The first seed that finds the mutant.
fn first_seed_that_finds(life: impl Fn(u64)) -> Option<u64> {
    (1..=SEEDS).find(|seed| catch_unwind(AssertUnwindSafe(|| life(*seed))).is_err())
}

fn lives(seed: u64, mutant: Option<&'static str>, faults: Faults) {
    let mut run = Run::new(seed, faults);
    // Without a mutant, all seeds run, so each has fewer runs.
    let count = if mutant.is_some() { LIVES } else { LIVES / 3 };
    (0..count).for_each(|_| run.live(|simulation| simulation.set_mutant(mutant)));
}

fn lives_and_rot(seed: u64, mutant: Option<&'static str>, rot: Rot) {
    let mut run = Run::new(seed, Faults::default());
    (0..3).for_each(|_| run.live(|simulation| simulation.set_mutant(mutant)));
    run.rot(rot, |simulation| simulation.set_mutant(mutant));
}

/// Checks that all mutants are found, or only the one that `RINGLOG_MUTANT` names.
fn every_one_is_found(mutants: impl Iterator<Item = &'static str>, lives: impl Fn(u64, &'static str)) {
    let only = std::env::var("RINGLOG_MUTANT").ok();
    let chosen = mutants.filter(|mutant| only.as_deref().is_none_or(|only| only == *mutant));
    let found = chosen.map(|mutant| (mutant, first_seed_that_finds(|seed| lives(seed, mutant))));
    let missed: Vec<_> = found
        .inspect(|(mutant, seed)| println!("{mutant}: {seed:?}"))
        .filter_map(|(mutant, seed)| seed.is_none().then_some(mutant))
        .collect();
    assert!(missed.is_empty(), "{missed:?} were not found in {SEEDS} seeds");
}

#[test]
fn without_a_bug_no_run_fails() {
    for (io_errors, retention) in [(false, false), (true, false), (false, true), (true, true)] {
        let faults = Faults { io_errors, retention };
        assert_eq!(first_seed_that_finds(|seed| lives(seed, None, faults)), None, "{faults:?}");
    }
}

#[test]
fn without_a_bug_no_damage_is_missed() {
    for rot in [Rot::Frame, Rot::Segment, Rot::Misdirected, Rot::Index, Rot::Checkpoint] {
        assert_eq!(first_seed_that_finds(|seed| lives_and_rot(seed, None, rot)), None, "{rot:?}");
    }
}

#[test]
fn bugs_that_crashes_show_are_found() {
    every_one_is_found(CRASHES.iter().copied(), |seed, mutant| lives(seed, Some(mutant), Faults::default()));
}

#[test]
fn without_a_bug_no_replica_run_fails() {
    // Starts that followed a cut record and were killed themselves. In the first seed, the record was not on
    // stable storage. In the second, the folder of a log that was cut to its beginning came back.
    let seeds = [5006, 5025].into_iter();
    let reached: BTreeSet<_> = seeds.flat_map(|seed| replicas::lives(seed, LIVES, |_| ())).collect();
    for mark in ["log cut", "cut followed"] {
        assert!(reached.contains(mark), "{mark}");
    }
    assert_eq!(first_seed_that_finds(|seed| drop(replicas::lives(seed, LIVES / 3, |_| ()))), None);
}

#[test]
fn bugs_that_replicas_show_are_found() {
    every_one_is_found(REPLICAS.iter().copied(), |seed, mutant| {
        replicas::lives(seed, LIVES, |simulation| simulation.set_mutant(Some(mutant)));
    });
}

#[test]
fn bugs_that_failing_disks_show_are_found() {
    let faults = Faults { io_errors: true, ..Faults::default() };
    every_one_is_found(IO_ERRORS.iter().copied(), |seed, mutant| lives(seed, Some(mutant), faults));
}

#[test]
fn bugs_that_retention_shows_are_found() {
    let faults = Faults { retention: true, ..Faults::default() };
    every_one_is_found(RETENTION.iter().copied(), |seed, mutant| lives(seed, Some(mutant), faults));
}

#[test]
fn a_start_without_an_unmounted_folder_is_found() {
    every_one_is_found(["missing-folder-is-damage"].into_iter(), |seed, mutant| {
        not_now::unmounted(seed, Some(mutant));
    });
}

#[test]
fn a_follower_that_retains_by_itself_is_found() {
    every_one_is_found(["follower-retains-by-itself"].into_iter(), |seed, mutant| {
        what_a_replica_keeps(seed, &|simulation| simulation.set_mutant(Some(mutant)));
    });
}

#[test]
fn bugs_that_a_lost_end_of_a_journal_shows_are_found() {
    every_one_is_found(LOST_END.iter().copied(), |seed, mutant| {
        lives_with_a_lost_end(seed, Size::Small, 64 << 10, |simulation| simulation.set_mutant(Some(mutant)));
    });
}

#[test]
fn bugs_that_rot_shows_are_found() {
    let rot_of = |name| ROT.iter().find(|(mutant, _)| *mutant == name).expect("it is listed").1;
    let names = ROT.iter().map(|(mutant, _)| *mutant);
    every_one_is_found(names, |seed, mutant| lives_and_rot(seed, Some(mutant), rot_of(mutant)));
}

#[test]
fn a_cut_without_a_side_file_is_found() {
    every_one_is_found(["cut-keeps-nothing"].into_iter(), |seed, mutant| {
        side_files::cut_and_crash(seed, |simulation| simulation.set_mutant(Some(mutant)));
    });
}

#[test]
fn a_forgotten_or_stale_high_watermark_is_found() {
    every_one_is_found(
        ["watermark-forgotten-in-crash", "stale-watermark-restored"].into_iter(),
        |seed, mutant| {
            watermarks::lives(seed, |simulation| simulation.set_mutant(Some(mutant)));
        },
    );
}
