//! Themes change a plan so that rare combinations of states are more likely.

use std::time::Duration;

use ringlog_client::Compression;

use crate::plan::{Damage, Death, DiskPlan, LARGEST_VALUE, NetworkPlan, Plan, TopicPlan};
use crate::plans::busy;
use crate::random::Rng;

/// Applies a random theme to the plan, or none.
pub fn set(plan: &mut Plan, rng: &mut Rng) {
    match rng.within(0..12) {
        0 | 1 => retention(plan, rng),
        2 => cold_reads(plan, rng),
        3 => changes_of_topics(plan, rng),
        4 => commits_cut_off(plan, rng),
        5 => full_disk(plan, rng),
        _ if rng.once_in(2) => busy::make(plan, rng),
        _ => {}
    }
}

/// Short segments, and lives that continue long after their work is done. So retention runs over partitions
/// with and without new records.
fn retention(plan: &mut Plan, rng: &mut Rng) {
    plan.topics.iter_mut().for_each(|topic| keep_little(topic, rng));
    for life in plan.lives_mut() {
        life.length = Duration::from_secs(rng.within(35..100));
        life.end = *rng.pick(&[life.end, Death::Stop]);
    }
    for producer in &mut plan.producers {
        producer.value_bytes = producer.value_bytes.min(rng.any_magnitude(100..8_000));
        producer.records = rng.any_magnitude(50..500);
        producer.compression = *rng.pick(&[producer.compression, Compression::None]);
        producer.batch_bytes = *rng.pick(&[200, 2 << 10]);
        producer.pause = Duration::from_micros(*rng.pick(&[0, 2_000, 1_000_000]));
        producer.burst = rng.any_magnitude(1..20);
    }
    if rng.within(0..3) > 0 {
        (plan.network, plan.disk, plan.pauses) = (NetworkPlan::default(), DiskPlan::default(), false);
    }
}

fn keep_little(topic: &mut TopicPlan, rng: &mut Rng) {
    topic.segment_bytes = *rng.pick(&[16, 16, 32]) << 10;
    (topic.retention_bytes, topic.retention_ms) = (None, None);
    let limits = rng.within(0..4);
    if limits != 1 {
        topic.retention_bytes = Some(*rng.pick(&[16, 32, 64]) << 10);
    }
    if limits == 1 || limits == 2 {
        let (soon, late) = (rng.any_magnitude(500..15_000), rng.within(15_000..90_000));
        topic.retention_ms = Some(*rng.pick(&[soon, late, late]));
    }
}

/// Large batches between small ones, in few partitions with long segments, and slow readers that start late.
fn cold_reads(plan: &mut Plan, rng: &mut Rng) {
    plan.sizes.tail_bytes = 2 << 20;
    for topic in &mut plan.topics {
        topic.partitions = 1;
        topic.segment_bytes = *rng.pick(&[256 << 10, 2 << 20, 4 << 20]);
    }
    for (number, producer) in (0..).zip(&mut plan.producers) {
        let large = number % 2 == 0;
        (producer.least_bytes, producer.value_bytes) =
            if large { (LARGEST_VALUE * 9 / 10, LARGEST_VALUE) } else { (0, 4 << 10) };
        producer.records = if large { rng.within(2..6) } else { rng.within(20..200) };
        producer.compression = Compression::None;
        producer.batch_bytes = *rng.pick(&[200, 2 << 10]);
        producer.buffer_bytes = 32 << 20;
        producer.burst = rng.within(1..5);
    }
    for consumer in &mut plan.consumers {
        consumer.prefetch_bytes = *rng.pick(&[1, 1, 16 << 10]);
    }
    for life in plan.lives_mut() {
        life.counted = rng.once_in(4);
        life.length = life.length.max(Duration::from_millis(rng.any_magnitude(100..3_000)));
    }
}

/// Many topics are created and deleted, and syncs fail sometimes.
fn changes_of_topics(plan: &mut Plan, rng: &mut Rng) {
    (plan.admin, plan.topic_changes) = (true, rng.within(3..12));
    for life in plan.lives_mut() {
        life.length = life.length.max(Duration::from_millis(rng.any_magnitude(500..5_000)));
    }
    for topic in &mut plan.topics {
        topic.partitions = topic.partitions.min(2);
    }
    plan.disk = DiskPlan::default();
    if rng.once_in(2) {
        plan.disk = DiskPlan { sync_error: rng.any_magnitude(4..60), ..DiskPlan::default() };
    }
}

/// Frames of the journal become durable in another order than they were written, and then the power fails.
fn commits_cut_off(plan: &mut Plan, rng: &mut Rng) {
    busy::make(plan, rng);
    plan.disk = DiskPlan {
        stall: rng.any_magnitude(2..20),
        stall_for: Duration::from_micros(rng.any_magnitude(50..20_000)),
        ..DiskPlan::default()
    };
    for life in plan.lives_mut() {
        life.end = if rng.once_in(4) { Death::Kill } else { Death::PowerOff };
        life.end_polls = rng.any_magnitude(1..40);
    }
}

/// A disk that is often full and has no other fault. Some topics have retention, others do not.
fn full_disk(plan: &mut Plan, rng: &mut Rng) {
    plan.disk = DiskPlan { full: true, ..DiskPlan::default() };
    for topic in &mut plan.topics {
        if rng.once_in(2) {
            keep_little(topic, rng);
        }
    }
    for life in plan.lives_mut() {
        life.length = Duration::from_secs(rng.within(3..40));
        life.acks = None;
    }
    for producer in &mut plan.producers {
        producer.value_bytes = producer.value_bytes.clamp(200, 20_000);
        producer.records = (400_000 / producer.value_bytes).clamp(20, 800);
        producer.pause = Duration::from_micros(*rng.pick(&[0, 50_000]));
    }
}

/// Draws the kind of corruption of an unreliable disk.
pub fn damage(rng: &mut Rng) -> Damage {
    match rng.within(0..6) {
        0 | 1 => Damage::Rot(rng.any_magnitude(3..60)),
        2 => Damage::RotAnywhere(rng.any_magnitude(3..60)),
        3 => Damage::Misdirected(rng.any_magnitude(10..200)),
        4 => Damage::Lost(rng.any_magnitude(10..200)),
        _ => Damage::RotOnRead(rng.any_magnitude(5..50)),
    }
}
