//! Corrupt and misdirected blocks between two runs, at random positions: they must be reported, never served,
//! and not deleted. `damage.rs` has the single cases.

use crate::common::lives::{Faults, Run};
use crate::common::rot::Rot;

fn lives_and_rot(rot: Rot) {
    for seed in ringlog_depth::sample(1..21) {
        let mut run = Run::new(seed, Faults::default());
        (0..3).for_each(|_| run.live(|_| ()));
        run.rot(rot, |_| ());
    }
}

#[test]
fn damage_in_a_durable_frame_is_reported() {
    lives_and_rot(Rot::Frame);
}

#[test]
fn damage_in_a_segment_is_never_served() {
    lives_and_rot(Rot::Segment);
}

#[test]
fn an_index_that_is_wrong_costs_nothing() {
    lives_and_rot(Rot::Index);
}

#[test]
fn one_damaged_or_old_copy_of_each_checkpoint_loses_nothing() {
    lives_and_rot(Rot::Checkpoint);
}

#[test]
fn a_misdirected_block_is_never_served() {
    lives_and_rot(Rot::Misdirected);
}
