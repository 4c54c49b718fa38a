//! A start on a full disk continues the old journals.

use ringlog_reactor::fs;
use ringlog_reactor_sim::{DiskFaults, Simulation};
use ringlog_storage::{Health, StoreConfig, Way, recover_in};

use crate::common::resumed::{after_a_torn_tail, lives};
use crate::common::side_files::{follow, make_topic, replicated};

#[test]
fn acknowledged_batches_survive_starts_on_a_full_disk() {
    (0..60).for_each(|seed| lives(seed, |_| ()));
}

#[test]
fn a_partition_that_the_old_journal_still_names_is_reset_before_it_comes_back() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(1));
    simulation.run(async {
        make_topic().await;
        let (store, _) = broker.start(1).await.partition(0);
        let moved = store.create_partition(replicated(2).specs.remove(1)).unwrap();
        follow(&store, &moved, 1, &[10]).await;
        store.delete_partition(moved.id()).await.unwrap();
    });
    let again = Simulation::with_disk(2, simulation.disk());
    again.run(async {
        let config = StoreConfig { previous: broker.previous, ..StoreConfig::new("/data", 0, 2) };
        let (recovered, _) = recover_in(Way::InOldJournals, config, broker.specs.clone()).await.unwrap();
        let store = recovered.activate().await.unwrap();
        assert!(store.create_partition(replicated(2).specs.remove(1)).unwrap().quarantined().is_some());
    });
    assert!(again.reached().contains_key("start goes on in the old journals"));
}

#[test]
fn a_frame_of_a_torn_tail_does_not_follow_a_new_one() {
    after_a_torn_tail(1);
}

#[test]
fn the_records_that_stay_in_the_journal_are_counted() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(1));
    simulation.run(async {
        make_topic().await;
        let (store, partition) = broker.start(1).await.partition(0);
        follow(&store, &partition, 1, &[10, 10]).await;
    });
    Simulation::with_disk(2, simulation.disk()).run(async {
        let config = StoreConfig { previous: broker.previous, ..StoreConfig::new("/data", 0, 2) };
        let (_, summary) = recover_in(Way::InOldJournals, config, broker.specs.clone()).await.unwrap();
        assert_eq!((summary.replayed_frames, summary.replayed_records), (2, 6));
    });
}

#[test]
fn a_journal_without_frames_goes_on_although_its_first_file_is_missing() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(1));
    simulation.run(async {
        make_topic().await;
        let _running = broker.start(1).await;
        // A crash can keep only a later one of the renames that take over the old journal files.
        let dir = "/data/journal/0000000001/shard-0";
        fs::rename(format!("{dir}/journal-0"), format!("{dir}/journal-9")).await.unwrap();
    });
    Simulation::with_disk(2, simulation.disk()).run(async {
        let config = StoreConfig { previous: broker.previous, ..StoreConfig::new("/data", 0, 2) };
        recover_in(Way::InOldJournals, config, broker.specs.clone()).await.unwrap();
        assert!(fs::exists("/data/journal/0000000001/shard-0/journal-0").await.unwrap());
    });
}

#[test]
fn only_the_metadata_log_is_reset_with_the_reserve_of_a_full_disk() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(2));
    let disk = simulation.disk();
    simulation.run(async {
        make_topic().await;
        let running = broker.start(1).await;
        let ((store, metadata), (_, other)) = (running.partition(0), running.partition(1));
        store.keep_room_for(&metadata);
        follow(&store, &metadata, 1, &[10]).await;
        ringlog_reactor::sleep(std::time::Duration::from_secs(1)).await;
        disk.set_faults(DiskFaults { full_after_bytes: Some(0), ..DiskFaults::default() });
        store.reset(&other, 60).await.unwrap_err();
        assert!(store.keep_aside(&metadata, 0).await.unwrap().is_some());
        // Other programs take what is left.
        disk.set_faults(DiskFaults { full_after_bytes: Some(0), ..DiskFaults::default() });
        store.reset(&metadata, 60).await.unwrap();
        follow(&store, &metadata, 2, &[10]).await;
        assert_eq!(metadata.log_end(), 63);
    });
}

#[test]
fn a_store_without_space_for_a_journal_file_says_that_its_disk_is_full() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(1));
    simulation.run(async {
        make_topic().await;
        let _running = broker.start(1).await;
    });
    let (disk, second) = (simulation.disk(), std::time::Duration::from_secs(1));
    Simulation::with_disk(2, simulation.disk()).run(async {
        // No old file is long enough to be used again.
        let config = StoreConfig {
            previous: broker.previous,
            journal_file_bytes: 8 << 20,
            ..StoreConfig::new("/data", 0, 2)
        };
        disk.set_faults(DiskFaults { full_after_bytes: Some(1 << 20), ..DiskFaults::default() });
        ringlog_storage::prepare_generation("/data".as_ref(), 2).await.unwrap();
        let (recovered, _) = recover_in(Way::InFreeSpace, config, broker.specs.clone()).await.unwrap();
        let store = recovered.activate().await.unwrap();
        ringlog_reactor::sleep(2 * second).await;
        assert_eq!(store.health(), Health::DiskFull);
        disk.set_faults(DiskFaults::default());
        ringlog_reactor::sleep(3 * second).await;
        assert_eq!(store.health(), Health::Ok);
    });
}
