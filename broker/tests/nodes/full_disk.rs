//! A node on a full disk. Operations that free space work, and refused operations succeed when there is space
//! again.

use ringlog_broker::node::begin_generation;
use ringlog_broker::offline::{self, OfflineError};
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::node_file::NODE_FILE;
use ringlog_reactor::fs;

use super::*;

const VALUE_BYTES: usize = 200 << 10;

/// Leaves this much free space.
pub(super) fn leave(disk: &SimDisk, bytes: u64) {
    disk.set_faults(DiskFaults { full_after_bytes: Some(bytes), ..DiskFaults::default() });
}

/// Produces until the disk is full. Returns the offset after the last acknowledged record.
pub(super) async fn fill(client: &mut WireClient, handle: u32) -> i64 {
    let value = "y".repeat(VALUE_BYTES);
    let mut acked = 0;
    loop {
        match client.try_send_batch(handle, batch_of(&[&value])).await {
            Ok(produced) => acked = produced.base_offset + 1,
            Err(refused) => {
                assert_eq!(refused.error_code(), ErrorCode::DiskFull);
                assert!(refused.retryable);
                return acked;
            }
        }
    }
}

async fn produce_at_last(client: &mut WireClient, handle: u32) -> i64 {
    let value = "y".repeat(VALUE_BYTES);
    loop {
        match client.try_send_batch(handle, batch_of(&[&value])).await {
            Ok(produced) => return produced.base_offset,
            Err(refused) => assert_eq!(refused.error_code(), ErrorCode::DiskFull),
        }
        sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn a_topic_is_deleted_on_a_disk_that_is_full_to_the_last_block() {
    let simulation = Simulation::new(12);
    let disk = simulation.disk();
    simulation.run(async {
        let (node, mut client, handle) = start_and_open(1).await;
        sleep(Duration::from_secs(1)).await;
        leave(&disk, 10 << 20);
        assert!(fill(&mut client, handle).await > 0);
        leave(&disk, 0);
        delete_topic(&mut client, "orders").await;
        create_topic(&mut client, 1).await;
        let handle = open(&mut client, 0).await;
        assert_eq!(produce_at_last(&mut client, handle).await, 0);
        drop(client);
        node.stop().await;
    });
}

/// Large batches that were accepted before the full disk was noticed get a reply too, even while the disk
/// stays full.
#[test]
fn large_produces_that_wait_on_a_full_disk_are_refused_and_the_same_ones_are_taken_later() {
    for seed in ringlog_depth::sample(0..10) {
        let simulation = Simulation::new(seed);
        let disk = simulation.disk();
        simulation.run(async {
            let (node, mut client, handle) = start_and_open(2).await;
            sleep(Duration::from_secs(1)).await;
            leave(&disk, (seed + 1) << 18);
            let value = "y".repeat(2 * VALUE_BYTES);
            let mut acked = 0;
            for round in 0..2 {
                for _ in 0..8 {
                    client.tell_batch(handle, Ack::Disk, batch_of(&[&value])).await;
                }
                let mut refused = 0;
                for _ in 0..8 {
                    let reply = timeout(Duration::from_secs(20), client.next_frame()).await;
                    let reply = reply.expect("every produce is answered");
                    if reply.header.kind == Kind::Error {
                        assert_eq!(reply.error().error_code(), ErrorCode::DiskFull);
                        refused += 1;
                    } else {
                        assert_eq!(reply.message::<Produced>().base_offset, acked);
                        acked += 1;
                    }
                }
                assert_eq!(refused > 0, round == 0, "{refused} of round {round}");
                let [end, _] = ends_of(node.address).await.unwrap();
                assert_eq!(end, acked, "what was refused is not in the log");
                disk.set_faults(DiskFaults::default());
                sleep(Duration::from_secs(3)).await;
            }
            drop(client);
            node.stop().await;
        });
    }
}

/// A node fills its disk and is killed. Returns the end of the log.
async fn fill_and_be_killed(disk: SimDisk, config: BrokerConfig) -> i64 {
    let node = SimNode::start_as(config.clone(), 1).await;
    let (mut client, handle) = node.create_and_open(2).await;
    produce_at_last(&mut client, handle).await;
    drop(client);
    node.stop().await;
    // The checkpoint now has a segment, but no sealed one.
    let node = SimNode::start_as(config, 1).await;
    let (mut client, handle) = node.open().await;
    sleep(Duration::from_secs(1)).await;
    leave(&disk, 3 << 20);
    fill(&mut client, handle).await
}

#[test]
fn a_start_on_a_full_disk_takes_the_space_of_what_the_journal_needs_no_more() {
    for seed in ringlog_depth::sample(0..10) {
        let simulation = Simulation::new(seed);
        let end = simulation.run(fill_and_be_killed(simulation.disk(), config()));
        assert!(end > 0);
        leave(&simulation.disk(), 0);
        // A start that is killed at this point must lose nothing.
        let killed = Simulation::with_disk(seed + 100, simulation.disk());
        killed.run_for(50 + 60 * seed, SimNode::start(1));
        if seed % 2 == 0 {
            killed.crash();
            // The crash can bring removed files back. No real disk has more than its capacity then.
            leave(&simulation.disk(), 0);
        }
        Simulation::with_disk(seed + 200, simulation.disk()).run(async {
            let node = SimNode::start(1).await;
            let [found, _] = ends_of(node.address).await.unwrap();
            assert!(found >= end, "{found} of {end}");
            delete_topic(&mut node.connect().await, "orders").await;
            node.stop().await;
        });
    }
}

/// There is only one journal file, and it is in use.
fn one_journal_file() -> BrokerConfig {
    let storage = StorageSizes { journal_file_bytes: 4 << 20, journal_files: 1, ..StorageSizes::default() };
    BrokerConfig { storage, ..config() }
}

#[test]
fn a_node_starts_on_a_full_disk_with_its_old_shards_and_frees_the_space() {
    let simulation = Simulation::new(13);
    let disk = simulation.disk();
    let end = simulation.run(fill_and_be_killed(disk.clone(), one_journal_file()));
    for shards in [1, 3, 1] {
        let again = Simulation::with_disk(14, disk.clone());
        leave(&disk, 0);
        again.run(async {
            let node = SimNode::start_as(one_journal_file(), shards).await;
            assert_eq!(ends_of(node.address).await.unwrap()[0], end);
        });
        again.crash();
    }
    Simulation::with_disk(15, disk).run(async {
        let node = SimNode::start_as(one_journal_file(), 1).await;
        delete_topic(&mut node.connect().await, "orders").await;
        sleep(Duration::from_secs(3)).await;
        let (mut client, handle) = node.create_and_open(1).await;
        let appended =
            timeout(Duration::from_secs(20), append(&mut client, handle, batch_of(&["new"]))).await;
        assert_eq!(appended.ok(), Some(0));
        drop(client);
        node.stop().await;
        // Earlier versions refuse format 5.
        let folder = config().data_dir;
        let format = async || NODE_FILE.open(&fs::read(folder.join("metadata")).await.unwrap()).unwrap().0;
        let last_start = async || Metadata::load(&folder).await.unwrap().metadata.node.last_start();
        assert_eq!((format().await, last_start().await), (5, 6));
        begin_generation(&one_journal_file()).await;
        assert_eq!((format().await, last_start().await), (3, 6));
        assert!(!fs::exists(folder.join("journal/0000000002")).await.unwrap());
        let node = SimNode::start_as(one_journal_file(), 1).await;
        let (mut client, handle) = node.open().await;
        assert_eq!(high_watermark(&mut client, handle, 0).await, 1);
    });
}

#[test]
fn a_stop_on_a_disk_that_is_still_full_leaves_the_reserves_and_the_journal_files() {
    let simulation = Simulation::new(13);
    let disk = simulation.disk();
    simulation.run(fill_and_be_killed(disk.clone(), one_journal_file()));
    leave(&disk, 0);
    Simulation::with_disk(14, disk.clone()).run(async {
        drop(SimNode::start_as(one_journal_file(), 1).await);
    });
    leave(&disk, 0);
    let spare =
        || Vec::from_iter(disk.files().into_iter().filter(|(path, _)| !path.starts_with("/data/topics")));
    let before = spare();
    Simulation::with_disk(15, disk.clone()).run(begin_generation(&one_journal_file()));
    assert_eq!(spare(), before);
}

#[test]
fn a_folder_on_a_full_disk_says_what_a_start_needs_and_a_topic_of_it_can_be_deleted() {
    let config = one_journal_file;
    let simulation = Simulation::new(13);
    simulation.run(fill_and_be_killed(simulation.disk(), config()));
    let again = Simulation::with_disk(14, simulation.disk());
    // A corrupt journal cannot be continued.
    let journal = again.disk().files().into_iter().find(|(path, _)| path.ends_with("journal-0"));
    let without_header = journal.unwrap().0.with_file_name("journal-1");
    again.run(async {
        leave(&again.disk(), 5 << 20);
        fs::replace(without_header, &vec![0; 4 << 20]).await.unwrap();
        leave(&again.disk(), 0);
        for _ in 0..3 {
            let refused = serve(config(), 1, |_| (), std::future::ready(())).await.unwrap_err().to_string();
            assert!(refused.contains("bytes from the journals"), "{refused}");
        }
        let folder = config().data_dir;
        assert!(matches!(offline::delete(&folder, "other").await, Err(OfflineError::Unknown(_))));
        offline::delete(&folder, "orders").await.unwrap();
        let node = SimNode::start(1).await;
        assert_eq!(topic_count(&mut node.connect().await).await, 0);
        node.stop().await;
    });
}

/// A request that fails for lack of space is marked as retryable.
#[test]
fn a_topic_that_a_full_disk_has_no_room_for_is_made_when_there_is_some() {
    for shards in [1, 3] {
        let simulation = Simulation::new(14);
        let disk = simulation.disk();
        simulation.run(async {
            let node = SimNode::start(shards).await;
            let mut client = node.connect().await;
            sleep(Duration::from_secs(1)).await;
            disk.set_full(true);
            let refused = answer_to(&mut client, Kind::CreateTopic, 0, &new_topic("orders", 6)).await.error();
            assert_eq!(refused.error_code(), ErrorCode::DiskFull, "{}", refused.message);
            assert!(refused.retryable);
            disk.set_full(false);
            create_topic(&mut client, 6).await;
            drop(client);
            node.stop().await;
        });
    }
}

#[test]
fn a_full_disk_refuses_produces_serves_reads_and_recovers_by_itself() {
    let simulation = Simulation::new(11);
    let disk = simulation.disk();
    simulation.run(async {
        let (node, mut client, handle) = start_and_open(1).await;
        disk.set_full(true);
        let acked = fill(&mut client, handle).await;
        assert!(acked > 0, "the journal's files were made before the disk was full");
        assert_eq!(high_watermark(&mut client, handle, acked - 1).await, acked);

        disk.set_full(false);
        assert_eq!(produce_at_last(&mut client, handle).await, acked);
        drop(client);
        node.stop().await;
    });
}

#[test]
fn every_produce_is_answered_while_the_disk_is_full() {
    for seed in ringlog_depth::seeds(0..10) {
        let simulation = Simulation::new(seed);
        let disk = simulation.disk();
        simulation.run(async {
            let small =
                StorageSizes { journal_file_bytes: 64 << 10, journal_files: 2, ..StorageSizes::default() };
            let node = SimNode::start_as(BrokerConfig { storage: small, ..config() }, 1).await;
            let (mut client, handle) = node.create_and_open(1).await;
            sleep(Duration::from_secs(1)).await;
            disk.set_full(true);
            // More than the journal has room for, and sent without waiting.
            let batch = batch_of(&[&"y".repeat(6 << 10)]);
            let asked = 100;
            for request in 0..asked {
                client.send_raw(produce_frame(1 + request, handle, Ack::Disk, &batch).into()).await.unwrap();
            }
            let (mut acked, mut refused) = (0, 0);
            for _ in 0..asked {
                let answer = timeout(Duration::from_secs(20), client.next_frame()).await.expect("an answer");
                match answer.header.kind {
                    Kind::Produced => acked += 1,
                    _ => {
                        assert_eq!(answer.error().error_code(), ErrorCode::DiskFull);
                        refused += 1;
                    }
                }
            }
            assert!(acked > 0 && refused > 0, "{acked} acknowledged, {refused} refused");
            assert_eq!(high_watermark(&mut client, handle, acked - 1).await, acked);
        });
    }
}
