//! The scheduled records of a mirror's source are delivered on the cluster that mirrors it.

use ringlog_client::{MirrorAction, Position, Record};
use ringlog_reactor::wall_clock_ms;

use super::mirrors::{SOURCE, Sides, records};
use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// Schedules a record for each of these delays in seconds, which is also its value.
async fn schedule(client: &Client, delays: impl IntoIterator<Item = u32>) {
    let scheduler = client.producer("orders").build_scheduler().await.unwrap();
    for seconds in delays {
        let record = Record::new(seconds.to_string()).partition(seconds % 2);
        scheduler.send_after(record, seconds * SECOND).await.unwrap().await.unwrap();
    }
}

/// The sorted values of the records that were scheduled.
async fn delivered(client: &Client) -> Vec<u32> {
    let mut all =
        Vec::from_iter(records(client, false).await.values().filter_map(|value| value.parse().ok()));
    all.sort_unstable();
    all
}

#[test]
fn scheduled_records_are_delivered_here_once_and_when_they_are_due() {
    run(3, &[], async |machines| {
        let sides = Sides::start(machines, 2).await;
        schedule(&sides.source, [1, 2]).await;
        sleep(20 * SECOND).await;
        let due_ms = wall_clock_ms() + 120_000;
        schedule(&sides.source, [120, 3]).await;
        sides.create().await;
        sides.caught_up().await;
        machines.restart_source().await;
        machines.restart(machines.open().await.leader);
        schedule(&client_at(SOURCE).await, [4, 5, 111]).await;
        sleep(10 * SECOND).await;
        sides.change(MirrorAction::Promote).await;
        sides.ended().await;
        machines.kill(SOURCE);
        machines.restart(machines.open().await.leader);
        assert_eq!(delivered(&sides.copy).await, [1, 2, 3, 4, 5]);
        let mut consumer = sides.copy.consumer("orders").from(Position::Begin).build().await.unwrap();
        while value_of(&consumer.next().await.unwrap().unwrap()) != "120" {}
        assert!((due_ms..due_ms + 2_000).contains(&wall_clock_ms()));
        sleep(30 * SECOND).await;
        schedule(&sides.copy, [6]).await;
        sleep(7 * SECOND).await;
        assert_eq!(delivered(&sides.copy).await, [1, 2, 3, 4, 5, 6, 111, 120]);
    });
}

#[test]
fn records_that_are_due_while_the_source_is_lost_wait_for_the_promotion() {
    run(2, &[], async |machines| {
        let sides = Sides::start(machines, 2).await;
        sides.create().await;
        sides.caught_up().await;
        schedule(&sides.source, [4, 20, 21]).await;
        sleep(7 * SECOND).await;
        machines.kill(SOURCE);
        machines.kill_all();
        machines.start_all();
        sleep(30 * SECOND).await;
        assert_eq!(delivered(&sides.copy).await, [4]);
        sides.change(MirrorAction::PromoteNow).await;
        sides.ended().await;
        assert_eq!(delivered(&sides.copy).await, [4, 20, 21]);
    });
}

/// The source delivers a record after more large ones than the mirror copies before the source is lost.
async fn lose_the_source_with_a_lag(machines: &Machines) {
    let sides = Sides::start(machines, 2).await;
    schedule(&sides.source, [20]).await;
    sides.create().await;
    sleep(5 * SECOND).await;
    sides.change(MirrorAction::Pause).await;
    sleep(SECOND).await;
    let producer = sides.source.producer("orders").build().await.unwrap();
    for _ in 0..12 {
        producer.send(Record::new("x".repeat(900_000)).partition(0)).await.unwrap().await.unwrap();
    }
    sleep(20 * SECOND).await;
    sides.change(MirrorAction::Resume).await;
    let end = async || sides.copy.admin().offsets("orders", 0, Position::End).await.unwrap().high_watermark;
    while end().await < 4 {
        sleep(PAUSE / 100).await;
    }
    machines.kill(SOURCE);
    sides.change(MirrorAction::PromoteNow).await;
    sides.ended().await;
    assert_eq!(delivered(&sides.copy).await, [20]);
}

#[test]
fn a_scheduled_record_is_not_skipped_if_the_source_is_lost_before_its_delivery_is_copied() {
    run(2, &["progress of a schedule waits for its records"], lose_the_source_with_a_lag);
    #[cfg(feature = "mutants")]
    assert!(finds("progress-before-its-records", lose_the_source_with_a_lag));
}

#[test]
fn a_copy_follows_a_source_that_has_shortened_its_schedule_log() {
    let marks = ["stragglers of a schedule moved", "offsets without records filled"];
    run_prepared(&|simulation| simulation.shorten_limits(), 2, &marks, &async |machines: &Machines| {
        let sides = Sides::start(machines, 2).await;
        schedule(&sides.source, [100]).await;
        sides.create().await;
        sleep(5 * SECOND).await;
        sides.change(MirrorAction::Pause).await;
        let scheduler = sides.source.producer("orders").build_scheduler().await.unwrap();
        for _ in 0..100 {
            let record = Record::new("x".repeat(1_000)).partition(0);
            scheduler.send_after(record, SECOND).await.unwrap().await.unwrap();
        }
        sleep(30 * SECOND).await;
        // A log's start offset advances only when its records are in segments, as after a start.
        machines.restart_source().await;
        schedule(&client_at(SOURCE).await, [2]).await;
        sleep(30 * SECOND).await;
        sides.change(MirrorAction::Promote).await;
        sides.ended().await;
        sleep(40 * SECOND).await;
        assert_eq!(
            (delivered(&sides.copy).await, records(&sides.copy, false).await.len()),
            (vec![2, 100], 102)
        );
    });
}

#[test]
fn a_partition_stops_if_its_source_has_other_scheduled_records() {
    run(1, &[], async |machines| {
        let sides = Sides::start(machines, 2).await;
        schedule(&sides.source, [500]).await;
        let old = machines.hosts[&SOURCE].disk().copy();
        schedule(&sides.source, [502]).await;
        sides.create().await;
        sleep(5 * SECOND).await;
        machines.kill(SOURCE);
        sides.change(MirrorAction::Pause).await;
        machines.hosts[&SOURCE].replace_disk(old);
        machines.restart_source().await;
        schedule(&client_at(SOURCE).await, [504, 506]).await;
        sides.change(MirrorAction::Resume).await;
        sides.stopped_because("its scheduled records are not copied: the source has other records").await;
    });
}
