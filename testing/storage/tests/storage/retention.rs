//! Records are removed when they are too old or too many. The tests use the simulator, where waiting takes no
//! real time.

use std::path::Path;
use std::time::Duration;

use crate::common::{Broker, Started, append_with_room, spec, wait_for};
use bytes::Bytes;
use ringlog_protocol::batch::BatchBuilder;
use ringlog_reactor::{fs, sleep, wall_clock_ms};
use ringlog_reactor_sim::Simulation;
use ringlog_storage::{PartitionConfig, ReadError};

const HOUR_MS: u64 = 60 * 60 * 1000;
const A_ROUND: Duration = Duration::from_secs(35);

fn batch(timestamp_ms: i64) -> Bytes {
    let mut builder = BatchBuilder::new(1 << 20);
    builder.push(timestamp_ms, None, Some(&[7; 8000]), []).unwrap();
    builder.finish_plain()
}

async fn broker(config: PartitionConfig) -> Broker {
    fs::create_dir_all("/data").await.unwrap();
    fs::sync_dir("/").await.unwrap();
    Broker { specs: vec![spec(0, config)], ..Broker::new(Path::new("/data"), 0) }
}

async fn append(started: &Started, count: usize, timestamp_ms: i64) {
    let (store, partition) = started.partition(0);
    for _ in 0..count {
        let appended = append_with_room(&store, &partition, &batch(timestamp_ms)).await;
        wait_for(&store, &partition, appended).await;
    }
}

async fn segment_files() -> usize {
    let entries = fs::read_dir("/data/topics/orders@7/0").await.unwrap();
    entries.iter().filter(|entry| entry.name.ends_with(".log")).count()
}

fn tiny(retention_bytes: Option<u64>, retention_ms: Option<u64>) -> PartitionConfig {
    PartitionConfig { segment_bytes: 64 << 10, retention_bytes, retention_ms, ..PartitionConfig::default() }
}

#[test]
fn expired_records_are_removed_and_do_not_come_back() {
    for seed in ringlog_depth::sample(0..10) {
        let simulation = Simulation::new(seed);
        let (start, broker) = simulation.run(async {
            let mut broker = broker(tiny(None, Some(HOUR_MS))).await;
            let started = broker.start(1).await;
            append(&started, 100, wall_clock_ms()).await;
            sleep(A_ROUND).await;
            let (store, partition) = started.partition(0);
            assert_eq!(partition.start_offset(), 0, "an hour has not passed");

            sleep(Duration::from_millis(HOUR_MS)).await;
            append(&started, 20, wall_clock_ms()).await;
            sleep(A_ROUND).await;
            let start = partition.start_offset();
            assert!((80..=100).contains(&start), "the log begins at {start}");
            assert!(store.stats().retired_files > 0);
            assert_eq!(partition.read(0, 1).await.unwrap_err(), ReadError::OutOfRange { start, end: 120 });
            assert_eq!(partition.read(start, 1).await.unwrap().next_offset, start + 1);
            (start, broker)
        });
        simulation.crash();
        let again = Simulation::with_disk(seed + 100, simulation.disk());
        again.run(async {
            let mut broker = broker;
            let started = broker.start(1).await;
            let (_, partition) = started.partition(0);
            assert_eq!(partition.start_offset(), start);
            assert_eq!(partition.quarantined(), None);
            assert_eq!(partition.high_watermark(), 120);
            assert_eq!(partition.read(start, 1).await.unwrap().next_offset, start + 1);
            started.shutdown().await;
        });
    }
}

#[test]
fn the_last_records_of_a_quiet_partition_expire() {
    Simulation::new(3).run(async {
        let mut broker = broker(tiny(None, Some(HOUR_MS))).await;
        let started = broker.start(1).await;
        append(&started, 30, wall_clock_ms()).await;
        started.shutdown().await;
        let started = broker.start(1).await;
        sleep(Duration::from_millis(2 * HOUR_MS)).await;
        let (_, partition) = started.partition(0);
        assert_eq!((partition.start_offset(), partition.high_watermark()), (30, 30));
        assert_eq!(segment_files().await, 1, "the new, empty one");
        started.shutdown().await;

        let started = broker.start(1).await;
        append(&started, 1, wall_clock_ms()).await;
        let (_, partition) = started.partition(0);
        assert_eq!(partition.read(30, 1).await.unwrap().next_offset, 31, "offsets go on where they were");
        started.shutdown().await;
    });
}

