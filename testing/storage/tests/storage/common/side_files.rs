//! A follower keeps the end of its log in a side file, and cuts it.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use ringlog_reactor::fs;
use ringlog_reactor_sim::Simulation;
use ringlog_storage::format::side_file::{SideFileReader, SideItem};
use ringlog_storage::{Partition, SIDE_FILES, Store};

use super::{Broker, batch, patched, wait_for};

/// The first offset that is cut. Each batch has three records.
pub const CUT_AT: i64 = 6;

/// A broker with partitions that have replicas.
pub fn replicated(partitions: u32) -> Broker {
    let mut broker = Broker::new(Path::new("/data"), partitions);
    broker.specs.iter_mut().for_each(|spec| Rc::make_mut(&mut spec.config).is_replicated = true);
    broker
}

/// Creates the folder of the topic durably.
pub async fn make_topic() {
    fs::create_dir_all("/data/topics/orders@7").await.expect("a folder");
    for folder in ["/data/topics", "/data", "/"] {
        fs::sync_dir(folder).await.expect("synced");
    }
}

/// Appends batches of a leader with these sizes, and waits until they are durable.
pub async fn follow(store: &Store, partition: &Rc<Partition>, epoch: i32, sizes: &[usize]) -> Vec<Bytes> {
    let mut batches = Vec::new();
    for bytes in sizes {
        let offset = partition.log_end();
        let batch = patched(&batch(offset as u64 + *bytes as u64, *bytes), offset, epoch);
        let appended = loop {
            let room = store.room();
            match store.append_replica(partition, &batch) {
                Ok(appended) => break appended,
                Err(ringlog_storage::AppendError::Full) => room.await,
                Err(error) => panic!("{error}"),
            }
        };
        wait_for(store, partition, appended).await;
        batches.push(batch);
    }
    batches
}

/// All files in the directory of the side files.
pub async fn files() -> Vec<PathBuf> {
    let dir = Path::new("/data").join(SIDE_FILES);
    fs::read_dir(&dir).await.unwrap_or_default().iter().map(|entry| dir.join(&entry.name)).collect()
}

/// The batches of a side file that is whole.
pub async fn batches_in(path: &Path) -> Vec<Bytes> {
    let bytes = fs::read(path).await.expect("it is there");
    let mut reader = SideFileReader::new(&bytes[..]).expect("memory can be read");
    assert_eq!(reader.header().expect("it is whole").topic_name, "orders");
    let items = std::iter::from_fn(|| reader.read().expect("memory can be read"));
    items
        .map(|item| match item {
            SideItem::Batch(_, _, batch) => batch,
            SideItem::Lost(offsets) => panic!("{offsets:?} are lost"),
        })
        .collect()
}

/// The process is killed, or the power fails, while the log is copied and cut. The next start does both
/// again.
pub fn cut_and_crash(seed: u64, prepare: impl Fn(&Simulation)) {
    let (first, mut broker) = (Simulation::new(seed), replicated(1));
    let all = first.run(async {
        make_topic().await;
        let (store, partition) = broker.start(1).await.partition(0);
        follow(&store, &partition, 1, &[50, 900, 70_000, 30, 1_200_000, 40_000, 10]).await
    });
    let cut = async |store: &Store, partition: &Rc<Partition>| {
        store.keep_aside(partition, CUT_AT).await.expect("the disk is sound");
        store.cut(partition, CUT_AT, true).await.expect("the disk is sound");
        store.sync().await.expect("the disk is sound");
    };
    let second = Simulation::with_disk(seed + 1, first.disk());
    prepare(&second);
    second.run(async {
        let (store, partition) = broker.start(1).await.partition(0);
        let micros = std::time::Duration::from_micros(seed * seed);
        let _may_be_interrupted = ringlog_reactor::timeout(micros, cut(&store, &partition)).await;
    });
    if !seed.is_multiple_of(3) {
        second.crash();
    }
    let third = Simulation::with_disk(seed + 2, first.disk());
    prepare(&third);
    third.run(async {
        let (store, partition) = broker.start(1).await.partition(0);
        cut(&store, &partition).await;
    });
    third.crash();
    Simulation::with_disk(seed + 3, first.disk()).run(async {
        let (store, partition) = broker.start(1).await.partition(0);
        let files = files().await;
        assert_eq!((partition.log_end(), files.len()), (CUT_AT, 1), "{files:?}");
        assert_eq!(store.side_files().await.expect("they can be listed"), 1);
        assert!(batches_in(&files[0]).await == all[2..], "the side file has other batches");
    });
}
