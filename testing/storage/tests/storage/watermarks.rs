//! The high watermark that a replica has learned survives a crash.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ringlog_reactor::{fs, sleep};
use ringlog_reactor_sim::{SimDisk, Simulation};

use crate::common::side_files::{follow, make_topic, replicated};
use crate::common::watermarks::{STORED_WITHIN, lives};
use crate::common::{Broker, Model, batch, patched};

fn file_on(disk: &SimDisk) -> Option<PathBuf> {
    disk.files().into_iter().map(|(path, _)| path).find(|path| path.ends_with("watermarks"))
}

#[test]
fn a_learned_high_watermark_survives_a_crash_and_is_never_too_high() {
    assert!((0..60).filter(|seed| lives(*seed, |_| ())).count() > 30);
}

#[test]
fn a_high_watermark_that_waits_for_the_own_commit_is_stored_too() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(1));
    simulation.run(async {
        make_topic().await;
        let (store, partition) = broker.start(1).await.partition(0);
        store.advance_high_watermark(&partition, 3);
        sleep(STORED_WITHIN).await;
        store.append_replica(&partition, &patched(&batch(1, 10), 0, 1)).unwrap();
        sleep(STORED_WITHIN).await;
    });
    simulation.crash();
    Simulation::with_disk(2, simulation.disk()).run(async {
        assert_eq!(broker.start(1).await.partition(0).1.high_watermark(), 3);
    });
}

#[test]
fn a_partition_that_comes_back_with_other_records_has_no_old_high_watermark() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(2));
    simulation.run(async {
        make_topic().await;
        let started = broker.start(1).await;
        let ((store, old), (_, other)) = (started.partition(0), started.partition(1));
        follow(&store, &old, 1, &[10, 10]).await;
        store.advance_high_watermark(&old, 6);
        sleep(STORED_WITHIN).await;
        store.delete_partition(old.id()).await.unwrap();
        // After some checkpoints, the journal has nothing of the old partition.
        follow(&store, &other, 1, &[60_000; 10]).await;
        let new = store.create_partition(old.spec()).unwrap();
        follow(&store, &new, 2, &[20, 20]).await;
    });
    Simulation::with_disk(2, simulation.disk()).run(async {
        let (_, partition) = broker.start(1).await.partition(0);
        assert_eq!((partition.log_end(), partition.high_watermark()), (6, 0));
    });
}

#[test]
fn only_changed_watermarks_are_written() {
    let (simulation, mut broker) = (Simulation::new(1), replicated(300));
    let disk = simulation.disk();
    simulation.run(async {
        make_topic().await;
        let started = broker.start(1).await;
        let learn = async |number| {
            let (store, partition) = started.partition(number);
            follow(&store, &partition, 1, &[10]).await;
            store.advance_high_watermark(&partition, partition.log_end());
            sleep(STORED_WITHIN).await;
        };
        learn(0).await;
        learn(299).await;
        // A write of the first block would undo the flipped bit.
        let path = file_on(&disk).unwrap();
        assert!(disk.flip_bit(&path, 0, 0));
        let before = fs::read(&path).await.unwrap();
        learn(299).await;
        let after = fs::read(&path).await.unwrap();
        assert!(before[..4096] == after[..4096] && before != after);
    });
    Simulation::with_disk(2, disk).run(async {
        let started = broker.start(1).await;
        assert_eq!([0, 299].map(|number| started.partition(number).1.high_watermark()), [0, 6]);
        assert_eq!(started.summaries[0].damage, []);
    });
}

#[test]
fn a_node_without_replicas_stores_no_watermarks() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        make_topic().await;
        let started = Broker::new(Path::new("/data"), 1).start(1).await;
        Model::default().append(&started, 0, 100).await;
        let (store, partition) = started.partition(0);
        store.advance_high_watermark(&partition, 3);
        sleep(Duration::from_secs(5)).await;
        started.shutdown().await;
    });
    assert_eq!(file_on(&simulation.disk()), None);
}