#[test]
fn a_partition_keeps_retention_bytes() {
    Simulation::new(4).run(async {
        let mut broker = broker(tiny(Some(256 << 10), None)).await;
        let started = broker.start(1).await;
        append(&started, 200, 0).await;
        started.shutdown().await;
        let before = segment_files().await;
        let started = broker.start(1).await;
        sleep(A_ROUND).await;
        let (_, partition) = started.partition(0);
        let kept = (partition.high_watermark() - partition.start_offset()) * 8000;
        assert!((240 << 10..400 << 10).contains(&kept), "{kept} bytes are kept");
        assert!(segment_files().await < before);
        started.shutdown().await;
    });
}

#[test]
fn a_crash_during_retention_loses_no_record_that_must_be_kept() {
    for seed in ringlog_depth::sample(0..60) {
        let simulation = Simulation::new(seed);
        let broker = simulation.run(async {
            let mut broker = broker(tiny(Some(128 << 10), None)).await;
            let started = broker.start(1).await;
            append(&started, 60, 0).await;
            started.shutdown().await;
            broker
        });
        let mut second = broker.clone();
        let noted = std::cell::Cell::new(None);
        let noted = &noted;
        let again = Simulation::with_disk(seed + 100, simulation.disk());
        again.run_for(40 + seed * 9, async {
            let started = second.start_noting(1, |generation| noted.set(Some(generation))).await;
            sleep(A_ROUND).await;
            started.shutdown().await;
        });
        again.crash();
        let mut third = Broker { previous: noted.get().or(broker.previous), ..broker };
        Simulation::with_disk(seed + 200, again.disk()).run(async {
            let started = third.start(1).await;
            let (_, partition) = started.partition(0);
            assert_eq!(partition.quarantined(), None, "seed {seed}");
            assert_eq!(partition.high_watermark(), 60, "seed {seed}");
            for offset in partition.start_offset()..60 {
                assert!(partition.read(offset, 1).await.is_ok(), "seed {seed}: {offset} cannot be read");
            }
        });
    }
}

#[test]
fn damage_is_kept() {
    let simulation = Simulation::new(8);
    let segment = "/data/topics/orders@7/0/00000000000000000000.log";
    let mut broker = simulation.run(async {
        let mut broker = broker(tiny(None, Some(1))).await;
        let started = broker.start(1).await;
        append(&started, 3, 1_000).await;
        started.shutdown().await;
        fs::remove_file(segment.replace(".log", ".index")).await.unwrap();
        broker
    });
    let second_entry = 4096 + 24 + batch(1_000).len() as u64;
    assert!(simulation.disk().flip_bit(segment, second_entry, 3));
    Simulation::with_disk(9, simulation.disk()).run(async {
        let started = broker.start(1).await;
        sleep(2 * A_MINUTE).await;
        let (store, damaged) = started.partition(0);
        assert_eq!(damaged.start_offset(), 0, "records were let go");
        assert_eq!(store.stats().retired_files, 0);
        assert_eq!(damaged.read(0, 1).await.unwrap().next_offset, 1);
        assert!(matches!(damaged.offset_for_time(2_000).await, Err(ReadError::Corrupt { .. })));
    });
}

/// How much longer than a short `retention.ms` a record may stay.
const A_MINUTE: Duration = Duration::from_secs(60);

#[test]
fn the_only_record_of_a_quiet_topic_expires() {
    for ahead_ms in [0, 1_000_000_000_000] {
        (0..5).for_each(|seed| crate::common::aging::the_only_record_goes(seed, ahead_ms));
    }
}

#[test]
fn records_expire_in_time_in_a_topic_with_few_records() {
    for keep_ms in [1_000, 30_000, 1_200_000] {
        Simulation::new(11).run(async {
            let config = PartitionConfig { segment_bytes: 1 << 30, ..tiny(None, Some(keep_ms)) };
            let mut broker = broker(config).await;
            let started = broker.start(1).await;
            let mut times = Vec::new();
            for _ in 0..300 {
                times.push(wall_clock_ms());
                append(&started, 1, wall_clock_ms()).await;
                sleep(Duration::from_millis(1_000 + keep_ms / 100)).await;
                let start = started.partition(0).1.start_offset() as usize;
                let late = Duration::from_millis(keep_ms / 10).max(A_MINUTE / 2) + A_MINUTE / 2;
                let bound = wall_clock_ms() - keep_ms as i64 - late.as_millis() as i64;
                assert!(times[start] >= bound, "{keep_ms} ms: {start} is {} ms late", bound - times[start]);
                let gone = times[..start].iter().max();
                assert!(gone.is_none_or(|time| *time < wall_clock_ms() - keep_ms as i64), "{keep_ms} ms");
            }
            assert!(started.partition(0).1.start_offset() > 0);
        });
    }
}

