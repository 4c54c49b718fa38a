//! Side files: the records that a cut removes stay on the disk.

use std::collections::BTreeSet;
use std::path::Path;

use ringlog_reactor::fs;
use ringlog_reactor_sim::{DiskFaults, Simulation};
use ringlog_storage::{CutError, remove_topic};

use crate::common::side_files::{CUT_AT, batches_in, cut_and_crash, files, follow, make_topic, replicated};

#[test]
fn cut_records_are_in_the_log_or_in_one_side_file_after_a_crash_at_any_await() {
    (0..120).for_each(|seed| cut_and_crash(seed, |_| ()));
}

#[test]
fn a_full_disk_is_an_error_and_a_file_that_is_there_needs_no_space() {
    let simulation = Simulation::new(1);
    let disk = simulation.disk();
    let leave = |bytes| disk.set_faults(DiskFaults { full_after_bytes: bytes, ..DiskFaults::default() });
    simulation.run(async {
        make_topic().await;
        let (store, partition) = replicated(1).start(1).await.partition(0);
        follow(&store, &partition, 1, &[50, 50, 60_000, 50]).await;
        leave(Some(20_000));
        let refused = store.keep_aside(&partition, CUT_AT).await;
        assert!(matches!(&refused, Err(CutError::Store(error)) if error.is_disk_full()), "{refused:?}");
        assert_eq!(files().await.len(), 0);
        leave(None);
        let kept = store.keep_aside(&partition, CUT_AT).await.unwrap().unwrap();
        assert_eq!((kept.first_offset, kept.end_offset, kept.records), (CUT_AT, 12, 6));
        assert_eq!(kept.bytes, fs::read(&kept.path).await.unwrap().len() as u64);
        leave(Some(0));
        assert_eq!(store.keep_aside(&partition, CUT_AT).await.unwrap(), Some(kept));
        assert_eq!(store.keep_aside(&partition, 12).await.unwrap(), None);
    });
    assert!(simulation.reached().contains_key("records kept in a side file"));
}

#[test]
fn other_records_with_the_same_offsets_get_another_file_and_both_outlive_their_topic() {
    Simulation::new(2).run(async {
        make_topic().await;
        let (store, partition) = replicated(1).start(1).await.partition(0);
        let mut kept = Vec::new();
        for bytes in [100, 200] {
            let batches = follow(&store, &partition, 1, &[bytes, bytes]).await;
            kept.push((store.keep_aside(&partition, 0).await.unwrap().unwrap().path, batches));
            store.cut(&partition, 0, true).await.unwrap();
        }
        store.delete_partition(partition.id()).await.unwrap();
        remove_topic(Path::new("/data"), "orders", 7).await.unwrap();
        assert_eq!(kept.iter().map(|(path, _)| path).collect::<BTreeSet<_>>().len(), 2);
        for (left, (path, batches)) in [1, 0].into_iter().zip(&kept) {
            assert_eq!(batches_in(path).await, *batches);
            fs::remove_file(path).await.unwrap();
            assert_eq!(store.side_files().await.unwrap(), left);
        }
    });
}

#[test]
fn a_side_file_is_durable_although_a_sync_of_an_earlier_try_has_failed() {
    const EIO: i32 = 5;
    for seed in 0..40 {
        let simulation = Simulation::new(seed);
        let disk = simulation.disk();
        let (kept, batches) = simulation.run(async {
            make_topic().await;
            let (store, partition) = replicated(1).start(1).await.partition(0);
            let batches = follow(&store, &partition, 1, &[100, 5000]).await;
            ringlog_reactor::sleep(std::time::Duration::from_secs(1)).await;
            disk.fail_sync_after(seed % 2, EIO);
            store.keep_aside(&partition, 0).await.expect_err("a sync fails");
            (store.keep_aside(&partition, 0).await.unwrap().unwrap(), batches)
        });
        simulation.crash();
        Simulation::with_disk(seed, disk).run(async { assert_eq!(batches_in(&kept.path).await, batches) });
    }
}
