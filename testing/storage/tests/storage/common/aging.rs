//! Scenarios for records that expire.

use std::future::Future;
use std::path::Path;
use std::time::Duration;

use ringlog_protocol::batch::BatchBuilder;
use ringlog_reactor::{fs, sleep, wall_clock_ms};
use ringlog_reactor_sim::{Host, SimDisk, Simulation};
use ringlog_storage::PartitionConfig;

use super::{Broker, Started, append_with_room, spec, wait_for};

/// A topic has a single record, with a timestamp `ahead_ms` in the future and a retention of two seconds. The
/// record must be gone within a minute.
pub fn the_only_record_goes(seed: u64, ahead_ms: i64) {
    let simulation = Simulation::new(seed);
    simulation.run(async {
        fs::create_dir_all("/data").await.unwrap();
        fs::sync_dir("/").await.unwrap();
        let config = PartitionConfig { retention_ms: Some(2_000), ..super::tiny() };
        let mut broker = Broker { specs: vec![spec(0, config)], ..Broker::new(Path::new("/data"), 0) };
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        let mut builder = BatchBuilder::new(1 << 20);
        builder.push(wall_clock_ms() + ahead_ms, None, Some(b"secret"), []).unwrap();
        let appended = append_with_room(&store, &partition, &builder.finish_plain()).await;
        wait_for(&store, &partition, appended).await;
        sleep(Duration::from_secs(62)).await;
        assert_eq!((partition.start_offset(), partition.high_watermark()), (1, 1));
    });
}

/// A segment from an earlier start must not take a record that arrives a minute later. Otherwise the first
/// record would be kept for a minute too long.
pub fn an_old_segment_takes_nothing_new(seed: u64) {
    for (pause_secs, segments) in [(1, 1), (60, 2)] {
        let simulation = Simulation::new(seed);
        simulation.run(async {
            fs::create_dir_all("/data").await.unwrap();
            fs::sync_dir("/").await.unwrap();
            let config = PartitionConfig { retention_ms: Some(200_000), ..super::tiny() };
            let mut broker = Broker { specs: vec![spec(0, config)], ..Broker::new(Path::new("/data"), 0) };
            for _ in 0..2 {
                let started = broker.start(1).await;
                let (store, partition) = started.partition(0);
                let appended = append_with_room(&store, &partition, &super::batch(seed, 100)).await;
                wait_for(&store, &partition, appended).await;
                store.shutdown().await.unwrap();
                sleep(Duration::from_secs(pause_secs)).await;
            }
            let files = fs::read_dir("/data/topics/orders@7/0").await.unwrap();
            let there = files.iter().filter(|file| file.name.ends_with(".log")).count();
            assert_eq!(there, segments, "after a pause of {pause_secs} s");
        });
    }
}

