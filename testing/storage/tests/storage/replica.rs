//! The functions for replicas: a follower appends a leader's batches without changes, followers read records
//! that are not committed yet, the high watermark depends on the replicas, and a log is cut where it differs
//! from the leader's. `common/replicas.rs` has random runs.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use crate::common::{Broker, Started, batch, flip, on_ring, owned, patched, read_all, wait_for};
use bytes::{Bytes, BytesMut};
use ringlog_protocol::batch::{BatchError, BatchHeader, ProducerStamp, crc_of, restamp};
use ringlog_reactor::{fs, timeout};
use ringlog_reactor_sim::{SimDisk, Simulation};
use ringlog_storage::format::envelope::ENVELOPE_BYTES;
use ringlog_storage::{
    AppendError, Appended, Branch, CutError, EpochStart, Partition, ReadError, RemotePart, Role, StaleEpoch,
    Store,
};

const EPOCH: i32 = 7;

/// A broker with one partition that has replicas.
fn replicated() -> Broker {
    let mut broker = Broker::new(Path::new("/data"), 1);
    Rc::make_mut(&mut broker.specs[0].config).is_replicated = true;
    broker
}

/// One run on a disk.
fn live<F: Future>(disk: &SimDisk, main: F) -> F::Output {
    Simulation::with_disk(1, disk.clone()).run(async {
        fs::create_dir_all("/data/topics/orders@7").await.expect("a folder");
        for folder in ["/data/topics", "/data", "/"] {
            fs::sync_dir(folder).await.expect("synced");
        }
        main.await
    })
}

async fn start(broker: &mut Broker) -> (Started, Store, Rc<Partition>) {
    let started = broker.start(1).await;
    let (store, partition) = started.partition(0);
    (started, store, partition)
}

/// The next batch of a leader for this partition.
fn next(partition: &Partition, epoch: i32, bytes: usize) -> Bytes {
    let offset = partition.log_end();
    patched(&batch(offset as u64 + 1, bytes), offset, epoch)
}

async fn append(store: &Store, partition: &Rc<Partition>, batch: &[u8]) -> Appended {
    let appended = store.append_replica(partition, batch).expect("it follows");
    wait_for(store, partition, appended).await;
    appended
}

/// Compares all readable batches. A difference is not printed, because they are long.
async fn check(partition: &Partition, expected: &[Bytes]) {
    let read = read_all(partition, 1 << 20).await.expect("nothing is damaged");
    assert_eq!(read.len(), expected.len());
    for (read, expected) in read.iter().zip(expected) {
        assert_eq!(BatchHeader::parse(read), BatchHeader::parse(expected));
        assert!(read == expected, "the records are others");
    }
}

/// The same batch with other attributes.
fn with_attributes(batch: &[u8], attributes: i16) -> Bytes {
    let mut batch = BytesMut::from(batch);
    batch[21..23].copy_from_slice(&attributes.to_be_bytes());
    let crc = crc_of(&batch);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch.freeze()
}

#[test]
fn a_leaders_batches_are_unchanged_after_a_crash() {
    let (disk, mut broker) = (SimDisk::new(1), replicated());
    let expected = live(&disk, async {
        let (_started, store, partition) = start(&mut broker).await;
        let mut expected = Vec::new();
        // Batches of a transaction, with control records, with the leader's time, and large ones.
        for (epoch, attributes, bytes) in
            [(3, 0, 50), (3, 0x10, 500), (4, 0x30, 20), (4, 0x08, 900), (9, 0, 300_000), (9, 0, 10)]
        {
            let batch = with_attributes(&next(&partition, epoch, bytes), attributes);
            append(&store, &partition, &batch).await;
            expected.push(batch);
        }
        let large = next(&partition, 9, 400_000);
        let mut memory = owned(&large);
        let header = store.check_replica(&partition, &memory[ENVELOPE_BYTES..]).expect("it follows");
        let appended = store.append_owned(&partition, &mut memory, &header).expect("there is room");
        wait_for(&store, &partition, appended).await;
        expected.push(large);
        store.advance_high_watermark(&partition, i64::MAX);
        check(&partition, &expected).await;
        expected
    });
    disk.crash();
    live(&disk, async {
        let (_started, store, partition) = start(&mut broker).await;
        store.advance_high_watermark(&partition, i64::MAX);
        check(&partition, &expected).await;
        let starts = [(3, 0), (4, 6), (9, 12)];
        let epochs = starts.map(|(leader_epoch, first_offset)| EpochStart { leader_epoch, first_offset });
        assert_eq!(partition.epochs(), epochs);
    });
}

