//! Short scenarios for states that random runs do not reach. Each panics if the result is wrong.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::batch::{BatchBuilder, BatchHeader};
use ringlog_reactor::{sleep, timeout};
use ringlog_reactor_sim::{SimDisk, Simulation};
use ringlog_storage::format::envelope::ENVELOPE_BYTES;
use ringlog_storage::limits::BLOCK_BYTES;
use ringlog_storage::limits::FRAME_OVERHEAD;
use ringlog_storage::{AppendError, Partition, Role};

use super::lives::make_data_folder;
use super::{Broker, Model, append_with_room, batch, patched, read_all, tiny, wait_for};

/// After this time, retention has checked everything that is due.
const A_ROUND: Duration = Duration::from_secs(35);

/// A segment gets entries for several index entries before a restart, and as many after it, before any read.
/// A search by time must then find the first batch that is not earlier, in both parts.
pub fn times_after_a_restart(seed: u64) {
    const BATCH_BYTES: usize = 20_000;
    let mut broker = one_partition();
    Rc::make_mut(&mut broker.specs[0].config).segment_bytes = 1 << 20;
    let disk = SimDisk::new(seed);
    let mut number = 0;
    for life in 0..2 {
        let simulation = Simulation::with_disk(seed + life, disk.clone());
        simulation.run(async {
            make_data_folder().await;
            let started = broker.start(1).await;
            let mut model = Model::default();
            for _ in 0..12 + seed % 8 {
                number += 1;
                let next = batch(number, BATCH_BYTES);
                let appended = model.append_unacked(&started, 0, &next).await;
                let (store, partition) = started.partition(0);
                wait_for(&store, &partition, appended).await;
                model.acked(&started, 0, &next, appended);
            }
            if life == 1 {
                check_times(&started.partition(0).1).await;
            }
            started.shutdown().await;
        });
    }
}

/// Checks that the time of every batch, and the millisecond after it, lead to the first batch that is not
/// earlier.
async fn check_times(partition: &Partition) {
    // This is the first read, so the indexes are not complete yet.
    let first = partition.offset_for_time(4_500).await.expect("the log is sound");
    assert_eq!(first, Some((12, 5_000)), "three records a batch, a second between two batches");
    let all = read_all(partition, 1 << 20).await.expect("the log is sound");
    let headers: Vec<_> = all.iter().map(|batch| BatchHeader::parse(batch).expect("a batch")).collect();
    for wanted in headers.iter().flat_map(|header| [header.max_timestamp, header.max_timestamp + 1]) {
        let expected = headers.iter().find(|header| header.max_timestamp >= wanted);
        let expected = expected.map(|header| (header.base_offset, header.max_timestamp));
        let found = partition.offset_for_time(wanted).await.expect("the log is sound");
        assert_eq!(found, expected, "from time {wanted}");
    }
}

/// Appends batches of the largest size for the journal, and one byte less and more, without direct writes. An
/// accepted batch must become durable and survive, and a longer one must be refused.
pub fn longest_journaled_batches(seed: u64) {
    let mut broker = one_partition();
    let blocks = [4, 9, 32][seed as usize % 3];
    broker.journal_file_bytes = (blocks * BLOCK_BYTES) as u64;
    broker.direct_write_bytes = 4 << 20;
    Rc::make_mut(&mut broker.specs[0].config).max_batch_bytes = 4 << 20;
    let frame = broker.journal_file_bytes as usize - BLOCK_BYTES;
    let limit = frame - FRAME_OVERHEAD - ENVELOPE_BYTES;
    let mut model = Model::default();
    let simulation = Simulation::new(seed);
    simulation.run(async {
        make_data_folder().await;
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        for bytes in [limit - 1, limit, limit + 1, 200] {
            let next = batch_of(bytes);
            // A file has room for one such frame. The next append waits until there is another free file.
            let taken = async {
                loop {
                    let room = store.room();
                    match store.append(&partition, &next) {
                        Err(AppendError::Full) => room.await,
                        done => return done.err(),
                    }
                }
            };
            let refused = timeout(Duration::from_secs(60), taken).await.expect("a file becomes free");
            if bytes > limit {
                let expected = AppendError::TooLarge { bytes, limit };
                assert_eq!(refused.map(|error| error.to_string()), Some(expected.to_string()));
                continue;
            }
            assert!(refused.is_none(), "{bytes} of {limit} bytes: {refused:?}");
            let end = partition.log_end();
            let durable = async {
                let mut commit = store.durable();
                while partition.durable_end() < end {
                    commit = store.committed(commit).await.expect("the store has not failed");
                }
            };
            timeout(Duration::from_secs(60), durable).await.expect("what was accepted becomes durable");
            model.batches.entry(0).or_default().push(super::patched(
                &next,
                end - 1,
                partition.leader_epoch(),
            ));
        }
    });
    simulation.crash();
    let again = Simulation::with_disk(seed + 100, simulation.disk());
    again.run(async {
        let started = broker.start(1).await;
        assert!(started.summaries[0].damage.is_empty(), "{:?}", started.summaries);
        model.check(&started).await;
        started.shutdown().await;
    });
}

