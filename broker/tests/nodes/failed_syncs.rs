//! After a failed sync, its data may be lost even if a later sync succeeds. In these tests, each sync of a
//! short run fails once. All records acknowledged before and after it must survive a power failure.

use ringlog_broker::node::StartSummary;
use ringlog_reactor::yield_now;

use super::*;

const EIO: i32 = 5;

/// Runs a node with two shards until the simulation ends. `None` if it does not start.
async fn start() -> Option<StartSummary> {
    let (ready, started) = mailbox::channel(1);
    let told = move |summary| assert!(ready.try_send(summary).is_ok());
    spawn(async move {
        let _ = serve(config(), 2, told, std::future::pending()).await;
    })
    .detach();
    started.recv().await
}

/// Starts on a disk without faults.
async fn sound_start() -> StartSummary {
    let summary = start().await.expect("a sound disk lets it start");
    let damage: Vec<_> = summary.recovery.iter().flat_map(|shard| &shard.damage).collect();
    assert!(damage.is_empty(), "{damage:?}");
    summary
}

async fn create(client: &mut WireClient, name: &str) {
    answer_to(client, Kind::CreateTopic, 0, &new_topic(name, 2)).await;
}

async fn delete_orders(client: &mut WireClient) {
    answer_to(client, Kind::DeleteTopic, 0, &DeleteTopic { name: "orders".into() }).await;
}

/// Starts, produces a record to both partitions of a topic, which is created if it does not exist, and waits
/// for the acks.
async fn promise() {
    let mut client = WireClient::connect(sound_start().await.address, None).await;
    create(&mut client, "orders").await;
    for partition in 0..2 {
        let handle = open(&mut client, partition).await;
        append(&mut client, handle, batch_of(&["promised"])).await;
    }
}

/// Creates and deletes topics while the disk fails.
async fn troubled_life() {
    let Some(summary) = start().await else { return };
    let mut client = WireClient::connect(summary.address, None).await;
    create(&mut client, "other").await;
    delete_orders(&mut client).await;
    create(&mut client, "orders").await;
}

/// Ends this many turns of the event loop after the failure.
async fn killed_behind_the_failure(disk: &SimDisk, turns: u64) {
    let life = spawn(troubled_life());
    while disk.has_sync_to_fail() && !life.is_finished() {
        yield_now().await;
    }
    for _ in 0..turns {
        yield_now().await;
    }
}

/// The faults of a run.
#[derive(Clone, Copy, Debug)]
struct Trouble {
    /// The number of the sync that fails.
    sync: u64,
    /// How many turns later the process is killed.
    turns: u64,
}

/// Two runs. At the end of the second one, the records of the first one are in segments that a checkpoint
/// knows.
fn promise_twice(seed: u64, disk: &SimDisk) {
    for nth in 0..2 {
        Simulation::with_disk(seed + nth, disk.clone()).run(promise());
    }
}

fn assert_promises_outlive_a_crash(seed: u64, disk: SimDisk, case: &str) {
    disk.crash();
    let ends = Simulation::with_disk(seed, disk).run(async { ends_of(sound_start().await.address).await });
    assert!(ends.is_some_and(|ends| ends.iter().all(|end| *end > 0)), "{case}: {ends:?}");
}

/// Whether the run on this disk reached this sync, which then failed.
fn is_outlived(trouble: Trouble, disk: SimDisk) -> bool {
    let seed = trouble.sync;
    let life = |nth: u64| Simulation::with_disk(seed + nth, disk.clone());
    disk.fail_sync_after(trouble.sync, EIO);
    life(2).run(killed_behind_the_failure(&disk, trouble.turns));
    let came = !disk.has_sync_to_fail();
    disk.fail_sync_after(u64::MAX, EIO);
    // The page cache remains from the run before. The next run shows whether its journal is still there, and
    // the one after it whether its segments are.
    life(3).run(promise());
    let after_one = disk.copy();
    life(4).run(promise());
    for disk in [after_one, disk] {
        assert_promises_outlive_a_crash(seed, disk, &format!("{trouble:?}"));
    }
    came
}

/// Fails each sync of a run on a copy of this disk.
fn fail_each_sync(disk: &SimDisk, has_topic: bool) {
    let mut sync = 0;
    while is_outlived(Trouble { sync, turns: 1000 }, disk.copy()) {
        // Sync 0 is the sync of the data directory itself. An operator may have created that directory, so it
        // is not created again, and a kill at this point can lose it.
        if sync > 0 || has_topic {
            is_outlived(Trouble { sync, turns: 8 * (sync % 2) }, disk.copy());
        }
        sync += 1;
    }
    assert!(sync > 20, "{sync} syncs failed");
}

#[test]
fn what_is_acknowledged_around_any_failed_sync_outlives_a_power_failure() {
    fail_each_sync(&SimDisk::new(1), false);
}

#[test]
fn so_does_what_was_acknowledged_before() {
    let disk = SimDisk::new(2);
    promise_twice(2, &disk);
    fail_each_sync(&disk, true);
}

/// Creates a topic while the sync that makes it durable fails.
async fn making_in_doubt(disk: SimDisk) {
    let mut client = WireClient::connect(sound_start().await.address, None).await;
    let watcher = spawn(fail_the_sync_of_a_change(disk));
    create(&mut client, "orders").await;
    watcher.await;
}

#[test]
fn a_topic_whose_making_is_in_doubt_survives_a_start_whose_sync_fails() {
    let disk = SimDisk::new(1);
    Simulation::with_disk(1, disk.clone()).run(making_in_doubt(disk.clone()));
    let mut sync = 0;
    loop {
        let disk = disk.copy();
        disk.fail_sync_after(sync, EIO);
        Simulation::with_disk(2, disk.clone()).run(async { drop(start().await) });
        let came = !disk.has_sync_to_fail();
        disk.fail_sync_after(u64::MAX, EIO);
        promise_twice(3, &disk);
        assert_promises_outlive_a_crash(5, disk, &format!("sync {sync}"));
        if !came {
            break;
        }
        sync += 1;
    }
    assert!(sync > 10, "a start has but {sync} syncs");
}

/// Deletes a topic while the sync that makes it durable fails.
async fn deletion_in_doubt(disk: SimDisk) {
    let mut client = WireClient::connect(sound_start().await.address, None).await;
    let watcher = spawn(fail_the_sync_of_a_change(disk));
    delete_orders(&mut client).await;
    watcher.await;
}

#[test]
fn a_start_that_finds_a_topic_deleted_removes_nothing_before_that_is_durable() {
    let disk = SimDisk::new(1);
    promise_twice(1, &disk);
    Simulation::with_disk(3, disk.clone()).run(deletion_in_doubt(disk.clone()));
    let mut polls = 0;
    loop {
        let disk = disk.copy();
        let ended = Simulation::with_disk(polls, disk.clone()).run_for(polls, sound_start()).is_some();
        disk.crash();
        Simulation::with_disk(4, disk).run(async { drop(sound_start().await) });
        if ended {
            break;
        }
        polls += 1 + polls / 40;
    }
    assert!(polls > 100, "a start takes but {polls} polls");
}
