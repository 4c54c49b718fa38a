//! Starts that continue the old journals, between other starts, crashes and full disks.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_reactor::{random_u64, sleep, spawn, timeout};
use ringlog_reactor_sim::{DiskFaults, SimDisk, Simulation};
use ringlog_storage::{
    Partition, PreviousGeneration, Store, StoreConfig, Way, prepare_generation, recover_in, remove_generation,
};

use super::side_files::{follow, make_topic, replicated};
use super::{batch, patched};

const PARTITIONS: u32 = 3;

/// What the test remembers from one run of the broker to the next.
#[derive(Default)]
struct Known {
    previous: Cell<Option<PreviousGeneration>>,
    last_start: Cell<u64>,
    /// For each partition, the batches that may be in its log, and how many of them must be.
    logs: RefCell<BTreeMap<u32, (Vec<Bytes>, usize)>>,
}

async fn start(known: &Known, way: Way) -> Store {
    let (broker, generation) = (replicated(PARTITIONS), known.last_start.get() + 1);
    let config = StoreConfig {
        previous: known.previous.get(),
        journal_file_bytes: 128 << 10,
        journal_files: 3,
        tail_bytes: 2 << 20,
        direct_write_bytes: 40_000,
        ..StoreConfig::new("/data", 0, generation)
    };
    if way != Way::InOldJournals {
        prepare_generation(&config.data_dir, generation).await.expect("there is space");
    }
    let (recovered, summary) = recover_in(way, config, broker.specs).await.expect("it starts");
    assert_eq!((summary.damage, summary.quarantined), (Vec::new(), Vec::new()));
    known.last_start.set(generation);
    let new = (way != Way::InOldJournals).then_some(PreviousGeneration { generation, shards: 1 });
    let old = new.and_then(|new| known.previous.replace(Some(new)));
    let store = recovered.activate().await.expect("it starts");
    if let Some(old) = old {
        remove_generation("/data".as_ref(), old.generation).await.expect("the disk is sound");
    }
    store
}

async fn compare(known: &Known, partition: &Partition) {
    let (mut found, mut offset) = (Vec::new(), 0);
    while offset < partition.log_end() {
        let read = partition.read_for_replica(offset, 1 << 20).await.expect("nothing is damaged");
        offset = read.next_offset;
        found.extend(read.batches);
    }
    let mut logs = known.logs.borrow_mut();
    let (batches, durable) = logs.entry(partition.id().partition).or_default();
    assert!(found.len() >= *durable, "{partition:?} has {} of {durable} batches", found.len());
    assert!(batches.starts_with(&found), "{partition:?} has other batches");
    // After a kill, the last frames may not be on stable storage. A start has synced them.
    (*durable, *batches) = (found.len(), found);
}

/// Appends without waiting for each commit, so that two frames are written at a time. Sometimes it cuts the
/// log.
async fn work(known: Rc<Known>, store: Store, partition: Rc<Partition>, may_be_large: bool) {
    let change = |change: &dyn Fn(&mut Vec<Bytes>, &mut usize)| {
        let mut logs = known.logs.borrow_mut();
        let (batches, durable) = logs.get_mut(&partition.id().partition).expect("it was compared");
        change(batches, durable);
    };
    loop {
        let end = partition.log_end();
        if random_u64().is_multiple_of(40) && end > 0 {
            let kept = end as usize / 3 - 1;
            change(&|_, durable| *durable = kept.min(*durable));
            if store.cut(&partition, end - 3, true).await.is_ok() && store.sync().await.is_ok() {
                change(&|batches, _| batches.truncate(kept));
            }
        } else {
            let bytes =
                [30, 30, 500, 6000, if may_be_large { 45_000 } else { 9000 }][random_u64() as usize % 5];
            let batch = patched(&batch(random_u64() >> 40, bytes), end, 1);
            if store.append_replica(&partition, &batch).is_ok() {
                change(&|batches, _| batches.push(batch.clone()));
            }
        }
        sleep(Duration::from_micros(random_u64() % 600)).await;
        change(&|_, durable| *durable = partition.durable_end() as usize / 3);
    }
}

fn leave(disk: &SimDisk, bytes: Option<u64>) {
    disk.set_faults(DiskFaults { full_after_bytes: bytes, ..DiskFaults::default() });
}

/// Runs on one disk. Each run may end at any time, also during its start.
pub fn lives(seed: u64, prepare: impl Fn(&Simulation)) {
    let (disk, known) = (SimDisk::new(seed), Rc::new(Known::default()));
    for life in 0..16 {
        let simulation = Simulation::with_disk(seed * 100 + life, disk.clone());
        prepare(&simulation);
        let is_resumed = life % 8 != 0;
        let live = async {
            let store = start(&known, if is_resumed { Way::InOldJournals } else { Way::InFreeSpace }).await;
            for partition in store.partitions() {
                compare(&known, &partition).await;
            }
            let is_full = random_u64().is_multiple_of(3);
            sleep(Duration::from_millis(50)).await;
            leave(&disk, is_full.then_some(20_000));
            let work = |partition| spawn(work(Rc::clone(&known), store.clone(), partition, !is_full));
            let workers: Vec<_> = store.partitions().into_iter().map(work).collect();
            sleep(Duration::from_micros(random_u64() % (1 << (8 + random_u64() % 8)))).await;
            if random_u64().is_multiple_of(6) {
                drop(workers);
                let _may_find_no_space = store.shutdown().await;
            }
        };
        simulation.run(async {
            leave(&disk, None);
            make_topic().await;
            let is_interrupted = is_resumed && random_u64().is_multiple_of(5);
            let time = Duration::from_micros(if is_interrupted { random_u64() % 8000 } else { 60_000_000 });
            assert!(timeout(time, live).await.is_ok() || is_interrupted);
        });
        if !(seed + life).is_multiple_of(4) {
            simulation.crash();
        }
    }
}

/// Of two frames that were written at the same time, only the second one is complete. A start continues the
/// journal, and writes one frame in the place of the first.
pub fn after_a_torn_tail(seed: u64) {
    let (disk, known) = (SimDisk::new(seed), Known::default());
    let life = || Simulation::with_disk(seed, disk.clone());
    let open = async |way| {
        let store = start(&known, way).await;
        (Rc::clone(&store.partitions()[0]), store)
    };
    life().run(async {
        make_topic().await;
        let (partition, store) = open(Way::InFreeSpace).await;
        follow(&store, &partition, 1, &[100]).await;
        for offset in [3, 6] {
            store
                .append_replica(&partition, &patched(&batch(offset as u64, 100), offset, 1))
                .expect("it follows");
            sleep(Duration::from_micros(1)).await;
        }
        store.sync().await.expect("the disk is sound");
    });
    assert!(disk.flip_bit("/data/journal/0000000001/shard-0/journal-0", 2 * 4096 + 150, 0));
    life().run(async {
        let (partition, store) = open(Way::InOldJournals).await;
        assert_eq!(partition.log_end(), 3);
        // Appends are refused until the first checkpoint has found space.
        sleep(Duration::from_secs(1)).await;
        follow(&store, &partition, 1, &[200]).await;
    });
    life().run(async { assert_eq!(open(Way::InFreeSpace).await.0.log_end(), 6) });
}
