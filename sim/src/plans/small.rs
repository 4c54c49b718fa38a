//! Plans with a small disk. Producers write much more than fits, and retention removes the old records.
//!
//! There are no other faults except the ends of the broker's lives. So a record that waits for space must be
//! accepted soon: see `check/liveness.rs`.

use std::time::Duration;

use ringlog_client::Ack;

use crate::plan::{DiskPlan, NetworkPlan, Plan, TopicPlan};
use crate::plans::busy;
use crate::random::Rng;

/// The size at which segments are sealed.
const SEGMENT_BYTES: u64 = 16 << 10;
/// The largest value. A batch is not much longer.
const VALUE_BYTES: u64 = 4 << 10;
/// The reserve for a full disk: two files for each shard and two for the metadata, and some space for the
/// files themselves.
const RESERVE_BYTES: u64 = 144 << 10;

/// Gives a plan a disk that becomes full.
pub fn make(plan: &mut Plan, rng: &mut Rng) {
    busy::make(plan, rng);
    let shards = rng.within(1..3) as usize;
    plan.sizes.journal_file_bytes = *rng.pick(&[16, 32, 64]) << 10;
    plan.sizes.direct_write_bytes = *rng.pick(&[8 << 10, 256 << 10]);
    plan.sizes.open_files = None;
    plan.network = NetworkPlan::default();
    (plan.pauses, plan.clock_jumps, plan.kill_clients) = (false, false, false);
    (plan.malformed_clients, plan.wire_clients, plan.admin) = (false, false, false);
    plan.topics.truncate(2);
    for topic in &mut plan.topics {
        topic.partitions = topic.partitions.min(2);
        topic.segment_bytes = SEGMENT_BYTES;
        topic.retention_bytes = Some(*rng.pick(&[16, 48]) << 10);
    }
    plan.nodes.iter_mut().for_each(|node| node.lives.truncate(3));
    for life in plan.lives_mut() {
        life.shards = shards;
        life.acks = None;
        life.length = Duration::from_secs(rng.within(45..90));
        life.killed_starts.iter_mut().for_each(|killed| killed.faults = false);
    }
    plan.producers.truncate(4);
    for producer in &mut plan.producers {
        producer.ack = *rng.pick(&[Ack::Disk, Ack::Disk, Ack::Memory]);
        producer.value_bytes = producer.value_bytes.clamp(500, VALUE_BYTES);
        producer.batch_bytes = producer.batch_bytes.min(8 << 10);
        producer.records = (1 << 20) / producer.value_bytes;
    }
    let journals = shards as u64 * u64::from(plan.sizes.journal_files) * plan.sizes.journal_file_bytes;
    let reserves = (2 * shards as u64 + 2) * RESERVE_BYTES;
    let kept: u64 = plan.topics.iter().map(kept).sum();
    let slack = rng.within(32..128) << 10;
    plan.disk = DiskPlan { capacity_bytes: Some(journals + reserves + kept + slack), ..DiskPlan::default() };
}

/// The most bytes in the segments of a topic. Each partition can have one segment more than retention keeps,
/// the active segment, and their indexes.
fn kept(topic: &TopicPlan) -> u64 {
    let a_partition = topic.retention_bytes.unwrap_or(0) + 3 * SEGMENT_BYTES + (8 << 10);
    u64::from(topic.partitions) * a_partition
}