#[test]
fn a_batch_that_does_not_continue_the_log_is_refused_with_a_reason() {
    live(&SimDisk::new(1), async {
        let (_started, store, partition) = start(&mut replicated()).await;
        append(&store, &partition, &next(&partition, EPOCH, 100)).await;
        let refused = |batch: &[u8]| store.append_replica(&partition, batch).expect_err("it does not follow");
        let good = next(&partition, EPOCH, 100);
        assert_eq!(refused(&patched(&good, 4, EPOCH)), AppendError::Gap { log_end: 3, found: 4 });
        assert_eq!(refused(&patched(&good, 2, EPOCH)), AppendError::Gap { log_end: 3, found: 2 });
        let stale = StaleEpoch { last: EPOCH, found: EPOCH - 1 };
        assert_eq!(refused(&patched(&good, 3, EPOCH - 1)), stale.into());
        let mut damaged = BytesMut::from(&good[..]);
        *damaged.last_mut().expect("a byte") ^= 1;
        assert!(matches!(refused(&damaged), AppendError::Batch(BatchError::Crc { .. })));
        assert!(matches!(refused(&good[..good.len() - 1]), AppendError::Batch(BatchError::Truncated { .. })));
        assert_eq!(partition.log_end(), 3, "nothing of them is in the log");
        assert_eq!(store.append(&partition, &good), Err(AppendError::NotLeader));
        assert_eq!(partition.set_role(Role::Leads { leader_epoch: EPOCH - 1 }), Err(stale));
        partition.set_role(Role::Leads { leader_epoch: EPOCH + 1 }).expect("a later epoch");
        assert_eq!(refused(&good), AppendError::NotFollower);
        store.append(&partition, &good).expect("it leads");
        let read = partition.try_read_tail_for_replica(3, 1).expect("it is in memory");
        let header = BatchHeader::parse(&read.batches[0]).expect("a batch");
        assert_eq!((header.base_offset, header.leader_epoch), (3, EPOCH + 1));
    });
}

#[test]
fn the_high_watermark_is_the_end_of_what_all_replicas_have() {
    live(&SimDisk::new(1), async {
        let (_started, store, partition) = start(&mut replicated()).await;
        append(&store, &partition, &next(&partition, EPOCH, 100)).await;
        assert_eq!((partition.durable_end(), partition.high_watermark()), (3, 0));
        store.advance_high_watermark(&partition, 6);
        assert_eq!(partition.high_watermark(), 3, "no further than this node has it");
        let appended = store.append_replica(&partition, &next(&partition, EPOCH, 100)).expect("it follows");
        assert_eq!(partition.high_watermark(), 3, "it is not on stable storage here");
        wait_for(&store, &partition, appended).await;
        assert_eq!(partition.high_watermark(), 6, "the others had it before");
        store.advance_high_watermark(&partition, 3);
        assert_eq!(partition.high_watermark(), 6, "it never goes back");
        // What the earlier leader has reported is not true for batches that the replicas do not have.
        store.advance_high_watermark(&partition, 100);
        partition.set_role(Role::Leads { leader_epoch: EPOCH + 1 }).expect("a later epoch");
        let appended = store.append(&partition, &batch(9, 100)).expect("it leads");
        wait_for(&store, &partition, appended).await;
        assert_eq!(partition.high_watermark(), 6);
        partition.set_role(Role::LeadsAlone { leader_epoch: EPOCH + 2 }).expect("a later epoch");
        assert_eq!(partition.high_watermark(), 9);
    });
}

#[test]
fn a_replica_reads_up_to_the_log_end_and_a_reader_waits_for_the_high_watermark() {
    live(&SimDisk::new(1), async {
        let (_started, store, partition) = start(&mut replicated()).await;
        let batch = next(&partition, EPOCH, 100);
        let appended = store.append_replica(&partition, &batch).expect("it follows");
        assert_eq!(partition.durable_end(), 0);
        assert_eq!(
            partition.read_for_replica(0, 1).await.expect("in memory").batches,
            std::slice::from_ref(&batch)
        );
        for offset in 0..=3 {
            let read = partition.read(offset, 1).await.expect("it is waited for");
            assert_eq!((read.batches.len(), read.next_offset), (0, offset));
        }
        let past = Err(ReadError::OutOfRange { start: 0, end: 3 });
        assert_eq!(partition.read(4, 1).await, past);
        assert_eq!(partition.read_for_replica(4, 1).await, past);
        let changed = partition.changed();
        wait_for(&store, &partition, appended).await;
        store.advance_high_watermark(&partition, 3);
        timeout(Duration::from_secs(1), changed).await.expect("readers are notified");
        assert_eq!(partition.read(0, 1).await.expect("committed").batches, [batch]);
    });
}