fn one_partition() -> Broker {
    let mut broker = Broker::new(Path::new("/data"), 1);
    broker.specs[0].config = Rc::new(tiny());
    broker
}

/// A batch of one record, with exactly this size.
fn batch_of(bytes: usize) -> Bytes {
    let mut value = bytes - 100;
    loop {
        let mut builder = BatchBuilder::new(8 << 20);
        builder.push(1, None, Some(&vec![7; value]), []).expect("it fits");
        let batch = builder.finish_plain();
        if batch.len() == bytes {
            return batch;
        }
        value = value + bytes - batch.len();
    }
}

/// A partition with replicas gets much more than `retention.bytes`. A follower keeps what its leader keeps,
/// and a leader keeps what is not committed. Removed records must not come back.
pub fn what_a_replica_keeps(seed: u64, prepare: &dyn Fn(&Simulation)) {
    const BATCHES: i64 = 20;
    let mut broker = one_partition();
    let config = Rc::make_mut(&mut broker.specs[0].config);
    (config.retention_bytes, config.is_replicated) = (Some(100 << 10), true);
    let disk = SimDisk::new(seed);
    let simulation = Simulation::with_disk(seed, disk.clone());
    prepare(&simulation);
    let leader_start = 6 + 3 * (seed as i64 % 5);
    let kept = simulation.run(async {
        make_data_folder().await;
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        for number in 0..BATCHES {
            let next = patched(&batch(number as u64 + 1, 20_000), partition.log_end(), 1);
            let appended = loop {
                let room = store.room();
                match store.append_replica(&partition, &next) {
                    Err(AppendError::Full) => room.await,
                    appended => break appended.expect("it follows"),
                }
            };
            wait_for(&store, &partition, appended).await;
        }
        store.advance_high_watermark(&partition, 3 * BATCHES);
        sleep(A_ROUND).await;
        assert_eq!(partition.start_offset(), 0, "it follows");
        while partition.advance_start(leader_start) < leader_start {
            sleep(A_ROUND).await;
        }
        sleep(A_ROUND).await;
        assert_eq!(partition.start_offset(), leader_start);
        // No other node has the next records.
        partition.set_role(Role::Leads { leader_epoch: 2 }).expect("a later epoch");
        for number in 0..BATCHES {
            let appended = append_with_room(&store, &partition, &batch(number as u64 + 100, 20_000)).await;
            wait_for(&store, &partition, appended).await;
        }
        sleep(A_ROUND).await;
        let kept = partition.start_offset();
        assert!(leader_start < kept && kept <= 3 * BATCHES, "{partition:?}: what is not committed stays");
        kept
    });
    disk.crash();
    simulation.run(async {
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        assert_eq!((partition.start_offset(), partition.log_end()), (kept, 6 * BATCHES));
        store.advance_high_watermark(&partition, 6 * BATCHES);
        read_all(&partition, 1 << 20).await.expect("all that is kept can be read");
    });
}