#[test]
fn a_record_with_an_impossible_timestamp_expires_by_its_write_time() {
    for time_ms in [1_700_000_000_000_000, i64::MAX, -1, -1_000, i64::MIN] {
        for restarted in [false, true] {
            Simulation::new(12).run(async {
                let mut broker = broker(tiny(None, Some(HOUR_MS))).await;
                let mut started = broker.start(1).await;
                // The record has its own segment, and there are others after it.
                append(&started, 7, time_ms).await;
                append(&started, 60, wall_clock_ms()).await;
                if restarted {
                    started.shutdown().await;
                    started = broker.start(1).await;
                }
                sleep(Duration::from_millis(HOUR_MS / 2)).await;
                assert_eq!(started.partition(0).1.start_offset(), 0, "{time_ms}: half an hour has passed");
                sleep(Duration::from_millis(HOUR_MS / 2 + HOUR_MS / 10) + A_MINUTE).await;
                assert_eq!(started.partition(0).1.start_offset(), 67, "{time_ms}, restarted: {restarted}");
            });
        }
    }
}

#[test]
fn retention_opens_no_files_of_partitions_without_expired_records() {
    Simulation::new(13).run(async {
        let mut broker = broker(tiny(None, Some(HOUR_MS))).await;
        broker.specs.extend((1..200).map(|number| spec(number, tiny(None, Some(HOUR_MS)))));
        let started = broker.start(1).await;
        for number in 0..200 {
            let (store, partition) = started.partition(number);
            let appended = append_with_room(&store, &partition, &batch(wall_clock_ms())).await;
            wait_for(&store, &partition, appended).await;
        }
        started.shutdown().await;
        let started = broker.start(1).await;
        sleep(A_MINUTE).await;
        let (store, _) = started.partition(0);
        let before = store.stats();
        sleep(10 * A_MINUTE).await;
        assert_eq!(store.stats(), before);
    });
}

#[test]
fn retention_frees_space_on_a_full_disk() {
    (0..20).for_each(crate::common::full::heals);
}

#[test]
fn a_large_batch_is_refused_on_a_full_disk_and_its_offset_is_used_again() {
    let refused: usize = (0..50).map(crate::common::full::refuses).sum();
    assert!(refused > 100, "{refused}");
}

#[test]
fn a_segment_of_an_earlier_start_takes_no_much_later_records() {
    (0..5).for_each(crate::common::aging::an_old_segment_takes_nothing_new);
}

#[test]
fn recovery_separates_replayed_records_by_their_time() {
    (0..5).for_each(crate::common::aging::what_is_put_back_is_kept_apart);
}

#[test]
fn deleted_records_stay_deleted_after_a_crash() {
    for seed in 0..10 {
        let simulation = Simulation::new(seed);
        let broker = simulation.run(async {
            let mut broker = broker(tiny(None, None)).await;
            let started = broker.start(1).await;
            append(&started, 30, wall_clock_ms()).await;
            let (store, partition) = started.partition(0);
            store.delete_records(&[(partition.clone(), 12), (partition.clone(), 7)]).await.unwrap();
            assert_eq!(
                partition.read(11, 1).await.unwrap_err(),
                ReadError::OutOfRange { start: 12, end: 30 }
            );
            store.delete_records(&[(partition.clone(), 5)]).await.unwrap();
            assert_eq!(partition.start_offset(), 12, "the start never goes back");
            broker
        });
        simulation.crash();
        let again = Simulation::with_disk(seed + 100, simulation.disk());
        again.run(async {
            let mut broker = broker;
            let started = broker.start(1).await;
            let (store, partition) = started.partition(0);
            assert_eq!((partition.start_offset(), partition.high_watermark()), (12, 30));
            store.delete_records(&[(partition.clone(), i64::MAX)]).await.unwrap();
            assert_eq!(partition.start_offset(), 30);
            append(&started, 1, wall_clock_ms()).await;
            assert_eq!(partition.read(30, 1).await.unwrap().next_offset, 31);
            started.shutdown().await;
        });
    }
}

#[test]
fn a_wall_clock_that_jumps_removes_nothing() {
    for seed in 0..3 {
        crate::common::aging::a_jump_removes_nothing(seed);
        crate::common::aging::what_was_written_in_1970_stays(seed);
    }
}

#[test]
fn the_journal_counts_for_retention_bytes() {
    (0..5).for_each(crate::common::aging::small_batches_are_bounded);
}