#[test]
fn after_a_start_the_high_watermark_of_a_replica_comes_from_the_checkpoint() {
    let (disk, mut broker) = (SimDisk::new(1), replicated());
    live(&disk, async {
        let (started, store, partition) = start(&mut broker).await;
        append(&store, &partition, &next(&partition, EPOCH, 100)).await;
        append(&store, &partition, &next(&partition, EPOCH, 100)).await;
        store.advance_high_watermark(&partition, 3);
        drop((store, partition));
        started.shutdown().await;
    });
    live(&disk, async {
        let (_started, _store, partition) = start(&mut broker).await;
        assert_eq!((partition.high_watermark(), partition.log_end()), (3, 6));
        assert_eq!(partition.role(), Role::Follows);
    });
}

#[test]
fn a_cut_at_a_wrong_offset_is_refused() {
    live(&SimDisk::new(1), async {
        let (_started, store, partition) = start(&mut replicated()).await;
        for _ in 0..4 {
            append(&store, &partition, &next(&partition, EPOCH, 100)).await;
        }
        store.advance_high_watermark(&partition, 6);
        let cut = async |to, is_unclean| store.cut(&partition, to, is_unclean).await;
        assert!(matches!(cut(13, false).await, Err(CutError::OutOfRange { start: 0, end: 12 })));
        assert!(matches!(cut(10, false).await, Err(CutError::InsideBatch { base_offset: 9 })));
        assert!(matches!(cut(3, false).await, Err(CutError::Committed { high_watermark: 6 })));
        assert_eq!((partition.log_end(), partition.high_watermark()), (12, 6));
        cut(9, false).await.expect("it was not committed");
        assert_eq!((partition.log_end(), partition.high_watermark()), (9, 6));
        cut(3, true).await.expect("the election was unclean");
        assert_eq!((partition.log_end(), partition.high_watermark()), (3, 3));
        let past = Err(ReadError::OutOfRange { start: 0, end: 3 });
        assert_eq!(partition.read(6, 1).await, past, "a reader gets the new log end");
        partition.set_role(Role::Leads { leader_epoch: EPOCH }).expect("no later epoch");
        assert!(matches!(cut(0, true).await, Err(CutError::NotFollower)));
    });
}

#[test]
fn a_damaged_replica_is_reset_and_its_files_are_kept() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut broker = Broker { dir: dir.path().to_path_buf(), ..replicated() };
    on_ring(async {
        let (started, store, partition) = start(&mut broker).await;
        append(&store, &partition, &next(&partition, EPOCH, 100)).await;
        drop((store, partition));
        started.shutdown().await;
    });
    flip(&broker.partition_dir(0).join("00000000000000000000.log"), 8);
    let expected = on_ring(async {
        let (_started, store, partition) = start(&mut broker).await;
        assert!(partition.quarantined().is_some());
        assert!(matches!(store.cut(&partition, 0, true).await, Err(CutError::Quarantined(_))));
        store.reset(&partition, 50).await.expect("it follows");
        assert_eq!((partition.quarantined(), partition.start_offset(), partition.log_end()), (None, 50, 50));
        let batch = next(&partition, EPOCH, 100);
        append(&store, &partition, &batch).await;
        batch
    });
    let kept = dir.path().join("topics/orders@7/0.damaged-0/00000000000000000000.log");
    assert!(kept.exists());
    on_ring(async {
        let (started, store, partition) = start(&mut broker).await;
        assert_eq!(started.summaries[0].damage, []);
        store.advance_high_watermark(&partition, 53);
        check(&partition, &[expected]).await;
    });
    assert!(kept.exists());
}

