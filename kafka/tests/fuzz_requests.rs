//! Fuzz tests of the code that reads requests and the logs of coordinators: no bytes may make it panic, or
//! allocate much memory. They begin with what Kafka's own classes have written.
#![forbid(unsafe_code)]

mod common;

use bytes::Bytes;
use common::{golden, with_kinds};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Encodable, HeaderVersion};
use ringlog_fuzz::Target;
use ringlog_kafka::group_log::Entry;
use ringlog_kafka::kinds::RequestBody;
use ringlog_kafka::produce::{Batch, Produce};
use ringlog_kafka::reply::text;
use ringlog_kafka::request::Request;
use ringlog_kafka::{assignment, transaction_log};

fn body<T: RequestBody>(request: &Request) -> Result<(), String> {
    request.body::<T>().map(drop).map_err(|error| error.to_string())
}

macro_rules! decoders {
    ($($name:ident: $request:ident, $reply:ident;)*) => {
        fn decode(request: &Request) -> Result<(), String> {
            match ApiKey::try_from(request.key) {
                $(Ok(ApiKey::$name) => body::<$request>(request),)*
                _ => Err("another kind".to_owned()),
            }
        }
    };
}

with_kinds!(decoders);

#[test]
fn fuzz_kafka_requests() {
    let requests = golden("request").map(|(_, _, bytes)| bytes[0].to_vec());
    Target::new("kafka_requests").seeds(requests).run(|bytes| {
        let request = Request::read(Bytes::copy_from_slice(bytes)).map_err(|error| error.to_string())?;
        decode(&request)
    });
}

/// The broker reads most produces in place. What that accepts, the library must read in the same way.
#[test]
fn fuzz_produces_in_place() {
    let seeds = (3..=12).map(|version| {
        let data =
            |index| PartitionProduceData::default().with_index(index).with_records(Some(vec![7; 9].into()));
        let topic = |name| {
            TopicProduceData::default()
                .with_name(TopicName(text(name)))
                .with_partition_data(vec![data(1), data(2)])
        };
        let header =
            RequestHeader::default().with_request_api_version(version).with_client_id(Some(text("c")));
        let id = (version % 2 == 0).then(|| TransactionalId(text("id")));
        let body = ProduceRequest::default()
            .with_transactional_id(id)
            .with_topic_data(vec![topic("a"), topic("bc")]);
        let mut bytes = Vec::new();
        header.encode(&mut bytes, ProduceRequest::header_version(version)).unwrap();
        body.encode(&mut bytes, version).unwrap();
        bytes
    });
    Target::new("kafka_produce").seeds(seeds).run(|bytes| {
        let found = Produce::read(bytes).ok_or("it is left to the library")?;
        let request = Request::read(Bytes::copy_from_slice(bytes)).expect("the header is valid");
        let body: ProduceRequest = request.body().expect("the body is valid");
        assert_eq!(
            (0, found.version, found.correlation),
            (request.key, request.version, request.correlation)
        );
        assert_eq!(found.client, request.client.as_deref().unwrap_or_default());
        assert_eq!(
            (found.transaction, found.acks),
            (body.transactional_id.as_ref().map(|id| id.as_str()), body.acks)
        );
        let batches = body.topic_data.iter().flat_map(|topic| {
            topic.partition_data.iter().map(|data| Batch {
                topic: &topic.name,
                partition: data.index,
                records: data.records.as_ref().unwrap(),
            })
        });
        assert!(found.batches().eq(batches));
        Ok::<(), String>(())
    });
}

/// The first byte of an input is the length of the key.
#[test]
fn fuzz_logs_of_coordinators() {
    let seeds = |kind| {
        let record = |record: Vec<Bytes>| [&[record[0].len() as u8], &record[0][..], &record[1]].concat();
        golden(kind).map(move |(_, _, bytes)| record(bytes))
    };
    let parts = |bytes: &[u8]| {
        let (length, rest) = bytes.split_first().ok_or("no key")?;
        let (key, value) = rest.split_at_checked(usize::from(*length)).ok_or("a short key")?;
        Ok::<_, String>((key.to_vec(), value.to_vec()))
    };
    Target::new("group_log").seeds(seeds("record")).run(|bytes| {
        let (key, value) = parts(bytes)?;
        Entry::decode(&key, Some(&value)).map(drop).ok_or("no entry".to_owned())
    });
    Target::new("transaction_log").seeds(seeds("transaction")).run(|bytes| {
        let (key, value) = parts(bytes)?;
        transaction_log::decode(&key, Some(&value)).map(drop).ok_or("no transaction".to_owned())
    });
    let assignments = golden("assignment").map(|(_, _, bytes)| bytes[0].to_vec());
    Target::new("assignment")
        .seeds(assignments)
        .run(|bytes| assignment::read(bytes).map(drop).ok_or("no assignment".to_owned()));
}
