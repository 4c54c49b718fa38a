//! A producer over its quota, with the sockets of a real kernel.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::Bytes;
use ringlog_kafka::client::{Replies, request};
use ringlog_kafka::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ringlog_kafka::messages::{ProduceRequest, TopicName};
use ringlog_protocol::batch::BatchBuilder;
use ringlog_protocol::messages::{Hello, Produced};
use ringlog_protocol::{Ack, Kind, PAUSES_VERSION, encode_with_payload};

use super::helpers::folder;
use super::kafka::{port_of, start};
use super::wire::Wire;

fn batch(bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(1 << 20);
    builder.push(1, None, Some(&vec![0; bytes]), []).unwrap();
    builder.finish_plain()
}

fn produce(bytes: usize) -> Vec<u8> {
    let data = PartitionProduceData::default().with_records(Some(batch(bytes)));
    let topic = TopicProduceData::default().with_name(TopicName("t".into())).with_partition_data(vec![data]);
    request(9, 1, &ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic])).to_vec()
}

/// Produces a batch, and returns its offset.
fn ask(stream: &mut TcpStream, bytes: usize) -> i64 {
    stream.write_all(&produce(bytes)).unwrap();
    let (mut replies, mut more) = (Replies::default(), [0; 1024]);
    loop {
        if let Some((_, reply)) = replies.next::<ProduceRequest>(9).unwrap() {
            return reply.responses[0].partition_responses[0].base_offset;
        }
        let count = stream.read(&mut more).unwrap();
        assert!(count > 0, "the broker has closed the connection");
        replies.add(&more[..count]);
    }
}

#[test]
fn a_producer_that_leaves_with_unsent_bytes_is_noticed() {
    let data = folder();
    let broker = start(data.path());
    broker.create_topic("t", 1);
    // The pause is so long that only the next quota ends it.
    broker.run(&["quota", "set", "*", "--produce", "1"]).ok();
    let mut leaving = TcpStream::connect(port_of(&broker)).unwrap();
    assert_eq!(ask(&mut leaving, 100_000), 0);
    leaving.set_write_timeout(Some(Duration::from_millis(300))).unwrap();
    let held = produce(10_000);
    let full = std::iter::repeat_with(|| leaving.write_all(&held)).find_map(Result::err).unwrap();
    assert_eq!(full.kind(), ErrorKind::WouldBlock);
    drop(leaving);
    broker.run(&["quota", "set", "*", "--produce", "1GB"]).ok();
    std::thread::sleep(Duration::from_millis(1500));
    assert_eq!(ask(&mut TcpStream::connect(port_of(&broker)).unwrap(), 1), 1);
}

#[test]
fn a_native_producer_that_leaves_with_unsent_bytes_is_noticed() {
    let data = folder();
    let broker = start(data.path());
    broker.create_topic("t", 1);
    broker.run(&["quota", "set", "*", "--produce", "1"]).ok();
    let hello = Hello { version_max: PAUSES_VERSION, ..Hello::new("test", None) };
    let mut leaving = Wire::greeted_with(broker.address, &hello);
    let (handle, held) = (leaving.open("t", 0), batch(10_000));
    leaving.produce(handle, &batch(100_000)).message::<Produced>(Kind::Produced);
    let head = encode_with_payload(Kind::Produce, 2, handle, Ack::Disk.flags(), &(), held.len());
    leaving.fill_and_leave(&[&head[..], &held].concat());
    // The next frame that states the pause gets the reset.
    std::thread::sleep(Duration::from_millis(2500));
    broker.run(&["quota", "set", "*", "--produce", "1GB"]).ok();
    std::thread::sleep(Duration::from_millis(1500));
    assert_eq!(ask(&mut TcpStream::connect(port_of(&broker)).unwrap(), 1), 1);
}