#[test]
fn a_partition_that_was_deleted_before_refuses_appends_until_it_is_reset() {
    live(&SimDisk::new(1), async {
        let (_started, store, partition) = start(&mut replicated()).await;
        append(&store, &partition, &next(&partition, EPOCH, 100)).await;
        store.delete_partition(partition.id()).await.expect("deleted");
        let partition = store.create_partition(partition.spec()).expect("made again");
        let batch = next(&partition, EPOCH, 100);
        assert!(matches!(store.append_replica(&partition, &batch), Err(AppendError::Quarantined(_))));
        store.reset(&partition, 0).await.expect("it follows");
        append(&store, &partition, &batch).await;
    });
}

#[test]
fn a_cut_that_finds_no_space_changes_nothing_and_may_be_tried_again() {
    let (disk, mut broker) = (SimDisk::new(1), replicated());
    let expected = live(&disk, async {
        let (_started, store, partition) = start(&mut broker).await;
        let first = next(&partition, EPOCH, 100);
        append(&store, &partition, &first).await;
        append(&store, &partition, &next(&partition, EPOCH, 100)).await;
        disk.set_full(true);
        let error = store.cut(&partition, 3, false).await.expect_err("there is no space for a segment");
        assert!(matches!(&error, CutError::Store(error) if error.is_disk_full()), "{error}");
        assert_eq!(partition.log_end(), 6);
        disk.set_full(false);
        store.cut(&partition, 3, false).await.expect("there is space");
        let second = next(&partition, EPOCH + 1, 200);
        append(&store, &partition, &second).await;
        [first, second]
    });
    disk.crash();
    live(&disk, async {
        let (started, store, partition) = start(&mut broker).await;
        assert_eq!(started.summaries[0].damage, []);
        store.advance_high_watermark(&partition, 6);
        check(&partition, &expected).await;
    });
}

/// An idempotent producer sends what was cut off again, and the broker must not treat it as a duplicate.
#[test]
fn a_cut_log_forgets_the_producers_batches_that_it_loses() {
    let stamp = |sequence| ProducerStamp { id: 5, epoch: 0, sequence };
    let (disk, mut broker) = (SimDisk::new(1), replicated());
    let check = |store: &Store, partition: &Rc<Partition>, sent: &[BatchHeader]| {
        let places = sent.iter().map(|header| store.find_duplicate(partition, header));
        let places: Vec<_> =
            places.map(|found| found.map(|found| found.map(|found| found.base_offset))).collect();
        assert_eq!(places[..2], [Ok(Some(0)), Ok(Some(sent[1].base_offset))], "these are in the log");
        assert_eq!(places[2], Ok(None), "this is the next one");
        assert!(places[3].is_err(), "the one before it is missing");
    };
    let sent = live(&disk, async {
        let (_started, store, partition) = start(&mut broker).await;
        let mut sent = Vec::new();
        let mut sequence = 0;
        for _ in 0..4 {
            let batch = restamp(&next(&partition, EPOCH, 100), stamp(sequence));
            let header = BatchHeader::parse(&batch).expect("a batch");
            sequence += header.record_count;
            append(&store, &partition, &batch).await;
            sent.push(header);
        }
        store.cut(&partition, sent[2].base_offset, false).await.expect("nothing there is committed");
        check(&store, &partition, &sent);
        store.sync().await.expect("the disk works");
        sent
    });
    disk.crash();
    live(&disk, async {
        let (_started, store, partition) = start(&mut broker).await;
        check(&store, &partition, &sent);
    });
}

#[test]
fn a_follower_keeps_what_it_has_removed_when_a_leader_knows_fewer_uploads() {
    let (simulation, mut broker) = (Simulation::new(1), replicated());
    Rc::make_mut(&mut broker.specs[0].config).is_copied = true;
    simulation.run(async {
        fs::create_dir_all("/data/topics/orders@7").await.expect("a folder");
        let (started, store, partition) = start(&mut broker).await;
        let up_to = |end| RemotePart {
            end,
            ..RemotePart::new(Branch { home: 1, topic: 7, epoch: 0, copied_ms: 0, base: 0 })
        };
        partition.follow_remote_part(up_to(20));
        store.reset(&partition, 10).await.expect("it is reset");
        partition.follow_remote_part(up_to(5));
        assert_eq!((partition.start_offset(), partition.remote_part().map(|part| part.end)), (0, Some(10)));
        drop(started);
    });
    assert!(simulation.reached().contains_key("follower keeps its remote part"));
}