/// Records arrive during two minutes, and are only in the journal when the power fails. Recovery must write
/// them to several segments by their time, or the first one would stay as long as the last one. Wrong
/// timestamps must not lead to more segments.
pub fn what_is_put_back_is_kept_apart(seed: u64) {
    const RECORDS: i64 = 60;
    for (is_dated_far_apart, wanted) in [(false, 6..=14), (true, 1..=14)] {
        let simulation = Simulation::new(seed);
        let config = || PartitionConfig { retention_ms: Some(100_000), ..super::tiny() };
        let new = || Broker { specs: vec![spec(0, config())], ..Broker::new(Path::new("/data"), 0) };
        let broker = simulation.run(async {
            fs::create_dir_all("/data").await.unwrap();
            fs::sync_dir("/").await.unwrap();
            let mut broker = new();
            let started = broker.start(1).await;
            let (store, partition) = started.partition(0);
            for number in 0..RECORDS {
                let mut builder = BatchBuilder::new(1 << 20);
                let timestamp = if is_dated_far_apart { number * 3_600_000 } else { wall_clock_ms() };
                builder.push(timestamp, None, Some(b"x"), []).unwrap();
                let appended = append_with_room(&store, &partition, &builder.finish_plain()).await;
                wait_for(&store, &partition, appended).await;
                sleep(Duration::from_secs(2)).await;
            }
            broker
        });
        simulation.crash();
        let mut broker = broker;
        simulation.run(async {
            let started = broker.start(1).await;
            assert_eq!(started.partition(0).1.high_watermark(), RECORDS);
            let files = fs::read_dir("/data/topics/orders@7/0").await.unwrap();
            let there = files.iter().filter(|file| file.name.ends_with(".log")).count();
            assert!(wanted.contains(&there), "{there} segments");
        });
    }
}

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// Runs `main` on a machine of its own, which it can give another wall clock.
fn on_host<F>(seed: u64, main: impl FnOnce(Host) -> F + 'static)
where
    F: Future<Output = ()> + 'static,
{
    let simulation = Simulation::new(seed);
    let host = simulation.host("host", [10, 0, 0, 1].into(), SimDisk::new(seed));
    simulation.run(async {
        let itself = host.clone();
        host.start(move || async move {
            fs::create_dir_all("/data").await.unwrap();
            fs::sync_dir("/").await.unwrap();
            main(itself).await;
        });
        host.ended().await;
        assert_eq!(host.panicked(), None);
    });
}

fn kept_for_a_week() -> Broker {
    let config = PartitionConfig { retention_ms: Some(7 * DAY_MS as u64), ..super::tiny() };
    Broker { specs: vec![spec(0, config)], ..Broker::new(Path::new("/data"), 0) }
}

async fn append_now(started: &Started) {
    let (store, partition) = started.partition(0);
    let mut builder = BatchBuilder::new(1 << 20);
    builder.push(wall_clock_ms(), None, Some(b"x"), []).unwrap();
    let appended = append_with_room(&store, &partition, &builder.finish_plain()).await;
    wait_for(&store, &partition, appended).await;
}

async fn pause(hours: f64) {
    sleep(Duration::from_secs_f64(hours * 3600.0)).await;
}

/// The wall clock is eight days ahead for half an hour, while the broker runs or when it starts. Nothing may
/// be removed because of that, but the records must still expire in time.
pub fn a_jump_removes_nothing(seed: u64) {
    for at_start in [false, true] {
        on_host(seed, move |host| async move {
            let mut broker = kept_for_a_week();
            let started = broker.start(1).await;
            append_now(&started).await;
            // The next record gets a segment of its own.
            pause(20.0).await;
            append_now(&started).await;
            started.shutdown().await;
            if at_start {
                host.set_clock_skew(8 * DAY_MS);
            }
            let started = broker.start(1).await;
            append_now(&started).await;
            host.set_clock_skew(8 * DAY_MS);
            pause(0.5).await;
            append_now(&started).await;
            host.set_clock_skew(0);
            pause(24.0 * 6.0).await;
            let (_, partition) = started.partition(0);
            assert_eq!((partition.start_offset(), partition.high_watermark()), (0, 4));
            pause(24.0 * 2.0).await;
            assert!(partition.start_offset() >= 3, "old records are removed in time");
        });
    }
}

/// A machine without a clock of its own begins in 1970, and gets the right time a minute later. Records
/// written in between must expire by their true age, also after a restart.
pub fn what_was_written_in_1970_stays(seed: u64) {
    for is_restarted in [false, true] {
        on_host(seed, move |host| async move {
            host.set_clock_skew(-wall_clock_ms());
            let mut broker = kept_for_a_week();
            let first = broker.start(1).await;
            append_now(&first).await;
            sleep(Duration::from_secs(60)).await;
            let started = match is_restarted {
                false => first,
                true => {
                    first.shutdown().await;
                    host.set_clock_skew(0);
                    broker.start(1).await
                }
            };
            host.set_clock_skew(0);
            pause(24.0 * 6.0).await;
            let (_, partition) = started.partition(0);
            assert_eq!(partition.start_offset(), 0);
            pause(24.0 * 2.0).await;
            assert_eq!(partition.start_offset(), 1);
        });
    }
}

/// Many small batches that all fit into the journal. At most twice `retention.bytes` may stay.
pub fn small_batches_are_bounded(seed: u64) {
    on_host(seed, move |_| async move {
        const KEPT: u64 = 64 << 10;
        let config = PartitionConfig {
            segment_bytes: KEPT,
            retention_bytes: Some(KEPT),
            ..PartitionConfig::default()
        };
        let mut broker = Broker {
            specs: vec![spec(0, config)],
            journal_file_bytes: 32 << 20,
            tail_bytes: 128 << 20,
            ..Broker::new(Path::new("/data"), 0)
        };
        let started = broker.start(1).await;
        for _ in 0..700 {
            append_now(&started).await;
            let (store, partition) = started.partition(0);
            let appended = append_with_room(&store, &partition, &super::batch(seed, 1000)).await;
            wait_for(&store, &partition, appended).await;
        }
        sleep(Duration::from_secs(5)).await;
        let stored = started.partition(0).1.stored_bytes();
        assert!((KEPT..=2 * KEPT + 8192).contains(&stored), "{stored} bytes are kept");
    });
}
