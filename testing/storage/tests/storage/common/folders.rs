//! Creates data directories in different states, and finds things in them.
#![allow(dead_code, reason = "each test file uses its part")]

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ringlog_storage::PartitionId;
use ringlog_storage::format::{envelope, frame};

use super::{Broker, Model, find_in_journal, on_ring};

/// A broker that was killed without a checkpoint, after `rounds` small appends to each of its two partitions.
/// Each append has its own commit.
pub fn crashed(dir: &Path, rounds: u32) -> (Broker, Model) {
    let mut broker = Broker::new(dir, 2);
    let mut model = Model::default();
    on_ring(async {
        let started = broker.start(1).await;
        for round in 0..rounds * 2 {
            model.append(&started, round % 2, 1000).await;
        }
        assert_eq!(started.stores[0].stats().checkpoints, 0, "all is in the journal only");
        // The journal files are created in the background, and a later start must find all of them.
        while started.stores[0].stats().journal_files_made < broker.journal_files.into() {
            ringlog_reactor::sleep(Duration::from_millis(1)).await;
        }
    });
    (broker, model)
}

pub fn id(partition: u32) -> PartitionId {
    PartitionId { topic: 7, partition }
}

/// The position of the frame that has only this batch.
pub fn frame_of(broker: &Broker, batch: &[u8]) -> (PathBuf, u64) {
    let (path, at) = find_in_journal(&broker.shard_dir(0), batch);
    (path, at - (frame::HEADER_BYTES + envelope::ENVELOPE_BYTES) as u64)
}

/// Every file below a folder, with its contents.
pub fn files_below(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a folder") {
        let path = entry.expect("an entry").path();
        match path.is_dir() {
            true => found.extend(files_below(&path)),
            false => found.push((path.clone(), fs::read(path).expect("a file"))),
        }
    }
    found.sort();
    found
}

/// A broker with several sealed segments in each of its two partitions, after an orderly shutdown.
pub fn rolled(dir: &Path) -> (Broker, Model) {
    let mut broker = Broker::new(dir, 2);
    let mut model = Model::default();
    on_ring(async {
        let started = broker.start(1).await;
        for round in 0..40 {
            model.append(&started, round % 2, 9000).await;
        }
        started.shutdown().await;
    });
    assert!(segments(&broker, 0).len() > 2);
    (broker, model)
}

pub fn segments(broker: &Broker, partition: u32) -> Vec<PathBuf> {
    let files = files_below(&broker.partition_dir(partition)).into_iter().map(|(path, _)| path);
    files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect()
}

/// A broker that was killed without a checkpoint, after direct writes of large batches to each of its two
/// partitions.
pub fn written_directly(dir: &Path) -> (Broker, Model) {
    let mut broker = Broker::new(dir, 2);
    broker.direct_write_bytes = 16 << 10;
    let mut model = Model::default();
    on_ring(async {
        let started = broker.start(1).await;
        for round in 0..10 {
            model.append(&started, round % 2, 20_000).await;
        }
        let stats = started.stores[0].stats();
        assert_eq!((stats.checkpoints, stats.direct_writes), (0, 10));
        assert!(stats.segment_commits > 0 && stats.rolls > 0, "{stats:?}");
    });
    (broker, model)
}
