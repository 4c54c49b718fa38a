//! Test brokers and test clusters, as a user's tests call them.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use ringlog_client::{Client, Driver, Position, Record, block_on};
use ringlog_testing::{TestBroker, TestCluster};

async fn write(client: &Client, value: &str) -> i64 {
    let producer = client.producer("orders").build().await.unwrap();
    producer.send(Record::new(value.to_owned())).await.unwrap().await.unwrap().offset
}

async fn read(client: &Client, count: usize) -> Vec<String> {
    let mut consumer = client.consumer("orders").from(Position::Begin).build().await.unwrap();
    let mut values = Vec::new();
    while values.len() < count {
        let value = consumer.next().await.unwrap().unwrap().value.unwrap();
        values.push(String::from_utf8(value.to_vec()).unwrap());
    }
    values
}

/// Sends Kafka's ApiVersions, version 0, and returns the connection after a reply without an error.
fn greet_as_kafka(address: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0, 0]).unwrap();
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut reply = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut reply).unwrap();
    assert_eq!(reply[..6], [0, 0, 0, 7, 0, 0]);
    stream
}

fn refuses(address: &str) -> bool {
    TcpStream::connect(address).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

#[test]
fn a_dropped_broker_closes_its_connections_and_removes_its_directory() {
    let broker = TestBroker::start();
    broker.create_topic("orders", 1);
    assert_eq!(block_on(write(&broker.client(), "a")), 0);
    let (mut connection, directory) =
        (greet_as_kafka(&broker.kafka_address()), broker.directory().to_owned());
    assert!(directory.exists());
    drop(broker);
    assert!(!directory.exists());
    assert!(matches!(connection.read(&mut [0]), Ok(0) | Err(_)));
}

#[test]
fn a_killed_broker_starts_again_with_its_records_and_its_addresses() {
    let mut broker = TestBroker::start();
    broker.create_topic("orders", 1);
    let client = broker.client();
    block_on(write(&client, "a"));
    broker.kill();
    assert!(refuses(&broker.address()) && refuses(&broker.kafka_address()));
    broker.restart();
    block_on(write(&client, "b"));
    broker.restart();
    greet_as_kafka(&broker.kafka_address());
    assert_eq!(block_on(read(&client, 2)), ["a", "b"]);
}

#[test]
fn a_broker_takes_more_records_and_larger_ones_than_its_journal_holds() {
    let mut broker = TestBroker::start();
    let client = broker.client();
    let topic = client.admin().create_topic("orders").partitions(1).config("max.message.bytes", "4000000");
    block_on(topic.send()).unwrap();
    let sizes = [3_000_000, 1_000_000].into_iter().chain([60_000; 100]);
    let values: Vec<String> = sizes.map(|bytes| "x".repeat(bytes)).collect();
    for value in &values {
        block_on(write(&client, value));
    }
    broker.restart();
    assert!(block_on(read(&client, values.len())) == values);
}

#[test]
fn many_brokers_run_at_once_and_share_no_records() {
    let starts: Vec<_> = (0..16).map(|_| std::thread::spawn(TestBroker::start)).collect();
    let brokers: Vec<_> = starts.into_iter().map(|start| start.join().unwrap()).collect();
    for broker in &brokers {
        broker.create_topic("orders", 1);
        block_on(write(&broker.client(), &broker.address()));
    }
    for broker in &brokers {
        assert_eq!(block_on(read(&broker.client(), 1)), [broker.address()]);
    }
}

async fn serve_a_group_on_tokio() {
    let mut broker = TestBroker::start();
    broker.create_topic("orders", 1);
    write(&broker.client(), "a").await;
    broker.restart();
    let client = Client::builder().driver(Driver::Tokio).connect([broker.address()]).await.unwrap();
    let mut group = client.consumer_group("billing").topics(["orders"]).build().await.unwrap();
    assert_eq!(group.next().await.unwrap().value.unwrap(), "a");
}

#[tokio::test]
async fn a_broker_works_in_a_test_on_one_thread_of_tokio() {
    serve_a_group_on_tokio().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_works_in_a_test_on_several_threads_of_tokio() {
    serve_a_group_on_tokio().await;
}

#[test]
fn a_cluster_elects_another_leader_for_a_killed_one() {
    let mut cluster = TestCluster::start();
    cluster.create_topic("orders", 1);
    let client = cluster.client();
    let info = block_on(client.admin().cluster(Some("orders"))).unwrap();
    assert_eq!(info.partitions[0].replicas.len(), 3);
    block_on(write(&client, "a"));
    let first = cluster.leader("orders", 0);
    cluster.kill(first);
    assert!(refuses(&cluster.addresses()[first as usize - 1]));
    assert_ne!(cluster.leader("orders", 0), first);
    block_on(write(&client, "b"));
    cluster.restart(first);
    greet_as_kafka(&cluster.kafka_addresses()[first as usize - 1]);
    assert_eq!(block_on(read(&client, 2)), ["a", "b"]);
}

#[test]
fn a_cluster_starts_again_after_all_its_nodes_were_killed() {
    let mut cluster = TestCluster::start();
    cluster.create_topic("orders", 1);
    block_on(write(&cluster.client(), "a"));
    (1..=3).for_each(|node| cluster.kill(node));
    (1..=3).for_each(|node| cluster.restart(node));
    assert_eq!(block_on(read(&cluster.client(), 1)), ["a"]);
}
