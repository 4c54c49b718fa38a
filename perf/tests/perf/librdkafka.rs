//! A broker in a process of its own, killed while librdkafka writes to it. This needs the feature `kafka`,
//! which builds a large library in C.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::message::{Header, Headers, Message, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use ringlog_processes::{BrokerProcess, broker_binary, serve};

const RECORDS: usize = 5_000;
const WITHIN: Duration = Duration::from_secs(60);

fn start(data: &Path, kafka: SocketAddr) -> BrokerProcess {
    let binary = broker_binary(env!("CARGO_BIN_EXE_ringlog-perf").as_ref()).expect("the broker's binary");
    let flags = ["--cores", "1", "--kafka-listen", &kafka.to_string()];
    BrokerProcess::start(serve(&binary, data).args(flags)).expect("the broker starts")
}

#[test]
fn what_librdkafka_writes_is_there_once_although_the_broker_is_killed() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(write_and_read());
}

async fn write_and_read() {
    let data = tempfile::tempdir().expect("a folder");
    let kafka = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a free port");
    let mut broker = start(data.path(), kafka);
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", kafka.to_string());
    let admin: AdminClient<_> = config.create().expect("a client");
    let topic = NewTopic::new("orders", 3, TopicReplication::Fixed(1));
    let created = admin.create_topics([&topic], &AdminOptions::new()).await.expect("an answer");
    assert!(created.iter().all(Result::is_ok), "{created:?}");

    let mut settings = config.clone();
    settings.set("enable.idempotence", "true").set("compression.type", "lz4").set("linger.ms", "1");
    let producer: FutureProducer = settings.create().expect("a producer");
    let mut deliveries = Vec::new();
    for number in 0..RECORDS {
        if number % 1_000 == 500 {
            drop(broker);
            broker = start(data.path(), kafka);
        }
        let (key, value) = (number.to_string(), format!("value {number}"));
        let headers = OwnedHeaders::new().insert(Header { key: "number", value: Some(&key) });
        let record = FutureRecord::to("orders").key(&key).payload(&value).headers(headers);
        deliveries.push(producer.send_result(record).expect("there is room"));
        if number % 50 == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    producer.flush(WITHIN).expect("everything is written in time");
    for delivery in deliveries {
        delivery.await.expect("the producer runs").expect("it is acknowledged");
    }

    config.set("group.id", "readers").set("auto.offset.reset", "earliest");
    let consumer: StreamConsumer = config.create().expect("a consumer");
    consumer.subscribe(&["orders"]).expect("it is subscribed");
    let mut read = Vec::new();
    while read.len() < RECORDS {
        let record = tokio::time::timeout(WITHIN, consumer.recv()).await.expect("in time").expect("a record");
        let number = String::from_utf8(record.key().expect("a key").to_vec()).expect("text");
        assert_eq!(record.payload(), Some(format!("value {number}").as_bytes()));
        assert_eq!(record.headers().expect("headers").get(0).value, Some(number.as_bytes()));
        read.push(number.parse::<usize>().expect("a number"));
    }
    read.sort_unstable();
    assert!(read.into_iter().eq(0..RECORDS), "each record is there once");
}
