//! Short scenarios for states that random runs do not reach, in the simulator.

use crate::common::scenarios::{longest_journaled_batches, times_after_a_restart, what_a_replica_keeps};

const SEEDS: std::ops::Range<u64> = 1..10;

#[test]
fn a_batch_is_found_by_time_in_a_segment_of_two_runs() {
    SEEDS.for_each(times_after_a_restart);
}

#[test]
fn a_replica_keeps_what_its_leader_keeps_and_a_leader_what_is_not_committed() {
    SEEDS.for_each(|seed| what_a_replica_keeps(seed, &|_| ()));
}

#[test]
fn the_longest_batch_that_the_journal_takes_is_kept_and_one_byte_more_is_refused() {
    SEEDS.for_each(longest_journaled_batches);
}
