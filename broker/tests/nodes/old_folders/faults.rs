//! The files that earlier versions have written after a fault, or for queues, are understood. A start ignores
//! some of them if it cannot read them, so the acknowledged records do not show that.

use ringlog_broker_base::metadata::stopped_file::follows_orderly_stop;
use ringlog_reactor::fs;
use ringlog_storage::format::side_file::{SideFileReader, SideItem};
use ringlog_storage::{SIDE_FILES, StoreConfig, prepare_generation, recover};

use super::*;

fn disks_of(suffix: &str, part: &str) -> Vec<SimDisk> {
    let folders = OldFolder::all(!part.is_empty());
    let named = folders.iter().filter(|folder| folder.name.ends_with(suffix));
    let disks = Vec::from_iter(named.map(|folder| folder.disk(part)));
    assert!(!disks.is_empty());
    disks
}

#[test]
fn the_number_of_a_start_on_a_full_disk_is_not_used_again() {
    for disk in disks_of("-full", "") {
        Simulation::with_disk(1, disk).run(async {
            let numbers = async || {
                let node = Metadata::load(Path::new(DATA)).await.unwrap().metadata.node;
                (node.generation, node.resumed_by)
            };
            assert_eq!(numbers().await, (2, Some(3)));
            drop(SimNode::start(1).await);
            assert_eq!(numbers().await, (4, None));
        });
    }
}

#[test]
fn the_side_file_and_the_orderly_stop_of_an_earlier_version_are_read() {
    for disk in disks_of("-side-file-cluster", "1") {
        Simulation::with_disk(1, disk).run(async {
            assert!(follows_orderly_stop(Path::new(DATA), 2).await);
            let dir = Path::new(DATA).join(SIDE_FILES);
            let bytes = fs::read(dir.join(&fs::read_dir(&dir).await.unwrap()[0].name)).await.unwrap();
            let mut reader = SideFileReader::new(&bytes[..]).unwrap();
            let header = reader.header().unwrap();
            assert_eq!((&*header.topic_name, header.offsets.clone()), ("elected", 5..8));
            let records = std::iter::from_fn(|| reader.read().unwrap()).map(|item| match item {
                SideItem::Batch(_, header, _) => header.record_count,
                SideItem::Lost(offsets) => panic!("{offsets:?} are lost"),
            });
            assert_eq!(records.sum::<i32>(), 3);
        });
    }
}

#[test]
fn the_high_watermarks_of_an_earlier_version_are_restored() {
    for disk in disks_of("-side-file-cluster", "3") {
        Simulation::with_disk(1, disk).run(async {
            let node = Metadata::load(Path::new(DATA)).await.unwrap().metadata.node;
            let generation = node.last_start() + 1;
            prepare_generation(Path::new(DATA), generation).await.unwrap();
            let config = StoreConfig { previous: node.previous(), ..StoreConfig::new(DATA, 0, generation) };
            let (recovered, _) = recover(config, node.known().partitions).await.unwrap();
            let partitions = recovered.activate().await.unwrap().partitions();
            let orders = partitions.iter().filter(|partition| &**partition.topic_name() == "orders");
            assert_eq!(Vec::from_iter(orders.map(|partition| partition.high_watermark())), [10, 10]);
        });
    }
}

#[test]
fn the_queues_of_an_earlier_version_go_on() {
    for disk in disks_of("-queues", "") {
        Simulation::with_disk(1, disk).run(async {
            let node = SimNode::start(3).await;
            let client = node.client().await;
            let admin = client.admin();
            assert!(admin.queue_settings("billing").await.unwrap().contains(&("order".into(), "key".into())));
            assert_eq!(admin.queue("later").await.unwrap()[0].start, 10);

            admin.create_topic("dead").send().await.unwrap();
            let mut worker = client.queue("orders", "billing").build().await.unwrap();
            for offset in 6..10 {
                let job = worker.next().await.unwrap();
                assert_eq!((job.offset, job.deliveries()), (offset, 1));
                job.ack().await.unwrap();
            }
            let mut letters =
                client.consumer("dead").from(ringlog_client::Position::Begin).build().await.unwrap();
            assert_eq!(crate::value_of(&letters.next().await.unwrap().unwrap()), "job 3");
            assert_eq!(admin.queue("billing").await.unwrap()[0].start, 1, "that record is delayed");
        });
    }
}
