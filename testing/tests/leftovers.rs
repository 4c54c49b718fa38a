//! A dropped broker leaves nothing in the process. The only test of this program, because it counts for the
//! whole process.
#![forbid(unsafe_code)]

use ringlog_client::{Record, block_on};
use ringlog_testing::{TestBroker, TestCluster};

/// The files of the process that are in the directory of a test broker.
fn open_files() -> Vec<String> {
    let descriptors = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    let paths = descriptors.filter_map(|entry| std::fs::read_link(entry.path()).ok());
    paths.map(|path| path.display().to_string()).filter(|path| path.contains("ringlog-test-")).collect()
}

#[test]
fn dropped_brokers_keep_no_files_open() {
    let (broker, cluster) = (TestBroker::start(), TestCluster::start());
    broker.create_topic("orders", 2);
    cluster.create_topic("orders", 2);
    for client in [broker.client(), cluster.client()] {
        block_on(async {
            let producer = client.producer("orders").build().await.unwrap();
            producer.send(Record::new("a")).await.unwrap().await.unwrap();
            let mut group = client.consumer_group("billing").topics(["orders"]).build().await.unwrap();
            group.next().await.unwrap();
        });
    }
    assert!(!open_files().is_empty());
    drop((broker, cluster));
    assert_eq!(open_files(), [""; 0]);
}
