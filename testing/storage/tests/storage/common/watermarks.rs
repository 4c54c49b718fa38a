//! Replicas learn high watermarks, are cut, reset and replaced, and crash.

use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::{random_u64, sleep};
use ringlog_reactor_sim::Simulation;
use ringlog_storage::{Partition, Store, TopicAck};

use super::side_files::{follow, make_topic, replicated};

/// A high watermark is stored within this time.
pub const STORED_WITHIN: Duration = Duration::from_millis(500);
const PARTITIONS: u32 = 3;

/// An offset between two batches, from `from` to `to`. Each batch has three records.
fn boundary(from: i64, to: i64) -> i64 {
    from + 3 * (random_u64() % ((to - from) / 3 + 1) as u64) as i64
}

/// One thing that happens to a follower. The leader epoch stays the same, so it does not show a cut.
async fn step(store: &Store, partition: &Rc<Partition>) {
    let (start, committed, end) = (partition.start_offset(), partition.high_watermark(), partition.log_end());
    match random_u64() % 12 {
        0 => store.cut(partition, boundary(start, end), true).await.expect("it can be cut"),
        1 => store.cut(partition, boundary(committed, end), false).await.expect("it can be cut"),
        2 => store.reset(partition, boundary(0, end)).await.expect("it can be reset"),
        3 => sleep(STORED_WITHIN).await,
        4 => drop(follow(store, partition, 1, &[60_000, 60_000]).await),
        5..9 => store.advance_high_watermark(partition, boundary(committed, end)),
        _ => drop(follow(store, partition, 1, &[100, 100, 100]).await),
    }
}

/// Runs on one disk, with changing numbers of shards. Returns whether a start has restored a stored high
/// watermark.
pub fn lives(seed: u64, prepare: impl Fn(&Simulation)) -> bool {
    let (disk, mut broker) = (Simulation::new(seed).disk(), replicated(PARTITIONS));
    Rc::make_mut(&mut broker.specs[2].config).ack = TopicAck::Memory;
    // The lowest and the highest high watermark that each partition may have after the next start.
    let (mut allowed, mut was_restored) = (vec![0..=0; PARTITIONS as usize], false);
    for life in 0..6 {
        let simulation = Simulation::with_disk(seed * 100 + life, disk.clone());
        prepare(&simulation);
        simulation.run(async {
            make_topic().await;
            let started = broker.start(1 + (random_u64() % 2) as u32).await;
            let all: Vec<_> = (0..PARTITIONS).map(|number| started.partition(number)).collect();
            for ((_, partition), allowed) in all.iter().zip(&allowed) {
                assert!(allowed.contains(&partition.high_watermark()), "{partition:?}: {allowed:?}");
            }
            for _ in 0..random_u64() % 60 {
                let (store, partition) = &all[random_u64() as usize % all.len()];
                step(store, partition).await;
            }
            let is_idle = random_u64().is_multiple_of(2);
            for store in &started.stores {
                store.sync().await.expect("the disk is sound");
            }
            sleep(if is_idle { STORED_WITHIN } else { Duration::ZERO }).await;
            let learned = all.iter().map(|(_, partition)| partition.high_watermark());
            allowed = learned.map(|learned| if is_idle { learned..=learned } else { 0..=learned }).collect();
        });
        was_restored |= simulation.reached().contains_key("high watermark restored after a crash");
        if life % 3 != 0 {
            simulation.crash();
        }
    }
    was_restored
}
